"""How a task waits for another thread. Tasks that wait at the same time share their loop's wake-up and timer."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import math
import weakref
from collections.abc import Awaitable


class TaskWaiter:
    """Lets a task wait for the end of a call. Any thread may end the wait by calling the waiter."""

    __slots__ = ("ended", "loop")

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.ended: asyncio.Future[bool] = self.loop.create_future()

    def __call__(self) -> None:
        wake(self.loop, [self.ended])

    def wait(self, within: float | None = None) -> Awaitable[bool]:
        """The result is False if the time has run out."""
        return self.ended if within is None else self._wait_within(within)

    async def _wait_within(self, within: float) -> bool:
        deadline = _deadline_after(self.loop, within)
        try:
            deadline.waits[self.ended] = None
            return await self.ended
        finally:
            deadline.waits.pop(self.ended, None)
            if not deadline.waits:
                deadline.timer.cancel()


def wake(loop: asyncio.AbstractEventLoop, waits: list[asyncio.Future[bool]]) -> None:
    """Ends waits of one loop, from any thread. Raises RuntimeError if the loop is closed."""
    loop.call_soon_threadsafe(_end, waits, True)


def _end(waits: list[asyncio.Future[bool]], in_time: bool) -> None:
    try:
        for wait in waits:
            if not wait.done():
                wait.set_result(in_time)
    except BaseException:  # of a signal handler: the loop may go on, and so must the other tasks
        asyncio.get_running_loop().call_soon(_end, waits, in_time)
        raise


class _Deadline:
    """The waits of a loop whose time runs out in the same millisecond, which is as exact as a loop's sleep.

    The timer is the loop's, because the I/O thread may be stuck. The timer is pending as long as there are waits.
    """

    __slots__ = ("__weakref__", "timer", "waits")

    def __init__(self, loop: asyncio.AbstractEventLoop, when: float) -> None:
        self.waits: dict[asyncio.Future[bool], None] = {}
        # An empty context, because the timer may outlast the task that has set it.
        self.timer = loop.call_at(when, self._expire, context=contextvars.Context())

    def _expire(self) -> None:
        waits, self.waits = self.waits, {}
        _end(list(waits), False)


# By the id of the loop and the millisecond. The references are weak, so that they keep no abandoned loop or task alive.
_deadlines: dict[tuple[int, int], weakref.ref[_Deadline]] = {}


def _deadline_after(loop: asyncio.AbstractEventLoop, seconds: float) -> _Deadline:
    millisecond = math.ceil(1000 * (loop.time() + seconds))
    key = id(loop), millisecond
    known = _deadlines.get(key)
    deadline = known() if known else None
    if deadline and deadline.waits:
        return deadline
    deadline = _Deadline(loop, millisecond / 1000)
    # A callback in Python, as that of a WeakValueDictionary, would swallow the exception of a signal handler.
    forget = functools.partial(_deadlines.pop, key)
    _deadlines[key] = weakref.ref(deadline, forget)
    return deadline
