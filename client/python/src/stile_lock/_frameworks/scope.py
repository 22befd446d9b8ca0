"""The code that runs under an exclusive lock, so that its work in a database counts for that lock.

A scope is in a context variable, so it reaches the threads of sync_to_async and FastAPI, and tells tasks apart.
That of a blocking client also belongs to its thread, which has the same connections of Django in every context.
"""

from __future__ import annotations

import contextvars
import inspect
import sys
import threading
import warnings
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from .._driver.runtime import monotonic
from .._errors import LateCommitWarning
from .chain import Link

_PASSED_OVER = (__name__.partition(".")[0] + ".", "contextlib")


class _OfThread(threading.local):
    head: Link[Scope] | None = None


of_context: contextvars.ContextVar[Link[Scope] | None] = contextvars.ContextVar("stile_lock.scopes", default=None)
of_thread = _OfThread()
_warned: set[tuple[str, int]] = set()


class Scope:
    is_job = False
    changes: weakref.WeakValueDictionary[int, Any] | None = None  # by the id of a transaction of SQLAlchemy

    def __init__(self, lock: Any) -> None:
        self.name: str = lock._name
        self.began = monotonic()
        self.place = _place_of_caller()
        self.transactions: dict[Any, None] = {}  # those of Django in which it has written
        self._lock: weakref.ref[Any] | None = weakref.ref(lock)
        self.owned_by(lock._outers or (lock,))
        of_context.set(Link(self, of_context.get()))
        if not lock._is_async:
            of_thread.head = Link(self, of_thread.head)

    def owned_by(self, locks: Iterable[Any]) -> None:
        """Names the locks whose release frees the keys."""
        self._owners = [weakref.ref(lock) for lock in locks]

    def is_of(self, func: Callable[..., object]) -> None:
        """A decorated function is the place, because a framework calls all of its functions from one line."""
        if code := getattr(inspect.unwrap(func), "__code__", None):
            self.place = code.co_filename, code.co_firstlineno

    @property
    def is_open(self) -> bool:
        return self._lock is not None and not _has_ended(self._lock)

    @property
    def is_innermost(self) -> bool:
        head = of_context.get()
        return head is not None and head.scope is self

    @property
    def is_released(self) -> bool:
        return any(map(_has_ended, self._owners))

    def close(self) -> None:
        self._lock = None
        self.transactions = {}
        changes, self.changes = self.changes, None
        for change in list(changes.values()) if changes else ():
            change.compare()

    @property
    def has_warned(self) -> bool:
        return self.place in _warned

    def warn(self, ways_out: str) -> None:
        """Warns once for each place. A warning that a filter turns into an error comes each time."""
        if self.has_warned:
            return
        text = f"{self.name} was released before the commit of its writes, so the next holder can overwrite them: "
        warnings.warn_explicit(text + ways_out, LateCommitWarning, *self.place)
        _warned.add(self.place)


def _has_ended(reference: weakref.ref[Any]) -> bool:
    lock = reference()
    return lock is None or bool(lock._released)


def _place_of_caller() -> tuple[str, int]:
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__name__", "").startswith(_PASSED_OVER):
        frame = frame.f_back
    return frame.f_code.co_filename, frame.f_lineno
