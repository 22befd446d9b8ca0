"""Warns if a session of SQLAlchemy commits changes to existing rows after the release of the lock that made them.

Holding the lock for such a session would exhaust pools of threads and connections. Failing the block would repeat its
other effects. Methods are wrapped, because SQLAlchemy has no event for the changes of all attributes, and because a
listener can't be added while its event is under way.
"""

from __future__ import annotations

import functools
import itertools
import sys
import warnings
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from .._private import require
from .chain import first_open, links_from
from .change import Change
from .scope import Scope, of_context
from .statements import changes_rows

# The attributes that SQLAlchemy's objects get.
_SESSION = "_stile_lock_session"  # of a connection
_CHANGES = "_stile_lock_changes"  # of an outermost transaction
_COMMITTED = "_stile_lock_committed"  # of a savepoint

_MAX_SCOPES = 10  # around one change

_IN_JOB = "commit inside the job"
_IN_BLOCK = "commit before the release, or call lock.hold_until_commit(session) first"

type Method = Callable[..., Any]


@functools.cache
def watch_sqlalchemy() -> None:
    orm, engine = sys.modules["sqlalchemy.orm"], sys.modules["sqlalchemy.engine"]
    wrappers: list[tuple[type, str, Callable[[Method], Method]]] = [
        (orm.InstanceState, "_modified_event", functools.partial(_noting, _modified)),
        (orm.Session, "_delete_impl", functools.partial(_noting, _deleted)),
        (orm.Session, "_bulk_save_mappings", functools.partial(_noting, _saved_in_bulk)),
        (engine.Connection, "_execute_context", functools.partial(_noting, _executed)),
        (orm.SessionTransaction, "_connection_for_bind", _naming_session),
        (orm.SessionTransaction, "commit", _checking),
    ]
    try:
        for owner, name, _ in wrappers:
            require("SQLAlchemy", owner, name)
    except RuntimeError as error:  # the locks work all the same
        warnings.warn(f"a commit after the release gets no warning: {error}", stacklevel=1)
        return
    for owner, name, wrap in wrappers:
        method = getattr(owner, name)
        setattr(owner, name, functools.wraps(method)(wrap(method)))


def _noting(note: Method, method: Method) -> Method:
    def noting(*args: Any, **kwargs: Any) -> Any:
        result = method(*args, **kwargs)
        if first_open(of_context.get()):
            note(result, *args, **kwargs)
        return result

    return noting


def _naming_session(method: Method) -> Method:
    def connection_for_bind(transaction: Any, *args: Any, **kwargs: Any) -> Any:
        connection = method(transaction, *args, **kwargs)
        setattr(connection, _SESSION, weakref.ref(transaction.session))
        return connection

    return connection_for_bind


def _checking(method: Method) -> Method:
    def commit(transaction: Any, *args: Any, **kwargs: Any) -> Any:
        if _CHANGES in vars(transaction) and transaction.is_active:
            _check(transaction)
        vars(transaction)[_COMMITTED] = True  # now, because the call may go on to commit the outer transactions
        try:
            return method(transaction, *args, **kwargs)
        except BaseException:
            vars(transaction)[_COMMITTED] = False
            raise

    return commit


def _modified(_: None, state: Any, values: object, attr: Any, previous: object, *__: object, **___: object) -> None:
    """A flush sets foreign keys for earlier changes."""
    session = state.session
    if attr is None or session is None or session._flushing or not _existed(session, state):
        return
    for change in _changes_in(session):
        change.attribute_set(state, attr, previous)


def _executed(result: Any, connection: Any, *_: object, **__: object) -> None:
    """The statements of a flush may be those of earlier changes."""
    reference = vars(connection).get(_SESSION)
    session = reference() if reference else None
    if session is None or session._flushing or not changes_rows(result.context.statement):
        return
    if result.returns_rows or result.rowcount != 0:  # SQLite counts returned rows only as they are read
        _rows_changed(session)


def _deleted(_: None, session: Any, state: Any, *__: object, **___: object) -> None:
    if _existed(session, state):
        _rows_changed(session)


def _saved_in_bulk(_: None, session: Any, *__: object, isupdate: bool = False, **___: object) -> None:
    if isupdate:
        _rows_changed(session)


def _transactions_of(session: Any) -> list[Any]:
    return _with_parents(session.get_nested_transaction() or session.get_transaction())


def _with_parents(transaction: Any) -> list[Any]:
    return [] if transaction is None else [transaction, *_with_parents(transaction.parent)]


def _existed(session: Any, state: Any) -> bool:
    return state.key is not None and not any(state in transaction._new for transaction in _transactions_of(session))


def _rows_changed(session: Any) -> None:
    for change in _changes_in(session):
        change.is_certain = True


def _changes_in(session: Any) -> Iterator[Change]:
    """Yields the change of each of the caller's scopes in the session's present transaction."""
    transactions = _transactions_of(session)
    for link in itertools.islice(links_from(of_context.get()), _MAX_SCOPES):
        if transactions and not link.scope.has_warned:
            yield _change_of(link.scope, transactions[0], transactions[-1])


def _change_of(scope: Scope, transaction: Any, outermost: Any) -> Change:
    """Only the transaction keeps a change alive, so that a long lock keeps no dropped session from being collected."""
    changes = scope.changes = scope.changes or weakref.WeakValueDictionary()
    change: Change | None = changes.get(id(transaction))
    if change is None:
        change = changes[id(transaction)] = Change(scope, transaction)
        vars(outermost).setdefault(_CHANGES, []).append(change)
    return change


def _check(outermost: Any) -> None:
    for change in vars(outermost)[_CHANGES]:
        is_late = change.scope.is_released and all(map(_is_kept, _with_parents(change.transaction)))
        if is_late:
            change.compare()
        if is_late and change.is_certain and not _is_autocommit(outermost):
            change.scope.warn(_IN_JOB if change.scope.is_job else _IN_BLOCK)


def _is_kept(transaction: Any) -> bool:
    return bool(transaction.is_active or vars(transaction).get(_COMMITTED))


def _is_autocommit(outermost: Any) -> bool:
    connections = [connection for connection, *_ in outermost._connections.values()]
    return bool(connections) and all(map(_commits_each_statement, connections))


def _commits_each_statement(connection: Any) -> bool:
    is_so_in_driver = getattr(connection.connection.dbapi_connection, "autocommit", None) is True
    return is_so_in_driver or bool(connection._is_autocommit_isolation())
