"""SQL updates that stop a client that lost its lock without noticing (SPEC.md 8).

Each row stores the greatest token that has written it. Add a column for that:

    ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0;

MySQL and MariaDB count only rows that changed, so they need a second column, which changes with every update:

    ALTER TABLE doc ADD writes BIGINT NOT NULL DEFAULT 0;

Keep these columns out of the model of an ORM, whose save() would write an old token back.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Mapping
from contextlib import closing
from typing import Any

__all__ = ["StaleToken", "update", "update_async"]

_PLACEHOLDERS = {"qmark": "?", "format": "%s", "pyformat": "%s", "numeric_dollar": "${}"}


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
        connection: A DB-API connection to PostgreSQL, SQLite or MySQL, an SQLAlchemy Connection or Session, or
            Django's connection.
        table: The table's name, perhaps with a schema. Names are quoted, so their case matters. SQLAlchemy's
            schema_translate_map applies to it.
        row: The columns and values that identify the row.
        changes: The columns to set, with their new values.
        token: The lock's token.
        shared: Pass `lock.shared`. The token of a permit or a read lock is checked but not stored (SPEC.md 8.5).

    Raises:
        StaleToken: Roll the transaction back.
        RuntimeError: The driver did not tell whether the row changed. Roll back, too.
    """
    if _is_async(connection):
        raise TypeError(f"{type(connection).__name__} is asynchronous: use `await fence.update_async(...)`")
    if hasattr(connection, "get_bind"):  # an SQLAlchemy Session
        connection = connection.connection()
    statement, values = _statement(*_driver(connection), table, row, changes, token, shared, _schemas(connection))
    _check(_execute(connection, statement, values), table, row, token)


async def update_async(
    connection: Any,
    table: str,
    row: Mapping[str, Any],
    changes: Mapping[str, Any],
    token: int,
    *,
    shared: bool = False,
) -> None:
    """Is update for an asynchronous connection of asyncpg, psycopg or SQLAlchemy, and for an AsyncSession.

    Django has no asynchronous connections: call update inside sync_to_async, together with its transaction.
    """
    if not _is_async(connection):
        raise TypeError(f"{type(connection).__name__} is not asynchronous: use fence.update")
    if hasattr(connection, "run_sync"):
        await connection.run_sync(update, table, row, changes, token, shared=shared)
    elif hasattr(connection, "fetchval"):
        statement, values = _statement("asyncpg", "${}", table, row, changes, token, shared)
        status = await connection.execute(statement, *values)  # such as "UPDATE 1"
        _check(int(status.rpartition(" ")[2]), table, row, token)
    elif hasattr(connection, "pgconn"):
        statement, values = _statement("psycopg", "%s", table, row, changes, token, shared)
        async with connection.cursor() as cursor:
            if _in_pipeline(connection):
                await cursor.execute(statement + " RETURNING 1", values)
                count = len(await cursor.fetchall())
            else:
                count = (await cursor.execute(statement, values)).rowcount
        _check(count, table, row, token)
    else:
        raise TypeError(f"{type(connection).__name__} is not a connection of asyncpg, psycopg or SQLAlchemy")


def _is_async(connection: Any) -> bool:
    methods = (getattr(connection, name, None) for name in ("execute", "commit"))
    return hasattr(connection, "fetchval") or any(map(inspect.iscoroutinefunction, methods))


def _in_pipeline(connection: Any) -> bool:
    """In psycopg's pipeline mode a statement has no count until its rows are fetched."""
    return bool(getattr(getattr(connection, "pgconn", None), "pipeline_status", 0))


def _check(count: object, table: str, row: Mapping[str, Any], token: int) -> None:
    if count == 0:
        raise StaleToken(f"{table} {dict(row)} was written with a token above {token}, or does not exist")
    if not isinstance(count, int) or count < 0:
        raise RuntimeError(
            f"the driver did not tell whether {table} {dict(row)} changed (its count is {count!r}), so the token "
            "may be stale: roll back, and call the guard outside of a pipeline or batch"
        )


