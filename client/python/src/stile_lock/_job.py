"""The job of once, from its start until its record is confirmed (SPEC.md 13.23)."""

from __future__ import annotations

import logging
import time

from ._driver.interrupt import is_interrupt
from ._driver.runtime import monotonic
from ._errors import StileError
from ._handle import BaseLock
from ._machine.keep import Keep
from ._machine.once import OnceCall

NOT_RECORDED = "the job ran, but that is not recorded"


class Job:
    """Encloses the block of the job. An error that comes after the job's success says that the job has run."""

    def __init__(self, key: str | bytes, call: OnceCall, lock: BaseLock) -> None:
        self._key, self._call = key, call
        self._lock = lock
        self._done = False

    def succeeded(self) -> Keep | None:
        """Returns the request that records the job, if there is one to send."""
        self._done = True
        if self._lock._released:
            self._warn("the job has released its own lock, so it may run again")
            return None
        return self._call.finish(time.time(), monotonic())

    def __enter__(self) -> Job:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._done and isinstance(error, StileError):  # it keeps its class, which programs catch
            error.args = (f"once {self._key!r}: {NOT_RECORDED}, so it may run again: {error}",)
        elif self._is_own_exit(error):
            self._warn(
                "the job has called sys.exit(0), so it may run again. Let a job that has succeeded return. Call a "
                "command of click with standalone_mode=False, and raise an exception if that returns a status other "
                "than 0"
            )

    def _is_own_exit(self, error: BaseException | None) -> bool:
        """A handler of SIGTERM exits with 0 too, and so does a child that the job has forked."""
        if not isinstance(error, SystemExit) or error.code not in (None, 0):
            return False
        return not (self._lock._driver.inherited or is_interrupt(error))

    def _warn(self, reason: str) -> None:
        self._lock._driver.log.tell(logging.WARNING, f"once %r: {NOT_RECORDED}: {reason}", self._key)
