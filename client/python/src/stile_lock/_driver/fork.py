"""Lets a fork wait until the client's threads are where they hold no mutex of a library.

A child has only the thread that forked. If another thread was inside an import, the resolver or OpenSSL at that moment,
the mutex that it held stays locked in the child for ever, and the child can never connect.

All waits poll, because no mutex works between a thread and gevent's greenlets, or in both processes after the fork.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator

from .runtime import monotonic, native_id, sleep_in_place

WAIT = 2.0  # a step that lasts longer waits for the network, and probably holds no mutex
POLL = 0.0002

_forks: dict[int, float] = {}  # the threads that are about to fork, each with the time at which the others go on anyway
_steps: dict[int, tuple[str, float]] = {}  # by thread: what it does, and until when a fork waits for that
# The last threads that began to end: the native id of each, and until when a fork waits for it.
_ends: deque[tuple[int, float]] = deque(maxlen=256)


@contextlib.contextmanager
def not_during(what: str, in_place: bool = False) -> Iterator[None]:
    """Keeps a step of this thread and a fork apart. With in_place, the wait needs no hub of gevent."""
    sleep = sleep_in_place if in_place else time.sleep
    me = threading.get_ident()
    try:
        while True:
            _steps[me] = what, monotonic() + WAIT  # before the look, so that either thread sees the other
            if not _is_near():
                break
            del _steps[me]
            while _is_near():
                sleep(POLL)
        yield
    finally:
        _steps.pop(me, None)


def end_thread() -> None:
    """Keeps the end of this thread and a fork apart. OpenSSL cleans up under its mutex after the last Python code."""
    with not_during("the end of a thread", in_place=True):
        _ends.append((native_id(), monotonic() + WAIT))


def prepare(posts: Iterable[Callable[[Callable[[], None]], bool]], too_slow: Callable[[str], None]) -> None:
    """Runs before a fork. Each post hands a function to an I/O thread, and returns whether that thread will run it.

    too_slow gets each step that the fork does not wait for any longer.
    """
    me = threading.get_ident()
    _forks[me] = limit = monotonic() + 3 * WAIT
    for thread, step in _steps.copy().items():
        what, until = step
        while thread != me and _steps.get(thread) is step:
            if monotonic() > until:
                too_slow(what)
                break
            sleep_in_place(POLL)
    for thread, until in _ends.copy():
        while monotonic() < until and _runs_beside(thread):
            sleep_in_place(POLL)

    resting: list[None] = []

    def rest() -> None:
        resting.append(None)
        if threading.get_ident() == me:  # a driver that has just ended runs it in the caller
            return
        while _forks.get(me) is limit and monotonic() < limit:  # only for this fork: the next one asks again
            time.sleep(POLL)

    asked, until = sum(post(rest) for post in posts), monotonic() + WAIT  # last, so that renewals pause only briefly
    while len(resting) < asked and monotonic() < until:
        sleep_in_place(POLL)


def end_in_parent() -> None:
    _forks.pop(threading.get_ident(), None)


def end_in_child() -> None:
    """Replaces the containers. In a free-threaded Python each has a mutex, which the child may inherit locked."""
    global _forks, _steps, _ends
    _forks = {}
    _steps = {}
    _ends = deque(maxlen=_ends.maxlen)


def _runs_beside(thread: int) -> bool:
    """Whether that native id belongs to another thread of this process. Only Linux tells."""
    return thread != native_id() and os.access(f"/proc/self/task/{thread}", os.F_OK)


def _is_near() -> bool:
    return monotonic() < max(_forks.copy().values(), default=0.0)
