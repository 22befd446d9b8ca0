"""The direct path, on which the caller uses the socket itself, and the fast release (SPEC.md 13.24)."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import signal
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
import uvloop
from test_client import certificate, script
from world import World

import stile_lock as stile
from stile_lock._driver import ear as _ear
from stile_lock._driver import loan as _loan
from stile_lock._driver.loan import Releasing
from stile_lock._machine.conn import Conn
from stile_lock.testing import Server


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.001)


def lent(locks: stile.Client | stile.AsyncClient) -> None:
    """Waits until both connections are lent."""
    driver = locks._drive()
    until(lambda: (loan := driver.loan) and loan.open and len(loan.rotation) == 2 and not driver._posted)


@pytest.fixture
def by_machine(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """The requests that the machine has sent or taken over. A loan lasts until there is a reason to end it."""
    monkeypatch.setattr("stile_lock._driver.driver.TERM", 60.0)
    monkeypatch.setattr("stile_lock._driver.loan.PATIENCE", 60.0)
    monkeypatch.setattr("stile_lock._machine.conn.PING_AFTER", 60.0)
    ops: list[bytes] = []
    send = Conn.send

    def counted(conn: Conn, op: bytes, *rest: Any, **named: Any) -> Any:
        ops.extend([op] if op not in b"HP" else [])
        return send(conn, op, *rest, **named)

    monkeypatch.setattr(Conn, "send", counted)
    return ops


@pytest.mark.parametrize("fast", [False, True])
@pytest.mark.parametrize("secure", [False, True])
def test_a_thread_uses_the_socket_itself(by_machine: list[bytes], tmp_path: Path, fast: bool, secure: bool) -> None:
    flags: list[str] = []
    options: dict[str, Any] = {"connect_timeout": 60, "fast_release": fast}
    if secure:
        cert, key = certificate(tmp_path)
        (secret := tmp_path / "secret").write_text("open-sesame\n")
        flags = [f"--tls-cert={cert}", f"--tls-key={key}", f"--secret-file={secret}"]
        options |= {"tls": ssl.create_default_context(cafile=cert), "secret": secret}
    with Server(flags=flags) as server, stile.Client(server.addresses, **options) as locks:
        lent(locks)
        tokens = []
        for _ in range(200):
            with locks.lock("door", wait=0) as lock:
                tokens.append(lock.token)
            assert not lock.held
        assert by_machine == []
        assert tokens == sorted(set(tokens))
        until(lambda: not server.is_held("door"))


@pytest.mark.parametrize("fast", [False, True])
@pytest.mark.parametrize("loop", [None, uvloop.new_event_loop])
def test_a_task_uses_its_own_loop(by_machine: list[bytes], stile_node: str, fast: bool, loop: Any) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60, fast_release=fast) as locks:
            lent(locks)
            for _ in range(200):
                async with locks.lock("door", wait=0):
                    pass
            assert (by_machine == []) == (sys.platform == "linux")

    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(main())


def test_a_shortened_lease_ends_the_loan_only_for_its_warning(by_machine: list[bytes], stile_node: str) -> None:
    with stile.Client(stile_node, connect_timeout=60) as locks:
        locks.acquire("door", lease=300000).release()
        lent(locks)
        by_machine.clear()
        for _ in range(20):
            locks.acquire("door", wait=0, lease=300000).release()
        assert by_machine == []


def test_a_lock_that_is_held_beside_a_busy_caller_is_renewed(stile_node: str) -> None:
    with stile.Client(stile_node) as locks:
        lent(locks)
        with locks.lock("door") as lock:
            while lock.token not in locks._drive().machine.grants:
                assert lock.held
                locks.acquire("gate").release()


def test_a_waiting_caller_holds_up_no_other(by_machine: list[bytes], stile_node: str) -> None:
    with stile.Client(stile_node, connect_timeout=60) as locks:
        lent(locks)
        held = locks.acquire("door")
        waiter = threading.Thread(target=lambda: locks.acquire("door").release())
        waiter.start()
        until(lambda: (loan := locks._drive().loan) and loan.awaited)
        locks.acquire("gate").release()
        held.release()
        waiter.join(30)
        assert not waiter.is_alive()
        assert by_machine.count(b"A") == 2, "the machine took the waiting request over, and did not repeat it"


def test_a_wait_goes_on_while_its_loop_is_blocked(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node) as locks:
            lent(locks)
            task = asyncio.create_task(locks.acquire("door", lease=3))
            await asyncio.sleep(0)
            time.sleep(3.1)  # noqa: ASYNC251
            await (await task).release()

    asyncio.run(main())


@contextlib.contextmanager
def at_line(number: int, act: Callable[[], None]) -> Iterator[list[str]]:
    """Calls act, as a signal handler, before that line of those which the caller runs on the direct path."""
    lines, hit = itertools.count(), []

    def trace(frame: FrameType, event: str, argument: object) -> Any:
        if frame.f_code.co_filename not in (_loan.__file__, _ear.__file__):
            return None
        if event == "line" and next(lines) == number:
            hit.append(f"{frame.f_code.co_name}:{frame.f_lineno}")
            act()
        return trace

    sys.settrace(trace)
    try:
        yield hit
    finally:
        sys.settrace(None)


@pytest.mark.usefixtures("no_collector")
@pytest.mark.parametrize("handler", ["raises", "calls the client"])
@pytest.mark.parametrize("fast", [False, True])
def test_a_signal_at_any_line(stile_node: str, monkeypatch: pytest.MonkeyPatch, handler: str, fast: bool) -> None:
    monkeypatch.setattr("stile_lock._driver.loan.GRACE", 0.001)
    monkeypatch.setattr("stile_lock._machine.delivery.RESEND", 0.005)
    places = set()

    def act() -> None:
        if handler == "raises":
            raise KeyboardInterrupt
        locks.acquire("gate", wait=20).release()

    with stile.Client(stile_node, retry_for=60) as other:
        last_hit = 0
        for number in itertools.count():
            with stile.Client(stile_node, retry_for=60, fast_release=fast) as locks:
                lent(locks)
                lock = None
                with contextlib.suppress(KeyboardInterrupt), at_line(number, act) as hit, locks.lock("door") as held:
                    lock = held
                if lock:
                    lock.release()  # the interrupt may have come before the block's release began
                other.acquire("door", wait=20).release()
                locks.acquire("door", wait=20).release()
                until(lambda: not any(conn.owes for conn in list(locks._drive()._sockets)))
            if hit:
                last_hit = number
            elif number > last_hit + 3:  # a round with a late answer leaves the loan early, and so has fewer lines
                break
            places.update(hit)
    assert {"send", "prepare", "_read", "_expected"} <= {place.split(":")[0] for place in places}


@pytest.mark.parametrize("direct", [True, False])
def test_a_fast_release_does_not_wait(node: Server, monkeypatch: pytest.MonkeyPatch, direct: bool) -> None:
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 600.0)
    monkeypatch.setattr("stile_lock._machine.grant.FAST_AGE", 60.0)
    monkeypatch.setattr("stile_lock._driver.driver.may_poll", lambda: direct)
    with stile.Client(node.addresses, retry_for=60, fast_release=True) as locks:
        with locks.lock("door"), locks.lock_all(["gate", "hatch"]):
            node.process.send_signal(signal.SIGSTOP)
        node.process.send_signal(signal.SIGCONT)
        locks.acquire_all(["door", "gate", "hatch"], wait=20).release()


@pytest.mark.parametrize("direct", [True, False])
def test_a_fast_release_logs_a_loss(
    stile_test_server: Server, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, direct: bool
) -> None:
    monkeypatch.setattr("stile_lock._machine.grant.FAST_AGE", 60.0)
    monkeypatch.setattr("stile_lock._driver.driver.may_poll", lambda: direct)
    with stile.Client(stile_test_server.addresses, retry_for=60, fast_release=True) as locks:
        lock = locks.acquire("door")
        stile_test_server.break_lock("door")
        with pytest.raises(stile.LeaseLost):
            lock.release()
        with locks.lock("door"):
            stile_test_server.break_lock("door")
    assert "after the end of its block: release 'door': the lock was not held any more" in caplog.text


@pytest.mark.parametrize("trouble", ["", "short lease", "loss", "redirect"])
def test_a_fast_release_waits_after_trouble(trouble: str) -> None:
    world = World("s1:1", "s2:1")
    world.run(0.1)
    grant = world.hold(lease=0.9 if trouble == "short lease" else 30)
    if trouble == "loss":
        world.servers["s2:1"].hangs_up()
    if trouble == "redirect":
        world.servers["s2:1"].on["A"] = "M A KEY s1:1"
        world.acquire("gate")
    world.run(0.01)
    ended: list[bool] = []
    Releasing([grant], True).join(world.machine, lambda: ended.append(True), world.now)
    assert not world.machine.callbacks, "it is not written yet"
    grant.conn.flushed(world.now)
    world.run(0)
    assert ended == ([] if trouble else [True])
    world.run(0.01)
    assert ended == [True]


def test_a_process_that_exits_at_once_leaves_the_key_free(stile_node: str) -> None:
    program = """
import asyncio, os, sys, stile_lock
stile_lock._driver.driver.may_poll = lambda: number % 4 < 2

def in_a_thread():
    locks = stile_lock.Client(sys.argv[1], retry_for=60, fast_release=True)
    for key in (f"warm{number}", f"other{number}", f"exits{number}"):
        with locks.lock(key): pass
    os._exit(0)

async def in_a_task():
    locks = stile_lock.AsyncClient(sys.argv[1], retry_for=60, fast_release=True)
    for key in (f"warm{number}", f"other{number}", f"exits{number}"):
        async with locks.lock(key): pass
    os._exit(0)

for number in range(60):
    if os.fork() == 0:
        in_a_thread() if number % 2 else asyncio.run(in_a_task())
    assert os.wait()[1] == 0
"""
    process = script(program, stile_node)
    process.communicate(timeout=100)
    assert process.returncode == 0
    with stile.Client(stile_node, retry_for=60) as locks:
        locks.acquire_all([f"exits{number}" for number in range(60)], wait=15).release()
