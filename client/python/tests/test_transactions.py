"""Locks in the transactions of Django and SQLAlchemy, on SQLite and with their default settings."""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as aio
from test_direct import until
from test_hosts import run

import stile_lock as stile
from stile_lock.testing import Server

ADD = sqlalchemy.text("UPDATE account SET balance = balance + 1")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as db:
        db.executescript("CREATE TABLE account (balance INT); INSERT INTO account VALUES (0)")
    return tmp_path / "db"


def balance(path: Path) -> Any:
    with contextlib.closing(sqlite3.connect(path)) as db:
        return db.execute("SELECT balance FROM account").fetchone()[0]


@pytest.fixture(params=["session", "scoped_session", "connection"])
def db(request: pytest.FixtureRequest, path: Path) -> Iterator[Any]:
    engine = sqlalchemy.create_engine(f"sqlite:///{path}")
    kinds: dict[str, Callable[[], Any]] = {
        "session": orm.sessionmaker(engine),
        "scoped_session": lambda: orm.scoped_session(orm.sessionmaker(engine)),
        "connection": engine.connect,
    }
    with contextlib.closing(kinds[request.param]()) as opened:
        yield opened
    engine.dispose()


def lose(node: Server, lock: stile.Lock) -> None:
    node.break_lock(lock.key)
    with pytest.raises(stile.LeaseLost):
        lock.keep()


def test_sqlalchemy(node: Server, path: Path, db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 60.0)
    at_release = []

    def hook(event: stile.Event) -> None:
        if event.kind == "hold":
            at_release.append(balance(path))

    with stile.Client(node.addresses, retry_for=60, on_event=hook) as locks:

        @locks.locked("{key}")
        def add(key: str) -> stile.Lock:
            locks.current_lock().hold_until_commit(db)  # before the transaction has begun
            db.execute(ADD)
            return locks.current_lock()

        add("a")
        with db.begin_nested():
            add("b").release()
        assert [node.is_held(key) for key in "ab"] == [True, True]
        db.commit()
        assert at_release == [2, 2]
        assert [node.is_held(key) for key in "ab"] == [False, False]

        with locks.lock("a") as lock:
            lock.hold_until_commit(db)
            db.execute(ADD)
            db.commit()
            assert lock.held, "a commit does not end the block's lock"
        assert not node.is_held("a"), "no transaction was open"

        with pytest.raises(stile.LeaseLost, match="'a' was lost"), db.begin():
            add("b")
            lose(node, add("a"))
        assert not node.is_held("b")
        db.rollback()
        db.execute(sqlalchemy.text("SELECT 1"))
        db.commit()

        for end in (db.rollback, db.close):
            add("a")
            assert node.is_held("a")
            end()
            assert not node.is_held("a")
        assert balance(path) == 3


def test_a_lock_waits_for_each_of_its_databases(node: Server, path: Path) -> None:
    engine = sqlalchemy.create_engine(f"sqlite:///{path}")
    with stile.Client(node.addresses, retry_for=60) as locks, engine.connect() as one, engine.connect() as other:
        with locks.lock_all(["a", "b"]) as held:
            for connection in (one, other):
                connection.begin()
                held.hold_until_commit(connection)
            for wrong in (engine, orm.Session, orm.sessionmaker(engine), "default"):
                with pytest.raises(TypeError, match=r"pass django\.db\.connection"):
                    held.hold_until_commit(wrong)
        other.commit()
        assert held.held
        one.commit()
        assert not held.held
        with pytest.raises(stile.NotHeld):
            held.hold_until_commit(one)


def test_a_version_without_a_private_part_is_refused(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    engine = sqlalchemy.create_engine("sqlite://")
    with stile.Client(stile_node, retry_for=60) as locks, locks.lock("a") as lock, engine.connect() as connection:
        monkeypatch.delattr(sqlalchemy.engine.Connection, "_commit_impl")
        with pytest.raises(RuntimeError, match="this version of SQLAlchemy, whose Connection lacks _commit_impl"):
            lock.hold_until_commit(connection)


def test_sqlalchemy_with_asyncio(node: Server, path: Path) -> None:
    async def main() -> None:
        engine = aio.create_async_engine(f"sqlite+aiosqlite:///{path}")
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:

            async def add(db: Any) -> stile.AsyncLock:
                async with locks.lock("a", wait=10) as lock:
                    lock.hold_until_commit(db)
                    await db.execute(ADD)
                assert node.is_held("a")
                return lock

            for begin in (engine.begin, aio.async_sessionmaker(engine).begin):
                async with begin() as db:
                    await add(db)
                with pytest.raises(ZeroDivisionError):
                    async with begin() as db:
                        await add(db)
                        raise ZeroDivisionError
                until(lambda: not node.is_held("a"))
                with pytest.raises(stile.LeaseLost, match="'a' was lost"):
                    async with begin() as db:
                        lock = await add(db)
                        node.break_lock("a")
                        await asyncio.gather(lock.keep(), return_exceptions=True)
        await engine.dispose()

    asyncio.run(main())
    assert balance(path) == 2


@pytest.mark.parametrize("name", ["django_project.py", "django_writes.py", "django_limits.py"])
def test_django(stile_node: str, path: Path, name: str) -> None:
    """Django's settings are global, so each project has a process of its own."""
    project = Path(__file__).with_name(name)
    program = f"""
import runpy, sys
sys.argv.append({str(path)!r})
sys.path.append({str(project.parent)!r})
runpy.run_path({str(project)!r})
"""
    run(program, stile_node)


def test_a_lock_does_not_load_the_settings_of_django(stile_node: str) -> None:
    run(
        "import django.db, stile_lock, sys\nwith stile_lock.Client(sys.argv[1], retry_for=60).lock('a'): pass",
        stile_node,
    )
