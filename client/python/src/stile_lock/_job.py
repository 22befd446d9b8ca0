"""The job of once, from its start until its record is confirmed (SPEC.md 13.23)."""

from __future__ import annotations

import logging
import time

from ._driver.runtime import monotonic
from ._errors import StileError
from ._handle import BaseLock
from ._machine.keep import Keep
from ._machine.once import OnceCall

NOT_RECORDED = "the job ran, but that is not recorded"


class Job:
    """Encloses the block of the job. An error that comes after the job's success says that the job has run."""

    def __init__(self, key: str | bytes, call: OnceCall) -> None:
        self._key, self._call = key, call
        self._done = False

    def succeeded(self, lock: BaseLock) -> Keep | None:
        """Returns the request that records the job, if there is one to send."""
        self._done = True
        if lock._released:
            text = f"once %r: {NOT_RECORDED}: the job has released its own lock, so it may run again"
            lock._driver.log.tell(logging.WARNING, text, self._key)
            return None
        return self._call.finish(time.time(), monotonic())

    def __enter__(self) -> Job:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._done and isinstance(error, StileError):  # it keeps its class, which programs catch
            error.args = (f"once {self._key!r}: {NOT_RECORDED}, so it may run again: {error}",)
