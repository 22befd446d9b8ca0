"""The client for asyncio against a real server, also under uvloop."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import signal
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
import uvloop

import stile_lock as stile
from stile_lock.testing import Server

Run = Callable[[Callable[[stile.AsyncClient], Awaitable[Any]]], None]


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """A try that is given up after 200 ms may leave a grant for a moment, which would refuse the next try."""
    monkeypatch.setattr("stile_lock._machine.acquire.ANSWER_GRACE", 60.0)


@pytest.fixture(params=["asyncio", "uvloop"])
def run(request: pytest.FixtureRequest, stile_node: str) -> Run:
    """Runs a test with a client of its own in an event loop of each kind."""

    def run(test: Callable[[stile.AsyncClient], Awaitable[Any]]) -> None:
        async def main() -> None:
            async with stile.AsyncClient(stile_node, retry_for=60) as locks:
                await test(locks)

        with asyncio.Runner(loop_factory=uvloop.new_event_loop if request.param == "uvloop" else None) as runner:
            runner.run(main())

    return run


async def becomes_free(client: stile.AsyncClient, key: str) -> bool:
    await (await client.acquire(key, wait=15)).release()
    return True


async def free(client: stile.AsyncClient, key: str) -> bool:
    lock = await client.try_lock(key)
    if lock:
        await lock.release()
    return lock is not None


def test_a_block_holds_the_lock(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        async with locks.lock("aio", wait=5) as lock:
            assert lock.held
            assert not await free(locks, "aio")
            with pytest.raises(stile.NotGranted):
                async with locks.lock("aio", wait=0.05):
                    pytest.fail("ran without the lock")
        assert await free(locks, "aio")

    run(test)


def test_as_a_decorator(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        @locks.lock("aio-report")
        async def report() -> bool:
            return await free(locks, "aio-report")

        assert not any(await asyncio.gather(report(), report()))
        with pytest.raises(TypeError, match="not a coroutine function"):
            locks.lock("aio-report")(len)  # type: ignore[type-var]

    run(test)


def test_a_lost_lease_cancels_the_block(run: Run) -> None:
    async def test(_: stile.AsyncClient) -> None:
        with Server() as node:
            async with stile.AsyncClient(node.addresses) as locks:
                with pytest.raises(stile.LeaseLost):
                    async with locks.lock("aio-lost", lease=3) as lock:
                        node.process.send_signal(signal.SIGSTOP)
                        started = time.monotonic()
                        await asyncio.sleep(60)
                assert time.monotonic() - started < 50
                assert lock.lost.is_set()
                task = asyncio.current_task()
                assert task
                assert task.cancelling() == 0
                await asyncio.sleep(0)
                node.process.send_signal(signal.SIGCONT)

    run(test)


def test_a_cancelled_task_is_cancelled_and_frees_the_key(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        async def work() -> None:
            async with locks.lock("aio-cancelled"):
                await asyncio.sleep(10)

        holder, waiter = asyncio.create_task(work()), asyncio.create_task(work())
        await asyncio.sleep(0.1)
        waiter.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiter
        holder.cancel()
        with pytest.raises(asyncio.CancelledError):
            await holder
        assert await becomes_free(locks, "aio-cancelled")

    run(test)


def test_cancelled_in_the_middle_of_a_release(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        lock = await locks.acquire("aio-release")
        release = asyncio.create_task(lock.release())
        await asyncio.sleep(0)
        release.cancel()
        with pytest.raises(asyncio.CancelledError):
            await release
        assert await becomes_free(locks, "aio-release")

    run(test)


def test_a_grant_that_meets_a_cancellation_is_released(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        for i in range(100):
            task = asyncio.create_task(locks.acquire("aio-race"))
            await asyncio.sleep(i / 50_000)
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await (await task).release()
        assert await becomes_free(locks, "aio-race")

    run(test)


def test_a_blocked_event_loop_loses_no_lock(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        async with locks.lock("aio-blocked", lease=3) as lock:
            time.sleep(3.1)  # noqa: ASYNC251 - as somebody's code does
            assert lock.held
            assert not await free(locks, "aio-blocked")

    run(test)


def test_lead(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        terms: list[int] = []

        async def work(lock: stile.AsyncLock) -> None:
            terms.append(lock.token)

        leaders = [asyncio.create_task(locks.lead("aio-leader", work)) for _ in range(2)]
        while len(terms) < 6:
            await asyncio.sleep(0.01)
        for leader in leaders:
            leader.cancel()
        await asyncio.gather(*leaders, return_exceptions=True)
        assert terms == sorted(terms)

    run(test)


def test_once(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        ran: list[int] = []

        async def work(lock: stile.AsyncLock) -> None:
            ran.append(lock.token)

        key = f"aio-once-{time.monotonic_ns()}"
        calls = [locks.run_once(key, 86_400, work, wait=0.5) for _ in range(3)]
        assert sorted(map(bool, await asyncio.gather(*calls))) == [False, False, True]
        assert len(ran) == 1

    run(test)


def test_a_dropped_lock_runs_out(run: Run, caplog: pytest.LogCaptureFixture) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        await locks.acquire("aio-dropped", lease=0.5)
        gc.collect()
        assert await becomes_free(locks, "aio-dropped")
        for _ in range(3000):  # the client's own thread logs the warning, perhaps after the next grant
            if "was dropped" in caplog.text:
                break
            await asyncio.sleep(0.01)

    with caplog.at_level(logging.WARNING):
        run(test)
    assert "dropped without a release" in caplog.text


def test_an_event_loop_that_is_closed_leaves_nothing_behind(stile_node: str) -> None:
    locks = stile.AsyncClient(stile_node)

    async def forget() -> stile.AsyncLock:
        held = await locks.acquire("aio-closed")
        waiting = asyncio.create_task(locks.acquire("aio-closed"))
        await asyncio.sleep(0.1)
        assert not waiting.done()
        return held

    async def acquire() -> None:
        await held.release()
        assert await becomes_free(locks, "aio-closed")
        await locks.close()

    held = asyncio.run(forget())
    asyncio.run(acquire())


def count_objects() -> int:
    gc.collect()
    return len(gc.get_objects())


def test_ten_thousand_cancelled_acquires(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        async with locks.lock("aio-many", lease=600):
            objects, threads = count_objects(), threading.active_count()
            for _ in range(20):
                tasks = [asyncio.create_task(locks.acquire("aio-many")) for _ in range(500)]
                await asyncio.sleep(0)
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
                await becomes_free(locks, "other")  # lets the cancels drain
        assert await becomes_free(locks, "aio-many")
        assert locks._driver
        machine = locks._driver.machine
        end = time.monotonic() + 10
        while machine.deliveries and time.monotonic() < end:
            await asyncio.sleep(0.01)
        assert not machine.routed
        assert not machine.deliveries
        del tasks
        assert count_objects() < objects + 1000
        assert threading.active_count() <= threads

    run(test)


def test_a_block_does_not_begin_with_a_lost_lock(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        lock = await locks.acquire("door", lease=0.5, renew=False)
        await lock.lost.wait()
        with pytest.raises(stile.LeaseLost):
            async with lock:
                pytest.fail("ran without the lock")
        await asyncio.sleep(0)  # a stray cancellation would arrive here

    run(test)


def test_two_tasks_cannot_share_one_block(run: Run) -> None:
    async def test(locks: stile.AsyncClient) -> None:
        block = locks.lock("pool", share=2)

        async def enter() -> None:
            async with block:
                pass

        first, second = await asyncio.gather(enter(), enter(), return_exceptions=True)
        assert first is None
        assert isinstance(second, RuntimeError)
        await enter()

    run(test)


def test_a_loss_is_logged_if_the_block_turns_its_cancellation_into_an_error(
    stile_node: str, caplog: pytest.LogCaptureFixture
) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks, locks.lock("door") as lock:
            lock._driver.post(lambda machine, now: lock._grant.end("in this test"))
            try:
                await asyncio.sleep(60)
            finally:
                raise OSError("the upload was cut off")

    with pytest.raises(OSError, match="cut off"):
        asyncio.run(main())
    assert any("lock 'door' was lost: in this test" in message for message in caplog.messages)
