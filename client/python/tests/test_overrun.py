"""Work that goes on after the loss of its lock gets one warning (SPEC.md 13.32)."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any

import pytest
from test_cycles import broken
from test_direct import until
from test_hosts import run

import stile_lock as stile
from stile_lock.testing import Server

STILL_RUNS = "still runs after the loss of its lock"
SOON = 0.02


@pytest.fixture
def warnings(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> Callable[[], list[str]]:
    monkeypatch.setattr("stile_lock._overrun.STOP_WITHIN", SOON)
    return lambda: [message for message in caplog.messages if STILL_RUNS in message]


@pytest.fixture
def locks(node: Server) -> Iterator[stile.Client]:
    with stile.Client(node.addresses, retry_for=60) as client:
        yield client


def lose(lock: Any) -> None:
    """Reports a loss as after a soft break: the lease goes on. Of a set, all keys but the first are lost."""
    for grant in lock._grants[1:] or lock._grants:
        lock._driver.post(lambda machine, now, grant=grant: grant.end("in this test"))


def expire(lock: Any) -> None:
    """Ends the count of the last key."""
    grant = lock._grants[-1]

    def end_count(machine: object, now: float) -> None:
        grant.expires = now
        grant.check(now)

    lock._driver.post(end_count)


def exceed_max_hold(lock: Any) -> None:
    def end_hold(machine: object, now: float) -> None:
        lock._grant.limit(0.001, now)
        lock._grant.watch()

    lock._driver.post(end_hold)


def notify(lock: stile.Lock) -> None:
    """Tells of a loss as a leader is told: the lock is still held."""
    lock._driver.post(lambda machine, now: lock._grant.notify_lost())
    assert lock.lost.wait(30)


def close_and_drain(locks: stile.Client | stile.AsyncClient) -> None:
    """The log's thread ends only after its last delayed line."""
    locks._close()
    until(lambda: not locks._log.queue._pid)


def in_a_block(block: Any, work: Callable[[Any], object]) -> None:
    with block as lock:
        work(lock)


async def in_an_async_block(block: Any, work: Callable[[Any], Any]) -> None:
    async with block as lock:
        await work(lock)


FORMS: dict[str, Callable[[Any, Any], Any]] = {
    "locked": lambda locks, work: locks.locked("door")(work)(),
    "run_if_free": lambda locks, work: locks.run_if_free("door", work),
    "run_once": lambda locks, work: locks.run_once("door", 60, work),
    "lead": lambda locks, work: locks.lead("door", work),
}
BLOCKS: dict[str, Callable[[Any], Any]] = {
    "lock": lambda locks: locks.lock("door"),
    "lock_all": lambda locks: locks.lock_all(["bolt", "door", "gate"]),
}


@pytest.mark.parametrize("form", [*FORMS, *BLOCKS, "acquire", "resume"])
def test_each_form_warns_once(locks: stile.Client, warnings: Callable[[], list[str]], form: str) -> None:
    def work(lock: Any = None) -> None:
        lose(lock or locks.current_lock())
        until(warnings)
        time.sleep(3 * SOON)
        locks.close()

    blocks = BLOCKS | {
        "acquire": lambda locks: locks.acquire("door"),
        "resume": lambda locks: locks.resume(*locks.acquire("door").detach()),
    }
    with contextlib.suppress(stile.LeaseLost):
        FORMS[form](locks, work) if form in FORMS else in_a_block(blocks[form](locks), work)
    close_and_drain(locks)
    (warning,) = warnings()
    assert "'door'" in warning
    assert "check lock.lost" in warning


@pytest.mark.parametrize("form", [*FORMS, *BLOCKS])
def test_each_asynchronous_form_warns_once_also_if_it_blocks_the_loop(
    node: Server, warnings: Callable[[], list[str]], form: str
) -> None:
    locks = stile.AsyncClient(node.addresses, retry_for=60)

    async def work(lock: Any = None) -> None:
        lose(lock or locks.current_lock())
        until(warnings)
        locks._stop()

    with contextlib.suppress(stile.LeaseLost):
        asyncio.run(FORMS[form](locks, work) if form in FORMS else in_an_async_block(BLOCKS[form](locks), work))
    close_and_drain(locks)
    (warning,) = warnings()
    assert "'door'" in warning
    assert "CancelledError" in warning


