"""How a thread waits for the I/O thread. The threads whose calls end in the same step wake each other in turn.

Only one thread can have the GIL. If all were woken at once, each would find the GIL taken, fall asleep, and need a
second wake-up. A thread that its predecessor wakes usually arrives when the GIL is free again.
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Sequence

from .interrupt import is_interrupt
from .runtime import LONGEST_SLEEP, for_this_thread, monotonic, threads_queue_for_gil

# How long the threads have for their turns: in any case, for each of them, and at most.
TURNS_BASE, TURNS_EACH, TURNS_MOST = 0.004, 0.0001, 0.05
PAUSE_MIN, PAUSE_MAX = 0.005, 2.0  # after turns that took longer, all threads are woken at once for such a time


class Waiter:
    """Lets a thread wait for the end of a call. Any thread may end the wait by calling the waiter, or its notify."""

    __slots__ = ("_lock", "notify", "successor")

    def __init__(self) -> None:
        self._lock = lock = threading.Lock()
        lock.acquire()
        self.notify = for_this_thread(lock.release)
        self.successor: Waiter | None = None

    def __call__(self) -> None:
        try:
            self.notify()
        except RuntimeError as error:  # both its predecessor and the I/O thread have woken it
            if is_interrupt(error):
                raise

    def wait(self, within: float | None = None) -> bool:
        # Always with a timeout: gevent takes a wait without one for a deadlock.
        while within is None or within > LONGEST_SLEEP:
            if self._lock.acquire(True, LONGEST_SLEEP):
                break
            within = within and within - LONGEST_SLEEP
        else:
            if not self._lock.acquire(True, within):
                return False
        if successor := self.successor:  # the I/O thread may clear it at any time
            successor()
        return True


class Waker:
    """Ends the waits of one step, in the I/O thread."""

    def __init__(self) -> None:
        self._pause = PAUSE_MIN
        self._paused_until = 0.0

    def wake(self, waiters: Sequence[Waiter]) -> None:
        if len(waiters) > 1 and monotonic() >= self._paused_until and threads_queue_for_gil():
            if _wake_in_turn(waiters):
                self._pause = max(self._pause / 2, PAUSE_MIN)
                return
            # A thread has stopped waiting, is in a signal handler, or competes for the GIL with a busy thread.
            self._paused_until = monotonic() + self._pause
            self._pause = min(self._pause * 4, PAUSE_MAX)
        for waiter in waiters:
            waiter.successor = None
            waiter()


def _wake_in_turn(waiters: Sequence[Waiter]) -> bool:
    """Wakes the first thread, and takes the last turn, so that the next requests of all share a step.

    Returns False if that turn has not come in time. Some of the threads may then still wait.
    """
    own = Waiter()
    for waiter, successor in itertools.pairwise([*waiters, own]):
        waiter.successor = successor
    waiters[0]()
    return own.wait(min(TURNS_BASE + TURNS_EACH * len(waiters), TURNS_MOST))
