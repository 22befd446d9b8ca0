"""Arguments that count as of the call, although a coroutine reads them only when it starts to run."""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar, cast

F = TypeVar("F", bound=Callable[..., Any])


def copies(*names: str) -> Callable[[F], F]:
    """Gives a coroutine function copies of these collections. Its caller may reuse them before the task runs."""

    def decorate(func: F) -> F:
        parameters = list(inspect.signature(func).parameters)
        places = {parameters.index(name) for name in names}

        @functools.wraps(func)
        def call(*args: Any, **kwargs: Any) -> Any:
            positional = [_copy(value) if place in places else value for place, value in enumerate(args)]
            named = {name: _copy(value) if name in names else value for name, value in kwargs.items()}
            return func(*positional, **named)

        _mark_as_coroutine_function(call)
        return cast(F, call)

    return decorate


def _copy(value: object) -> object:
    """Leaves anything but a collection as it is, so that the coroutine raises the error."""
    if isinstance(value, Mapping):
        return dict(value)
    is_collection = isinstance(value, Iterable) and not isinstance(value, (str, bytes))
    return list(cast(Iterable[object], value)) if is_collection else value


def _mark_as_coroutine_function(func: Callable[..., Any]) -> None:
    """Programs and unittest.mock ask inspect.iscoroutinefunction how to call a function."""
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(func)
    elif sys.implementation.name == "cpython":  # 3.11 has no such mark, but only inspection reads this flag
        code = func.__code__
        func.__code__ = code.replace(co_flags=code.co_flags | inspect.CO_COROUTINE)
