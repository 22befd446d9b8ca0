"""Programs of the README, as they stand there."""

from __future__ import annotations

import asyncio
import contextlib
import select
import signal
import socket
import sqlite3
import subprocess
import sys
import textwrap
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from recipes import recipe
from test_direct import until
from test_hosts import ENVIRONMENT

import stile_lock as stile
from stile_lock.testing import Server

# Some amounts lose their lock: 13 and 14 before the UPDATE, 15 during the UPDATE, and 16 during the commit. The client
# learns of the loss at once, but with 14 only at the release. The UPDATE of 17 lasts until the file `go-on` exists.
MODELS = """
import asyncio, os, time
from sqlalchemy import Column, Integer, create_engine, event, orm
import stile_lock
engine = create_engine("sqlite:///db")
event.listen(engine, "connect", lambda connection, _: connection.execute("PRAGMA synchronous = OFF"))
class Account(orm.declarative_base()):
    __tablename__ = "account"
    id = Column(Integer, primary_key=True)
    balance = Column(Integer)

def lose_the_lock(is_told):
    import bank
    with stile_lock.Client.from_env() as rival:
        token = rival.holder("account/7").token
        if is_told:
            asyncio.run(bank.locks.release("account/7", token))
            time.sleep(0.1)  # a request that the loss cancels would be answered meanwhile
        else:
            rival.release("account/7", token)

@event.listens_for(Account.balance, "set")
def before_the_update(account, new, old, _):
    global amount
    amount = old - new
    if amount in (13, 14):
        lose_the_lock(is_told=amount == 13)

@event.listens_for(Account, "before_update")
def during_the_update(*_):
    if amount == 15:
        lose_the_lock(is_told=True)
    while amount == 17 and not os.path.exists("go-on"):
        time.sleep(0.01)

@event.listens_for(engine, "commit")
def during_the_commit(_):
    if amount == 16:
        lose_the_lock(is_told=True)
"""


NO_NODE = "127.0.0.1:1"
SIGNALS = [signal.SIGTERM, signal.SIGINT]

# A shell starts a background job, which these tests may be, with SIGINT ignored.
AS_IN_A_TERMINAL = "import signal as _signal; _signal.signal(_signal.SIGINT, _signal.default_int_handler)\n"


def environment_for(addresses: str) -> dict[str, str]:
    """On a busy machine, the first connection to a node can time out."""
    patience = {} if addresses == NO_NODE else {"STILE_RETRY_FOR": "60s"}
    return ENVIRONMENT | {"STILE_ADDRS": addresses} | patience


@contextlib.contextmanager
def bank(addresses: str, folder: Path) -> Iterator[tuple[Callable[[int], int], subprocess.Popen[bytes]]]:
    """Runs the application for FastAPI. Yields a function that withdraws from an account of 100, and the process."""

    def withdraw(amount: int) -> int:
        url = f"http://127.0.0.1:{port}/accounts/7/withdraw?amount={amount}"
        with urllib.request.urlopen(url, b"", 100) as answer:
            return int(answer.read())

    (folder / "models.py").write_text(MODELS)
    (folder / "bank.py").write_text(recipe("client/python/README.md", "FastAPI()"))
    with contextlib.closing(sqlite3.connect(folder / "db")) as db, db:
        db.execute("CREATE TABLE IF NOT EXISTS account (id INT PRIMARY KEY, balance INT CHECK (balance >= 0))")
        db.execute("REPLACE INTO account VALUES (7, 100)")
    with socket.create_server(("127.0.0.1", 0), backlog=200) as listener, (folder / "log").open("w") as log:
        port, fd = listener.getsockname()[1], listener.fileno()
        command = [sys.executable, "-m", "uvicorn", "bank:app", f"--fd={fd}", "--log-level=warning"]
        web = subprocess.Popen(command, cwd=folder, env=environment_for(addresses), pass_fds=[fd], stderr=log)
    try:
        yield withdraw, web
    finally:
        web.kill()
        web.wait()


def test_fastapi_serves_more_requests_for_a_key_than_it_has_threads(node: Server, tmp_path: Path) -> None:
    def all_wait() -> bool:
        holder = locks.holder("account/7")
        return holder is not None and holder.waiting == 100

    with (
        ThreadPoolExecutor(100) as pool,
        stile.Client(node.addresses, retry_for=60) as locks,
        bank(node.addresses, tmp_path) as (withdraw, _),
    ):
        with locks.lock("account/7"):
            balances = pool.map(withdraw, [1] * 100)
            until(all_wait)
        assert sorted(balances) == list(range(100))


