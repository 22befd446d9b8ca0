"""One call that acquires keys, in a thread or task that may be in a transaction."""

from __future__ import annotations

import asyncio
import logging
import math
import sys
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any

from ._driver.driver import Driver
from ._driver.runtime import monotonic
from ._errors import NotGranted, OverQuota, StileError
from ._frameworks.home import home_of_caller
from ._frameworks.reentry import has_noted, noted_lock
from ._frameworks.uncommitted import Uncommitted
from ._handle import BaseHold
from ._machine import wire
from ._machine.long_wait import LONG_WAIT
from ._machine.machine import Machine

LOOK_AGAIN = 0.005


class HeldByOwnTransaction(NotGranted):
    """Ends the wait of a task for a key that another task has left to their common transaction."""


def may_be_in_transaction() -> bool:
    return "django.db" in sys.modules or has_noted()


def _in_use(key: bytes) -> str:
    return f"{wire.show(key)} is in use by a block or a future of this thread's own transaction"


class Acquisition:
    def __init__(self, driver: Driver, keys: Collection[bytes], share: int, wait_ms: int, is_async: bool) -> None:
        """The numbers are as on the wire. Raises LeaseLost if the caller's transaction can no longer commit."""
        self._driver, self._keys, self._share, self._wait_ms = driver, keys, share, wait_ms
        self._home = home_of_caller(is_async)
        self._calls: Callable[[], Sequence[Any]] = tuple
        self.since = monotonic()
        self.has_limit = wait_ms != 0
        for transaction in self._transactions():
            transaction.activity.active_at = self.since
            if transaction.activity.has_loss:
                transaction.holders.check()
                transaction.activity.has_loss = False  # the program has released that lock

    def _transactions(self) -> list[Uncommitted]:
        return [transaction for transaction in self._home.transactions if not transaction.is_over]

    def _candidates(self, key: bytes) -> Iterator[BaseHold | None]:
        """A task's block may have had another client, whose lock only a try takes for a rival's, while it is open."""
        yield noted_lock(self._driver, key)
        for transaction in self._transactions():
            yield transaction.locks.get((self._driver, key))
            other = transaction.locks.get((self._driver.cluster, key))
            if other and (self._wait_ms != wire.NO_QUEUE or other._client._closed):
                yield other

    def _outer(self, key: bytes) -> BaseHold | None:
        locks = filter(None, self._candidates(key))
        outer = next((lock for lock in locks if lock._in_transaction() and not lock._driver.inherited), None)
        if outer and (self._share or math.inf) < (outer._grants[0].share or math.inf):
            raise RuntimeError(
                f"this transaction shares {wire.show(key)} with more holders than it now asks for, and would wait for "
                "its own commit: acquire the stricter lock first"
            )
        return outer

    def _outers(self) -> dict[bytes, BaseHold]:
        return {key: outer for key in self._keys if (outer := self._outer(key))}

    def outers(self) -> dict[bytes, BaseHold]:
        """Returns the locks with which the caller's open transaction holds these keys, once nothing else uses them."""
        if not self._outers():
            return {}
        for pause in self._pauses():
            time.sleep(pause)
        return self._outers()

    async def outers_in_turn(self) -> dict[bytes, BaseHold]:
        """Is outers for a task. The tasks of one transaction get a key in the order of their calls."""
        key = min(self._outers(), default=None)
        if key is None:
            return {}
        turn = self._home.turns.setdefault((asyncio.get_running_loop(), key), asyncio.Lock())
        limit = asyncio.timeout(self._wait_ms / 1000 if self._wait_ms else None)
        has_turn = False
        try:
            async with limit:
                has_turn = await turn.acquire()
            for pause in self._pauses():
                await asyncio.sleep(pause)
            return self._outers()
        except TimeoutError:
            if not limit.expired():
                raise  # that of a signal handler
            raise NotGranted(_in_use(key)) from None
        finally:
            if has_turn:
                turn.release()

    def _pauses(self) -> Iterator[float]:
        """Yields times to sleep while such a lock is in use. The server would not pass it on before the commit."""
        within = self._wait_ms / 1000 if self._wait_ms else math.inf
        has_warned = False
        while key := next((key for key, outer in self._outers().items() if outer._is_in_use(key)), None):
            waited = monotonic() - self.since
            if waited >= within:
                raise NotGranted(_in_use(key))
            if waited >= LONG_WAIT and not has_warned:
                has_warned = True
                self._driver.log.tell(logging.WARNING, "still waiting: %s", _in_use(key))
            yield LOOK_AGAIN

    def unrecorded_job(self, key: bytes) -> tuple[int, bytes] | None:
        """Returns the token and the record of a job of that key, if it has run in the caller's transaction."""
        jobs = (job for transaction in self._transactions() for job in reversed(transaction.jobs))
        return next(((job.token, job.record) for job in jobs if job.key == key and job.is_open()), None)

    def waits_in(self, calls: Callable[[], Sequence[Any]], keys: Collection[bytes]) -> None:
        """Names the call of the machine, which asks the server for these keys."""
        self._calls, self._keys = calls, keys
        self._home.acquisitions.add(self)
        self.retry_if_held()

    def retry_if_held(self) -> None:
        if self.is_waiting and any(self._is_held(key) for key in self._keys):
            self._home.acquisitions.discard(self)
            self.fail(HeldByOwnTransaction, "the caller's transaction holds the key")

    def _is_held(self, key: bytes) -> bool:
        locks = (transaction.locks.get((self._driver, key)) for transaction in self._transactions())
        return any(lock and lock._in_transaction() for lock in locks)

    @property
    def is_waiting(self) -> bool:
        return not any(call.done for call in self._calls())

    @property
    def key(self) -> bytes:
        """The key that it waits for."""
        return next((call.key for call in self._calls()), min(self._keys))

    def fail(self, kind: type[StileError], text: str) -> None:
        def give_up(machine: Machine, now: float) -> None:
            for call in self._calls():
                if not call.done:
                    call.give_up(kind, text, now)

        self._driver.post(give_up)

    def explain(self, error: BaseException) -> None:
        """Adds the transaction to an error that it may have caused."""
        if not isinstance(error, OverQuota):
            return
        locks = (lock for transaction in self._transactions() for lock in list(transaction.locks.values()))
        if held := {key for lock in dict.fromkeys(locks) if lock.held for key in lock._keys}:
            error.args = (
                f"{error}. The caller's transaction holds {len(held)} keys until its commit, because their blocks have "
                "written in it: commit in smaller batches, call lock.release() if the writes need no lock, or raise "
                "the account's max-held",
            )
