"""Whether a task was cancelled while it ran a job, even if the job has swallowed that (SPEC.md 13.23)."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Coroutine, Generator
from typing import Any

from ._private import require, unsupported

# These versions of TaskGroup cancel their own task when a child fails at the end of the block, and never uncancel it.
GROUPS_FORGET = sys.version_info < (3, 13)


class Cancellable(Generator[Any, Any, object]):
    """Awaits a coroutine in the present task, and counts the cancellations that are still in force."""

    def __init__(self, job: Coroutine[Any, Any, object]) -> None:
        self.cr_await = job  # as in a coroutine, for those who follow what a task waits for
        self._before = _cancelling()
        self._groups: set[asyncio.TaskGroup] = set()  # each has left one cancellation of its own behind

    def cancellations(self) -> int:
        return _cancelling() - self._before - len(self._groups)

    def __await__(self) -> Cancellable:
        return self

    def send(self, value: Any) -> Any:
        return self.cr_await.send(value)

    def throw(self, error: Any, *rest: Any) -> Any:
        try:
            return self.cr_await.throw(error, *rest)
        finally:
            if GROUPS_FORGET and isinstance(error, asyncio.CancelledError):
                self._note_group(error)
            del error, rest  # its traceback may have this frame

    def close(self) -> None:
        self.cr_await.close()

    def _note_group(self, error: asyncio.CancelledError) -> None:
        caught = error.__traceback__  # it begins with the frame that has caught the error
        if not (caught and caught.tb_frame.f_globals.get("__name__") == asyncio.TaskGroup.__module__):
            return
        names = caught.tb_frame.f_locals
        if "et" not in names:
            raise unsupported("Python", "TaskGroup", "the variable et")
        group = names["self"]
        require("Python", group, "_parent_cancel_requested")
        if names["et"] is None and group._parent_cancel_requested:
            self._groups.add(group)


def _cancelling() -> int:
    task = asyncio.current_task()
    return task.cancelling() if task else 0
