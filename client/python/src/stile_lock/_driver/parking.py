"""Stops the client's threads for good when a program with gevent exits.

Before Python 3.14, a thread that wakes while the interpreter ends is terminated with pthread_exit. Inside a greenlet,
that runs greenlet's destructors without the GIL, and they corrupt the memory. So each thread is parked in time: it
blocks on a mutex that is never released.

The threads must work until the last exit handler has returned, because a handler may release a lock, or flush a log
through a greenlet of these threads. Python has no hook for that moment, but it then drops the handlers' arguments.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import operator
import os
import sys
from collections.abc import Iterator
from typing import Any

from .runtime import monotonic, patched_gevent, sleep_in_place

PARK_WITHIN = 0.25  # how long the exit waits for a thread that is busy
POLL = 0.0005

_running: dict[Any, int] = {}  # the hub of each thread that is not parked, and its process, since a child inherits it


@contextlib.contextmanager
def parked_at_exit() -> Iterator[None]:
    """Surrounds the work of a thread that has its own hub."""
    hub = None
    with contextlib.suppress(Exception):  # the work then meets the same error, and can tell its callers
        hub = patched_gevent().get_hub()
        _running[hub] = os.getpid()
    try:
        yield
    finally:
        _running.pop(hub, None)


def park_after_exit_handlers() -> None:
    """Is for an exit handler. Python doesn't call a handler that is added so late, and drops its argument last."""
    if patched_gevent() and sys.version_info < (3, 14):
        atexit.register(id, _ParksWhenDropped())


class _ParksWhenDropped:
    def __del__(self) -> None:
        hubs = [hub for hub, pid in _running.copy().items() if pid == os.getpid()]
        for hub in hubs:
            _ask_to_park(hub)
        end = monotonic() + PARK_WITHIN
        while any(hub in _running for hub in hubs) and monotonic() < end:
            sleep_in_place(POLL)


def _ask_to_park(hub: Any) -> None:
    never_released = patched_gevent().monkey.get_original("_thread", "allocate_lock")()
    never_released.acquire()
    report = functools.partial(_running.pop, hub)
    # No bytecode runs between the two steps, so the thread can't lose the GIL after its report and ask for it again.
    steps = map(operator.call, (report, never_released.acquire))
    with contextlib.suppress(AttributeError, ValueError):  # the hub is destroyed, and its thread is about to end
        hub.loop.run_callback_threadsafe(list, steps)
