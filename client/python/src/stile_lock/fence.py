"""SQL updates that stop a client that lost its lock without noticing (SPEC.md 8).

Each row stores the greatest token that has written it. Add a column for that:

    ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0;

MySQL and MariaDB count only rows that changed, so they need a second column, which changes with every update:

    ALTER TABLE doc ADD writes BIGINT NOT NULL DEFAULT 0;
"""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from contextlib import closing
from typing import Any

__all__ = ["StaleToken", "update"]

_PLACEHOLDERS = {"qmark": "?", "format": "%s", "pyformat": "%s"}


class StaleToken(Exception):
    """No row was changed: a holder with a greater token has written it, or it does not exist."""


def update(
    connection: Any,
    table: str,
    row: Mapping[str, Any],
    changes: Mapping[str, Any],
    token: int,
    *,
    shared: bool = False,
) -> None:
    """Updates a row in one statement, unless a greater token has written it. It does not commit.

    If the new values depend on the old ones, call it without changes before you read. Otherwise the previous holder
    can still write between your read and your update.

    Args:
        connection: A DB-API connection to PostgreSQL, SQLite or MySQL, or an SQLAlchemy Connection or Session.
        table: The table's name, perhaps with a schema. Names are quoted, so their case matters.
        row: The columns and values that identify the row.
        changes: The columns to set, with their new values.
        token: The lock's token.
        shared: Pass `lock.shared`. The token of a permit or a read lock is checked but not stored (SPEC.md 8.5).

    Raises:
        StaleToken: Roll the transaction back.
    """
    if not isinstance(token, int):
        raise TypeError(f"token is {token!r}: pass lock.token")
    if not row:
        raise ValueError("row is empty: name the columns that identify the row, as in {'id': 7}")
    if hasattr(connection, "get_bind"):  # an SQLAlchemy Session
        connection = connection.connection()
    driver, mark = _driver(connection)
    is_mysql = "mysql" in driver or "maria" in driver
    quote = "`" if is_mysql or "sqlite" in driver else '"'  # SQLite reads an unknown "name" as a string

    assignments = [f"{_name(column, quote)} = {mark}" for column in changes]
    assignments.append("fence = fence" if shared else f"fence = {mark}")
    if is_mysql:
        assignments.append("writes = writes + 1")
    where = " AND ".join(f"{_name(column, quote)} = {mark}" for column in row)
    statement = f"UPDATE {_name(table, quote)} SET {', '.join(assignments)} WHERE {where} AND fence <= {mark}"
    stored = () if shared else (token,)
    if _execute(connection, statement, (*changes.values(), *stored, *row.values(), token)) == 0:
        raise StaleToken(f"{table} {dict(row)} was written with a token above {token}, or does not exist")


def _name(name: str, quote: str) -> str:
    if not re.fullmatch(r"\w+(\.\w+)*", name):
        raise ValueError(f"invalid table or column {name!r}: use letters, digits and underscores")
    return ".".join(quote + part + quote for part in name.split("."))


def _execute(connection: Any, statement: str, values: tuple[Any, ...]) -> int:
    if hasattr(connection, "exec_driver_sql"):
        return int(connection.exec_driver_sql(statement, values).rowcount)
    with closing(connection.cursor()) as cursor:
        cursor.execute(statement, values)
        return int(cursor.rowcount)


def _driver(connection: Any) -> tuple[str, str]:
    """Returns the name of the driver's module in lower case, and its placeholder for parameters."""
    if hasattr(connection, "exec_driver_sql"):
        connection = connection.connection.dbapi_connection
    for kind in type(connection).__mro__:
        name = kind.__module__
        while name:
            if mark := _PLACEHOLDERS.get(getattr(sys.modules.get(name), "paramstyle", "")):
                return name.lower(), mark
            name = name.rpartition(".")[0]
    raise TypeError(f"{type(connection).__name__} is not a connection of a synchronous DB-API driver or of SQLAlchemy")
