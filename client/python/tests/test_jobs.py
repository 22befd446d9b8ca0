"""When the job of once counts as done, and what its caller learns (SPEC.md 13.23)."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

import pytest
from test_hosts import lose

import stile_lock as stile
from stile_lock.testing import Server

NOT_RECORDED = "once 'job': the job ran, but that is not recorded"


@pytest.mark.parametrize("share", [1, 2])
@pytest.mark.parametrize("known", [False, True])
def test_a_job_that_lost_its_lock_ran_but_is_not_recorded(node: Server, known: bool, share: int) -> None:
    def work(lock: stile.Lock) -> None:
        node.break_lock("job")
        if known:
            with pytest.raises(stile.LeaseLost):
                lock.keep()

    async def async_work(lock: stile.AsyncLock) -> None:
        node.break_lock("job")
        if known:
            with contextlib.suppress(asyncio.CancelledError):
                lose(lock)
                await asyncio.sleep(60)

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            with pytest.raises(stile.LeaseLost, match=NOT_RECORDED):
                await locks.run_once("job", 3600, async_work, share=share)

    asyncio.run(main())
    with stile.Client(node.addresses, retry_for=60) as locks, pytest.raises(stile.LeaseLost, match=NOT_RECORDED):
        locks.run_once("job", 3600, work, share=share)


def test_an_error_of_the_job_stays_as_it_is(stile_node: str) -> None:
    def work(lock: stile.Lock) -> None:
        raise stile.LeaseLost("of another lock")

    with stile.Client(stile_node, retry_for=60) as locks, pytest.raises(stile.LeaseLost, match=r"^of another lock$"):
        locks.run_once("job", 3600, work)


async def swallows(lock: object) -> None:
    task = asyncio.current_task()
    assert task
    asyncio.get_running_loop().call_soon(task.cancel)
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(60)


async def fail() -> None:
    raise ZeroDivisionError


async def outlives_a_failed_child(lock: object) -> None:
    with contextlib.suppress(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(fail())


async def outlives_its_own_timeout(lock: object) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0):
            await asyncio.sleep(60)


async def swallows_after_a_failed_child(lock: object) -> None:
    await outlives_a_failed_child(lock)
    await swallows(lock)


@pytest.mark.parametrize(
    ("work", "done"),
    [
        (swallows, False),
        (swallows_after_a_failed_child, False),
        (outlives_a_failed_child, True),
        (outlives_its_own_timeout, True),
    ],
)
def test_a_job_that_was_asked_to_stop_is_not_done(
    node: Server, work: Callable[[object], Awaitable[None]], done: bool
) -> None:
    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            task = asyncio.create_task(locks.run_once("job", 3600, work))
            await asyncio.wait([task])
            assert task.cancelled() != done
            result = await locks.run_once("job", 3600, lambda lock: asyncio.sleep(0), wait=30)
            assert result.status == ("skipped" if done else "ran")

    asyncio.run(main())


def test_a_task_that_was_cancelled_before_can_run_a_job(node: Server) -> None:
    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            await swallows(None)
            assert await locks.run_once("job", 3600, lambda lock: asyncio.sleep(0))

    asyncio.run(main())
