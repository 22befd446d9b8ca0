"""A lock whose lease runs out in an outage is reported as lost, and not as an undelivered release (SPEC.md 13.12)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from test_direct import until

import stile_lock as stile
from stile_lock.testing import Server

LEASE = 2.0


def test_every_form_raises_lease_lost(node: Server) -> None:
    def work(lock: Any = None) -> None:
        lock = lock or threads.current_lock()
        working.append(lock)
        assert lock.lost.wait(30)

    async def async_work(lock: Any = None) -> None:
        lock = lock or tasks.current_lock()
        working.append(lock)
        await lock.lost.wait()

    def block(prepared: Any) -> None:
        with prepared as lock:
            work(lock)

    async def async_block(prepared: Any) -> None:
        async with prepared as lock:
            await async_work(lock)

    def release() -> None:
        lock = threads.acquire("release", lease=LEASE)
        work(lock)
        lock.release()

    async def async_release() -> None:
        lock = await tasks.acquire("async/release", lease=LEASE)
        await async_work(lock)
        await lock.release()

    working: list[object] = []
    threads = stile.Client(node.addresses, retry_for=60)
    tasks = stile.AsyncClient(node.addresses, retry_for=60)
    forms: list[Callable[[], object]] = [
        release,
        lambda: block(threads.lock("lock", lease=LEASE)),
        lambda: block(threads.lock_all(["a", "b"], lease=LEASE)),
        threads.locked("locked", lease=LEASE, skip_if_busy=True)(work),
        lambda: threads.run_if_free("free", work, lease=LEASE),
        lambda: threads.run_once("once", 60, work, lease=LEASE),
        lambda: asyncio.run(async_release()),
        lambda: asyncio.run(async_block(tasks.lock("async/lock", lease=LEASE))),
        lambda: asyncio.run(async_block(tasks.lock_all(["async/a", "async/b"], lease=LEASE))),
        lambda: asyncio.run(tasks.locked("async/locked", lease=LEASE, skip_if_busy=True)(async_work)()),
        lambda: asyncio.run(tasks.run_if_free("async/free", async_work, lease=LEASE)),
        lambda: asyncio.run(tasks.run_once("async/once", 60, async_work, lease=LEASE)),
    ]
    with ThreadPoolExecutor(len(forms)) as pool:
        try:
            futures = [pool.submit(form) for form in forms]
            until(lambda: len(working) == len(forms))
            node.kill()
            errors = [type(future.exception(30)) for future in futures]
            node.start()  # so that the clients need not wait for their releases
        finally:
            threads.close()
            asyncio.run(tasks.close())
    assert errors == [stile.LeaseLost] * len(forms)