def test_fastapi_reports_each_failure(node: Server, tmp_path: Path) -> None:
    def assert_fails(amount: int) -> None:
        with pytest.raises(urllib.error.HTTPError, match="500") as failure:
            withdraw(amount)
        failure.value.close()

    with bank(node.addresses, tmp_path) as (withdraw, _):
        assert_fails(500)  # the database refuses the commit
        assert not node.is_held("account/7")
        assert withdraw(14) == 86  # it has committed, so an error would invite a second withdrawal
        until(lambda: "LeaseLost" in (tmp_path / "log").read_text())
        assert_fails(13)
        assert_fails(15)
        assert withdraw(16) == 70
        assert withdraw(10) == 60
    with bank(NO_NODE, tmp_path) as (withdraw, _):
        assert_fails(1)


def test_fastapi_finishes_its_request_after_a_signal(tmp_path: Path) -> None:
    def shut_down(number: signal.Signals) -> None:
        (folder := tmp_path / number.name).mkdir()
        with Server() as node, ThreadPoolExecutor() as client, bank(node.addresses, folder) as (withdraw, web):
            balance = client.submit(withdraw, 17)
            until(lambda: node.is_held("account/7"))
            web.send_signal(number)
            time.sleep(0.3)  # uvicorn looks for a signal every 0.1 s; on a slow machine this can only miss a fault
            assert node.is_held("account/7")
            (folder / "go-on").touch()
            assert balance.result() == 83
            web.wait(60)
            assert not node.is_held("account/7")

    with ThreadPoolExecutor() as pool:
        list(pool.map(shut_down, SIGNALS))


def test_a_block_outlasts_its_thread_although_it_is_cancelled_twice(node: Server) -> None:
    def build_report() -> None:
        began.set()
        finish.wait(60)

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            names: dict[str, Any] = {"asyncio": asyncio, "contextlib": contextlib, "build_report": build_report}
            code = recipe("client/python/README.md", "build_report")
            exec(f"async def report(locks):\n{textwrap.indent(code, ' ')}", names)
            task = asyncio.create_task(names["report"](locks))
            assert await asyncio.to_thread(began.wait, 60)
        task.cancel()  # as asyncio.run does
        await asyncio.sleep(0.05)
        assert node.is_held("report")
        finish.set()
        with pytest.raises(asyncio.CancelledError):
            await task

    began, finish = threading.Event(), threading.Event()
    try:
        asyncio.run(main())
    finally:
        finish.set()
    until(lambda: not node.is_held("report"))


# The work needs as long to stop as the test wants: until the end of its input.
IMPORTER = """
import asyncio, os, time
def say(): os.write(1, b"working\\n")
def end():
    os.read(0, 1)
    os.write(1, b"ended\\n")
def import_next_batch():
    say()
    end()
async def import_batches():
    try:
        say()
        await asyncio.sleep(600)
    finally:
        end()
def run_due_tasks(token):
    try:
        say()
        while True: time.sleep(0.01)
    finally:
        end()
"""

WORKER = recipe("client/python/README.md", "# worker.py")
ASYNC_WORKER = recipe("client/python/README.md", "# async_worker.py")
LEADER = recipe("docs/leader-election.md", "locks.lead(")


def test_the_shutdowns_keep_the_lock_for_work_that_outlasts_its_lease(tmp_path: Path) -> None:
    def shut_down(code: str, key: str, number: signal.Signals) -> None:
        with Server(flags=[f"--default-lease={lease}s"]) as node, stile.Client(node.addresses, retry_for=60) as rival:
            environment = environment_for(node.addresses)
            command, pipe = [sys.executable, "-c", AS_IN_A_TERMINAL + code], subprocess.PIPE
            with subprocess.Popen(command, cwd=tmp_path, env=environment, stdin=pipe, stdout=pipe) as worker:
                assert worker.stdin
                assert worker.stdout
                try:
                    assert worker.stdout.readline() == b"working\n"
                    worker.send_signal(number)
                    with pytest.raises(stile.NotGranted):
                        rival.acquire(key, wait=lease + 0.5)
                    worker.stdin.close()
                    is_unhandled = (key, number) == ("scheduler", signal.SIGINT)
                    assert worker.wait(60) == (-number if is_unhandled else 0)
                    assert worker.stdout.read() == b"ended\n"
                    assert not node.is_held(key)
                finally:
                    worker.kill()

    lease = 2
    (tmp_path / "importer.py").write_text(IMPORTER)
    leader = f"import signal, sys, stile_lock\nfrom importer import run_due_tasks\n{LEADER}"
    programs = [(WORKER, "import"), (ASYNC_WORKER, "import"), (leader, "scheduler")]
    with ThreadPoolExecutor(len(programs) * len(SIGNALS)) as pool:
        shutdowns = [pool.submit(shut_down, code, key, number) for code, key in programs for number in SIGNALS]
    for shutdown in shutdowns:
        shutdown.result()


