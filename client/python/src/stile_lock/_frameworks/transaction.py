"""The transactions of Django and SQLAlchemy, until whose end a lock is held. It needs neither library."""

from __future__ import annotations

import functools
import importlib
import sys
from collections.abc import Callable
from typing import Any, NamedTuple

from .._driver.runtime import monotonic
from .._errors import LeaseLost
from .._private import require
from .span import Span

_HOLDERS = "_stile_lock_holders"  # the attribute of a connection or session that lists its postponed releases
_SHADOWED = "_stile_lock_shadowed"  # the one that has the methods which others had set on the connection
_SLOW_RELEASE = 0.5
_IN_ERROR = 3  # PQTRANS_INERROR of libpq


def transaction_of(database: Any) -> Transaction:
    if _is_a(database, "django.utils.connection", "ConnectionProxy"):
        database = sys.modules["django.db"].connections[database.alias]  # that of the present thread
    if _is_a(database, "django.db.backends.base.base", "BaseDatabaseWrapper"):
        return Django(database)
    if hasattr(database, "session_factory") and callable(database):
        database = database()  # a scoped_session
    database = getattr(database, "sync_session", None) or getattr(database, "sync_connection", None) or database
    if _is_a(database, "sqlalchemy.orm", "Session"):
        return _Session(database)
    if _is_a(database, "sqlalchemy.engine", "Connection"):
        return _Connection(database)
    raise TypeError(
        f"hold_until_commit got a {type(database).__name__}: pass django.db.connection, or a Session or an open "
        "Connection of SQLAlchemy; with other libraries, commit inside the block"
    )


def _is_a(value: object, module: str, name: str) -> bool:
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


class _Holder(NamedTuple):
    span: Span
    check: Callable[[], None]
    ended: Callable[[], None]


class Holders:
    """What waits for the end of one transaction. A task may add to it while the transaction's thread ends it."""

    is_over = committed = False

    def __init__(self) -> None:
        self._holders: list[_Holder] = []

    def add(self, span: Span, check: Callable[[], None], ended: Callable[[], None]) -> None:
        self._holders.append(_Holder(span, check, ended))
        if self.is_over:
            self._tell(may_wait=False)

    def check(self) -> None:
        for holder in list(self._holders):
            holder.check()

    def end(self, committed: bool) -> None:
        self.committed = committed
        self.is_over = True
        self._tell(may_wait=True)

    def _tell(self, may_wait: bool) -> None:
        """After one slow release the others go on in the background, so that an outage delays a commit only once."""
        while holder := self._take():
            began = monotonic()
            try:
                holder.span.may_wait = may_wait
                holder.ended()
            except BaseException:  # an interrupt must not keep the other locks
                self._tell(may_wait=False)
                raise
            may_wait = may_wait and monotonic() - began < _SLOW_RELEASE

    def _take(self) -> _Holder | None:
        try:
            return self._holders.pop()
        except IndexError:
            return None


class Transaction(Span):
    """Whichever transaction a connection or session has when the lock would be released."""

    begins_by_itself = True  # with its first statement, so it counts as the caller's transaction before that

    def __init__(self, database: Any) -> None:
        self.database = database

    def watch(self, check: Callable[[], None], ended: Callable[[], None]) -> None:
        self.listen().add(self, check, ended)

    def listen(self) -> Holders:
        if _HOLDERS not in vars(self.database):
            vars(self.database)[_HOLDERS] = Holders()
            self._listen()
        holders: Holders = vars(self.database)[_HOLDERS]
        return holders

    def _listen(self) -> None:
        raise NotImplementedError


def _check(database: object, *_: object) -> None:
    vars(database)[_HOLDERS].check()


