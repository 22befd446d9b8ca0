"""The job of once, from its start until its record is confirmed (SPEC.md 13.23)."""

from __future__ import annotations

import logging
import sys
import time
import traceback

from ._driver.interrupt import is_interrupt
from ._driver.runtime import monotonic
from ._errors import StileError
from ._frameworks.home import home_of_caller
from ._handle import BaseLock
from ._machine.keep import Keep
from ._machine.once import NOT_RECORDED, OnceCall
from ._pending_record import PendingRecord

EXITED = (
    "the job has called sys.exit(0), so it may run again. Let a job that has succeeded return. Call a command of click "
    "with standalone_mode=False, and raise an exception if that returns a status other than 0. A job that stops early "
    "must raise an exception, or exit with another status"
)


class Job:
    """Encloses the block of the job. An error that comes after the job's success says that the job has run."""

    def __init__(self, key: str | bytes, call: OnceCall, lock: BaseLock) -> None:
        self._key, self._call = key, call
        self._lock = lock
        self._done = False
        lock._waits_for_commit = False  # after a failure, the next try would wait for its own transaction
        if lock._scope:
            lock._scope.is_job = True
        self._handled_by_caller = sys.exception()

    def succeeded(self) -> Keep | None:
        """Returns the request that records the job, if there is one to send now."""
        self._done = True
        if self._lock._released:
            self._warn("the job has released its own lock, so it may run again")
            return None
        last = self._call.finish(time.time(), monotonic())
        transactions = self._lock._uncommitted_writes()
        if not (last and transactions and self._lock.held):
            return last
        for transaction in transactions:
            transaction.lives_at(home_of_caller(self._lock._is_async))
        self._lock._spans += (PendingRecord(self._call, self._lock, transactions),)
        return None

    def __enter__(self) -> Job:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if self._done and isinstance(error, StileError):  # it keeps its class, which programs catch
            error.args = (f"once {self._key!r}: {NOT_RECORDED}, so it may run again: {error}",)
        elif isinstance(error, SystemExit) and self._is_own_success(error):
            if self._has_handled_an_exception(error):  # as after Ctrl+C: the program means to end
                self._warn(EXITED)
            else:
                raise RuntimeError(f"once {self._key!r}: {NOT_RECORDED}: {EXITED}") from error

    def _is_own_success(self, error: SystemExit) -> bool:
        """A handler of SIGTERM exits with 0 too, and so does a child that the job has forked."""
        if error.code not in (None, 0) or self._lock._driver.inherited:
            return False
        is_from_a_signal = is_interrupt(error) or is_interrupt(_origin(error)) or _is_from_the_hub(error)
        return not is_from_a_signal

    def _has_handled_an_exception(self, error: SystemExit) -> bool:
        handled = _origin(error).__context__
        return handled is not None and handled is not self._handled_by_caller

    def _warn(self, reason: str) -> None:
        self._lock._driver.log.tell(logging.WARNING, f"once %r: {NOT_RECORDED}: {reason}", self._key)


def _origin(error: SystemExit) -> BaseException:
    """A command of click or Typer raises Exit after its success. Some versions call sys.exit while they handle that."""
    context = error.__context__
    kinds = ((str(kind.__module__).partition(".")[0], kind.__name__) for kind in type(context).__mro__)
    is_exit_of_a_command = any(kind in (("click", "Exit"), ("typer", "Exit")) for kind in kinds)
    return context if context and is_exit_of_a_command else error


def _is_from_the_hub(error: SystemExit) -> bool:
    """gevent runs a signal handler in a greenlet of its own, and throws its exit into the job where that waits."""
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    places = ((str(frame.f_globals.get("__name__")), frame.f_code.co_name) for frame in frames)
    return any(module.startswith("gevent.") and function.endswith("switch") for module, function in places)
