"""AsyncClient cancels a block again if the block outlasts its lease (SPEC.md 13.32)."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any

import pytest
from test_aio import Run, run
from test_overrun import SOON, STILL_RUNS, exceed_max_hold, expire, lose

import stile_lock as stile
from stile_lock._driver.runtime import monotonic

__all__ = ["run"]


@pytest.fixture(autouse=True)
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._overrun.STOP_WITHIN", SOON)
    monkeypatch.setattr("stile_lock._loss.CANCEL_AGAIN", SOON / 10)


async def swallow(count: int, uncancel: bool = False) -> None:
    """Fails unless so many cancellations come."""
    for _ in range(count):
        with pytest.raises(asyncio.CancelledError):
            await asyncio.sleep(30)
        if uncancel:
            this_task().uncancel()


def this_task() -> asyncio.Task[Any]:
    task = asyncio.current_task()
    assert task
    return task


async def assert_left_alone() -> None:
    assert this_task().cancelling() == 0
    await asyncio.sleep(3 * SOON)


@pytest.mark.parametrize("uncancel", [False, True])
@pytest.mark.parametrize("form", ["lock", "lock_all", "run_once"])
def test_the_block_ends_with_the_loss(run: Run, caplog: pytest.LogCaptureFixture, form: str, uncancel: bool) -> None:
    async def work(lock: Any) -> None:
        began = monotonic()
        expire(lock)
        await swallow(2, uncancel)
        assert monotonic() - began >= SOON
        await swallow(2, uncancel)
        await asyncio.sleep(30)

    async def test(locks: stile.AsyncClient) -> None:
        with pytest.raises(stile.LeaseLost, match="lease ended"):
            if form == "run_once":
                await locks.run_once("door", 60, work)
            else:
                async with locks.lock("door") if form == "lock" else locks.lock_all(["bolt", "door"]) as lock:
                    await work(lock)
        assert caplog.text.count(STILL_RUNS) == 1
        await assert_left_alone()

    run(test)


def test_a_job_that_returns_after_several_cancellations_reports_the_loss(run: Run) -> None:
    async def work(lock: stile.AsyncLock) -> None:
        expire(lock)
        await swallow(3)

    async def test(locks: stile.AsyncClient) -> None:
        with pytest.raises(stile.LeaseLost, match="the job ran, but that is not recorded"):
            await locks.run_once("door", 60, work)
        await assert_left_alone()

    run(test)


@pytest.mark.parametrize("cause", ["max_hold", "not-held", "close", "notice"])
def test_a_clean_up_is_left_alone_while_the_lease_runs(run: Run, cause: str) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        with pytest.raises(stile.LeaseLost):
            async with locks.lock("door", lease=600) as lock:
                if cause == "max_hold":
                    exceed_max_hold(lock)
                elif cause == "not-held":
                    lose(lock)
                elif cause == "close":
                    lock._driver.close(wait=False)
                elif cause == "notice":
                    lock._driver.post(lambda machine, now: lock._grant.notify_lost())
                await swallow(1)
                await asyncio.sleep(5 * SOON)
                assert this_task().cancelling() == 1
                expire(lock)
                cleaned.append(cause)
                await asyncio.sleep(30)
                pytest.fail("the end of the lease has not cancelled the block")

    cleaned: list[str] = []
    run(test)
    assert cleaned


def test_a_block_that_has_released_its_lock_is_left_alone(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        async with locks.lock("door") as lock:
            expire(lock)
            await swallow(2)
            with pytest.raises(stile.LeaseLost):
                await lock.release()
            await asyncio.sleep(3 * SOON)
        await assert_left_alone()

    run(test)


@pytest.mark.parametrize("by", ["cancel", "timeout", "group"])
def test_a_cancellation_from_outside_is_not_lost(run: Run, by: str) -> None:
    """The work swallows that cancellation too, and a later one of the client ends the block."""

    async def block(locks: stile.AsyncClient, cancel: Callable[[], object]) -> None:
        async with locks.lock("door") as lock:
            expire(lock)
            await swallow(2)
            cancel()
            await swallow(5)
            await asyncio.sleep(30)

    async def fail() -> None:
        raise ZeroDivisionError

    async def test(locks: stile.AsyncClient) -> None:
        if by == "cancel":
            with pytest.raises(asyncio.CancelledError):
                await block(locks, this_task().cancel)
            this_task().uncancel()
        elif by == "timeout":
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(None) as limit:
                    await block(locks, lambda: limit.reschedule(0))
        else:
            with pytest.raises(ExceptionGroup) as caught:
                async with asyncio.TaskGroup() as group:
                    await block(locks, lambda: group.create_task(fail()))
            assert [type(error) for error in caught.value.exceptions] == [ZeroDivisionError]
        await assert_left_alone()

    run(test)


def test_nested_blocks_of_two_lost_locks(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        with pytest.raises(stile.LeaseLost, match="outer"):
            async with locks.lock("outer") as outer, locks.lock("inner") as inner:
                expire(outer)
                expire(inner)
                await swallow(6)
                await asyncio.sleep(30)
        await assert_left_alone()
        await (await locks.acquire_all(["inner", "outer"], wait=15)).release()

    run(test)


def test_a_generator_is_cancelled_again_in_whichever_task_runs_it(run: Run) -> None:
    async def rows(locks: stile.AsyncClient) -> AsyncGenerator[None]:
        async with locks.lock("door") as lock:
            expire(lock)
            await swallow(2)
            yield
            await swallow(2)
            await asyncio.sleep(30)

    async def finish(generator: AsyncGenerator[None]) -> None:
        with pytest.raises(stile.LeaseLost):
            await anext(generator)
        await assert_left_alone()

    async def test(locks: stile.AsyncClient) -> None:
        generator = rows(locks)
        await anext(generator)
        await asyncio.sleep(3 * SOON)  # the consumer is not cancelled between two items
        await asyncio.create_task(finish(generator))
        await assert_left_alone()

    run(test)


def test_the_release_at_the_end_of_the_block_is_not_cancelled(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    async def slowly(*_: object) -> bool:
        await asyncio.sleep(3 * SOON)
        return True

    async def test(locks: stile.AsyncClient) -> None:
        with pytest.raises(stile.LeaseLost):
            async with locks.lock("door") as lock:
                monkeypatch.setattr(lock, "_wait_for", slowly)
                expire(lock)
                locks._stop()
                await swallow(2)
                await asyncio.sleep(30)

    run(test)


async def to_the_end(clean_up: Callable[[], Awaitable[None]]) -> None:
    """Is the loop that the changelog shows."""
    work = asyncio.ensure_future(clean_up())
    while not work.done():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait([work])
    work.result()


def test_a_clean_up_can_shield_itself(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        async def clean_up() -> None:
            while task.cancelling() < 5:
                await asyncio.sleep(0.001)
            steps.append("cleaned")

        task = this_task()
        with pytest.raises(stile.LeaseLost):
            async with locks.lock("door") as lock:
                try:
                    expire(lock)
                    await asyncio.sleep(30)
                finally:
                    await to_the_end(clean_up)
                    steps.append("left")
        await assert_left_alone()

    steps: list[str] = []
    run(test)
    assert steps == ["cleaned", "left"]
