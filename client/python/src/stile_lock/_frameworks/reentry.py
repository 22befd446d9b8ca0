"""Lets a transaction acquire a key that it already holds. Otherwise it would wait for its own commit.

An acquire does not name its transaction. So the transaction is known by the thread or task that has called
hold_until_commit, and by its context: asyncio.to_thread and the web frameworks give each call in a thread pool its own.
The transaction of an enclosing `atomic` is known by its thread alone, as Django's connections are: see home.py.
"""

from __future__ import annotations

import asyncio
import contextvars
import threading
import weakref
from collections.abc import Callable, Collection
from typing import Any, NamedTuple

from .._driver.runtime import this_thread
from .span import Span


class _Noted(NamedTuple):
    owner: object  # a new thread or task may inherit the context, and must wait like any other
    locks: weakref.WeakValueDictionary[tuple[object, bytes], Any]  # by driver and key


_noted: contextvars.ContextVar[_Noted | None] = contextvars.ContextVar("stile_lock.until_commit", default=None)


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


def has_noted() -> bool:
    return _noted.get() is not None


def noted_lock(driver: object, key: bytes) -> Any:
    """Returns the lock that this thread or task has noted for the key, or None. It may have been released since."""
    noted = _noted.get()
    return noted.locks.get((driver, key)) if noted and noted.owner == _owner() else None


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
