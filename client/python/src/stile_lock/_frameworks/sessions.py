"""Warns if a session of SQLAlchemy commits changes to existing rows after the release of the lock that made them.

Holding the lock for such a session would exhaust pools of threads and connections. Failing the block would repeat its
other effects. SQLAlchemy has no event for the changes of all attributes, so four of its methods are wrapped.
"""

from __future__ import annotations

import functools
import itertools
import sys
import warnings
from collections.abc import Callable, Iterator
from typing import Any

from .._private import require
from .scope import Scope, innermost_scope, open_scopes
from .statements import changes_rows

_CHANGES = "_stile_lock_changes"  # the attribute of a session that lists the changes of its transaction
_MAX_SCOPES = 10  # around one change
_MAX_ATTRIBUTES = 1000  # a change refers to their objects until it has compared them
_UPSERTS = ("OnConflictDoUpdate", "OnDuplicateClause")
_UNLOADED = object()

_IN_JOB = "commit inside the job"
_IN_BLOCK = "commit before the release, or call lock.hold_until_commit(session) first"


@functools.cache
def watch_sqlalchemy() -> None:
    session = sys.modules["sqlalchemy.orm.session"].Session
    state = sys.modules["sqlalchemy.orm.state"].InstanceState
    notes: list[tuple[type, str, Callable[..., None]]] = [
        (state, "_modified_event", _modified),
        (session, "_execute_internal", _executed),
        (session, "_delete_impl", _deleted),
        (session, "_bulk_save_mappings", _saved_in_bulk),
    ]
    try:
        for owner, name, _ in notes:
            require("SQLAlchemy", owner, name)
    except RuntimeError as error:  # the locks work all the same
        warnings.warn(f"a commit after the release gets no warning: {error}", stacklevel=1)
        return
    for owner, name, note in notes:
        setattr(owner, name, _noting(getattr(owner, name), note))


def _noting[T](method: Callable[..., T], note: Callable[..., None]) -> Callable[..., T]:
    @functools.wraps(method)
    def noting(*args: Any, **kwargs: Any) -> T:
        result = method(*args, **kwargs)
        if innermost_scope():
            note(result, *args, **kwargs)
        return result

    return noting


def _modified(_: None, state: Any, values: object, attr: Any, previous: object, *__: object, **___: object) -> None:
    """A flush sets foreign keys for earlier changes. A changed collection also changes its members, or adds rows."""
    session = state.session
    if attr is None or attr.collection or session is None or session._flushing or not _existed(session, state):
        return
    for change in _changes_in(session):
        change.attribute_set(state, attr, previous)


def _executed(result: Any, session: Any, statement: Any, *_: object, **__: object) -> None:
    if _changes_rows(statement) and not _has_matched_nothing(result):
        _rows_changed(session)


def _deleted(_: None, session: Any, state: Any, *__: object, **___: object) -> None:
    if _existed(session, state):
        _rows_changed(session)


def _saved_in_bulk(_: None, session: Any, *__: object, isupdate: bool = False, **___: object) -> None:
    if isupdate:
        _rows_changed(session)


def _changes_rows(statement: Any) -> bool:
    statement = getattr(statement, "element", statement)  # of from_statement, or of text().columns()
    if getattr(statement, "_is_text_clause", False):
        return changes_rows(getattr(statement, "text", None) or str(statement))  # tstring() has no text
    if getattr(statement, "is_insert", False):
        return type(getattr(statement, "_post_values_clause", None)).__name__ in _UPSERTS
    return bool(getattr(statement, "is_update", False) or getattr(statement, "is_delete", False))


def _has_matched_nothing(result: Any) -> bool:
    is_of_cursor = isinstance(result, sys.modules["sqlalchemy.engine"].CursorResult)
    return is_of_cursor and not result.returns_rows and result.rowcount == 0


def _transaction_of(session: Any) -> Any:
    return session.get_nested_transaction() or session.get_transaction()


def _with_parents(transaction: Any) -> Iterator[Any]:
    while transaction is not None:
        yield transaction
        transaction = transaction.parent


def _existed(session: Any, state: Any) -> bool:
    is_new = any(state in transaction._new for transaction in _with_parents(_transaction_of(session)))
    return state.key is not None and not is_new


class Change:
    """What one scope has done in one transaction or savepoint."""

    is_certain = False

    def __init__(self, scope: Scope, transaction: Any) -> None:
        self.scope, self.transaction = scope, transaction
        self._before: dict[tuple[Any, Any], tuple[object, object]] = {}  # the first value, and the object
        scope.changes[transaction] = self

    def attribute_set(self, state: Any, attr: Any, previous: object) -> None:
        if len(self._before) >= _MAX_ATTRIBUTES:
            self.compare()
        if not self.is_certain:
            self._before.setdefault((state, attr), (previous, state.obj()))

    def compare(self) -> None:
        before, self._before = self._before, {}
        if any(_differs(state, attr, value) for (state, attr), (value, _) in list(before.items())):
            self.is_certain = True

    def drop(self) -> None:
        self.scope.changes.pop(self.transaction, None)


def _differs(state: Any, attr: Any, before: object) -> bool:
    now = state.dict.get(attr.key, _UNLOADED)
    if now is _UNLOADED or attr.uses_objects:
        return now is not before
    return attr.is_equal(now, before) is not True


def _rows_changed(session: Any) -> None:
    for change in _changes_in(session):
        change.is_certain = True


def _changes_in(session: Any) -> Iterator[Change]:
    """Yields the change of each of the caller's scopes in the session's present transaction."""
    transaction = _transaction_of(session)
    if transaction is None:
        return
    for scope in itertools.islice(open_scopes(), _MAX_SCOPES):
        if not scope.has_warned:
            yield scope.changes.get(transaction) or _new_change(session, scope, transaction)


def _new_change(session: Any, scope: Scope, transaction: Any) -> Change:
    if _CHANGES not in vars(session):
        vars(session)[_CHANGES] = []
        listen = sys.modules["sqlalchemy.event"].listen
        listen(session, "before_commit", _before_commit)
        listen(session, "after_rollback", _after_rollback)
        listen(session, "after_transaction_end", _after_end)
    change = Change(scope, transaction)
    vars(session)[_CHANGES].append(change)
    return change


def _before_commit(session: Any) -> None:
    if session.in_nested_transaction():
        return
    late = [change for change in vars(session)[_CHANGES] if change.scope.is_released]
    for change in late:
        change.compare()
        if change.is_certain and not _is_autocommit(session):
            change.scope.warn(_IN_JOB if change.scope.is_job else _IN_BLOCK)


def _is_autocommit(session: Any) -> bool:
    connections = [connection for connection, *_ in session.get_transaction()._connections.values()]
    return bool(connections) and all(map(_commits_each_statement, connections))


def _commits_each_statement(connection: Any) -> bool:
    is_so_in_driver = getattr(connection.connection.dbapi_connection, "autocommit", None) is True
    return is_so_in_driver or bool(connection._is_autocommit_isolation())


def _after_rollback(session: Any) -> None:
    """The changes of a savepoint are the latest ones."""
    undone, changes = _transaction_of(session), vars(session)[_CHANGES]
    while changes and undone in _with_parents(changes[-1].transaction):
        changes.pop().drop()


def _after_end(session: Any, transaction: Any) -> None:
    changes = vars(session)[_CHANGES]
    while changes and transaction.parent is None:
        changes.pop().drop()