def _statement(
    driver: str,
    mark: str,
    table: str,
    row: Mapping[str, Any],
    changes: Mapping[str, Any],
    token: int,
    shared: bool,
    schemas: Mapping[str | None, str | None] | None = None,
) -> tuple[str, tuple[Any, ...]]:
    if not isinstance(token, int):
        raise TypeError(f"token is {token!r}: pass lock.token")
    if not row:
        raise ValueError("row is empty: name the columns that identify the row, as in {'id': 7}")
    is_mysql = "mysql" in driver or "maria" in driver
    quote = "`" if is_mysql or "sqlite" in driver else '"'  # SQLite reads an unknown "name" as a string

    assignments = [f"{_name(column, quote)} = {mark}" for column in changes]
    assignments.append("fence = fence" if shared else f"fence = {mark}")
    if is_mysql:
        assignments.append("writes = writes + 1")
    where = " AND ".join(f"{_name(column, quote)} = {mark}" for column in row)
    target = _table(table, schemas or {}, quote, mark)
    statement = f"UPDATE {target} SET {', '.join(assignments)} WHERE {where} AND fence <= {mark}"
    stored = () if shared else (token,)
    values = (*changes.values(), *stored, *row.values(), token)
    return statement.format(*range(1, len(values) + 1)), values  # numbers the placeholders of asyncpg


def _schemas(connection: Any) -> dict[str | None, str | None]:
    """Returns SQLAlchemy's schema_translate_map, with which a program chooses the tables of a tenant."""
    if not hasattr(connection, "exec_driver_sql"):
        return {}
    schemas = connection.get_execution_options().get("schema_translate_map") or {}
    return {written: meant or connection.dialect.default_schema_name for written, meant in schemas.items()}


def _table(table: str, schemas: Mapping[str | None, str | None], quote: str, mark: str) -> str:
    """A schema from the map may have any name, such as a tenant's UUID, so it is escaped instead of checked."""
    as_written = _name(table, quote)
    written, _, name = table.rpartition(".")
    schema = schemas.get(written or None)
    if not schema:
        return as_written
    special = quote + "{}" + ("%" if mark == "%s" else "")  # for SQL, for str.format, and for the driver
    escaped = "".join(character * 2 if character in special else character for character in schema)
    return f"{quote}{escaped}{quote}.{_name(name, quote)}"


def _name(name: str, quote: str) -> str:
    if not re.fullmatch(r"\w+(\.\w+)*", name):
        raise ValueError(f"invalid table or column {name!r}: use letters, digits and underscores")
    return ".".join(quote + part + quote for part in name.split("."))


def _execute(connection: Any, statement: str, values: tuple[Any, ...]) -> object:
    if hasattr(connection, "exec_driver_sql"):
        return connection.exec_driver_sql(statement, values).rowcount
    with closing(connection.cursor()) as cursor:
        if _in_pipeline(connection):
            cursor.execute(statement + " RETURNING 1", values)
            return len(cursor.fetchall())
        cursor.execute(statement, values)
        return cursor.rowcount


def _driver(connection: Any) -> tuple[str, str]:
    """Returns the name of the driver's module in lower case, and its placeholder for parameters."""
    if hasattr(connection, "exec_driver_sql"):
        dialect = connection.dialect
        if mark := _PLACEHOLDERS.get(dialect.paramstyle) or _PLACEHOLDERS.get(dialect.dbapi.paramstyle):
            return dialect.name, mark
    if hasattr(connection, "vendor") and hasattr(connection, "ops"):  # Django
        return connection.vendor, "%s"
    for kind in type(connection).__mro__:
        name = kind.__module__
        while name:
            if mark := _PLACEHOLDERS.get(getattr(sys.modules.get(name), "paramstyle", "")):
                return name.lower(), mark
            name = name.rpartition(".")[0]
    raise TypeError(
        f"{type(connection).__name__} is not a connection of a synchronous DB-API driver, SQLAlchemy or Django"
    )
