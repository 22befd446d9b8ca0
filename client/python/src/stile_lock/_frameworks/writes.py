"""Whether a block has written in a transaction of Django that encloses it.

The next holder would not see such a write before the commit, so the lock must last until then. SQLAlchemy has no
counterpart: it has no session of the present thread, and a session may send its changes only with the commit.
"""

from __future__ import annotations

import re
import sys
import threading
from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

from .transaction import Enclosing

T = TypeVar("T")

_FIRST_WORD = re.compile(r"(?:[\s(]|--[^\n]*|/\*.*?\*/)*+(\w*)", re.DOTALL)
_READS = frozenset("SELECT VALUES TABLE SHOW SET RESET PRAGMA FETCH CLOSE SAVEPOINT RELEASE ROLLBACK".split())
_MAY_WRITE = frozenset(["WITH", "EXPLAIN"])
_CHANGE = re.compile(r"\b(?:INSERT|(?<!FOR )(?<!KEY )UPDATE|DELETE|MERGE|REPLACE\s+INTO)\b", re.IGNORECASE)


def is_write(statement: object) -> bool:
    """An unknown statement counts as a write, because a lock that ends too early loses an update in silence."""
    match = _FIRST_WORD.match(statement) if isinstance(statement, str) else None
    if match is None:
        return True
    word = match[1].upper()
    if word in _MAY_WRITE:
        return _CHANGE.search(match.string) is not None
    return word not in _READS


class _Counter:
    """Counts the writes of a connection, as one of its execute_wrappers. It stays, so no block has to remove it."""

    writes = 0

    def __call__(self, execute: Callable[..., T], sql: object, params: object, many: bool, context: object) -> T:
        if is_write(sql):
            self.writes += 1
        return execute(sql, params, many, context)


def _counter_of(connection: Any) -> _Counter:
    for wrapper in connection.execute_wrappers:
        if isinstance(wrapper, _Counter):
            return wrapper
    counter = _Counter()
    connection.execute_wrappers.insert(0, counter)  # Django removes the program's own wrappers from the end
    return counter


class Watched(NamedTuple):
    """A transaction that was open when a block began."""

    transaction: Enclosing
    counter: _Counter
    writes_before: int
    thread: int

    def has_writes(self) -> bool:
        """Only the connection's own thread may touch it. Another thread can end a block that is in a generator."""
        is_own_thread = threading.get_ident() == self.thread
        return is_own_thread and self.counter.writes > self.writes_before and self.transaction.is_open()


def watch_transactions() -> list[Watched]:
    """Returns the transactions of this thread's `atomic` blocks, one for each database."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    # The attribute is cached by the first use of a connection. Reading it earlier would load the program's settings.
    if connections is None or "settings" not in vars(connections):
        return []
    if sys.modules["django"].VERSION < (4, 1):  # it does not tell the transaction of a test from others
        return []
    watched = []
    for connection in connections.all(initialized_only=True):
        if connection.in_atomic_block and (transaction := Enclosing(connection)).has_visible_end():
            counter = _counter_of(connection)
            watched.append(Watched(transaction, counter, counter.writes, threading.get_ident()))
    return watched
