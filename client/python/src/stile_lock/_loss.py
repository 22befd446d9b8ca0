"""Tells asyncio that a lock is lost, in whichever loop, task or generator uses the lock."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any, Literal

from . import _overrun
from ._awaits import generators_of
from ._driver.runtime import running_loop

LOOK_AGAIN = 0.02  # how often to look for a task that runs a generator whose lock is lost
CANCEL_AGAIN = 1.0  # a library may swallow a cancellation, as a loop that retries does
_ASYNCHRONOUS = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class _Event(asyncio.Event):
    """Knows the loop of its waiters, also if it was created outside of a loop."""

    loop: asyncio.AbstractEventLoop | None = None

    async def wait(self) -> Literal[True]:
        self.loop = asyncio.get_running_loop()
        return await super().wait()


class Loss(_overrun.Overrun):
    """Sets the events of a lock, and cancels the block that runs under it."""

    advice = "let the work pass CancelledError on, and check lock.held in loops that retry or catch errors"
    cancellations = 0  # those of the block's task that the loss has made, and that nobody has taken back
    _is_told = False  # the block's loop has heard of the loss
    _pause = 0.0  # between the next cancellation and the one after it

    def __init__(self) -> None:
        self._events: dict[asyncio.AbstractEventLoop | None, _Event] = {}
        self._loop: asyncio.AbstractEventLoop | None = None  # that of the block
        self._task: asyncio.Task[Any] | None = None
        self._generator: FrameType | None = None
        self._cancelling = 0  # the cancellations that the task had before
        self.also: Callable[[], None] | None = None

    def event(self) -> asyncio.Event:
        """Returns the event of the running loop. An event works in one loop only."""
        event = self._events.setdefault(running_loop(), _Event())
        if self.lost:
            event.set()
        return event

    def notify(self) -> None:
        """Runs in the I/O thread."""
        self.lost = True
        self._schedule_warning()
        for loop, event in list(self._events.items()):
            with contextlib.suppress(RuntimeError):  # the loop is closed
                if loop := loop or event.loop:
                    loop.call_soon_threadsafe(event.set)
                else:
                    event.set()
        if loop := self._loop:
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(self._cancel_first)
        if self.also:
            self.also()

    def enter(self) -> bool:
        """Watches the block that begins, unless the lock is lost already."""
        self._loop = loop = asyncio.get_running_loop()
        self._task = asyncio.current_task(loop)
        self._cancelling = self._task.cancelling() if self._task else 0
        self._generator = enclosing_generator()
        if self.lost:
            self.leave()
        return self._loop is not None

    def may_await(self) -> bool:
        """Whether the block may await while it is being closed: a generator may, inside of its loop."""
        return self._generator is not None and running_loop() is not None

    def _cancel_first(self) -> None:
        if not self._is_told:  # each key of a set reports its own loss
            self._is_told, self._pause = True, _overrun.STOP_WITHIN
            self._cancel()

    def _cancel_again(self) -> None:
        """While the lease runs, a release after a clean-up that was cut short would be too early (SPEC.md 13.32)."""
        if self._is_unprotected():
            self._cancel()
        elif self._loop and self._work:
            self._loop.call_later(CANCEL_AGAIN, self._cancel_again)

    def _cancel(self) -> None:
        if self._loop and self._generator:
            search_soon(self._loop, self)
        elif self._task:
            self._cancel_task(self._task)

    def _cancel_task(self, task: asyncio.Task[Any]) -> None:
        self.cancellations = self._in_force(task)
        if task.cancel():
            self.cancellations += 1
            task.get_loop().call_later(self._pause, self._cancel_again)
            self._pause = CANCEL_AGAIN

    def cancel_generator(self, tasks: dict[FrameType, asyncio.Task[Any]]) -> bool:
        """Cancels the task that runs the block's generator. Returns False if the search for that task must go on."""
        if self._generator is None:
            return True
        task = tasks.get(self._generator)
        if task is None:
            return False  # between two items; cancelling the consumer would end it without a word
        if task is not self._task or not self.cancellations:
            self._take_back()
            self._task, self._cancelling = task, task.cancelling()
        self._cancel_task(task)
        return True

    def leave(self) -> bool:
        """Stops watching the block. Returns whether the loss of the lock was the only reason to cancel the task."""
        only_ours = self.cancellations > 0 and self._take_back()
        self._loop = self._task = self._generator = None
        return only_ours

    def _in_force(self, task: asyncio.Task[Any]) -> int:
        """Counts the cancellations of the loss. Work that suppresses a cancellation may have called uncancel."""
        return max(0, min(self.cancellations, task.cancelling() - self._cancelling))

    def _take_back(self) -> bool:
        """Takes the cancellations of the loss back. Returns whether the task has had no others in the block."""
        task = self._task
        if task is None:
            return False
        for _ in range(self._in_force(task)):
            task.uncancel()
        self.cancellations = 0
        return task.cancelling() <= self._cancelling


_unsearched: dict[asyncio.AbstractEventLoop, dict[Loss, None]] = {}


def search_soon(loop: asyncio.AbstractEventLoop, loss: Loss) -> None:
    """A search visits every task, so the locks that are lost at the same time share one."""
    if loop not in _unsearched:
        _unsearched[loop] = {}
        loop.call_soon(lambda: search(loop, list(_unsearched.pop(loop))))
    _unsearched[loop][loss] = None


def search(loop: asyncio.AbstractEventLoop, losses: list[Loss]) -> None:
    """Cancels the blocks that are in generators, each as soon as a task waits inside it."""
    tasks = {generator: task for task in asyncio.all_tasks() for generator in generators_of(task)}
    left = [loss for loss in losses if not loss.cancel_generator(tasks)]
    if left:
        loop.call_later(LOOK_AGAIN, search, loop, left)


def enclosing_generator() -> FrameType | None:
    """Returns the frame of the async generator that enters a block, unless that generator is a context manager."""
    frame: FrameType | None = sys._getframe(3)  # the caller of __aenter__
    while frame and (kind := frame.f_code.co_flags & _ASYNCHRONOUS):
        caller = frame.f_back
        if kind == inspect.CO_ASYNC_GENERATOR and not (caller and caller.f_code.co_name == "__aenter__"):
            return frame
        frame = caller
    return None
