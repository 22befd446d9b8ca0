"""The lock of the decorated function that is running."""

from __future__ import annotations

import contextlib
import contextvars
import sys
import threading
from collections.abc import Iterator
from typing import Any

from .._driver.runtime import this_thread

Entry = tuple[Any, object]  # a lock, and the identity of the thread that called its function

_held: contextvars.ContextVar[tuple[Entry, ...]] = contextvars.ContextVar("stile_lock.held", default=())
"""For each client, the lock of its innermost decorated function that is running."""

_probe: contextvars.ContextVar[None] = contextvars.ContextVar("stile_lock.probe")

THREADS_INHERIT = bool(sys.flags.thread_inherit_context)  # as in a free-threaded Python


@contextlib.contextmanager
def holding(lock: Any) -> Iterator[None]:
    outer = _held.get()
    if outer:  # a task inherits the entries of the task that has started it, so those that the lock hides must go
        outer = tuple((other, caller) for other, caller in outer if other._client is not lock._client)
    before = _held.set(((lock, this_thread.identity), *outer))
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # the garbage collector closes a coroutine in another context
            _held.reset(before)


def current(client: object) -> Any:
    for entry in _held.get():
        lock, _ = entry
        if lock._client is client and not (THREADS_INHERIT and _is_inherited(entry)):
            return lock
    raise RuntimeError(
        "current_lock() is for a function that locked() of the same client decorates: "
        "pass the lock as an argument to a job in another thread"
    )


def _is_inherited(entry: Entry) -> bool:
    """Whether this thread sees a lock only because the lock's function has started the thread.

    A thread of a pool keeps that context for life, also while it runs the jobs of other callers. A job that brings its
    caller's context, as with asyncio.to_thread, does not run in the thread's context, and may see the lock.
    """
    lock, caller = entry
    of_thread = getattr(threading.current_thread(), "_context", None)  # Python has no public name for it
    if caller is this_thread.identity or of_thread is None or entry not in of_thread.get(_held, ()):
        return False
    # A job may also run in a copy of the thread's context, as with asyncio.run. Only the release gives that away.
    return bool(lock._released) or _runs_in(of_thread)


def _runs_in(context: contextvars.Context) -> bool:
    before = _probe.set(None)
    try:
        return _probe in context
    finally:
        _probe.reset(before)
