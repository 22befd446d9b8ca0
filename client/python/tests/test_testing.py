"""The test server, and the fixtures."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
from test_client import script
from test_direct import until

import stile_lock as stile
from stile_lock._server import find_stiled
from stile_lock.testing import Server


def test_a_broken_lock_and_a_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STILE_SECRET_FILE", "the-applications")
    with Server() as server, stile.Client(server.addresses, retry_for=60) as locks:
        keys = ["door", "caf\u00e9\u00a0", "gate"]
        broken, _, forgotten = (locks.acquire(key) for key in keys)
        with ThreadPoolExecutor(4) as pool:
            assert list(pool.map(server.is_held, [*keys, "free"] * 20)) == [True, True, True, False] * 20
        server.break_lock("door")
        with pytest.raises(stile.LeaseLost):
            broken.keep()
        with pytest.raises(RuntimeError, match="door"):
            server.break_lock("door")
        with pytest.raises(ValueError, match="not a valid key"):
            server.break_lock("door\nquit")
        server.restart()
        with pytest.raises(stile.LeaseLost):
            forgotten.keep()
    with pytest.raises(RuntimeError, match="has ended"):
        server.restart()


def test_a_failover(stile_test_cluster: Server) -> None:
    with stile.Client(stile_test_cluster.addresses) as locks, locks.lock("door") as lock:
        before = stile_test_cluster.active()
        assert before != stile_test_cluster.failover() == stile_test_cluster.active()
        lock.keep()


def test_errors_at_the_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(RuntimeError, match="no-such-flag"):
        Server(flags=["--no-such-flag"])
    (old := tmp_path / "stiled").write_text("#!/bin/sh\nexit 2\n")
    old.chmod(0o755)
    monkeypatch.setenv("STILED", str(old))
    with pytest.raises(RuntimeError, match=r"too old.*not ours.*#until-the-first-release"):
        Server()


def test_where_the_program_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("STILED", "nothing")
    monkeypatch.setitem(sys.modules, "stile_server", None)
    with pytest.raises(FileNotFoundError, match="STILED is 'nothing'"):
        find_stiled()
    monkeypatch.delenv("STILED")
    with pytest.raises(FileNotFoundError, match=r"no stiled.*not ours.*#until-the-first-release"):
        find_stiled()
    (tmp_path / "stiled").touch(0o755)
    assert find_stiled() == str(tmp_path / "stiled")
    monkeypatch.setitem(sys.modules, "stile_server", SimpleNamespace(find_stiled=lambda: "packaged"))
    assert find_stiled() == "packaged"


def listens(address: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(address.partition(":")[2]))) == 0


@pytest.mark.parametrize("end", ["is killed", "returns"])
def test_the_servers_end_with_their_process_and_need_no_pytest(end: str) -> None:
    process = script("""
import sys; sys.modules["pytest"] = None
from stile_lock.testing import Server
server, cluster = Server(), Server(nodes=3)
print(server.addresses, cluster.addresses.split(",")[-1], flush=True)
sys.stdin.read()
""")
    assert process.stdout
    addresses = process.stdout.readline().split()
    assert [listens(address) for address in addresses] == [True, True]
    if end == "is killed":
        process.kill()
    process.communicate(timeout=60)
    until(lambda: not any(map(listens, addresses)))


def test_a_forked_child_does_not_keep_the_server() -> None:
    process = script("""
import os, sys
from stile_lock.testing import Server
server = Server()
if os.fork():
    print(server.addresses, flush=True)
sys.stdin.read()
""")
    assert process.stdout
    address = process.stdout.readline().strip()
    assert listens(address)
    process.kill()
    try:
        until(lambda: not listens(address))
    finally:
        process.communicate(timeout=60)  # ends the child


@pytest.mark.parametrize("conftest", ["", 'pytest_plugins = ["stile_lock.testing"]'])
def test_pytest_finds_the_fixtures_which_ignore_the_environment(tmp_path: Path, conftest: str) -> None:
    """It needs the installed wheel."""
    (tmp_path / "conftest.py").write_text(conftest)
    (tmp_path / "test_it.py").write_text("""
import time, stile_lock
def test_it(stile_node, stile_test_server):
    for address in (stile_node, stile_test_server.addresses):
        with stile_lock.Client(address, retry_for=60) as locks, locks.lock("door", lease=500) as lock:
            assert lock.expires > time.monotonic() + 100
""")
    (secret := tmp_path / "secret").write_text("the-secret-of-a-real-installation")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment.update(STILE_SECRET_FILE=str(secret), STILE_MAX_LEASE="100s", STILE_CONFIG=str(tmp_path / "missing"))
    subprocess.run([sys.executable, "-m", "pytest", "-Werror"], cwd=tmp_path, env=environment, check=True, timeout=100)
