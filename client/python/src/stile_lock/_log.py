"""The log. Its handlers may block, so its lines go through a queue (SPEC.md 13.34)."""

from __future__ import annotations

import contextvars
import functools
import logging
import re
import sys
import threading
import time
from collections.abc import Callable

from ._background import BackgroundQueue
from ._repeats import Repeats
from ._runtime import monotonic, running_loop
from ._threads import in_own_thread

MAX_LINES = 1000

# Whether this task has logged a line, which its call has yet to await.
unawaited = contextvars.ContextVar("stile_lock.unawaited", default=False)


class LogQueue(BackgroundQueue):
    """The lines of all clients of the process, which share their logger."""

    def _reset(self) -> None:
        self._dropped = 0
        super()._reset()

    def add(self, logger: logging.Logger, write: Callable[[], None]) -> None:
        if len(self._own_tasks()) < MAX_LINES:
            self.put(write)
            return
        self._dropped += 1
        if self._dropped == 1:
            self.put(functools.partial(self._report_dropped, logger))

    def _report_dropped(self, logger: logging.Logger) -> None:
        dropped, self._dropped = self._dropped, 0
        logger.warning("%d log lines were dropped, because the log was blocked", dropped)


lines = LogQueue("stile_lock.log", "a log handler")


class Log:
    """The log of one client."""

    def __init__(self, logger: logging.Logger, blocks_loop: bool = True) -> None:
        """blocks_loop says whether a caller waits for its line also in the thread of an event loop."""
        self._logger, self._blocks_loop = logger, blocks_loop
        self.repeats = Repeats(functools.partial(report_left_out, logger))

    def add(self, level: int, message: str, *values: object, error: BaseException | None = None) -> None:
        """Queues a line, and does not wait."""
        if self._admits(level, message):
            queue_line(self._logger, level, message, values, error)

    def tell(self, level: int, message: str, *values: object, error: BaseException | None = None) -> None:
        """Queues a line that the caller's own call has caused. The caller waits for it, or its task does later."""
        if not self._admits(level, message):
            return
        queue_line(self._logger, level, message, values, error)
        if self._blocks_loop or running_loop() is None:
            lines.wait()
        else:
            unawaited.set(True)

    def _admits(self, level: int, message: str) -> bool:
        if not is_enabled(self._logger, level):
            return False
        return level < logging.WARNING or self.repeats.admits(message, monotonic())


def is_enabled(logger: logging.Logger, level: int) -> bool:
    """Logger.isEnabledFor may wait for the mutex of logging, which dictConfig holds while it flushes the handlers."""
    return not logger.disabled and level > logger.manager.disable and level >= logger.getEffectiveLevel()


def report_left_out(logger: logging.Logger, message: str, count: int) -> None:
    if is_enabled(logger, logging.WARNING):
        text = re.sub(r"%[.0-9]*[a-z]", "...", message)
        queue_line(logger, logging.WARNING, "%d similar warnings were left out: %s", (count, text), None)


def queue_line(
    logger: logging.Logger, level: int, message: str, values: tuple[object, ...], error: BaseException | None
) -> None:
    frame = sys._getframe(2)
    code = frame.f_code
    info = None if error is None else (type(error), error, error.__traceback__)
    make = functools.partial(
        logger.makeRecord, logger.name, level, code.co_filename, frame.f_lineno, message, values, info, code.co_name
    )
    if in_own_thread():  # the factory of records may be the user's code
        origin = time.time(), threading.get_ident(), threading.current_thread().name
        lines.add(logger, lambda: logger.handle(backdated(make(), *origin)))
    else:
        lines.add(logger, functools.partial(logger.handle, make()))


def backdated(record: logging.LogRecord, created: float, thread: int, thread_name: str) -> logging.LogRecord:
    record.relativeCreated -= 1000 * (record.created - created)
    record.created = created
    record.msecs = created % 1 * 1000 // 1
    record.thread, record.threadName = thread, thread_name
    return record