class _Session(Transaction):
    """Its listeners stay with the session, since SQLAlchemy can't remove a listener during its event."""

    def is_open(self) -> bool:
        return bool(self.database.in_transaction())

    def _listen(self) -> None:
        listen = sys.modules["sqlalchemy.event"].listen
        listen(self.database, "before_commit", _check)
        listen(self.database, "after_flush", _check)  # a commit flushes after before_commit, which may take long
        listen(self.database, "after_transaction_end", self._ended)

    @staticmethod
    def _ended(session: object, transaction: Any) -> None:
        if transaction.parent is None:
            holders = vars(session)[_HOLDERS]
            vars(session)[_HOLDERS] = Holders()
            holders.end(committed=False)  # only the record of a job asks, and that waits for no session


class _Intercepted(Transaction):
    """A connection without events for the end of a transaction. Until that end, its methods are wrapped."""

    library: str
    commit: str
    rollback: str
    ends: tuple[str, ...]  # the transaction is over when one of these has returned, or commit has
    may_end: tuple[str, ...] = ()  # after these, is_open tells
    may_commit: tuple[str, ...] = ()  # if one of these ends the transaction, it has committed
    ends_by_failing = False

    def __init__(self, database: Any) -> None:
        super().__init__(database)
        self._names = (self.commit, *self.ends, *self.may_end)
        require(self.library, database, *self._names)

    def _listen(self) -> None:
        attributes = vars(self.database)
        attributes[_SHADOWED] = {name: attributes[name] for name in self._names if name in attributes}
        for name in self._names:
            attributes[name] = functools.partial(self._call, name, getattr(self.database, name))

    def _call(self, name: str, method: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if name == self.commit and _HOLDERS in vars(self.database):
            try:
                _check(self.database)
            except LeaseLost:
                getattr(self.database, self.rollback)()  # neither library does that after such an error of a commit
                raise
        over, committed = self.ends_by_failing, False
        may_commit = (name == self.commit or name in self.may_commit) and not self._is_aborted()
        try:
            result = method(*args, **kwargs)
            over = name not in self.may_end
            committed = may_commit
            return result
        finally:
            if over or not self.is_open():
                self.stop(committed)

    def _is_aborted(self) -> bool:
        return False

    def stop(self, committed: bool) -> None:
        attributes = vars(self.database)
        if (holders := attributes.pop(_HOLDERS, None)) is not None:
            for name in self._names:
                attributes.pop(name, None)
            attributes.update(attributes.pop(_SHADOWED, {}))
            holders.end(committed)


class Django(_Intercepted):
    """on_commit would not do: Django tells nobody of a rollback, or that a commit is about to begin."""

    library = "Django"
    begins_by_itself = False
    commit, rollback = "commit", "rollback"
    ends = ("rollback",)
    may_commit = ("savepoint_commit", "set_autocommit")
    may_end = ("close", *may_commit)

    def __init__(self, database: Any) -> None:
        super().__init__(database)
        require(self.library, database, "connection", "autocommit", "closed_in_transaction", "atomic_blocks")
        require(self.library, importlib.import_module("django.db.transaction").atomic(), "_from_testcase")

    def is_open(self) -> bool:
        connection = self.database
        if connection.connection is None or connection.closed_in_transaction:
            return False
        if connection.atomic_blocks:  # those of a TestCase last for the whole test, and never commit
            return not all(block._from_testcase for block in connection.atomic_blocks)
        return not connection.autocommit

    def _is_aborted(self) -> bool:
        """After a failed statement, PostgreSQL takes a commit for a rollback, and psycopg raises no error."""
        info = getattr(self.database.connection, "info", None)
        return getattr(info, "transaction_status", None) == _IN_ERROR


class _Connection(_Intercepted):
    """SQLAlchemy's events of a connection come before the commit or rollback, not after it."""

    library = "SQLAlchemy"
    commit, rollback = "_commit_impl", "_rollback_impl"
    ends = ("_rollback_impl", "_commit_twophase_impl", "_rollback_twophase_impl")
    ends_by_failing = True

    def is_open(self) -> bool:
        return bool(self.database.in_transaction())
