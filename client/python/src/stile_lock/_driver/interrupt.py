"""Exceptions of signal handlers, such as Ctrl+C or a time limit of Celery, which Python raises between any two steps.

Python also runs signal handlers when a function begins, before its first `try`. So no `__exit__` can catch every
interrupt itself. But a `with` statement fetches `__exit__` before it calls `__enter__`, and drops it when the statement
ends in any way. A guard sees that through a weak reference, and releases the lock unless `__exit__` has returned.
"""

from __future__ import annotations

import functools
import inspect
import itertools
import signal
import sys
import traceback
import weakref
from collections.abc import Callable, Coroutine
from types import FrameType
from typing import Any, cast


class Guard:
    """Watches one `with` statement.

    Only the statement's `__exit__` refers to its guard. So the cycle collector drops both without a callback, and an
    abandoned generator still has its lock while it is closed.
    """

    __slots__ = ("frame", "watch")
    frame: FrameType | None  # that of the statement, until the guard is armed
    watch: weakref.ref[Any] | None

    def exit(self, func: Callable[..., None], owner: object, kind: object, error: object, trace: object) -> None:
        func(owner, kind, error, trace)
        self.watch = None

    def aexit(
        self, func: Callable[..., Any], owner: object, kind: object, error: object, trace: object
    ) -> Coroutine[Any, Any, None]:
        """`async with` drops the method as soon as it has the coroutine, so the guard moves to the coroutine."""
        ending = self._await(func, owner, kind, error, trace)
        if self.watch:
            self.watch = weakref.ref(ending, self.watch.__callback__)
        return ending

    async def _await(self, func: Callable[..., Any], owner: object, kind: object, error: object, trace: object) -> None:
        await func(owner, kind, error, trace)
        self.watch = None


class Guarded:
    """A context manager whose `__exit__` or `__aexit__` is decorated with guarded."""

    _exit: weakref.ref[functools.partial[Any]] | None = None  # the method that was fetched last

    def _guard(self, cut_short: Callable[[object], None]) -> None:
        """Is for `__enter__`. cut_short is called if the statement ends, and `__exit__` has not returned."""
        if self._exit and (method := self._exit()):
            guard = method.args[0]
            if guard.frame and guard.frame is sys._getframe(2):  # another thread or a debugger may have fetched it
                guard.frame, guard.watch = None, weakref.ref(method, cut_short)


class _GuardedExit:
    def __init__(self, func: Callable[..., Any]) -> None:
        self._func = func
        self._run: Callable[..., Any] = Guard.aexit if inspect.iscoroutinefunction(func) else Guard.exit

    def __get__(self, owner: Guarded | None, kind: type | None = None) -> Callable[..., Any]:
        if owner is None:
            return self._func
        guard = Guard()
        method = functools.partial(self._run, guard, self._func, owner)  # unlike a bound method, it outlives its call
        try:
            guard.frame, guard.watch = sys._getframe(1), None
        except ValueError:  # the caller is not written in Python
            return functools.partial(self._func, owner)
        owner._exit = weakref.ref(method)
        return method


def guarded[F: Callable[..., Any]](func: F) -> F:
    return cast(F, _GuardedExit(func))


def is_interrupt(error: BaseException) -> bool:
    """Whether a signal handler has raised the error. Its class does not tell: time limits are ordinary exceptions."""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    handlers = [getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()]
    return any(
        called.f_code in handlers or _has_argument(called, caller) for caller, called in itertools.pairwise(frames)
    )


def _has_argument(called: FrameType, interrupted: FrameType) -> bool:
    """A handler gets the frame that it interrupts. That also identifies a handler that has uninstalled itself."""
    names, rest, _, values = inspect.getargvalues(called)
    more = values.get(rest) if rest else None
    arguments = [*(values.get(name) for name in names), *(more if isinstance(more, tuple) else ())]
    return any(argument is interrupted for argument in arguments)
