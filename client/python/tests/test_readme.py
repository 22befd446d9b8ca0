"""Programs of the README, as they stand there."""

from __future__ import annotations

import asyncio
import contextlib
import re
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
