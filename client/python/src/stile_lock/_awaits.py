"""Finds out where a task waits."""

from __future__ import annotations

import asyncio
import gc
import inspect
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from ._private import unsupported

# This version of asyncio.wait_for drops a cancellation that comes as its step ends. redis-py calls it for each command.
WAIT_FOR_DROPS = sys.version_info < (3, 12)


def generators_of(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """Yields the frames of the generators inside which the task waits."""
    return (step.ag_frame for step in _steps_of(task) if inspect.isasyncgen(step) and step.ag_frame)


def watch_wait_for(task: asyncio.Task[Any]) -> Callable[[], bool]:
    """Returns a function that tells, after the task's next step, whether wait_for has dropped a cancellation."""
    steps = list(_steps_of(task)) if WAIT_FOR_DROPS else []
    if not steps or getattr(steps[-1], "cr_code", None) is not asyncio.wait_for.__code__:
        return lambda: False
    waiting = steps[-1]
    arguments = waiting.cr_frame.f_locals
    future = arguments["fut"]
    if arguments["timeout"] is None or not asyncio.isfuture(future):
        return lambda: False
    # If wait_for passes the cancellation on, it first waits for the future, which takes more than one step.
    return lambda: waiting.cr_frame is None and future.done() and not future.cancelled()


def _steps_of(task: asyncio.Task[Any]) -> Iterator[Any]:
    """Yields the coroutines and generators inside which the task waits, the outermost first."""
    step: Any = task.get_coro()
    while step is not None:
        if inspect.isasyncgen(step):
            yield step
            step = step.ag_await
        elif hasattr(step, "cr_await"):
            yield step
            step = step.cr_await
        elif type(step).__name__ in ("async_generator_asend", "async_generator_athrow", "anext_awaitable"):
            step = _wrapped_by(step)
        else:
            break


def _wrapped_by(step: object) -> object:
    """Returns the generator or awaitable behind the result of anext(). CPython has no attribute for it."""
    for part in gc.get_referents(step):
        if inspect.isasyncgen(part) or inspect.isawaitable(part):
            return part
    raise unsupported("Python", type(step).__name__, "a reference to its generator")
