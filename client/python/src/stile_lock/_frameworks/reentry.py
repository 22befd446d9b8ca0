"""Lets a transaction acquire a key that it already holds. Otherwise it would wait for its own commit.

An acquire does not name its transaction. So the transaction is known by the thread or task that has called
hold_until_commit, and by its context: asyncio.to_thread and the web frameworks give each call in a thread pool its own.
The transaction of an enclosing `atomic` is known by its thread alone, as Django's connections are.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import math
import threading
import time
import weakref
from collections.abc import Callable, Collection
from typing import Any, NamedTuple

from .._driver.log import Log
from .._driver.runtime import monotonic, this_thread
from .._errors import NotGranted
from .._machine import wire
from .._machine.long_wait import LONG_WAIT
from .span import Span

LOOK_AGAIN = 0.005


class _Noted(NamedTuple):
    owner: object  # a new thread or task may inherit the context, and must wait like any other
    locks: weakref.WeakValueDictionary[tuple[object, bytes], Any]  # by driver and key


_noted: contextvars.ContextVar[_Noted | None] = contextvars.ContextVar("stile_lock.until_commit", default=None)
_in_any_context: weakref.WeakValueDictionary[tuple[object, object, bytes], Any] = weakref.WeakValueDictionary()


def _owner() -> object:
    try:
        task = asyncio.current_task()
    except RuntimeError:  # no event loop runs in this thread
        task = None
    return weakref.ref(task) if task else (this_thread.identity, threading.get_ident())  # a greenlet has its own id


def note(driver: object, key: bytes, lock: object) -> None:
    """Remembers that a transaction of this thread or task holds the key."""
    noted = _noted.get()
    if noted is None or noted.owner != _owner():
        noted = _Noted(_owner(), weakref.WeakValueDictionary())
        _noted.set(noted)
    noted.locks[driver, key] = lock


def note_in_any_context(driver: object, key: bytes, lock: object) -> None:
    _in_any_context[_owner(), driver, key] = lock


def noted_locks(driver: object, key: bytes) -> tuple[Any, ...]:
    """Returns the locks that this thread or task has noted for the key. They may have been released since."""
    noted = _noted.get()
    if noted is None and not _in_any_context:
        return ()
    owner = _owner()
    in_context = noted.locks.get((driver, key)) if noted and noted.owner == owner else None
    return tuple(filter(None, (in_context, _in_any_context.get((owner, driver, key)))))


def wait_while(is_in_use: Callable[[], bool], key: bytes, wait_ms: int, log: Log) -> None:
    """Waits in this process, because the server would not pass the key on before the caller's own commit."""
    text = f"{wire.show(key)} is in use by a block or a future of this thread's own transaction"
    began = monotonic()
    within = wait_ms / 1000 if wait_ms else math.inf
    has_warned = False
    while is_in_use():
        waited = monotonic() - began
        if waited >= within:
            raise NotGranted(text)
        if waited >= LONG_WAIT and not has_warned:
            has_warned = True
            log.tell(logging.WARNING, "still waiting: %s", text)
        time.sleep(LOOK_AGAIN)


class Reentries(Span):
    """The later acquires that use a lock. Its release waits until the last of them is released."""

    def __init__(self) -> None:
        # For each acquire: what to call when the lock is lost, and its keys.
        self.losses: dict[Callable[[], None], Collection[bytes]] = {}

    def use(self, key: bytes) -> bool:
        return any(key in keys for keys in list(self.losses.values()))

    def is_open(self) -> bool:
        return bool(self.losses)

    def watch(self, check: Callable[[], None], ended: Callable[[], None]) -> None:
        """The last release tells the lock itself. A callback would keep the lock in a reference cycle."""

    def notify_lost(self) -> None:
        for notify in list(self.losses):
            notify()
