"""The lock as its user has it: what the locks and blocks of Client and AsyncClient have in common."""

from __future__ import annotations

import functools
import logging
import sys
import threading
from collections.abc import Callable, Collection, Sequence
from typing import Any, NoReturn, Self, TypeVar

from ._base import RELEASE_WAIT, BaseClient, Detached
from ._driver.driver import Driver
from ._driver.hook import Hook, Tenure
from ._driver.interrupt import Guarded
from ._driver.loan import Releasing
from ._driver.runtime import monotonic
from ._driver.waiter import Waiter
from ._errors import LeaseLost, NotGranted, NotHeld, StileError, Undelivered, for_caller
from ._events import Event
from ._frameworks.home import home_of_caller
from ._frameworks.reentry import Reentries, note
from ._frameworks.scope import Scope
from ._frameworks.sessions import watch_sqlalchemy
from ._frameworks.span import Span
from ._frameworks.transaction import Transaction, transaction_of
from ._frameworks.uncommitted import Enclosing, Uncommitted
from ._frameworks.writes import uncommitted_writes, watch_django
from ._machine.commit import COMMIT_WITHIN
from ._machine.grant import Grant
from ._machine.keep import Keep
from ._machine.machine import Machine
from ._machine.timers import NEVER
from ._unused import Unused
from ._work import is_running, spans_of

T = TypeVar("T")

AFTER_ACQUIRE = "use the lock in a `with` block, which holds it until the commit, or commit before the release"


