"""The log. Its handlers may block, so only a caller writes its lines itself (SPEC.md 13.34)."""

from __future__ import annotations

import functools
import logging
import re
import sys
import threading
import time
from collections.abc import Callable

from .._machine.call import Call
from .._machine.warning import Repeats
from .queue import BackgroundQueue, Delayed, call_foreign
from .runtime import in_hub, monotonic
from .threads import in_own_thread

MAX_LINES = 1000


class Log:
    """The log of one client. Its driver sets queue and must_queue."""

    def __init__(self, logger: logging.Logger) -> None:
        self._logger = logger
        self._dropped = 0
        self.queue = BackgroundQueue()
        self.must_queue: Callable[[], bool] = in_own_thread  # a finalizer may call the client in any thread
        self.repeats = Repeats(self._report_left_out)

    def add(self, level: int, message: str, *values: object, error: BaseException | None = None) -> None:
        """Queues a line, and does not wait."""
        if self._admits(level, message):
            self._queue(self._record(level, message, values, error))

    def add_later(self, delay: float, level: int, message: str, *values: object) -> Delayed:
        """Has a line written after the delay, even if the client is closed by then."""

        def write() -> None:
            if self._admits(level, message):
                self._logger.handle(make())

        make = self._record(level, message, values, None)
        return self.queue.put_later(delay, write)

    def tell(self, level: int, message: str, *values: object, error: BaseException | None = None) -> None:
        """Writes a line that the caller's own call has caused."""
        if not self._admits(level, message):
            return
        make = self._record(level, message, values, error)
        if self.must_queue() or in_hub():
            self._queue(make)
        else:
            call_foreign(lambda: self._logger.handle(make()))

    def tell_warnings(self, call: Call) -> None:
        """Writes the warnings with which a call has ended."""
        while call.warnings:
            message, values = call.warnings.pop(0)
            self.tell(logging.WARNING, message, *values)

    def forget_parent(self) -> None:
        """A child process leaves the parent's lines and counts to the parent."""
        self.queue, self._dropped = BackgroundQueue(), 0
        self.repeats.clear()

    def _admits(self, level: int, message: str) -> bool:
        if not is_enabled(self._logger, level):
            return False
        return level < logging.WARNING or self.repeats.admits(message, monotonic())

    def _record(
        self, level: int, message: str, values: tuple[object, ...], error: BaseException | None
    ) -> Callable[[], logging.LogRecord]:
        """Returns a function, because the factory of records may be the user's code."""
        frame, logger = sys._getframe(2), self._logger
        code = frame.f_code
        info = None if error is None else (type(error), error, error.__traceback__)
        return functools.partial(
            logger.makeRecord, logger.name, level, code.co_filename, frame.f_lineno, message, values, info, code.co_name
        )

    def _queue(self, make: Callable[[], logging.LogRecord]) -> None:
        if len(self.queue.tasks) < MAX_LINES:
            origin = time.time(), threading.get_ident(), threading.current_thread().name
            self.queue.put(lambda: self._logger.handle(backdated(make(), *origin)))
            return
        self._dropped += 1
        if self._dropped == 1:
            self.queue.put(self._report_dropped)

    def _report_dropped(self) -> None:
        dropped, self._dropped = self._dropped, 0
        self._logger.warning("%d log lines were dropped, because the log was blocked", dropped)

    def _report_left_out(self, message: str, count: int) -> None:
        if is_enabled(self._logger, logging.WARNING):
            text = re.sub(r"%[.0-9]*[a-z]", "...", message)
            self._queue(self._record(logging.WARNING, "%d similar warnings were left out: %s", (count, text), None))


def is_enabled(logger: logging.Logger, level: int) -> bool:
    """Logger.isEnabledFor may wait for the mutex of logging, which dictConfig holds while it flushes the handlers."""
    return not logger.disabled and level > logger.manager.disable and level >= logger.getEffectiveLevel()


def backdated(record: logging.LogRecord, created: float, thread: int, thread_name: str) -> logging.LogRecord:
    record.relativeCreated -= 1000 * (record.created - created)
    record.created = created
    record.msecs = created % 1 * 1000 // 1
    record.thread, record.threadName = thread, thread_name
    return record
