"""The lock as its user has it: what the locks and blocks of Client and AsyncClient have in common."""

from __future__ import annotations

import functools
import logging
import sys
import threading
from collections.abc import Callable, Sequence
from typing import Any, NoReturn, Self, TypeVar

from ._base import RELEASE_WAIT, BaseClient, Detached
from ._driver.driver import Driver
from ._driver.interrupt import Guarded
from ._driver.loan import Releasing
from ._driver.waiter import Waiter
from ._errors import LeaseLost
from ._machine.grant import Grant
from ._machine.keep import Keep
from ._machine.machine import Machine
from ._postponed import Postponable
from ._unused import Unused
from ._work import is_running, spans_of

T = TypeVar("T")


class BaseHold(Postponable):
    """What one lock and a set of locks have in common."""

    def __init__(
        self, client: BaseClient, driver: Driver, grants: Sequence[Grant], keys: Sequence[str | bytes], loss: Any
    ) -> None:
        self._client = client  # keeps the client from being garbage-collected
        self._driver, self._grants, self._keys, self._loss = driver, grants, keys, loss
        self._leases = grants
        self._transactions = {}
        self.shared = grants[0].share != 1
        """Whether this is a permit or a read lock. Pass it to fence.update."""
        self._fast = client._fast_release
        if ("django.db" in sys.modules or "sqlalchemy.orm" in sys.modules) and not self.shared:
            self._open_scope()

    @classmethod
    def _reenter(cls, keys: dict[bytes, str | bytes], outers: dict[bytes, BaseHold], loss: Any) -> Self:
        """Returns a lock that uses the grants of the outer locks, and keeps these from being released."""
        owners = tuple(dict.fromkeys(outers.values()))
        grants = {grant.key: grant for outer in owners for grant in outer._grants}
        lock = cls(owners[0]._client, owners[0]._driver, [grants[key] for key in keys], tuple(keys.values()), loss)
        lock._outers = owners
        if lock._scope:
            lock._scope.owned_by(owners)
        lock._leases = [grant for outer in owners for grant in outer._leases]
        try:
            for outer in owners:
                outer._add_reentry(loss.notify, keys)
            lock._check_held()
        except BaseException:
            lock._leave_outers()
            raise
        return lock

    def _enter(self) -> None:
        """Refuses a block that would run, or continue, without the lock."""
        self._grants[0].in_block = True  # only a resumed lock needs it, which has one grant
        if self._released or not self._lasts():
            self._check_held()
        if self._entered:
            raise RuntimeError(f"{self._name} is already used by another block, which will release it")
        self._entered = True
        if self._scope and not self._scope.is_innermost:  # another thread or task may have acquired it
            self._open_scope()
        self._loss.begin_work(self._driver, self._leases)

    def _end_work(self) -> None:
        """The block has ended, or its user has given the lock up. A future that it has returned is still work."""
        if self._scope:
            self._scope.close()
        if not (self._spans and any(map(is_running, self._spans))):
            self._loss.end_work()

    def _outlast(self, func: Callable[..., object], result: T, awaited: bool) -> T:
        """Returns the result of a decorated function, unless its work would run without the lock."""
        if self._scope:
            self._scope.is_of(func)
        self._spans += spans_of(func, result, awaited)
        return result

    def _release_later(self) -> None:
        """Releases the lock in the background, unless its release has begun. A failure is logged."""
        self._end_work()
        if not self._released and self._spans and self._postpone():
            return
        if self._outers:
            self._leave_outers()  # perhaps again, because an interrupt may have cut that short
        if self._released:
            return
        attempt = Releasing(self._grants, False)
        try:
            try:
                self._released = True
                self._begin_release()
                attempt.left = True
            finally:
                self._go_on(attempt)
        except LeaseLost as lost:
            text = "after the end of its block: %s" if self._entered else "before its block: %s"
            self._driver.log.tell(logging.WARNING, text, lost)

    def _cut_short(self, _: object = None) -> None:
        """Ends the block of the lock, whose beginning or end an exception has interrupted."""
        self._release_later()

    def __del__(self) -> None:
        for grant in () if self._outers else self._grants:
            if not self._released:
                grant.forgotten = True
                self._loss.end_work()
            grant.dropped = True

    def __reduce__(self) -> NoReturn:
        raise TypeError("a lock can't be pickled: pass its key and token instead, as detach() returns them")


