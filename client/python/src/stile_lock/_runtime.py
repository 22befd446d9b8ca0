"""The clock and threads, also where freezegun or gevent has replaced them."""

from __future__ import annotations

import _thread
import asyncio
import contextvars
import functools
import os
import select
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar

from . import _hubs as hubs

# Leases run in real time. freezegun replaces time.monotonic in the globals of every module, but not inside a partial.
monotonic: Callable[[], float] = functools.partial(
    getattr(sys.modules.get("freezegun.api"), "real_monotonic", time.monotonic)
)

T = TypeVar("T")

LONGEST_SLEEP = 3600.0

_own_threads: dict[int, int] = {}  # the process of each thread of a client, since a child uses the same ids again


class _ThisThread(threading.local):
    def __init__(self) -> None:
        self.identity = object()  # unlike threading.get_ident(), no later thread has the same


this_thread = _ThisThread()


def _gevent() -> Any:
    """Returns the module gevent if it has made threads into greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules["gevent"] if monkey and monkey.is_module_patched("threading") else None


def may_poll() -> bool:
    """Whether a caller can wait for a socket itself. Windows has no poll, and a greenlet leaves that to its hub."""
    patcher = sys.modules.get("eventlet.patcher")
    return hasattr(select, "poll") and not _gevent() and not (patcher and patcher.is_monkey_patched("thread"))


def start_thread(run: Callable[[], None], name: str) -> None:
    """Starts a thread of the operating system. A greenlet would stand still during every blocking C call."""
    if gevent := _gevent():
        gevent.get_hub()  # the first hub imports modules, and two threads that do so at once can deadlock
        gevent.monkey.get_original("_thread", "start_new_thread")(_run_as_own, (run,))
    else:
        thread = threading.Thread(target=_run_as_own, args=(run,), name=name, daemon=True)
        contextvars.Context().run(thread.start)  # in a free-threaded Python it would keep the caller's variables


def start_helper(run: Callable[[], None]) -> None:
    """Starts a thread for the I/O thread. Thread.start would wait for it, and it may run a finalizer first."""
    _thread.start_new_thread(_run_as_own, (run,))


def start_thread_soon(run: Callable[[], None], name: str) -> None:
    """Is start_thread without its wait. Unlike a helper, the thread leaves nothing in threading.enumerate()."""

    def start() -> None:
        try:
            start_thread(run, name)
        except RuntimeError:  # the process has too many threads
            run()

    if _gevent():
        start_thread(functools.partial(hubs.run_thread, run), name)
    else:
        start_helper(start)


def call_blocking(function: Callable[[], T]) -> T:
    """Calls, from a helper, a function that may block. Under gevent a helper is a greenlet of the I/O thread."""
    gevent = _gevent()
    if not gevent:
        return function()

    def outcome() -> T | Exception:
        try:
            return function()
        except Exception as error:  # the pool would print it
            return error

    result: T | Exception = gevent.get_hub().threadpool.apply(outcome)
    if isinstance(result, Exception):
        raise result
    return result


def _run_as_own(run: Callable[[], None]) -> None:
    ident = threading.get_ident()
    _own_threads[ident] = os.getpid()
    try:
        run()
    finally:
        del _own_threads[ident]


def in_own_thread() -> bool:
    """Whether this is a thread of any client. The user's code runs there in hooks, log handlers and finalizers."""
    ident = threading.get_ident()
    return ident in _own_threads and _own_threads[ident] == os.getpid()


def in_hub() -> bool:
    """Whether this is the hub of gevent or eventlet, which runs signal handlers and must never wait."""
    hubs = sys.modules.get("gevent.hub")
    if hubs and isinstance(hubs.getcurrent(), hubs.Hub):
        return True
    patcher = sys.modules.get("eventlet.patcher")
    if patcher and patcher.is_monkey_patched("time"):
        return sys.modules["greenlet"].getcurrent() is sys.modules["eventlet.hubs"].get_hub().greenlet
    return False


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def sleep_in_place(seconds: float) -> None:
    """Sleeps without letting gevent run other greenlets of this thread."""
    gevent = _gevent()
    (gevent.monkey.get_original("time", "sleep") if gevent else time.sleep)(seconds)


def for_this_thread(notify: Callable[[], None]) -> Callable[[], None]:
    """Returns a function with which another thread can notify this one. Only their own hub may wake greenlets."""
    if gevent := _gevent():
        return functools.partial(gevent.get_hub().loop.run_callback_threadsafe, notify)
    return notify


class Waiter:
    """Lets a thread wait for the end of a call."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()
        self.notify = for_this_thread(self._lock.release)

    def wait(self, within: float | None = None) -> bool:
        # Always with a timeout: gevent takes a wait without one for a deadlock.
        while within is None or within > LONGEST_SLEEP:
            if self._lock.acquire(True, LONGEST_SLEEP):
                return True
            within = within and within - LONGEST_SLEEP
        return self._lock.acquire(True, within)
