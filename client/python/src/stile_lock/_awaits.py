"""Finds out where a task waits."""

from __future__ import annotations

import asyncio
import gc
import inspect
from collections.abc import Iterator
from types import FrameType
from typing import Any

from ._private import unsupported


def generators_of(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """Yields the frames of the generators inside which the task waits."""
    step: Any = task.get_coro()
    while step is not None:
        if inspect.isasyncgen(step):
            if step.ag_frame:
                yield step.ag_frame
            step = step.ag_await
        elif hasattr(step, "cr_await"):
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
