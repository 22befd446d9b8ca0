"""Programs of the README, as they stand there."""

from __future__ import annotations

import asyncio
import contextlib
import re
import signal
import socket
import sqlite3
import subprocess
import sys
import textwrap
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from test_direct import until
from test_hosts import ENVIRONMENT

import stile_lock as stile
from stile_lock.testing import Server

MODELS = """
from sqlalchemy import Column, Integer, create_engine, event, orm
engine = create_engine("sqlite:///db")
event.listen(engine, "connect", lambda connection, _: connection.execute("PRAGMA synchronous = OFF"))
class Account(orm.declarative_base()):
    __tablename__ = "account"
    id = Column(Integer, primary_key=True)
    balance = Column(Integer)
"""


def example(having: str) -> str:
    readme = (Path(__file__).parents[1] / "README.md").read_text()
    (code,) = (code for code in re.findall(r"```python\n(.*?)```", readme, re.DOTALL) if having in code)
    return str(code)


def test_fastapi_serves_more_requests_for_a_key_than_it_has_threads(node: Server, tmp_path: Path) -> None:
    def withdraw(_: int) -> int:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/accounts/7/withdraw?amount=1", b"", 100) as answer:
            return int(answer.read())

    def all_wait() -> bool:
        holder = locks.holder("account/7")
        return holder is not None and holder.waiting == 100

    (tmp_path / "models.py").write_text(MODELS)
    (tmp_path / "bank.py").write_text(example("FastAPI()"))
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as db:
        db.executescript("CREATE TABLE account (id INT PRIMARY KEY, balance INT); INSERT INTO account VALUES (7, 100)")
    with socket.create_server(("127.0.0.1", 0), backlog=200) as listener:
        port, fd = listener.getsockname()[1], listener.fileno()
        command = [sys.executable, "-m", "uvicorn", "bank:app", f"--fd={fd}", "--log-level=warning"]
        environment = ENVIRONMENT | {"STILE_ADDRS": node.addresses, "STILE_RETRY_FOR": "60s"}
        web = subprocess.Popen(command, cwd=tmp_path, env=environment, pass_fds=[fd])
    with ThreadPoolExecutor(100) as pool, stile.Client(node.addresses, retry_for=60) as locks:
        try:
            with locks.lock("account/7"):
                balances = pool.map(withdraw, range(100))
                until(all_wait)
            assert sorted(balances) == list(range(100))
        finally:
            web.kill()
            web.wait()


def test_a_block_outlasts_its_thread_although_it_is_cancelled_twice(node: Server) -> None:
    def build_report() -> None:
        began.set()
        finish.wait(60)

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            names: dict[str, Any] = {"asyncio": asyncio, "contextlib": contextlib, "build_report": build_report}
            exec(f"async def report(locks):\n{textwrap.indent(example('build_report'), ' ')}", names)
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
def import_next_batch():
    say()
    os.read(0, 1)
async def import_batches():
    try:
        say()
        await asyncio.sleep(600)
    finally:
        os.read(0, 1)
def run_due_tasks(token):
    try:
        say()
        while True: time.sleep(0.01)
    finally:
        os.read(0, 1)
"""


def leader_of_the_manual() -> str:
    page = (Path(__file__).parents[3] / "docs" / "leader-election.md").read_text()
    (code,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    return f"import signal, sys, stile_lock\nfrom importer import run_due_tasks\n{code}"


def test_the_shutdowns_keep_the_lock_for_work_that_outlasts_its_lease(tmp_path: Path) -> None:
    def shut_down(code: str, key: str) -> None:
        with Server(flags=[f"--default-lease={lease}s"]) as node, stile.Client(node.addresses, retry_for=60) as rival:
            environment = ENVIRONMENT | {"STILE_ADDRS": node.addresses, "STILE_RETRY_FOR": "60s"}
            command, pipe = [sys.executable, "-c", code], subprocess.PIPE
            with subprocess.Popen(command, cwd=tmp_path, env=environment, stdin=pipe, stdout=pipe) as worker:
                assert worker.stdin
                assert worker.stdout
                try:
                    assert worker.stdout.readline() == b"working\n"
                    worker.send_signal(signal.SIGTERM)
                    with pytest.raises(stile.NotGranted):
                        rival.acquire(key, wait=lease + 0.5)
                    worker.stdin.close()
                    assert worker.wait(60) == 0
                    assert not node.is_held(key)
                finally:
                    worker.kill()

    lease = 2
    (tmp_path / "importer.py").write_text(IMPORTER)
    programs = [example("# worker.py"), example("# async_worker.py"), leader_of_the_manual()]
    with ThreadPoolExecutor(len(programs)) as pool:
        list(pool.map(shut_down, programs, ["import", "import", "scheduler"]))
