"""Ten times the calls or locks cost about ten times the work. The tests count lines of code, and no time."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
from world import Server, World

import stile_lock as stile
from stile_lock._machine.grant import Grant

SOURCE = str(Path(stile.__file__).parent)


def hold(world: World, count: int) -> list[Grant]:
    calls = [world.acquire(f"k{number}", lease=3, renews=True) for number in range(count)]
    world.run(0.1)
    return [call.grant for call in calls if call.grant]


def waits_end(world: World, server: Server, count: int) -> None:
    server.on["A"] = None
    calls = [world.acquire(wait=1) for _ in range(count)]
    world.run(2)
    assert all(call.error for call in calls)


def tries_behind_a_wait(world: World, server: Server, count: int) -> None:
    server.on["A"] = None
    world.acquire()
    calls = [world.acquire(wait=0) for _ in range(count)]
    world.run(2.1)
    assert all(call.error for call in calls)


def waiters_move(world: World, server: Server, count: int) -> None:
    server.on["A"] = None
    for _ in range(count):
        world.acquire()
    world.run(1)
    server.hangs_up()
    world.run(1)
    assert sum(line.startswith("A") for line in server.received) == 2 * count


def all_are_lost(world: World, server: Server, count: int) -> None:
    hold(world, count)
    server.goes_down()
    world.run(3)
    assert not world.machine.grants


def releases_after_closing(world: World, server: Server, count: int) -> None:
    grants = hold(world, 2 * count)
    world.machine.begin_close(world.now)
    for grant in grants[count:]:
        grant.dropped = True
    for grant in grants[:count]:
        assert world.machine.has_outstanding(world.now)
        world.release(grant)
        world.run(0.003)
    assert not world.machine.has_outstanding(world.now)


def lines_for_each(burst: Callable[[World, Server, int], None], count: int) -> float:
    lines = 0

    def trace(frame: FrameType, event: str, argument: object) -> Any:
        nonlocal lines
        if not frame.f_code.co_filename.startswith(SOURCE):
            return None
        lines += 1
        return trace

    world, earlier = World("s1:1"), sys.gettrace()
    world.run(0.1)
    sys.settrace(trace)
    try:
        burst(world, world.servers["s1:1"], count)
    finally:
        sys.settrace(earlier)
    return lines / count


@pytest.mark.parametrize("burst", [waits_end, tries_behind_a_wait, waiters_move, all_are_lost, releases_after_closing])
def test_the_work_for_each_call_does_not_grow(burst: Callable[[World, Server, int], None]) -> None:
    assert 0 < lines_for_each(burst, 300) < 1.1 * lines_for_each(burst, 30)


def test_a_try_that_waits_for_many_fast_releases_watches_one() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    calls = [world.acquire(share=0) for _ in range(20)]
    world.run(0.1)
    server.on.update(A="T KEY", R=None)
    releases = []
    for call in calls:
        assert call.grant
        releases.append(release := call.grant.delivery())
        release.hurried = True
        call.grant.release(release, world.now)
    attempt = world.acquire(wait=0)
    world.run(0.1)
    assert sum(len(release.watchers) for release in releases) == 1
    for release in reversed(releases):
        assert not attempt.done
        release.end(None)
        world.run(0.01)
    assert isinstance(attempt.error, stile.NotGranted)


def test_generators_that_lose_their_locks_share_one_search(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def rows(locks: stile.AsyncClient, key: str) -> AsyncIterator[None]:
        async with locks.lock(key) as lock:
            held.put_nowait(lock)
            await asyncio.Event().wait()
            yield

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            tasks = [asyncio.ensure_future(consume(locks, f"rows/{number}")) for number in range(20)]
            losses = [(await held.get())._loss for _ in tasks]
            with monkeypatch.context() as patch:
                patch.setattr(asyncio, "all_tasks", count_search)
                for loss in losses:
                    loss.notify()
                await asyncio.gather(*tasks)

    async def consume(locks: stile.AsyncClient, key: str) -> None:
        with pytest.raises(stile.LeaseLost):
            await anext(rows(locks, key))

    def count_search() -> set[asyncio.Task[Any]]:
        searches.append(None)
        return asyncio.tasks.all_tasks()

    held: asyncio.Queue[stile.AsyncLock] = asyncio.Queue()
    searches: list[None] = []
    asyncio.run(main())
    assert len(searches) == 1


def test_an_acquire_keeps_few_attributes_outside_of_its_slots() -> None:
    """With more than 30, CPython gives each acquire a dict of 1.5 KB."""
    world = World("a:1")
    call = world.acquire()
    world.ends(call, 1)
    assert call.grant
    assert len(vars(call)) < 20
