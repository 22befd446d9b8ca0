"""Whether the work of a function is done when the function returns.

A function's own kind does not tell: any decorator can hide a coroutine or a generator. So this looks at the result.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import itertools
import sys
import warnings
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from types import CoroutineType
from typing import Any

from ._frameworks.method_decorator import is_dummy
from ._frameworks.span import Span

Future = asyncio.Future[Any] | concurrent.futures.Future[Any]

FUTURES = (asyncio.Future, concurrent.futures.Future)
_PLAIN = frozenset([type(None), bool, int, float, str, bytes, tuple, list, dict])  # faster than isinstance with an ABC
_MAPS = frozenset([map, filter, itertools.starmap])  # they call a function for each item that is read
_AWAIT_DEFERRED = "write `await deferred.asFuture(asyncio.get_running_loop())` inside the function"
_WAIT_FOR_DEFERRED = "lock in a thread, and wait there with threads.blockingCallFromThread(reactor, function)"


def _generator() -> Generator[None]:
    yield


async def _async_generator() -> AsyncGenerator[None]:
    yield


# contextlib has no public names for these classes.
_MANAGERS = (type(contextlib.contextmanager(_generator)()), type(contextlib.asynccontextmanager(_async_generator)()))


def check_synchronous(func: Callable[..., object]) -> None:
    if inspect.iscoroutinefunction(func) or inspect.isgeneratorfunction(func) or inspect.isasyncgenfunction(func):
        raise TypeError(f"{func!r} would run after the release: use AsyncClient, or `with` inside the function")


def check_coroutine(func: Callable[..., object]) -> None:
    """Accepts a coroutine function, also behind decorators or as the method `__call__` of an object."""
    if is_dummy(func):
        return
    inner = inspect.unwrap(func, stop=inspect.iscoroutinefunction)
    if not (inspect.iscoroutinefunction(inner) or inspect.iscoroutinefunction(type(inner).__call__)):
        raise TypeError(
            f"{name_of(func)} is not a coroutine function: take the lock with `async with` inside of it, give a "
            "decorator that hides a coroutine functools.wraps, or use Client for a plain function"
        )


def check_not_generator(func: Callable[..., object]) -> None:
    if inspect.isgeneratorfunction(func) or inspect.isasyncgenfunction(func):
        raise TypeError(f"{name_of(func)} is a generator, which would run after the release: pass a coroutine function")


def check_result(func: Callable[..., object], result: object, awaited: bool) -> None:
    """Refuses a result whose work would begin after the release.

    Other awaitables than coroutines count as values: asynchronous libraries have many of those, such as their clients.
    """
    if type(result) in _PLAIN or isinstance(result, FUTURES):
        return
    statement = "`async with`" if awaited else "`with`"
    if isinstance(result, Coroutine):
        if inspect.iscoroutine(result) and inspect.getcoroutinestate(result) == inspect.CORO_CREATED:
            result.close()  # or Python would warn of it, too
        kind, advice = "a coroutine", "await it inside the function" if awaited else "use AsyncClient"
    elif isinstance(result, (Generator, AsyncGenerator)):
        kind, advice = "a generator", f"return a list, or take the lock with {statement} inside the generator"
    elif isinstance(result, _MANAGERS):
        kind, advice = "a context manager", f"take the lock with {statement} around its yield"
    elif is_unfired_deferred(result):
        kind, advice = "a Deferred that has not fired", _AWAIT_DEFERRED if awaited else _WAIT_FOR_DEFERRED
    else:
        if type(result) in _MAPS:
            _warn_of_map(func, result)
        return
    raise Unfinished(f"{name_of(func)} returned {kind}, which would run after the release: {advice}")


def check_items(func: Callable[..., object], result: object, awaited: bool) -> None:
    """Refuses a job's list of work that has not finished, and may fail after the record is written (SPEC.md 13.23)."""
    if not isinstance(result, (list, tuple, set, frozenset)):
        return
    if any(map(_is_unfinished, result)):
        wait = "await asyncio.gather(*futures)" if awaited else "[future.result() for future in futures]"
        raise Unfinished(
            f"{name_of(func)} returned a {type(result).__name__} with a future or a coroutine that has not finished, "
            f"so the job is not recorded: wait for all of them inside the job, as with `return {wait}`"
        )


def _is_unfinished(item: Any) -> bool:
    kind = type(item)  # isinstance would evaluate a lazy object
    if issubclass(kind, FUTURES):
        return not item.done()
    if kind is CoroutineType:
        return inspect.getcoroutinestate(item) != inspect.CORO_CLOSED
    return is_unfired_deferred(item)


def is_unfired_deferred(result: Any) -> bool:
    """A Deferred of Twisted is paused while one of its callbacks waits for another Deferred."""
    deferred = getattr(sys.modules.get("twisted.internet.defer"), "Deferred", None)
    if deferred is None or not issubclass(type(result), deferred):
        return False
    return bool(result.paused or not result.called)


def _warn_of_map(func: Callable[..., object], result: object) -> None:
    """It is no error, because the mapped function may need no lock. Python shows each text once (SPEC.md 13.33)."""
    name = getattr(func, "__qualname__", type(func).__name__)  # a repr could give each call another text
    text = f"{name} returned {type(result).__name__}(...), whose work has not begun and won't be locked: return a list"
    warnings.warn(text, stacklevel=1)


class Unfinished(TypeError):
    """The work of a function would run without its lock."""


def spans_of(func: Callable[..., object], result: object, awaited: bool) -> tuple[Span, ...]:
    """Returns what a decorator's lock must outlast. A future can't be refused, because its work has begun."""
    check_result(func, result, awaited)
    return (_Pending(result),) if isinstance(result, FUTURES) else ()


class _Pending(Span):
    def __init__(self, future: Future) -> None:
        self._future: Future | None = future

    def is_open(self) -> bool:
        return self._future is not None and not self._future.done()

    def watch(self, check: Callable[[], None], ended: Callable[[], None]) -> None:
        future, self._future = self._future, None  # a future keeps its callbacks, and this one refers to the lock
        if future is not None:
            future.add_done_callback(lambda _: ended())


def is_running(span: Span) -> bool:
    """Whether the span is a future that is not done."""
    return isinstance(span, _Pending) and not span.over and (span.watched or span.is_open())


def name_of(func: Callable[..., object]) -> str:
    return getattr(func, "__qualname__", None) or repr(func)
