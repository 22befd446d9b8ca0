"""A lock whose release waits for a commit or a future, and whose transaction may acquire its keys again."""

from __future__ import annotations

import functools
import logging
import sys
from collections.abc import Callable, Collection
from typing import Any

from ._driver.runtime import monotonic
from ._errors import NotGranted, StileError
from ._frameworks.home import home_of_caller
from ._frameworks.reentry import Reentries, note
from ._frameworks.scope import Scope
from ._frameworks.sessions import watch_sqlalchemy
from ._frameworks.span import Span
from ._frameworks.transaction import Transaction, transaction_of
from ._frameworks.uncommitted import Enclosing, Uncommitted
from ._frameworks.writes import uncommitted_writes, watch_django
from ._hold import Hold
from ._machine.commit import COMMIT_WITHIN
from ._machine.timers import NEVER

AFTER_ACQUIRE = "use the lock in a `with` block, which holds it until the commit, or commit before the release"


class Postponable(Hold):
    _loss: Any
    _is_async: bool
    _outers: tuple[Postponable, ...]
    _transactions: dict[Transaction, None]  # those that may acquire its keys again
    _entered = False
    _spans: tuple[Span, ...] = ()
    _reentries: Reentries | None = None
    _commit_by: float | None = None  # the limit for the transactions that its blocks have written in, once it counts
    _scope: Scope | None = None  # of an exclusive lock, in a program that has Django or SQLAlchemy
    _waits_for_commit = True  # if its block has written in a transaction of Django

    def _release_later(self) -> None:
        raise NotImplementedError

    def _open_scope(self) -> None:
        if "django.db" in sys.modules:
            watch_django()
        if hasattr(sys.modules.get("sqlalchemy.orm"), "SessionTransaction"):  # another thread may be importing it
            watch_sqlalchemy()
        previous, self._scope = self._scope, Scope(self)
        if previous:
            self._scope.is_job = previous.is_job
            previous.close()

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
