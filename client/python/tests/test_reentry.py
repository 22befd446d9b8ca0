"""A transaction gets a key that it already holds, and nobody else does. django_project.py has the same for Django."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import gc
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
import sqlalchemy
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as aio
from test_direct import until
from test_transactions import db, lose, path  # noqa: F401 - fixtures

import stile_lock as stile
from stile_lock.testing import Server

SELECT = sqlalchemy.text("SELECT 1")


@pytest.fixture
def locks(node: Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[stile.Client]:
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 60.0)
    with stile.Client(node.addresses, retry_for=60) as client:
        yield client


@pytest.fixture
def session() -> Iterator[orm.Session]:
    with orm.Session(sqlalchemy.create_engine("sqlite://")) as opened:
        yield opened


def hold(locks: stile.Client, database: Any, key: str = "a", **options: Any) -> stile.Lock:
    with locks.lock(key, wait=10, **options) as lock:
        lock.hold_until_commit(database)
        database.execute(SELECT)
    return lock


def is_busy(locks: stile.Client, key: str = "a") -> bool:
    return not locks.run_if_free(key, lambda lock: None)


def test_every_form_gets_the_key_again(node: Server, locks: stile.Client, db: Any) -> None:  # noqa: F811
    @locks.locked("a", skip_if_busy=True)
    def retry() -> int:
        locks.current_lock().hold_until_commit(db)
        return locks.current_lock().token

    for end in (db.commit, db.rollback):
        db.execute(SELECT)
        with contextlib.suppress(ZeroDivisionError), db.begin_nested():
            first = hold(locks, db)
            raise ZeroDivisionError
        assert [retry(), retry(), hold(locks, db).token] == [first.token] * 3
        assert not is_busy(locks)
        tried = locks.try_lock("a")
        assert tried
        tried.release()
        with locks.lock_all(["a"]) as held:
            assert held.tokens == {"a": first.token}
        del tried, held
        gc.collect()
        assert not first._grant.dropped
        assert node.is_held("a")
        end()
        assert not node.is_held("a")
    with locks.lock("a"):
        assert is_busy(locks), "without a transaction the lock is not reentrant"


def test_the_key_is_held_until_the_last_block_ends(node: Server, locks: stile.Client, session: orm.Session) -> None:
    with locks.lock("a") as outer:
        outer.hold_until_commit(session)
        with locks.lock("a", wait=10):  # the session has not begun its transaction yet
            pass
        assert outer.held
        session.execute(SELECT)
    with locks.lock("a", wait=10) as inner:
        session.commit()
        assert node.is_held("a")
        inner.hold_until_commit(session)
        session.execute(SELECT)
    assert node.is_held("a"), "for the next transaction"
    session.commit()
    assert not node.is_held("a")
    assert not inner.held


def test_a_later_transaction_waits_for_a_future_of_the_first(
    node: Server, locks: stile.Client, session: orm.Session
) -> None:
    @locks.locked("a")
    def start() -> Future[None]:
        locks.current_lock().hold_until_commit(session)
        session.execute(SELECT)
        return Future()

    future = start()
    session.commit()
    assert is_busy(locks)
    session.execute(SELECT)
    assert is_busy(locks)
    session.commit()
    future.set_result(None)
    assert not node.is_held("a")


def test_a_later_transaction_gets_the_key_only_if_it_holds_it(locks: stile.Client, session: orm.Session) -> None:
    first = hold(locks, session)
    with locks.lock("a", wait=10) as inner:
        hold(locks, session)
        session.commit()
        session.execute(SELECT)
        assert is_busy(locks), "another thread may be working under the inner lock"
        inner.hold_until_commit(session)
        assert hold(locks, session).token == first.token
    assert hold(locks, session).token == first.token
    session.commit()
    assert not first.held


def test_a_set_acquires_only_the_missing_keys(node: Server, locks: stile.Client, session: orm.Session) -> None:
    first = hold(locks, session, "b")
    with locks.lock_all(["a", "b"], wait=10) as held:
        assert held.tokens["b"] == first.token
        assert node.is_held("a")
    assert [node.is_held(key) for key in "ab"] == [False, True]
    with locks.lock_all(["b", "c", "d"], wait=10) as held:
        held.hold_until_commit(session)
    assert hold(locks, session, "d").token == held.tokens["d"]
    session.commit()
    assert not any(node.is_held(key) for key in "abcd")


def test_shares(node: Server, locks: stile.Client, session: orm.Session) -> None:
    kinds: list[dict[str, Any]] = [{}, {"share": 2}, {"share": 3}, {"shared": True}]
    for place, kind in enumerate(kinds):
        first = hold(locks, session, **kind)
        for weaker in kinds[place:]:
            assert hold(locks, session, **weaker).token == first.token
        for stricter in kinds[:place]:
            with pytest.raises(RuntimeError, match="stricter"):
                locks.run_if_free("a", lambda lock: None, **stricter)
        session.commit()
        assert not node.is_held("a")


def test_nobody_else_gets_the_key(node: Server, locks: stile.Client, session: orm.Session) -> None:
    hold(locks, session)
    with ThreadPoolExecutor(1) as pool, stile.Client(node.addresses, retry_for=60) as other:
        assert is_busy(other)
        assert pool.submit(contextvars.copy_context().run, is_busy, locks).result()
        assert contextvars.Context().run(is_busy, locks), "as the next request in a thread of FastAPI"
    with orm.Session(session.get_bind()) as second, pytest.raises(stile.NotGranted, match="another session"):
        hold(locks, second)
    with locks.lock("a") as again, pytest.raises(RuntimeError, match="can't be detached"):
        again.detach()
    session.commit()
    assert not node.is_held("a")


def test_a_loss_reaches_the_second_lock(node: Server, locks: stile.Client, session: orm.Session) -> None:
    first = hold(locks, session)
    with pytest.raises(stile.LeaseLost, match="'a' was lost"), locks.lock("a") as again:
        lose(node, first)
        assert again.lost.wait(30)
    with pytest.raises(stile.LeaseLost, match="'a' was lost"):
        hold(locks, session)
    session.rollback()
    assert hold(locks, session).token > first.token


def test_with_asyncio(node: Server) -> None:
    async def main() -> None:
        engine = aio.create_async_engine("sqlite+aiosqlite://")
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:

            @locks.locked("a", skip_if_busy=True)
            async def work(database: Any) -> stile.AsyncLock:
                locks.current_lock().hold_until_commit(database)
                await database.execute(SELECT)
                return locks.current_lock()

            for begin in (engine.begin, aio.async_sessionmaker(engine).begin):
                async with begin() as database:
                    first, second = await work(database), await work(database)
                    assert first
                    assert second
                    assert first.token == second.token
                    assert await asyncio.create_task(work(database)) is None, "another task is skipped"
                    async with locks.lock_all(["a", "b"], wait=10) as held:
                        held.hold_until_commit(database)
                    assert [node.is_held(key) for key in "ab"] == [True, True]
                until(lambda: not (node.is_held("a") or node.is_held("b")))

            with pytest.raises(stile.LeaseLost, match="'a' was lost"):
                async with engine.begin() as database, locks.lock("a") as outer:
                    outer.hold_until_commit(database)
                    async with locks.lock("a"):
                        await locks.close()
                        await asyncio.sleep(60)
        await engine.dispose()

    asyncio.run(main())
    until(lambda: not node.is_held("a"))
