"""The client's own threads, also where gevent or eventlet has replaced threads."""

from __future__ import annotations

import _thread
import contextvars
import os
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any

from . import fork
from .runtime import native_id, patched_gevent

IDLE_WITHIN = 0.01  # how long a hub runs to show whether it has work

_own_threads: dict[int, int] = {}  # the process of each thread of a client, since a child uses the same ids again


def start_thread(run: Callable[[], None], name: str) -> None:
    """Starts a thread of the operating system. A greenlet would stand still during every blocking C call."""
    if gevent := patched_gevent():
        # The first hub and its monitor import modules, and two hubs that do so at once can deadlock or fail.
        hub = gevent.get_hub()
        hub.start_periodic_monitoring_thread()  # does nothing unless the program has enabled the monitor
        gevent.monkey.get_original("_thread", "start_new_thread")(_run_as_own, (run, native_id()))
    else:
        thread = threading.Thread(target=_run_as_own, args=(run, native_id()), name=name, daemon=True)
        contextvars.Context().run(thread.start)  # in a free-threaded Python it would keep the caller's variables


def start_helper(run: Callable[[], None]) -> None:
    """Starts a thread for the I/O thread. Thread.start would wait for it, and it may run a finalizer first."""
    _thread.start_new_thread(_run_as_own, (run, native_id()))


def destroy_hub(within: float) -> None:
    """Closes the descriptors of gevent's hub in a thread that ends. Its greenlets get that time to finish."""
    if (gevent := patched_gevent()) and in_own_thread():
        hub = gevent.get_hub()
        hub.join(within)
        hub.destroy()


def watch_hub() -> Callable[[], bool]:
    """Returns a function that tells whether gevent's hub in this thread is in use.

    A thread that a log handler or a hook starts is a greenlet of that hub, and the program may need it for good.
    """
    gevent = patched_gevent()
    if not gevent:
        return lambda: False
    hub = gevent.get_hub()
    greenlets: weakref.WeakSet[Any] = weakref.WeakSet()
    sys.modules["greenlet"].settrace(lambda event, origin_and_target: greenlets.add(origin_and_target[0]))
    return lambda: not hub.join(IDLE_WITHIN) or any(each.parent is hub and not each.dead for each in greenlets)


def _run_as_own(run: Callable[[], None], starter: int) -> None:
    ident = threading.get_ident()
    _own_threads[ident] = os.getpid()
    try:
        run()
    finally:
        if native_id() != starter:  # a greenlet runs in the thread that has started it, which goes on
            fork.end_thread()
        del _own_threads[ident]


def in_own_thread() -> bool:
    """Whether this is a thread of any client. The user's code runs there in hooks, log handlers and finalizers."""
    ident = threading.get_ident()
    return ident in _own_threads and _own_threads[ident] == os.getpid()
