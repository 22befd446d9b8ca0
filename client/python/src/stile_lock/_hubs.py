"""Ends gevent's hubs in the threads of the log and the hook.

A hub's descriptors would outlast its thread. But a thread that a log handler or a hook starts is a greenlet of that
hub, so the hub and its thread stay for as long as such a greenlet lives.
"""

from __future__ import annotations

import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any

IDLE_WITHIN = 0.01  # how long a hub runs to show whether it has work
CHECK_EVERY = 0.05
EXIT_CHECKS = 20  # so the exit waits for a second at most

_greenlets: dict[int, weakref.WeakSet[Any]] = {}  # by thread: those that have run in it
_staying: set[int] = set()  # the threads whose hubs were in use
_exiting = False


def run_thread(run: Callable[[], None]) -> None:
    ident = threading.get_ident()
    greenlets = _greenlets[ident] = weakref.WeakSet()
    sys.modules["greenlet"].settrace(lambda event, origin_and_target: greenlets.add(origin_and_target[0]))
    try:
        run()
        while not destroy_if_unused():
            sys.modules["gevent"].sleep(CHECK_EVERY)
    finally:
        _greenlets.pop(ident, None)
        _staying.discard(ident)


def destroy_if_unused() -> bool:
    """Destroys the hub of this thread, if run_thread runs it. Returns False if the hub stays."""
    ident = threading.get_ident()
    if ident not in _greenlets or (hub := sys.modules["gevent"]._hub_local.get_hub_if_exists()) is None:
        return True
    is_idle = hub.join(IDLE_WITHIN)
    has_greenlets = any(greenlet.parent is hub and not greenlet.dead for greenlet in _greenlets[ident])
    if not _exiting and (has_greenlets or not is_idle):
        _staying.add(ident)
        return False
    hub.destroy()
    return True


def end_at_exit() -> None:
    """A hub that still runs in another thread crashes the interpreter at its end."""
    global _exiting
    _exiting = True
    for _ in range(EXIT_CHECKS):
        if _staying:
            sys.modules["gevent"].sleep(CHECK_EVERY)


def forget_after_fork() -> None:
    _greenlets.clear()
    _staying.clear()