# Stands for the provider, which answers when the test writes a line.
SLOW_PROVIDER = """
def call_provider(refresh):
    print("working", flush=True)
    input()
    return {"access_token": "access-2", "refresh_token": "refresh-2", "expires_in": 3600}
"""


@pytest.mark.parametrize("number", SIGNALS)
def test_a_replica_saves_its_refresh_token_after_a_signal(node: Server, tmp_path: Path, number: int) -> None:
    code = recipe("docs/oauth-refresh.md", "# replica.py")
    code = code.replace("def access_token(", f"{SLOW_PROVIDER}\ndef access_token(")
    command, pipe = [sys.executable, "-c", AS_IN_A_TERMINAL + code], subprocess.PIPE
    environment = environment_for(node.addresses)
    with contextlib.closing(sqlite3.connect(tmp_path / "oauth.db")) as db:
        db.execute("CREATE TABLE credentials AS SELECT 'alice' AS user_id, '' AS access, '' AS refresh, 0 AS expires")
        with subprocess.Popen(command, cwd=tmp_path, env=environment, stdin=pipe, stdout=pipe) as replica:
            assert replica.stdout
            try:
                assert replica.stdout.readline() == b"working\n"
                replica.send_signal(number)
                assert node.is_held("oauth/alice")
                replica.communicate(b"\n", timeout=60)
            finally:
                replica.kill()
        assert db.execute("SELECT refresh FROM credentials").fetchall() == [("refresh-2",)]
    assert not node.is_held("oauth/alice")


# The variable DAY says what happens to the first batch.
UNLUCKY_IMPORTER = """
import os, time, stile_lock
def import_next_batch():
    print("working", flush=True)
    if os.environ["DAY"] == "fails":
        raise OSError("the batch is damaged")
    with stile_lock.Client.from_env() as rival:
        if holder := rival.holder("import"):
            rival.release("import", holder.token)
    time.sleep(0.1)
async def import_batches():
    import_next_batch()
"""


@contextlib.contextmanager
def unlucky_worker(code: str, folder: Path, addresses: str, day: str) -> Iterator[subprocess.Popen[str]]:
    (folder / "importer.py").write_text(UNLUCKY_IMPORTER)
    environment = environment_for(addresses) | {"DAY": day}
    command, pipe = [sys.executable, "-c", code.replace("wait=5", "wait=0.2")], subprocess.PIPE
    with subprocess.Popen(command, cwd=folder, env=environment, stdout=pipe, stderr=pipe, text=True) as worker:
        try:
            yield worker
        finally:
            worker.kill()


@pytest.mark.parametrize("code", [WORKER, ASYNC_WORKER], ids=["threads", "asyncio"])
@pytest.mark.parametrize(("day", "error"), [("fails", "OSError"), ("lost", "LeaseLost"), ("no node", "NoConnection")])
def test_a_worker_ends_with_its_error(code: str, day: str, error: str, tmp_path: Path) -> None:
    with Server(flags=["--default-lease=2s"]) as node:
        addresses = NO_NODE if day == "no node" else node.addresses
        with unlucky_worker(code, tmp_path, addresses, day) as worker:
            output, errors = worker.communicate(timeout=60)
        assert worker.returncode == 1
        assert error in errors.splitlines()[-1]
        assert ("working" in output) == (day != "no node")
        assert not node.is_held("import")


def test_the_worker_tells_of_an_outage(outage: str, tmp_path: Path) -> None:
    with unlucky_worker(WORKER, tmp_path, outage, "fails") as worker:
        assert worker.stderr
        assert select.select([worker.stderr], [], [], 30)[0], "the worker says nothing"
        assert worker.stderr.readline().startswith("WARNING:root:acquire 'import'")
