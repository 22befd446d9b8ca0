"""The warning for a session of SQLAlchemy that commits after the release."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import warnings
import weakref
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy
from sqlalchemy import orm, text
from sqlalchemy.dialects import sqlite
from sqlalchemy.ext import asyncio as aio
from test_hosts import run

import stile_lock as stile
from stile_lock._frameworks import scope


class Base(orm.DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "account"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    balance: orm.Mapped[int] = orm.mapped_column(default=0)
    receipts: orm.Mapped[list[Receipt]] = orm.relationship(back_populates="account")
    notes: orm.Mapped[list[Note]] = orm.relationship(cascade="all, delete-orphan")
    archive: orm.WriteOnlyMapped[Note] = orm.relationship(overlaps="notes", passive_deletes=True)


class Note(Base):
    __tablename__ = "note"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    account_id: orm.Mapped[int] = orm.mapped_column(sqlalchemy.ForeignKey("account.id"))


class Receipt(Base):
    __tablename__ = "receipt"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    account_id: orm.Mapped[int | None] = orm.mapped_column(sqlalchemy.ForeignKey("account.id"))
    account: orm.Mapped[Account | None] = orm.relationship(back_populates="receipts")


@pytest.fixture
def engine(tmp_path: Path) -> Iterator[sqlalchemy.Engine]:
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/db")
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session, session.begin():
        session.add_all([Account(id=7, notes=[Note(id=1)]), Receipt(id=1)])
    yield engine
    engine.dispose()


@pytest.fixture
def session(engine: sqlalchemy.Engine) -> Iterator[orm.Session]:
    with orm.Session(engine) as session:
        yield session


@pytest.fixture
def locks(stile_node: str) -> Iterator[stile.Client]:
    with stile.Client(stile_node, retry_for=60) as locks:
        yield locks


@pytest.fixture
def caught(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[warnings.WarningMessage]]:
    monkeypatch.setattr(scope, "_warned", set())
    with warnings.catch_warnings(record=True, action="ignore") as caught:
        warnings.simplefilter("always", stile.LateCommitWarning)
        yield caught


def add(session: orm.Session, amount: int = 1) -> None:
    session.get_one(Account, 7).balance += amount


def flushed(session: orm.Session) -> None:
    add(session)
    session.flush()


def in_savepoint(session: orm.Session) -> None:
    with session.begin_nested():
        add(session)
    session.begin_nested().rollback()


def undone_by_savepoint(session: orm.Session) -> None:
    with contextlib.suppress(LookupError), session.begin_nested():
        in_savepoint(session)
        raise LookupError


def taken_back(session: orm.Session) -> None:
    flushed(session)
    add(session, -1)


def new_row(session: orm.Session) -> None:
    account = Account(id=8)
    session.add(account)
    session.flush()
    account.balance = 5
    existing = session.get_one(Account, 7)
    existing.receipts.append(Receipt(id=2))
    existing.archive.add(Note(id=2))


def orphan(session: orm.Session) -> None:
    account = session.get_one(Account, 7)
    account.notes.pop()


def reference(session: orm.Session) -> None:
    account = session.get_one(Account, 7)
    account.receipts.append(session.get_one(Receipt, 1))


Work = Callable[[Any], object]
UPSERT = sqlite.insert(Account).values(id=7).on_conflict_do_update(index_elements=["id"], set_={"balance": 1})
LOSES: dict[str, Work] = {
    "attribute": add,
    "flush": flushed,
    "savepoint": in_savepoint,
    "reference": reference,
    "orphan": orphan,
    "connection": lambda session: session.connection().exec_driver_sql("DELETE FROM note"),
    "delete": lambda session: session.delete(session.get(Account, 7)),
    "update": lambda session: session.execute(sqlalchemy.update(Account).values(balance=1)),
    "returning": lambda session: session.scalar(sqlalchemy.update(Account).values(balance=1).returning(Account)),
    "query": lambda session: session.query(Account).delete(),
    "bulk": lambda session: session.bulk_update_mappings(Account, [{"id": 7, "balance": 1}]),
    "upsert": lambda session: session.execute(UPSERT),
    "text": lambda session: session.execute(text("UPDATE account SET balance = 1")),
}
SOUND: dict[str, Work] = {
    "read": lambda session: session.execute(text("SELECT 'UPDATE' FROM account")),
    "same value": lambda session: add(session, 0),
    "taken back": taken_back,
    "new row": new_row,
    "insert": lambda session: session.execute(sqlalchemy.insert(Account).values(id=8)),
    "no row": lambda session: session.execute(text("UPDATE account SET balance = 1 WHERE id = 0")),
    "savepoint undone": undone_by_savepoint,
    "commit": lambda session: (flushed(session), session.commit(), session.get(Account, 7)),  # type: ignore[func-returns-value]
    "rollback": lambda session: (flushed(session), session.rollback()),  # type: ignore[func-returns-value]
}


@pytest.mark.parametrize("name", LOSES | SOUND)
def test_which_work_warns(locks: stile.Client, session: orm.Session, caught: list[Any], name: str) -> None:
    with locks.lock("a"):
        (LOSES | SOUND)[name](session)
    assert caught == []
    session.commit()
    assert len(caught) == (name in LOSES)


def test_programs_that_lose_nothing(
    locks: stile.Client, engine: sqlalchemy.Engine, session: orm.Session, caught: list[Any]
) -> None:
    add(session)
    with locks.lock("a"):
        session.flush()
    with locks.lock("a", shared=True):
        add(session)
    add(session)
    session.commit()
    for end in (session.rollback, session.close):
        with locks.lock("a"):
            flushed(session)
        end()
        add(session)
        session.commit()
    with locks.lock("a") as lock:
        lock.hold_until_commit(session)
        add(session)
    with locks.lock("a"):
        add(session)
    session.commit()
    detached = locks.acquire("b")
    add(session)
    detached.detach()
    session.commit()
    with orm.Session(engine.execution_options(isolation_level="AUTOCOMMIT")) as each_statement:
        with locks.lock("a"):
            flushed(each_statement)
        each_statement.commit()
    assert caught == []


def test_a_listener_may_make_the_first_change(locks: stile.Client, session: orm.Session, caught: list[Any]) -> None:
    sqlalchemy.event.listen(session, "before_commit", add)
    with locks.lock("a"):
        session.commit()
    assert (session.get_one(Account, 7).balance, caught) == (1, [])


def test_a_lock_keeps_no_session_alive(locks: stile.Client, engine: sqlalchemy.Engine, caught: list[Any]) -> None:
    with locks.lock("a"):
        session = orm.Session(engine)
        add(session)
        dropped = weakref.ref(session)
        del session
        gc.collect()
        assert dropped() is None


def test_each_place_warns_once(locks: stile.Client, session: orm.Session, caught: list[Any]) -> None:
    def view(key: str) -> None:
        add(session)

    def other_view(key: str) -> None:
        add(session)

    def job(key: str) -> None:
        locks.run_once(f"job-{key}", 60, lambda lock: add(session))

    for function in (locks.locked("{key}")(view), locks.locked("{key}")(other_view), job):
        for key in "ab":
            function(key)
            session.commit()
    lines = [view.__code__.co_firstlineno, other_view.__code__.co_firstlineno, job.__code__.co_firstlineno + 1]
    assert [(each.filename, each.lineno) for each in caught] == [(__file__, line) for line in lines]
    assert "lock 'a' was released before the commit" in str(caught[0].message)
    assert "hold_until_commit(session)" in str(caught[0].message)
    assert "commit inside the job" in str(caught[2].message)


@pytest.mark.filterwarnings("error::stile_lock.LateCommitWarning")
def test_as_an_error_it_fails_each_commit(locks: stile.Client, session: orm.Session) -> None:
    for _ in range(2):
        with pytest.raises(stile.LateCommitWarning), session.begin(), locks.lock("a"):
            add(session)
    assert session.get_one(Account, 7).balance == 0


def test_tasks_are_told_apart(stile_node: str, engine: sqlalchemy.Engine, caught: list[Any]) -> None:
    async def main() -> None:
        database = aio.create_async_engine(engine.url.set(drivername="sqlite+aiosqlite"))
        in_block, has_written = asyncio.Event(), asyncio.Event()
        async with stile.AsyncClient(stile_node, retry_for=60) as locks, aio.AsyncSession(database) as session:

            async def other_task() -> None:
                async with locks.lock("b"):
                    in_block.set()
                    await has_written.wait()

            other = asyncio.create_task(other_task())
            await in_block.wait()
            async with locks.lock("a"):
                await session.execute(text("UPDATE account SET balance = 1"))
            has_written.set()
            await other
            await session.commit()
        await database.dispose()

    asyncio.run(main())
    assert [str(each.message)[:8] for each in caught] == ["lock 'a'"]


def test_scopes_that_close_out_of_order_are_forgotten(locks: stile.Client) -> None:
    window = [locks.acquire(f"k{number}") for number in range(3)]
    for number in range(3, 200):
        window.append(locks.acquire(f"k{number}"))
        window.pop(0).release()
    for link in (scope.of_context.get(), scope.of_thread.head):
        length = 0
        while link:
            length, link = length + 1, link.outer
        assert 3 <= length < 30
    for lock in window:
        lock.release()


def test_a_lock_imports_no_part_of_sqlalchemy(stile_node: str) -> None:
    program = """
import sqlalchemy, stile_lock, sys
locks = stile_lock.Client(sys.argv[1], retry_for=60)
for _ in range(2):
    before = set(sys.modules)
    with locks.lock("a"): pass
    assert not [name for name in set(sys.modules) - before if name.startswith(("sqlalchemy", "django", "greenlet"))]
    import sqlalchemy.orm
"""
    run(program, stile_node)
