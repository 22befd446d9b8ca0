"""Sees the writes that locks make in the transactions of Django.

The next holder would not see such a write before the commit, so the lock must last until then. The methods of Django's
cursor are wrapped, because a task can't reach the connection of the thread that will run its statements.
"""

from __future__ import annotations

import functools
import importlib
import sys
from collections.abc import Callable
from typing import Any

from .._driver.runtime import monotonic
from .chain import Link, first_open, links_from
from .home import home_of_caller
from .scope import Scope, of_context, of_thread
from .statements import is_write
from .uncommitted import Uncommitted, begin_uncommitted, uncommitted_of

_BEGAN = "_stile_lock_began"  # the attribute of a connection that tells when its autocommit was last turned off


@functools.cache
def watch_django() -> None:
    if sys.modules["django"].VERSION < (4, 1):  # it does not tell the transaction of a test from others
        return
    cursor = importlib.import_module("django.db.backends.utils").CursorWrapper
    cursor.execute = _noting_sql(cursor.execute)
    cursor.executemany = _noting_sql(cursor.executemany)
    cursor.callproc = _noting_call(cursor.callproc)
    connection = importlib.import_module("django.db.backends.base.base").BaseDatabaseWrapper
    connection.set_autocommit = _noting_time(connection.set_autocommit)


def _noting_sql[T](method: Callable[..., T]) -> Callable[..., T]:
    @functools.wraps(method)
    def execute(cursor: Any, sql: object, *args: Any, **kwargs: Any) -> T:
        transaction = _note(cursor.db, sql)
        result = method(cursor, sql, *args, **kwargs)
        if transaction:
            transaction.executed(sql)
        return result

    return execute


def _noting_call[T](method: Callable[..., T]) -> Callable[..., T]:
    @functools.wraps(method)
    def callproc(cursor: Any, *args: Any, **kwargs: Any) -> T:
        _note(cursor.db, "CALL")
        return method(cursor, *args, **kwargs)

    return callproc


def _noting_time[T](method: Callable[..., T]) -> Callable[..., T]:
    @functools.wraps(method)
    def set_autocommit(connection: Any, *args: Any, **kwargs: Any) -> T:
        vars(connection)[_BEGAN] = monotonic()
        return method(connection, *args, **kwargs)

    return set_autocommit


def _note(connection: Any, sql: object) -> Uncommitted | None:
    """A write counts even if it fails. Returns the connection's transaction, if a lock has written in it."""
    if connection.autocommit and not connection.in_atomic_block:
        return None
    transaction = uncommitted_of(connection)
    if transaction:
        transaction.activity.active_at = monotonic()
    heads = filter(None, map(first_open, (of_context.get(), of_thread.head)))
    untold = [head for head in heads if transaction is None or head.told is not transaction.activity]
    if not (untold and is_write(sql)):
        return transaction
    transaction = transaction or begin_uncommitted(connection, _began(connection))
    if transaction:
        for head in untold:
            _tell_scopes(head, transaction)
    return transaction


def _began(connection: Any) -> float:
    """Without autocommit, one transaction follows the other, and each encloses every block."""
    is_of_atomic = connection.in_atomic_block and connection.commit_on_exit
    return float(vars(connection).get(_BEGAN, 0.0)) if is_of_atomic else 0.0


def _tell_scopes(head: Link[Scope], transaction: Uncommitted) -> None:
    for link in links_from(head):
        if link.told is transaction.activity:
            return  # and so were the outer ones, which are older
        link.told = transaction.activity
        link.scope.transactions = dict.fromkeys([*_still_open(link.scope), transaction])


def _still_open(scope: Scope) -> list[Uncommitted]:
    return [transaction for transaction in scope.transactions if not transaction.is_over]


def uncommitted_writes(scope: Scope, is_async: bool) -> list[Uncommitted]:
    """Returns the open transactions in which the scope has written, but not those of work that it has only started."""
    transactions = _still_open(scope)
    if is_async:
        return [transaction for transaction in transactions if transaction.began <= scope.began]
    return [transaction for transaction in transactions if transaction.home is home_of_caller(is_async=False)]