def fail(*_: object) -> None:
    raise ZeroDivisionError


CAUSES: dict[str, Callable[[stile.Client, Server, stile.Lock], object]] = {
    "max_hold": lambda locks, node, lock: exceed_max_hold(lock),
    "break": lambda locks, node, lock: broken(node, lock).keep(),
    "expiry": lambda locks, node, lock: expire(lock),
    "token": lambda locks, node, lock: locks.release("door", lock.token),
    "close": lambda locks, node, lock: locks.close(),
    "failure": lambda locks, node, lock: lock._driver.post(fail),
}


@pytest.mark.parametrize("cause", CAUSES)
def test_each_cause_warns(locks: stile.Client, node: Server, warnings: Callable[[], list[str]], cause: str) -> None:
    with pytest.raises(stile.LeaseLost), locks.lock("door") as lock:
        with contextlib.suppress(stile.LeaseLost):
            CAUSES[cause](locks, node, lock)
        until(warnings)
    close_and_drain(locks)
    assert len(warnings()) == 1


def test_a_leader_that_was_told_before_its_block_began(locks: stile.Client, warnings: Callable[[], list[str]]) -> None:
    lock = locks.acquire("door")
    notify(lock)
    with lock:
        until(warnings)


def test_a_returned_future_is_work(locks: stile.Client, warnings: Callable[[], list[str]]) -> None:
    @locks.locked("door")
    def start() -> Future[None]:
        held.append(locks.current_lock())
        return Future()

    held: list[stile.Lock] = []
    future = start()
    lose(held[0])
    until(warnings)
    future.set_result(None)


@pytest.mark.parametrize("end", ["block", "future", "release", "detach", "no block"])
def test_work_that_is_over_leaves_no_warning_and_no_thread(
    locks: stile.Client, monkeypatch: pytest.MonkeyPatch, end: str
) -> None:
    """A warning that is not cancelled would keep the log's thread for an hour."""
    monkeypatch.setattr("stile_lock._overrun.STOP_WITHIN", 3600.0)
    lock = locks.acquire("door")
    future: Future[None] = Future()
    with contextlib.ExitStack() as block:
        if end != "no block":
            block.enter_context(lock)
        notify(lock)
        if end == "future":
            lock._outlast(print, future, awaited=False)
        if end in ("block", "future"):
            block.close()
            future.set_result(None)
        elif end == "no block":
            lock._driver.post(fail)  # or the client would stay for the release
        else:
            getattr(lock, end)()
        close_and_drain(locks)


def test_warnings_after_the_end_of_the_connections_are_counted(
    locks: stile.Client, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stile_lock._overrun.STOP_WITHIN", 0.3)
    with pytest.raises(stile.LeaseLost), contextlib.ExitStack() as blocks:
        for number in range(12):
            blocks.enter_context(locks.lock(f"door/{number}"))
        locks._drive().post(fail)
        until(lambda: "2 similar warnings were left out" in caplog.text)
    assert caplog.text.count(STILL_RUNS) == 11


PROGRAM = """
import logging, sys, threading, time, stile_lock
stile_lock._overrun.STOP_WITHIN = {within}
lines, began = [], threading.Event()
logging.getLogger("stile_lock").addFilter(lines.append)
locks = stile_lock.Client(sys.argv[1], retry_for=60)

def work():
    with locks.lock("door"):
        began.set()
        time.sleep(3600)

threading.Thread(target=work, daemon=True).start()
began.wait()
locks.close()
while {within} < 1 and not any("still runs" in line.getMessage() for line in lines):
    time.sleep(0.01)
"""


@pytest.mark.parametrize("within", [SOON, 3600])
@pytest.mark.parametrize(
    "patch", ["", "from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"]
)
def test_a_closed_client_warns_but_keeps_no_program_alive(node: Server, patch: str, within: float) -> None:
    run(patch + PROGRAM.format(within=within), node.addresses)
