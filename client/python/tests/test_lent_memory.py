"""After a call has returned, the client depends on no object that its caller can change."""

from __future__ import annotations

import asyncio
import inspect
from typing import Any
from unittest import mock

import pytest
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

import stile_lock as stile
from stile_lock import fence
from stile_lock.testing import Server


def test_a_task_acquires_the_keys_of_its_call(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            keys = ["a", "b"]
            calls = [locks.acquire_all(keys), locks.acquire_all(keys=(key + "2" for key in keys))]
            keys[:] = ["other"]
            held = await asyncio.gather(*calls)
            assert [list(lock.tokens) for lock in held] == [["a", "b"], ["a2", "b2"]]
            mistake = locks.acquire_all("ab")
            with pytest.raises(TypeError, match="list of keys"):
                await mistake

    asyncio.run(main())


def test_a_task_updates_the_row_of_its_call() -> None:
    async def main() -> None:
        engine = create_async_engine("sqlite+aiosqlite://")
        async with engine.connect() as db:
            await db.execute(text("CREATE TABLE doc (id INT, body TEXT, fence INT)"))
            await db.execute(text("INSERT INTO doc VALUES (7, '', 0), (8, '', 0)"))
            row, changes = {"id": 7}, {"body": "new"}
            update = fence.update_async(db, "doc", row, changes, 100)
            row["id"], changes["body"] = 8, "other"
            await update
            rows = [tuple(found) for found in await db.execute(text("SELECT * FROM doc ORDER BY id"))]
        await engine.dispose()
        assert rows == [(7, "new", 100), (8, "", 0)]

    asyncio.run(main())


def test_functions_that_copy_their_arguments_are_still_coroutine_functions() -> None:
    assert inspect.iscoroutinefunction(stile.AsyncClient.acquire_all)
    assert inspect.iscoroutinefunction(fence.update_async)
    locks = mock.create_autospec(stile.AsyncClient, instance=True)
    asyncio.run(locks.acquire_all(["a"]))
    locks.acquire_all.assert_awaited_once_with(["a"])


def test_a_set_of_locks_has_its_own_lists(node: Server) -> None:
    addresses, keys = [node.addresses], ["a", "b"]
    with stile.Client(addresses, retry_for=60) as locks:
        block = locks.lock_all(keys)
        addresses.clear()
        keys[:] = ["other"]
        with block as held:
            held.tokens.clear()
            assert list(held.tokens) == ["a", "b"]
            assert node.is_held("a")
        locks.acquire_all(["a", "b"], wait=20).release()


def test_a_buffer_is_neither_a_key_nor_a_value(stile_node: str) -> None:
    buffers: list[Any] = [bytearray(b"door"), memoryview(b"door")]
    with stile.Client(stile_node, retry_for=60) as locks:
        for buffer in buffers:
            with pytest.raises(TypeError, match="str or bytes"):
                locks.acquire(buffer)
            with pytest.raises(TypeError, match="str or bytes"):
                locks.acquire("door", value=buffer)
