"""No descriptor, thread or lock waits for the cycle collector, which some programs turn off."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import weakref
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

import pytest
import uvloop
from test_direct import lent, until
from test_hosts import lose

import stile_lock as stile
from stile_lock.testing import Server


@pytest.fixture(autouse=True)
def without_the_collector(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr("stile_lock._base.log.disabled", True)  # pytest keeps the records, and with them their errors
    gc.disable()
    yield
    gc.enable()


def descriptors() -> set[str]:
    """Returns the open descriptors, without that of the listing itself."""
    return {name for name in os.listdir("/dev/fd") if os.path.exists(f"/dev/fd/{name}")}  # noqa: PTH110, PTH208


def broken(node: Server, lock: Any) -> Any:
    node.break_lock(lock.key)
    return lock


def fail(lock: object) -> None:
    raise ZeroDivisionError


CALLS: dict[str, Callable[[Any, Server, Any], Any]] = {
    "try_lock": lambda locks, node, lock: locks.try_lock(lock.key),
    "acquire": lambda locks, node, lock: locks.acquire(lock.key, wait=0.01),
    "acquire_all": lambda locks, node, lock: locks.acquire_all(["a", lock.key], wait=0.01),
    "resume": lambda locks, node, lock: locks.resume("free", 1),
    "keep": lambda locks, node, lock: broken(node, lock).keep(),
    "release": lambda locks, node, lock: broken(node, lock).release(),
    "long period": lambda locks, node, lock: locks.run_once("job", 700_000, print),
    "failed work": lambda locks, node, lock: locks.run_once("job", 60, fail),
    "lead": lambda locks, node, lock: locks.lead("no key", print),
}


def ends_by_itself(use: Callable[[], list[weakref.ref[Any]]]) -> None:
    before = descriptors()
    left = use()
    until(lambda: not any(reference() for reference in left) and descriptors() <= before)


def test_a_client_and_its_locks_end_after_a_failed_call(node: Server) -> None:
    def use() -> list[weakref.ref[Any]]:
        locks = stile.Client(node.addresses, retry_for=60, on_event=lambda event: None)
        lock = locks.acquire(stile.key_of(name))
        with contextlib.suppress(stile.StileError, ValueError, ZeroDivisionError), locks.lock("block"):
            call(locks, node, lock)
        return [weakref.ref(locks), weakref.ref(lock)]

    for name, call in CALLS.items():  # noqa: B007
        ends_by_itself(use)


def test_an_asynchronous_client_ends_after_a_failed_call(node: Server) -> None:
    async def lost(locks: stile.AsyncClient, *_: object) -> None:
        async with locks.lock("lost") as lock:
            lose(lock)
            await asyncio.sleep(60)

    async def cancelled(locks: stile.AsyncClient, node: Server, lock: stile.AsyncLock) -> None:
        task = asyncio.current_task()
        assert task
        asyncio.get_running_loop().call_later(0.01, task.cancel)
        await locks.acquire(lock.key)

    async def use(name: str, call: Callable[..., Awaitable[object]]) -> list[weakref.ref[Any]]:
        locks = stile.AsyncClient(node.addresses, retry_for=60)
        lock = await locks.acquire(stile.key_of(name))
        with contextlib.suppress(stile.StileError, ValueError, ZeroDivisionError, asyncio.CancelledError):
            async with locks.lock("block"):
                await call(locks, node, lock)
        return [weakref.ref(locks), weakref.ref(lock)]

    calls: dict[str, Callable[..., Any]] = {**CALLS, "a loss": lost, "cancelled": cancelled}
    for name, call in calls.items():
        ends_by_itself(lambda: asyncio.run(use(name, call)))  # noqa: B023


@pytest.mark.parametrize("loop", [None, uvloop.new_event_loop])
def test_short_event_loops_leave_no_descriptor(stile_node: str, loop: Any) -> None:
    async def use() -> None:
        async with locks.lock("door"):
            pass

    def rounds(count: int) -> None:
        for _ in range(count):
            lent(locks)
            with asyncio.Runner(loop_factory=loop) as runner:
                runner.run(use())
            locks._drive().post(lambda machine, now: None)  # ends the loan

    locks = stile.AsyncClient(stile_node, retry_for=60, connect_timeout=60)
    rounds(1)  # libuv keeps a pipe for all loops
    before = len(descriptors())
    rounds(10)
    until(lambda: len(descriptors()) <= before)
    asyncio.run(locks.close())


def test_a_client_that_gets_no_thread_leaves_no_descriptor(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr("stile_lock._driver.driver.start_thread", refuse)
    before = descriptors()
    with pytest.raises(RuntimeError, match="new thread"):
        stile.Client("127.0.0.1:1")
    assert descriptors() <= before
