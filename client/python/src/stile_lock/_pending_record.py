"""The record of a job of run_once that has written in a transaction. It is sent only if that transaction commits."""

from __future__ import annotations

import functools
import logging
import time
from collections.abc import Callable, Sequence

from ._driver.runtime import monotonic
from ._driver.waiter import Waiter
from ._errors import StileError
from ._frameworks.span import Span
from ._frameworks.uncommitted import Uncommitted
from ._handle import BaseLock
from ._machine.machine import Machine
from ._machine.once import NOT_RECORDED, OnceCall
from ._machine.timers import Timer


class PendingRecord(Span):
    """Until then the job's lock stands in for the record, so it ends with the period, and has no other limit."""

    def __init__(self, call: OnceCall, lock: BaseLock, transactions: Sequence[Uncommitted]) -> None:
        self._call, self._lock, self._transactions = call, lock, transactions
        self.key, self.token = lock._grant.key, lock.token
        self.record = call.record(time.time())
        self._period_ends = monotonic() + call.left(time.time())
        self._timer: Timer | None = None
        self._release: Callable[[], None] | None = None

    def is_open(self) -> bool:
        return not self.over

    def watch(self, check: Callable[[], None], ended: Callable[[], None]) -> None:
        self._release = ended
        self._lock._driver.post(self._stand_in)
        for transaction in self._transactions:
            transaction.jobs.append(self)
            transaction.holders.add(self, functools.partial(self._check, check), self._transaction_ended)

    def _stand_in(self, machine: Machine, now: float) -> None:
        self._lock._grant.outlast_job()
        self._timer = machine.timers.at(self._period_ends, self._end_period)

    def _end_period(self, now: float) -> None:
        self._lock._grant.give_back(now)

    def _check(self, check_not_lost: Callable[[], None]) -> None:
        if not self.over and monotonic() < self._period_ends:
            check_not_lost()

    def _transaction_ended(self) -> None:
        ended = [transaction.holders for transaction in self._transactions if transaction.is_over]
        if not all(holders.committed for holders in ended):
            self.discard()
        elif len(ended) == len(self._transactions) and self._end():
            self._send()

    def discard(self) -> None:
        """The job's writes are rolled back, so the next caller must run it."""
        if self._end() and self._release:
            self._release()

    def _end(self) -> bool:
        """Returns whether the lock is still this record's business."""
        if self.over or self._lock._driver.inherited:
            return False
        self.over = True
        if monotonic() >= self._period_ends:
            self._lock._released = True  # by the timer
            return False
        self._lock._driver.post(lambda machine, now: machine.timers.cancel(self._timer))
        return True

    def _send(self) -> None:
        """The transaction has committed, so an exception would mislead."""
        waiter = Waiter()
        keep = self._call.finish(time.time(), monotonic())
        try:
            if keep:
                self._lock._begin_keep(keep, True, waiter.notify)
                waiter.wait()
            if keep and keep.error:
                raise keep.error
        except StileError as error:
            text = f"once %r: {NOT_RECORDED}, so it may run again: %s"
            self._lock._driver.log.tell(logging.WARNING, text, self._lock.key, str(error))
        finally:
            self._lock._release_later()
