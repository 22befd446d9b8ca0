"""What threads and tasks share. In a free-threaded Python, a thread inherits the context of the one that starts it."""

from __future__ import annotations

import asyncio
import contextvars
import queue
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
import sqlalchemy
from sqlalchemy import orm

import stile_lock as stile
from stile_lock._driver.threads import start_thread
from stile_lock.testing import Server


@pytest.fixture
def locks(stile_node: str) -> Iterator[stile.Client]:
    with stile.Client(stile_node, retry_for=60) as client:
        yield client


def test_a_thread_of_a_pool_sees_only_the_lock_of_its_job(locks: stile.Client) -> None:
    def current_key() -> object:
        try:
            return locks.current_lock().key
        except RuntimeError:
            return None

    async def current_key_of_task() -> object:
        return current_key()

    @locks.locked("{name}")
    def look(name: str) -> list[object]:
        with_context = contextvars.copy_context().run  # as in asyncio.to_thread
        return [pool.submit(current_key).result(), pool.submit(with_context, current_key).result()]

    @locks.locked("first")
    def start_the_pool() -> None:
        assert pool.submit(current_key).result() is None
        assert pool.submit(contextvars.copy_context().run, current_key).result() == "first"
        assert look("second") == [None, "second"]
        assert pool.submit(locks.locked("own")(current_key)).result() == "own"

    with ThreadPoolExecutor(1) as pool:
        start_the_pool()
        assert look("third") == [None, "third"]
        assert pool.submit(asyncio.run, current_key_of_task()).result() is None


def test_a_thread_of_the_client_keeps_no_context_variables() -> None:
    request = contextvars.ContextVar("request", default="none")
    seen: queue.Queue[str] = queue.Queue()

    def serve() -> None:
        request.set("the first request")
        start_thread(lambda: seen.put(request.get()), "stile_lock.test")

    contextvars.Context().run(serve)
    assert seen.get(timeout=60) == "none"


def test_a_later_thread_with_the_same_id_is_not_the_transaction(
    locks: stile.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    def hold() -> None:
        with locks.lock("a", wait=30) as lock:
            lock.hold_until_commit(session)
            session.execute(sqlalchemy.text("SELECT 1"))

    class SameId:
        get_ident = staticmethod(lambda: 7)

    monkeypatch.setattr("stile_lock._frameworks.reentry.threading", SameId)
    context = contextvars.Context()
    with orm.Session(
        sqlalchemy.create_engine("sqlite://?check_same_thread=false", poolclass=sqlalchemy.StaticPool)
    ) as session:
        with ThreadPoolExecutor(1) as first:
            first.submit(context.run, hold).result()
            assert first.submit(context.run, locks.run_if_free, "a", id).result()
        with ThreadPoolExecutor(1) as second:
            assert not second.submit(context.run, locks.run_if_free, "a", id).result()


def test_threads_cannot_share_a_result_of_lock(node: Server, locks: stile.Client) -> None:
    def enter() -> int:
        with door as lock:
            return lock.token

    door = locks.lock("door", wait=30)
    with ThreadPoolExecutor(1) as pool:
        with door as first:
            with pytest.raises(RuntimeError, match=r"call lock\(\) for each block"):
                pool.submit(enter).result()
            assert first.held
            assert node.is_held("door")
        assert pool.submit(enter).result() > first.token


def test_tasks_cannot_share_a_result_of_lock(stile_node: str) -> None:
    async def main() -> None:
        async def enter() -> bool:
            async with door as lock:
                await asyncio.sleep(0)
                return lock.held

        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            door = locks.lock("door", wait=30)
            first, second = await asyncio.gather(enter(), enter(), return_exceptions=True)
            assert first is True
            assert isinstance(second, RuntimeError)
            assert await enter()

    asyncio.run(main())
