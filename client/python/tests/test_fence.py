"""The guarded update in SQLite, PostgreSQL and MariaDB."""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
import sys
from collections.abc import Iterator
from typing import Any

import asyncpg
import django.conf
import django.db.transaction
import psycopg
import pytest
import sqlalchemy.ext.asyncio
import sqlalchemy.orm
from databases import DIALECTS, serve

from stile_lock import fence

TABLE = """
DROP TABLE IF EXISTS doc;
CREATE TABLE doc (id BIGINT PRIMARY KEY, body TEXT);
INSERT INTO doc VALUES (7, 'old');
ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0;
"""


@pytest.fixture(scope="module", params=DIALECTS)
def dialect(request: pytest.FixtureRequest) -> Any:
    return request.param


@pytest.fixture(scope="module")
def server(dialect: str) -> Iterator[Any]:
    with serve(dialect) as connect, contextlib.closing(connect()) as connection:
        yield connection


@pytest.fixture
def connection(server: Any, dialect: str) -> Any:
    server.rollback()
    for statement in TABLE.strip().split("\n"):
        server.cursor().execute(statement)
    if dialect.startswith("mysql"):
        server.cursor().execute("ALTER TABLE doc ADD writes BIGINT NOT NULL DEFAULT 0")
    server.commit()
    return server


def body(connection: Any) -> Any:
    cursor = connection.cursor()
    cursor.execute("SELECT body FROM doc")
    return cursor.fetchone()[0]


def test_lower_tokens_are_refused(connection: Any) -> None:
    fence.update(connection, "doc", {"id": 7}, {"body": "first"}, 5)
    fence.update(connection, "doc", {"id": 7}, {"body": "again"}, 5)
    fence.update(connection, "doc", {"id": 7}, {"body": "later"}, 2**62)
    with pytest.raises(fence.StaleToken, match="above 6"):
        fence.update(connection, "doc", {"id": 7}, {"body": "stale"}, 6)
    assert body(connection) == "later"


def test_a_row_that_is_not_there_is_an_error(connection: Any) -> None:
    with pytest.raises(fence.StaleToken):
        fence.update(connection, "doc", {"id": 8}, {"body": "new"}, 5)


def test_a_connection_of_a_subclass_is_known() -> None:
    class Own(sqlite3.Connection):
        pass

    connection = sqlite3.connect(":memory:", factory=Own)
    connection.executescript(TABLE)
    fence.update(connection, "doc", {"id": 7}, {"body": "first"}, 5)
    with pytest.raises(TypeError, match="not a connection"):
        fence.update(sys, "doc", {"id": 7}, {}, 5)


def test_a_share_is_checked_and_its_token_is_not_kept(connection: Any) -> None:
    fence.update(connection, "doc", {"id": 7}, {"body": "writer"}, 5)
    fence.update(connection, "doc", {"id": 7}, {"body": "one"}, 8, shared=True)
    fence.update(connection, "doc", {"id": 7}, {"body": "other"}, 7, shared=True)
    fence.update(connection, "doc", {"id": 7}, {"body": "writer"}, 6)
    with pytest.raises(fence.StaleToken):
        fence.update(connection, "doc", {"id": 7}, {"body": "late"}, 5, shared=True)
    assert body(connection) == "writer"


def test_an_update_without_changes_shuts_out_earlier_holders(connection: Any) -> None:
    for shared in (False, False, True):
        fence.update(connection, "doc", {"id": 7}, {}, 7, shared=shared)
    with pytest.raises(fence.StaleToken):
        fence.update(connection, "doc", {"id": 7}, {"body": "stale"}, 6)


def test_names_cannot_inject_sql(connection: Any) -> None:
    with pytest.raises(ValueError, match="invalid table or column"):
        fence.update(connection, "doc", {"id": 7}, {"fence = 0, body": "new"}, 5)


def test_sqlalchemy(connection: Any, dialect: str) -> None:
    engine = sqlalchemy.create_engine(f"{dialect}://", creator=lambda: connection, poolclass=sqlalchemy.StaticPool)
    with engine.connect() as core:
        fence.update(core, "doc", {"id": 7}, {"body": "committed"}, 6)
        core.commit()
    with sqlalchemy.orm.Session(engine) as session:
        with pytest.raises(fence.StaleToken):
            fence.update(session, "doc", {"id": 7}, {"body": "stale"}, 5)
        fence.update(session, "doc", {"id": 7}, {"body": "rolled back"}, 7)
    assert body(connection) == "committed"


