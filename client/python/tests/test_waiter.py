"""The threads whose calls end in one step wake each other in turn."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

import pytest
from test_direct import until

import stile_lock as stile
from stile_lock._driver.runtime import threads_queue_for_gil
from stile_lock._driver.waiter import Waiter, Waker

pytestmark = pytest.mark.skipif(not threads_queue_for_gil(), reason="without a GIL, all threads are woken at once")


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.waiter.TURNS_BASE", 60.0)
    monkeypatch.setattr("stile_lock._driver.waiter.TURNS_MOST", 60.0)


@pytest.mark.usefixtures("patient")
def test_each_thread_is_woken_once_and_by_its_predecessor() -> None:
    wakers: list[int] = []

    def noting(notify: Callable[[], None]) -> Callable[[], None]:
        def note() -> None:
            wakers.append(threading.get_ident())
            notify()

        return note

    def wait(waiter: Waiter) -> int:
        assert waiter.wait(60)
        return threading.get_ident()

    waiters = [Waiter() for _ in range(5)]
    for waiter in waiters:
        waiter.notify = noting(waiter.notify)
    with ThreadPoolExecutor(5) as pool:
        threads = pool.map(wait, waiters)
        Waker().wake(waiters)
        assert wakers == [threading.get_ident(), *itertools.islice(threads, 4)]


@pytest.mark.parametrize("absent", range(3))
def test_a_thread_that_does_not_wait_holds_up_no_other(absent: int) -> None:
    waiters = [Waiter() for _ in range(3)]
    with ThreadPoolExecutor(2) as pool:
        woken = pool.map(lambda waiter: waiter.wait(60), waiters[:absent] + waiters[absent + 1 :])
        Waker().wake(waiters)
        assert all(woken)
    assert waiters[absent].wait(0)


def test_late_turns_are_followed_by_a_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.waiter.PAUSE_MIN", 60.0)
    waker, late, later = Waker(), [Waiter(), Waiter()], [Waiter(), Waiter()]
    waker.wake(late)
    assert all(waiter.wait(0) for waiter in late), "a second wake-up does no harm"
    monkeypatch.setattr("stile_lock._driver.waiter._wake_in_turn", lambda waiters: pytest.fail("there is no pause"))
    waker.wake(later)
    assert later[1].wait(0)


@pytest.mark.usefixtures("patient")
def test_the_calls_of_one_step_are_woken_together(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    counts: list[int] = []
    wake = Waker.wake

    def counted(waker: Waker, waiters: Sequence[Waiter]) -> None:
        counts.append(len(waiters))
        wake(waker, waiters)

    monkeypatch.setattr(Waker, "wake", counted)
    with stile.Client(stile_node, retry_for=60) as locks, ThreadPoolExecutor(3) as pool:
        held, driver = locks.acquire("door"), locks._drive()
        readers = [pool.submit(locks.acquire, "door", shared=True) for _ in range(3)]
        until(lambda: len(driver.machine.routed) == 3)
        driver.post(lambda machine, now: machine.stop_calls(now))
        assert all(isinstance(reader.exception(), stile.Closed) for reader in readers)
        assert 3 in counts
        held.release()
