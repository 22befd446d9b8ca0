"""The code that runs under an exclusive lock, so that its work in a database counts for that lock.

A scope is a context variable. So it reaches the threads of sync_to_async and FastAPI, and tells tasks apart.
"""

from __future__ import annotations

import contextvars
import inspect
import sys
import warnings
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .._driver.runtime import monotonic
from .._errors import LateCommitWarning

_PASSED_OVER = (__name__.partition(".")[0] + ".", "contextlib")
_TIDY_AFTER = 16

_innermost: contextvars.ContextVar[Scope | None] = contextvars.ContextVar("stile_lock.scope", default=None)
_warned: set[tuple[str, int]] = set()


class Scope:
    is_job = False

    def __init__(self, lock: Any) -> None:
        self.name: str = lock._name
        self.began = monotonic()
        self.place = _place_of_caller()
        self.transactions: dict[Any, None] = {}  # those of Django in which it has written
        self.changes: dict[Any, Any] = {}  # for each transaction of SQLAlchemy
        self._lock: weakref.ref[Any] | None = weakref.ref(lock)
        self.owned_by(lock._outers or (lock,))
        self._outer = outer = innermost_scope()
        self._until_tidy: int = _TIDY_AFTER if outer is None else outer._make_room()
        _innermost.set(self)

    def _make_room(self) -> int:
        """Walks the chain now and then, which unlinks the scopes that have closed in its middle."""
        if self._until_tidy == 0:
            self._until_tidy = _TIDY_AFTER + sum(1 for _ in open_scopes())
        return self._until_tidy - 1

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
        return _innermost.get() is self

    @property
    def is_released(self) -> bool:
        return any(map(_has_ended, self._owners))

    def close(self) -> None:
        self._lock = None
        self.transactions = {}
        changes, self.changes = self.changes, {}
        for change in list(changes.values()):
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


def innermost_scope() -> Scope | None:
    scope = _innermost.get()
    while scope and not scope.is_open:
        scope = scope._outer
    return scope


def open_scopes() -> Iterator[Scope]:
    """Yields those of the caller, the innermost first."""
    scope, inner = _innermost.get(), None
    while scope:
        if scope.is_open:
            yield scope
            inner = scope
        elif inner:
            inner._outer = scope._outer
        scope = scope._outer
