"""A client that is closed at a bad moment does no harm (SPEC.md 13.31)."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import freezegun
import pytest
from test_direct import until
from test_hosts import run
from test_interrupts import Limit, handling, limits
from test_values import served

import stile_lock as stile
from stile_lock.testing import Server


@pytest.mark.usefixtures("no_collector")
def test_a_signal_handler_closes_at_each_point_of_a_block(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    def close_at(limit: Limit, key: str) -> None:
        locks = stile.Client(node.addresses, retry_for=60)
        driver = locks._drive()
        locks.holder(key)
        until(lambda: driver.loan is not None)
        with locks, handling(lambda *_: locks.close()), contextlib.suppress(stile.Closed, stile.LeaseLost):
            limit.start()
            try:
                with locks.lock(key, lease=600):
                    pass
            finally:
                sys.setprofile(None)
        until(lambda: driver._gone)

    monkeypatch.setattr("stile_lock._driver.loan.GRACE", 0.0001)
    monkeypatch.setattr("stile_lock._machine.delivery.RESEND", 0.005)
    for number, limit in enumerate(limits("send", "prepare", "_read", "_expected", "_release")):
        close_at(limit, f"door/{number}")
        assert not node.is_held(f"door/{number}"), f"closed in {limit.hit}"


@pytest.mark.parametrize(
    "patch", ["from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"]
)
def test_a_signal_handler_closes_in_the_hub(node: Server, patch: str) -> None:
    program = f"""
{patch}
import contextlib, signal, sys, time, stile_lock
locks = stile_lock.Client(sys.argv[1], retry_for=60)
signal.signal(signal.SIGALRM, lambda *_: (locks.close(), locks.close()))
with contextlib.suppress(stile_lock.LeaseLost), locks.lock("door", lease=600) as lock:
    signal.setitimer(signal.ITIMER_REAL, 0.1)
    assert lock.lost.wait(30)
"""
    run(program, node.addresses)
    assert not node.is_held("door")


def test_closing_gives_up_on_a_thread_that_its_caller_blocks(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    def wait_as_if_interrupted(timeout: float | None) -> bool:
        locks.close()  # like a signal handler, while Event.wait holds the mutex that Event.set needs
        return True

    monkeypatch.setattr("stile_lock._driver.driver.FLUSH_WITHIN", 0.01)
    monkeypatch.setattr("stile_lock._driver.driver.CLOSE_BACKSTOP", 40)
    locks = stile.Client(node.addresses, retry_for=60)
    with pytest.raises(stile.LeaseLost), locks.lock("door") as lock:
        monkeypatch.setattr(vars(lock.lost)["_cond"], "wait", wait_as_if_interrupted)
        began = time.monotonic()
        lock.lost.wait()
        took = time.monotonic() - began
        until(lock.lost.is_set)
    assert took < 30
    assert not node.is_held("door")


def test_closing_needs_no_executor_and_no_clock_of_the_loop(node: Server) -> None:
    async def main() -> None:
        locks = stile.AsyncClient(node.addresses, retry_for=60)
        lock = await locks.acquire("door")
        await asyncio.get_running_loop().shutdown_default_executor()
        with freezegun.freeze_time("2020-01-01"):
            await asyncio.gather(locks.close(), locks.close())
        assert not lock.held
        with pytest.raises(stile.LeaseLost):
            await lock.release()
        await locks.close()

    asyncio.run(main())
    assert not node.is_held("door")


@pytest.mark.parametrize("kind", ["wait", "hold", "loss"])
def test_the_hook_closes(node: Server, kind: str) -> None:
    def on_event(event: stile.Event) -> None:
        if event.kind == kind:
            locks.close()
            closed.set()

    closed = threading.Event()
    locks = stile.Client(node.addresses, retry_for=60, on_event=on_event)
    with contextlib.suppress(stile.LeaseLost), locks.lock("door", max_hold=0.01 if kind == "loss" else None):
        assert kind != "loss" or closed.wait(60)
    assert closed.wait(60)
    until(lambda: not node.is_held("door"))


def test_threads_close_at_once_and_a_failed_detach_leaves_the_release(node: Server) -> None:
    locks = stile.Client(node.addresses, retry_for=60)
    lock = locks.acquire("door")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(stile.Client.close, [locks] * 8))
    with pytest.raises(stile.LeaseLost):
        lock.detach()
    with pytest.raises(stile.LeaseLost):
        lock.release()
    assert not node.is_held("door")


def test_a_release_that_began_before_the_closing_outlasts_an_outage() -> None:
    world, table = served("s1:1")
    server, grant = world.servers["s1:1"], world.hold()
    server.goes_down()
    world.run(0.1)
    release = grant.delivery()
    grant.release(release, world.now)
    world.machine.begin_close(world.now)
    assert world.machine.flushing
    world.run(3)
    assert world.machine.has_outstanding(world.now)
    server.up = True
    world.ends(release, 1)
    assert (release.error, table.holders) == (None, {})


@pytest.fixture
def deaf_address() -> Iterator[str]:
    """An address that neither accepts nor refuses a connection, because the queue of its listener is full."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as listener:
        host, port = listener.getsockname()
        with socket.create_connection((host, port)):
            yield f"{host}:{port}"


@pytest.mark.skipif(sys.platform != "linux", reason="other systems treat a full queue differently")
def test_a_dial_that_hangs_keeps_no_program_alive(node: Server, deaf_address: str) -> None:
    program = """
import sys, stile_lock
locks = stile_lock.Client(sys.argv[1], retry_for=60, connect_timeout=600, free_after_exit=0)
with locks.lock("door"): pass
"""
    patches = ["", "from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"]
    with ThreadPoolExecutor(len(patches)) as pool:
        list(pool.map(lambda patch: run(patch + program, f"{node.addresses},{deaf_address}"), patches))