class BaseHold(Guarded):
    """What one lock and a set of locks have in common."""

    _released = _entered = False
    _grants: Sequence[Grant] = ()
    _spans: tuple[Span, ...] = ()
    _reentries: Reentries | None = None
    _outers: tuple[BaseHold, ...] = ()  # if a transaction has acquired its keys again: the locks that own the grants
    _commit_by: float | None = None  # the limit for the transactions that its blocks have written in, once it counts
    _scope: Scope | None = None  # of an exclusive lock, in a program that has Django or SQLAlchemy
    _waits_for_commit = True  # if its block has written in a transaction of Django
    _is_async: bool

    def __init__(
        self, client: BaseClient, driver: Driver, grants: Sequence[Grant], keys: Sequence[str | bytes], loss: Any
    ) -> None:
        self._client = client  # keeps the client from being garbage-collected
        self._driver, self._grants, self._keys, self._loss = driver, grants, keys, loss
        self._leases = grants  # those that must last: a resumed lock adds its claim
        self._transactions: dict[Transaction, None] = {}  # those that may acquire its keys again
        self.shared = grants[0].share != 1
        """Whether this is a permit or a read lock. Pass it to fence.update."""
        self._fast = client._fast_release
        if ("django.db" in sys.modules or "sqlalchemy.orm" in sys.modules) and not self.shared:
            self._open_scope()

    def _open_scope(self) -> None:
        if "django.db" in sys.modules:
            watch_django()
        if hasattr(sys.modules.get("sqlalchemy.orm"), "SessionTransaction"):  # another thread may be importing it
            watch_sqlalchemy()
        previous, self._scope = self._scope, Scope(self)
        if previous:
            self._scope.is_job = previous.is_job
            previous.close()

    @property
    def _name(self) -> str:
        return f"lock {self._keys[0]!r}" + (f" and {len(self._keys) - 1} more" if len(self._keys) > 1 else "")

    @property
    def expires(self) -> float:
        """When the lease ends, by time.monotonic(). The server's lease does not expire sooner.

        This time can still lie in the future after a loss or a release, so use `held` to check the lock.
        """
        return min(grant.expires for grant in self._leases)

    @property
    def held(self) -> bool:
        """Whether the lock is held: neither released nor lost."""
        return not self._released and self._lasts()

    def _lasts(self) -> bool:
        now = monotonic()
        for grant in self._leases:
            if not grant.held or grant.released or now >= grant.expires:
                return False
        return not self._driver.inherited

    def hold_until_commit(self, database: Any) -> None:
        """Postpones the release until the database's transaction has committed or rolled back.

            with transaction.atomic():
                with locks.lock("account/7") as lock:
                    lock.hold_until_commit(django.db.connection)
                    withdraw(7)
                send_receipt(7)  # the lock is still held

        The transaction that counts is the one that is open when the block ends, or when release() is called. If there
        is none, the lock is released as usual. If the client knows that the lock is lost, a commit after the block
        raises LeaseLost and commits nothing. A commit inside the block is not checked, so check `held` first.

        An exclusive block that has written in a transaction of Django needs no such call, unless the transaction may be
        idle, or keep another caller waiting, for more than 60 seconds.

        With SQLAlchemy, even a read after a commit inside the block begins a transaction, which then keeps the lock.

        Until the transaction ends, this thread or task can acquire the same keys again, and gets them at once.

        Args:
            database: A connection of Django; or a Session, scoped_session or Connection of SQLAlchemy, also an
                asynchronous one.

        Raises:
            TypeError: The database is something else.
            NotHeld, LeaseLost: The lock was released or lost.
            NotGranted: This thread or task has got the lock only because it holds the key for another transaction.
            RuntimeError: The client does not support this version of Django or SQLAlchemy.
        """
        span = transaction_of(database)
        self._grants[0].in_block = True
        self._check_held()
        if not self._spans:
            self._check_same_transaction(span)
        self._spans += (span,)
        if self._commit_by is not None:  # its block has ended
            self._postpone()
        for lock in self._outers or (self,):
            lock._allow_reentry(span)
            lock._commit_by = None
            lock._limit_commit(None)

    def _uncommitted_writes(self) -> list[Uncommitted]:
        return uncommitted_writes(self._scope, self._is_async) if self._scope and self._scope.transactions else []

    def _hold_for_writes(self) -> None:
        """A lock that is lost already is released as usual, and its block tells of the loss."""
        transactions = self._uncommitted_writes()
        if not (transactions and self._waits_for_commit and self.held):
            return
        home = home_of_caller(self._is_async)
        for transaction in transactions:
            transaction.lives_at(home)
            for lock in self._outers or (self,):
                lock._outlast_writes(transaction)
        for acquisition in sorted(home.acquisitions, key=lambda each: each.since):
            acquisition.retry_if_held()

    def _outlast_writes(self, uncommitted: Uncommitted) -> None:
        """Postpones the release until the end of a transaction in which a block of this lock has written."""
        transaction = Enclosing(uncommitted)
        self._commit_by = None
        if self._belongs_to(transaction):
            return
        self._grants[0].in_block = True
        self._spans += (transaction,)
        self._transactions[transaction] = None
        for grant in self._grants:
            uncommitted.locks[self._driver, grant.key] = self
            if self._is_async:
                uncommitted.locks[self._driver.cluster, grant.key] = self

    def _begin_explicit_release(self) -> Scope | None:
        """Returns the scope to warn for, if the lock has no block, and leaves uncommitted writes behind."""
        is_plain = not (self._entered or self._released or self._outers or self._spans)
        scope = self._scope if is_plain and self._uncommitted_writes() else None
        if any(span.is_implicit for span in self._spans):
            self._limit_commit(None)
        for span in self._spans:
            if span.is_implicit:
                span.over = True
                self._forbid_reentry(span)
        return scope

    def _belongs_to(self, transaction: Transaction) -> bool:
        return any(known.database is transaction.database for known in list(self._transactions))

    def _check_same_transaction(self, transaction: Transaction) -> None:
        for outer in self._outers:
            if outer._was_asked_to_hold() and not outer._belongs_to(transaction):
                raise NotGranted(
                    f"{outer._name} is held until the commit of another session or connection, which this thread or "
                    "task has left open: end that transaction first"
                )

    def _allow_reentry(self, transaction: Transaction) -> None:
        self._transactions[transaction] = None
        for grant in self._grants:
            note(self._driver, grant.key, self)

    def _forbid_reentry(self, span: Span) -> None:
        """Makes the next transaction of that database wait, since a future or a block may still use the lock."""
        if isinstance(span, Transaction):
            for lock in self._outers or (self,):
                lock._transactions.pop(span, None)

    def _in_transaction(self) -> bool:
        if self._released:
            return False
        postponed = any(span.watched for span in self._spans)
        return any(t.is_open() or (t.begins_by_itself and not postponed) for t in list(self._transactions))

    def _is_in_use(self, key: bytes) -> bool:
        """Without hold_until_commit, a key is not reentrant: a later block or a future keeps the next acquire out."""
        if self._was_asked_to_hold() or not self.held:
            return False
        futures = (span for span in self._spans if not isinstance(span, (Transaction, Reentries)))
        if any(span.watched and not span.over for span in futures):
            return True
        return self._reentries is not None and self._reentries.use(key)

    def _was_asked_to_hold(self) -> bool:
        return any(not known.is_implicit for known in list(self._transactions))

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

    def _add_reentry(self, on_lost: Callable[[], None], keys: Collection[bytes]) -> None:
        if self._reentries is None:
            self._reentries = Reentries()
            self._spans += (self._reentries,)
            self._loss.also = self._reentries.notify_lost
        self._reentries.over = False
        self._reentries.losses[on_lost] = keys
        if self._commit_by is not None:
            self._postpone()  # the limit does not apply while the lock is in use

    def _end_reentry(self, on_lost: Callable[[], None]) -> None:
        if reentries := self._reentries:
            reentries.losses.pop(on_lost, None)
            if reentries.watched and not reentries.is_open():
                self._span_ended(reentries)

    def _leave_outers(self) -> None:
        """Releases a lock that a transaction has acquired again. Only the outer locks send anything."""
        self._released = True
        for span in self._spans:
            self._forbid_reentry(span)
        for outer in self._outers:
            outer._end_reentry(self._loss.notify)

    def _release_reentered(self) -> None:
        try:
            self._check_not_lost()
        finally:
            self._leave_outers()

    def _lost_error(self) -> LeaseLost:
        for outer in self._outers:
            if not outer._lasts():
                return outer._lost_error()
        pairs = list(zip(self._keys, self._grants, strict=True))
        key, grant = next((pair for pair in pairs if not pair[1].held or monotonic() >= pair[1].expires), pairs[0])
        why = "it belongs to the parent process" if self._driver.inherited else grant.why_not_held()
        error = LeaseLost(f"lock {key!r} was lost: {why}")
        if failure := self._driver.machine.failure:
            error.__cause__ = failure
        return error

    def _check_held(self) -> None:
        if self._released:
            raise NotHeld(f"{self._name} was released: acquire it again")
        if not self.held:
            raise self._lost_error()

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

    def _postpone(self) -> bool:
        """Leaves the release to the end of the spans that are open. Returns False if there are none."""
        spans = [span for span in self._spans if not span.over and (span.watched or span.is_open())]
        for span in spans:
            if not span.watched:
                span.watch(self._check_not_lost, functools.partial(self._span_ended, span))
                span.watched = True
        if any(span.is_implicit for span in spans):
            self._limit_commit(self._due(is_in_use=not all(span.is_implicit for span in spans)))
        return bool(spans)

    def _due(self, is_in_use: bool) -> float | None:
        """Returns the time from which the lock may be lost while it waits for a commit, or None if it has no limits."""
        if self._was_asked_to_hold():
            return None
        if is_in_use:
            return NEVER
        if self._commit_by is None:
            self._commit_by = monotonic() + COMMIT_WITHIN
        return self._commit_by

    def _limit_commit(self, due: float | None) -> None:
        for span in self._spans:
            if isinstance(span, Enclosing) and not span.over:
                span.uncommitted.limit(self._driver, self._grants, due)

    def _check_not_lost(self) -> None:
        if not (self._released or self.held):
            raise self._lost_error()

    def _span_ended(self, span: Span) -> None:
        span.over = True
        self._forbid_reentry(span)
        try:
            if span.may_wait:
                self._release_after_span()
            else:
                self._release_later()
        except StileError as lost:  # the work is done, so an exception would mislead
            self._driver.log.tell(logging.WARNING, "after the end of its block: %s", lost)

    def _release_after_span(self) -> None:
        self._release_later()

    def _begin_release(self) -> None:
        """Raises if the lock is lost."""
        held = self._lasts()
        if self._client._hook:
            self._report_end()
        if not held:
            raise self._lost_error()

    def _reported(self, began: float | None) -> Self:
        """Tells the hook of a new lock. Call it where an interrupt in the hook still undoes the call."""
        if hook := self._client._hook:
            self._report(hook, began)
        return self

    def _report(self, hook: Hook, began: float | None) -> None:
        """Reports the waits, if there were any, and begins the holds."""
        now = monotonic()
        for key, grant in zip(self._keys, self._grants, strict=True):
            try:
                if began is not None:
                    hook.emit(Event("wait", key, grant.token, now - began))
            finally:
                grant.tenure = Tenure(hook, key, grant.token, now)
            if not grant.held:  # the I/O thread may have found no tenure
                grant.tenure.lost(self._lost_error())

    def _report_end(self) -> None:
        error = None
        for grant in () if self._driver.inherited else self._grants:
            if grant.tenure and not (grant.held and monotonic() < grant.expires):
                error = error or self._lost_error()  # once, since it visits every key of a set
                grant.tenure.lost(error)
            elif grant.tenure:
                grant.tenure.ended()

    def _go_on(self, attempt: Releasing) -> None:
        """Leaves the release to the I/O thread."""
        if not self._driver.inherited:
            self._driver.post(attempt.go_on)

    def _waits_despite(self, error: BaseException) -> bool:
        """Whether a release waits for its answer before it reports the loss.

        It does after close(), because the process is probably about to end (SPEC.md 13.31).
        """
        if not (self._client._closed and isinstance(error, LeaseLost)):
            return False
        return not (self._driver.inherited or self._driver.needs_this_thread())

    def _leave_behind(self, attempt: Releasing) -> None:
        """Leaves the release to the I/O thread, which logs its failure."""
        attempt.left = True
        self._go_on(attempt)

    def _end_release(self, attempt: Releasing, in_time: bool, must_confirm: bool) -> None:
        """Raises the first error of the releases, with the others as its notes."""
        if must_confirm and not in_time:
            raise Undelivered(f"release of {self._name}: the client's thread does not run", may_have_happened=True)
        if not in_time:
            self._go_on(attempt)
            text = "no server has confirmed the release of %s yet; retrying in the background"
            self._driver.log.tell(logging.WARNING, text, self._name)
        if errors := [delivery.error for delivery in attempt.calls if delivery.error and not delivery.left]:
            for other in errors[1:]:
                errors[0].add_note(str(other))
            raise for_caller(errors[0])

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
