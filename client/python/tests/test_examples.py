"""What the README shows, and the examples, as a user runs them."""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import os
import re
import runpy
import select
import signal
import socket
import sqlite3
import subprocess
import sys
import textwrap
import venv
from collections.abc import Iterable
from pathlib import Path
from unittest import mock

import pytest
from recipes import recipe

import stile_lock
from stile_lock.testing import Server

HERE = Path(__file__).parents[1]
ENVIRONMENT = os.environ | {"PYTHONPATH": str(Path(stile_lock.__file__).parents[1])}


def start(*command: str | Path) -> subprocess.Popen[str]:
    return subprocess.Popen([sys.executable, *command], env=ENVIRONMENT, text=True, stdout=subprocess.PIPE)


def test_readme_with_only_the_wheel_installed(stile_node: str, tmp_path: Path) -> None:
    venv.create(tmp_path, symlinks=True)
    python = tmp_path / "bin" / "python"
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", tmp_path], cwd=HERE, check=True)
    (wheel,) = tmp_path.glob("*.whl")
    install = [sys.executable, "-Im", "pip", "--python", str(python), "install", "--no-index", str(wheel)]
    subprocess.run(install, env=os.environ | {"PYTHONPATH": ""}, check=True)  # pip runs that Python without -I
    assert list(tmp_path.glob("lib/*/site-packages/stile_lock/py.typed"))

    environment = os.environ | {"STILE_ADDRS": stile_node}
    first = recipe("client/python/README.md", "# first.py")
    out = subprocess.check_output([python, "-Ic", first], env=environment, text=True)
    assert re.fullmatch(r"locked with token \d+\n", out)
    asynchronous = textwrap.indent(recipe("client/python/README.md", "await ship("), "    ")
    head = "import asyncio, stile_lock as stile\norder = 42\nasync def ship(order, fence): print(order, fence)\n"
    program = f"{head}async def main():\n{asynchronous}\nasyncio.run(main())"
    out = subprocess.check_output([python, "-Ic", program], env=environment, text=True, timeout=30)
    assert re.fullmatch(r"42 \d+\n", out)


ORDERS = "CREATE TABLE orders (id INTEGER PRIMARY KEY, state TEXT DEFAULT 'new', fence BIGINT NOT NULL DEFAULT 0)"


def test_orders(stile_node: str, tmp_path: Path) -> None:
    path = tmp_path / "orders.db"
    with sqlite3.connect(path) as orders:
        orders.execute(ORDERS)
        orders.executemany("INSERT INTO orders (id) VALUES (?)", [(i,) for i in range(30)])
    workers = [start(HERE / "examples" / "orders.py", stile_node, path) for _ in range(3)]
    shipped = "".join(worker.communicate(timeout=60)[0] for worker in workers)
    assert all(worker.returncode == 0 for worker in workers)
    assert sorted(shipped.split()[1::2], key=int) == [str(i) for i in range(30)]


@pytest.mark.timeout(30)
def test_orders_on_bad_days(node: Server, outage: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    work = runpy.run_path(str(HERE / "examples" / "orders.py"))["work"]
    with (
        contextlib.closing(sqlite3.connect(tmp_path / "db", timeout=0)) as orders,
        contextlib.closing(sqlite3.connect(tmp_path / "db", timeout=0)) as reader,
        stile_lock.Client(node.addresses, retry_for=60) as locks,
        stile_lock.Client(outage, retry_for=0.5) as unserved,
    ):
        orders.executescript(f"{ORDERS}; INSERT INTO orders (id) VALUES (1)")
        with pytest.raises((stile_lock.NoActive, stile_lock.NoConnection)):
            work(unserved, orders)

        reader.executescript("BEGIN; SELECT * FROM orders")  # SQLite refuses a commit beside a reader
        with pytest.raises(sqlite3.OperationalError):
            work(locks, orders)
        assert not capsys.readouterr().out
        assert not node.is_held("orders/1")

        reader.rollback()
        work(locks, orders)
        assert capsys.readouterr().out == "shipped 1\n"


def test_a_replica_that_can_no_longer_lead_says_so(
    stile_node: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def serve() -> None:
        async with lifespan(None):
            await asyncio.sleep(0)  # the task of the candidate runs first
            assert "the account may not lock this key" in caplog.text

    lifespan = runpy.run_path(str(HERE / "examples" / "leader.py"))["lifespan"]
    refusal = stile_lock.Forbidden("the account may not lock this key")
    monkeypatch.setattr(stile_lock.AsyncClient, "lead", mock.AsyncMock(side_effect=refusal))
    monkeypatch.setenv("STILE_ADDRS", stile_node)
    asyncio.run(serve())


def test_leader(stile_node: str) -> None:
    def replica() -> tuple[subprocess.Popen[str], int]:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            process = subprocess.Popen(
                [sys.executable, "-m", "uvicorn", "leader:app", "--no-access-log", f"--fd={listener.fileno()}"],
                cwd=HERE / "examples",
                env=ENVIRONMENT | {"STILE_ADDRS": stile_node},
                pass_fds=[listener.fileno()],
                stdout=subprocess.PIPE,
                text=True,
            )
            cleanup.enter_context(process)
            cleanup.callback(process.kill)
            return process, listener.getsockname()[1]

    def role(port: int) -> bytes:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read()

    def term(process: subprocess.Popen[str]) -> int:
        assert process.stdout
        return int(process.stdout.readline().removeprefix("report of term "))

    def next_leader(followers: Iterable[subprocess.Popen[str]]) -> subprocess.Popen[str]:
        by_output = {process.stdout: process for process in followers if process.stdout}
        reporting, _, _ = select.select(by_output, [], [], 19)
        assert len(reporting) == 1, "the lock was released: its lease had 20 s or more left"
        return by_output[reporting[0]]

    with contextlib.ExitStack() as cleanup:
        first, first_port = replica()
        first_term = term(first)
        followers = dict([replica(), replica()])
        assert [role(port) for port in (first_port, *followers.values())] == [b"leader\n", b"follower\n", b"follower\n"]
        leader, last_term = first, first_term
        for number in (signal.SIGTERM, signal.SIGINT):
            leader.send_signal(number)
            leader = next_leader(followers)
            del followers[leader]
            last_term, term_before = term(leader), last_term
            assert last_term > term_before