class BaseBlock[H: BaseHold](Guarded):
    """What the results of lock() have in common. One block at a time may use such a result."""

    _in_use: threading.Lock
    _lock: H | None = None
    _unused: Unused | None  # warns if it is still there when the result is dropped

    def _begin(self) -> None:
        self._unused = None
        if not self._in_use.acquire(False):
            raise RuntimeError("another block is using this result of lock(): call lock() for each block")

    def _cut_short(self, lock: H | None, _: object = None) -> None:
        """Ends a block that has failed to begin or to end. The next block may have begun meanwhile."""
        if self._lock is lock:
            self._lock = None
            self._in_use.release()
        if lock:
            lock._cut_short()


class BaseLockSet(BaseHold):
    @property
    def tokens(self) -> dict[str | bytes, int]:
        """The fencing token of each key."""
        return {key: grant.token for key, grant in zip(self._keys, self._grants, strict=True)}

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.tokens} {'held' if self.held else 'not held'}>"


class BaseLock(BaseHold):
    _may_block = False  # whether a method may make its thread wait for a server

    def __init__(
        self, client: BaseClient, driver: Driver, grants: Sequence[Grant], keys: Sequence[str | bytes], loss: Any
    ) -> None:
        BaseHold.__init__(self, client, driver, grants, keys, loss)
        self._grant = grants[0]
        self.key = keys[0]
        self.token = self._grant.token
        """The fencing token: greater than that of every earlier grant (SPEC.md 8)."""

    def _count_claim(self) -> Self:
        assert self._grant.claim
        self._leases = (self._grant, self._grant.claim)
        return self

    def detach(self) -> Detached:
        """Gives the lock up without a release, so that another process can resume it before its lease ends.

        The client stops renewing it. The end of its block and close() do nothing to it. A resumed lock can be detached
        again: the call then sends the release of its claim before it returns. Client waits up to 1 second for the
        answer, so the process may end at once. AsyncClient does not, so close it before the process ends.

        Raises NotHeld or LeaseLost, and RuntimeError for a lock that a transaction has acquired again.
        """
        self._check_held()
        if self._outers:
            raise RuntimeError(f"{self._name} can't be detached: a transaction holds its key until the commit")
        self._driver.untie(self._grant.key, self.token)
        if self._scope:
            self._scope.owned_by(())  # the key stays held
        waits = self._grant.claim is not None and not self._driver.needs_this_thread()
        waiter = Waiter() if waits else None
        try:
            self._released = True
            self._loss.end_work()
            self._report_end()
        finally:
            self._driver.post(functools.partial(self._pass_on, waiter))
        if waiter:
            waiter.wait(RELEASE_WAIT)  # at worst the claim ends with its lease
        return Detached(self.key, self.token)

    def _pass_on(self, waiter: Waiter | None, machine: Machine, now: float) -> None:
        release = self._grant.pass_on(now)
        if waiter is None:
            return
        if release and self._may_block and not release.done:
            release.notify = waiter.notify
        else:
            machine.callbacks.append(waiter.notify)  # callbacks come after the writes

    def _begin_keep(self, keep: Keep, last: bool, notify: Callable[[], None]) -> None:
        """Sends a renewal, or raises. After the last one the key stays held, even if the program exits."""
        self._check_held()
        self._driver.check_may_wait()
        if last and keep.op == b"K":  # a record needs no untie
            self._driver.untie(self._grant.key, self.token)
        keep.warnings = [] if self._grant.renews else None  # a slow log would use up a lease that nothing renews
        keep.notify, send = notify, self._grant.leave if last else self._grant.begin
        self._driver.note_awaited(keep)
        try:
            if last:
                self._released = True
                self._report_end()
        finally:
            self._driver.post(lambda machine, now: send(keep, now))

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.key!r} token={self.token} {'held' if self.held else 'not held'}>"
