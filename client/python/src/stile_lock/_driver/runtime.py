"""The clock and waits, also where freezegun or gevent has replaced them."""

from __future__ import annotations

import asyncio
import functools
import select
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

# Leases run in real time. freezegun replaces time.monotonic in the globals of every module, but not inside a partial.
monotonic: Callable[[], float] = functools.partial(
    getattr(sys.modules.get("freezegun.api"), "real_monotonic", time.monotonic)
)

# The kernel's id of this thread, or 0 on a system for which Python has none, such as Cygwin.
native_id: Callable[[], int] = getattr(threading, "get_native_id", lambda: 0)


LONGEST_SLEEP = 3600.0


class _ThisThread(threading.local):
    def __init__(self) -> None:
        self.identity = object()  # unlike threading.get_ident(), no later thread has the same


this_thread = _ThisThread()


def _imported(module: str, name: str) -> Any:
    """Returns a name of a module, or None. Another thread may be in the middle of that module's import."""
    return getattr(sys.modules.get(module), name, None)


def patched_gevent(module: str = "threading") -> Any:
    """Returns the module gevent if it has patched that module: by default, if it has made threads into greenlets."""
    is_patched = _imported("gevent.monkey", "is_module_patched")
    return sys.modules["gevent"] if is_patched and is_patched(module) else None


def _eventlet_has_patched(module: str) -> bool:
    is_patched = _imported("eventlet.patcher", "is_monkey_patched")
    return bool(is_patched and is_patched(module))


def may_poll() -> bool:
    """Whether a caller can wait for a socket itself. Windows has no poll, and a greenlet leaves that to its hub."""
    return hasattr(select, "poll") and not patched_gevent() and not _eventlet_has_patched("thread")


def threads_queue_for_gil() -> bool:
    """Whether the callers are threads of the operating system, of which only one can run Python at a time."""
    has_gil = getattr(sys, "_is_gil_enabled", lambda: True)()
    return has_gil and not patched_gevent() and not _eventlet_has_patched("thread")


def call_blocking[T](function: Callable[[], T]) -> T:
    """Calls, from a helper, a function that may block. Under gevent a helper is a greenlet of the I/O thread."""
    gevent = patched_gevent()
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


def in_hub() -> bool:
    """Whether this is the hub of gevent or eventlet, which runs signal handlers and must never wait."""
    hub = _imported("gevent.hub", "Hub")
    if hub and isinstance(sys.modules["gevent.hub"].getcurrent(), hub):
        return True
    if _eventlet_has_patched("time"):
        return sys.modules["greenlet"].getcurrent() is sys.modules["eventlet.hubs"].get_hub().greenlet
    return False


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def sleep_in_place(seconds: float) -> None:
    """Sleeps without letting gevent run other greenlets of this thread."""
    gevent = patched_gevent()
    (gevent.monkey.get_original("time", "sleep") if gevent else time.sleep)(seconds)


def for_this_thread(notify: Callable[[], None]) -> Callable[[], None]:
    """Returns a function with which another thread can notify this one. Only their own hub may wake greenlets."""
    if "gevent" in sys.modules and (gevent := patched_gevent()):  # each wait passes here
        return functools.partial(gevent.get_hub().loop.run_callback_threadsafe, notify)
    return notify