@pytest.mark.parametrize(
    ("table", "written", "tenant"),
    [("doc", None, "acme"), ("tenant.doc", "tenant", 'Acme-1 {0} 100% "`.x'), ("tenant.doc", "tenant", None)],
)
def test_sqlalchemy_translates_the_schema(
    connection: Any, dialect: str, table: str, written: str | None, tenant: str | None
) -> None:
    engine = sqlalchemy.create_engine(f"{dialect}://", creator=lambda: connection, poolclass=sqlalchemy.StaticPool)
    with engine.begin() as db:
        if tenant:
            schema = engine.dialect.identifier_preparer.quote_schema(tenant)
            db.exec_driver_sql(f"ATTACH '' AS {schema}" if dialect == "sqlite" else f"CREATE SCHEMA {schema}")
            db.exec_driver_sql(f"CREATE TABLE {schema}.doc AS SELECT * FROM doc")
    translated = engine.execution_options(schema_translate_map={written: tenant})
    with sqlalchemy.orm.Session(translated) as session, session.begin():
        fence.update(session, table, {"id": 7}, {"body": "new"}, 5)
    with engine.begin() as db:
        if tenant:
            assert db.exec_driver_sql(f"SELECT body FROM {schema}.doc").scalar() == "new"
    assert body(connection) == ("old" if tenant else "new")


def test_a_count_that_is_unknown_is_no_success() -> None:
    class Cursor(sqlite3.Cursor):
        rowcount = -1

    class Own(sqlite3.Connection):
        def cursor(self, *_: Any) -> Any:
            return Cursor(self)

    connection = sqlite3.connect(":memory:", factory=Own)
    connection.executescript(TABLE)
    with pytest.raises(RuntimeError, match="did not tell"):
        fence.update(connection, "doc", {"id": 7}, {}, 5)


postgres = pytest.mark.parametrize("dialect", ["postgresql+psycopg"], indirect=True)


@postgres
def test_in_a_pipeline(connection: Any) -> None:
    with connection.pipeline():
        fence.update(connection, "doc", {"id": 7}, {"body": "first"}, 100)
        with pytest.raises(fence.StaleToken):
            fence.update(connection, "doc", {"id": 7}, {"body": "stale"}, 5)
    assert body(connection) == "first"


@postgres
@pytest.mark.parametrize("kind", ["psycopg", "pipeline", "asyncpg", "pool", "core asyncpg", "session psycopg"])
def test_asynchronous_connections(connection: Any, kind: str) -> None:
    async def main() -> None:
        async with contextlib.AsyncExitStack() as stack:
            own: Any
            if kind in ("psycopg", "pipeline"):
                own = await stack.enter_async_context(await psycopg.AsyncConnection.connect(**where))
                if kind == "pipeline":
                    await stack.enter_async_context(own.pipeline())
            elif kind in ("asyncpg", "pool"):
                pool = await stack.enter_async_context(asyncpg.create_pool(min_size=1, **where))
                own = pool if kind == "pool" else await stack.enter_async_context(pool.acquire())
            else:
                engine = sqlalchemy.ext.asyncio.create_async_engine(
                    f"postgresql+{kind.split()[1]}://", connect_args=where
                )
                stack.push_async_callback(engine.dispose)
                begins = engine if kind.startswith("core") else sqlalchemy.ext.asyncio.async_sessionmaker(engine)
                own = await stack.enter_async_context(begins.begin())
            await fence.update_async(own, "doc", {"id": 7}, {"body": "{new}"}, 100)
            with pytest.raises(fence.StaleToken):
                await fence.update_async(own, "doc", {"id": 7}, {"body": "stale"}, 5)
            with pytest.raises(TypeError, match="update_async"):
                fence.update(own, "doc", {"id": 7}, {"body": "unawaited"}, 200)
            with pytest.raises(TypeError, match="not asynchronous"):
                await fence.update_async(connection, "doc", {"id": 7}, {}, 200)

    where: dict[str, Any] = {"host": connection.info.host, "user": "postgres"}
    asyncio.run(main())
    assert body(connection) == "{new}"


@postgres
def test_django(connection: Any) -> None:
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}
    django.conf.settings.configure(DATABASES={"default": database | {"HOST": connection.info.host}})
    django.setup()
    with contextlib.closing(django.db.connection), django.db.transaction.atomic():
        fence.update(django.db.connection, "doc", {"id": 7}, {"body": "100%"}, 100)
        with pytest.raises(fence.StaleToken):
            fence.update(django.db.connection, "doc", {"id": 7}, {"body": "stale"}, 5)
    assert body(connection) == "100%"
