"""The garbage collector runs the user's code in any thread and at any moment, also inside the client."""

from __future__ import annotations

import asyncio
import queue
import sys
import threading
from collections.abc import Callable
from typing import Any

import pytest
from test_direct import lent, until

import stile_lock as stile
from stile_lock import _base
from stile_lock._driver import dial as _dial
from stile_lock._driver.driver import Driver
from stile_lock._driver.loan import Acquiring
from stile_lock._machine.keep import Keep
from stile_lock.testing import Server


def in_its_thread(locks: stile.Client | stile.AsyncClient, finalizer: Callable[[], object]) -> object:
    """Runs a function in the client's thread, and returns its result or its error."""
    outcome: queue.Queue[object] = queue.Queue()

    def run(*_: object) -> None:
        try:
            outcome.put(finalizer())
        except Exception as error:
            outcome.put(error)

    locks._drive().post(run)
    return outcome.get(timeout=10)


def test_a_release_in_the_thread_of_the_client(node: Server, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        block = locks.lock("block")
        block.__enter__()
        assert in_its_thread(locks, locks.acquire("one").release) is None
        assert in_its_thread(locks, locks.acquire_all(["a", "b"]).release) is None
        assert in_its_thread(locks, lambda: block.__exit__(None, None, None)) is None
        locks.acquire_all(["one", "a", "b", "block"], wait=10).release()
        assert not caplog.text

        broken = locks.acquire("broken")
        node.break_lock("broken")
        assert in_its_thread(locks, broken.release) is None
        until(lambda: "release 'broken': the lock was not held any more" in caplog.text)


def test_calls_that_would_wait_for_their_own_thread_are_refused(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks, locks.lock("held") as lock:
        calls: list[Callable[[], object]] = [
            lock.keep,
            lambda: locks.acquire("door"),
            lambda: locks.acquire_all(["door"]),
            lambda: locks.resume("held", lock.token),
            lambda: locks.holder("door"),
            lambda: next(locks.watch("door")),
            lambda: locks.run_once("door", 60, print),
            lambda: locks.lead("door", print),
        ]
        for call in calls:
            error = in_its_thread(locks, call)
            assert isinstance(error, RuntimeError)
            assert "the client's own thread" in str(error)
        assert locks.holder("door") is None


def test_the_client_for_asyncio_in_its_own_thread(node: Server) -> None:
    locks = stile.AsyncClient(node.addresses, retry_for=60)
    lock = asyncio.run(locks.acquire("door"))
    assert isinstance(in_its_thread(locks, lambda: asyncio.run(lock.keep())), RuntimeError)
    assert isinstance(in_its_thread(locks, lambda: asyncio.run(locks.acquire("gate"))), RuntimeError)
    assert in_its_thread(locks, lambda: asyncio.run(lock.release())) is None
    until(lambda: not node.is_held("door"))
    assert in_its_thread(locks, lambda: asyncio.run(locks.close())) is None


def test_a_release_in_the_thread_that_dials(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    connect, released = _dial.Dialler._connect, threading.Event()

    def finalizer_first(*arguments: Any) -> object:
        lock.release()
        released.set()
        return connect(*arguments)

    with stile.Client(node.addresses, retry_for=60) as locks:
        lock = locks.acquire("door")
        node.stop()
        monkeypatch.setattr(_dial.Dialler, "_connect", finalizer_first)
        locks._drive().post(lambda machine, now: lock._grant.begin(Keep(lock._grant, 0, None), now))
        assert released.wait(10)
        node.start()  # or the release would fail after 5 seconds, with a warning in the log of a later test


def test_a_release_while_the_caller_uses_the_socket(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.loan.GRACE", 6.0)
    prepare = Acquiring.prepare

    def finalizer_first(*arguments: Any) -> bytes:
        abandoned.release()
        return prepare(*arguments)

    with stile.Client(stile_node, retry_for=60) as locks:
        while True:  # a busy machine may end the loan before its use
            abandoned = locks.acquire("abandoned", wait=10)
            lent(locks)
            with monkeypatch.context() as patch:
                patch.setattr(Acquiring, "prepare", finalizer_first)
                locks.acquire("door").release()
            if not abandoned.held:
                break
            abandoned.release()
        locks.acquire("abandoned", wait=10).release()
        assert locks._drive().machine.troubles == 0, "no connection was given up"


def test_a_release_ends_although_the_thread_is_stuck(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The I/O thread may wait for a mutex of the code that the finalizer has interrupted, such as a log handler's."""
    monkeypatch.setattr("stile_lock._client.RELEASE_BACKSTOP", 0.05)
    with stile.Client(stile_node, retry_for=60) as locks:
        lock, free = locks.acquire("door"), threading.Event()
        locks._drive().post(lambda machine, now: free.wait(60))
        with pytest.raises(stile.Undelivered, match="thread does not run"):
            lock.release()
        free.set()
        locks.acquire("door", wait=10).release()


def test_a_close_while_the_client_starts_its_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "uwsgi", threading)  # the first call starts the thread, as after a fork
    locks, drivers = stile.Client("127.0.0.1:1"), []

    def finalizer_first(*arguments: Any) -> Driver:
        locks.close()
        drivers.append(Driver(*arguments))
        return drivers[0]

    monkeypatch.setattr(_base, "Driver", finalizer_first)
    with pytest.raises(stile.Closed):
        locks.acquire("door")
    until(lambda: drivers[0]._gone)
