"""The decorators, once and lead look at what a function returns: no work runs after the release."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import io
import itertools
import threading
import warnings
from collections.abc import AsyncIterator, Callable, Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
import redis.asyncio
from test_direct import until
from twisted.internet import defer

import stile_lock as stile
from stile_lock.testing import Server


def logged(func: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(func)
    def wrapper(*args: Any) -> Any:
        return func(*args)

    return wrapper


async def coroutine(*_: object) -> None:
    pytest.fail("ran without the lock")


def generator(*_: object) -> Iterator[None]:
    yield


async def async_generator(*_: object) -> AsyncIterator[None]:
    yield


LAZY: list[tuple[Callable[..., Any], str]] = [
    (logged(generator), "a generator"),
    (logged(async_generator), "a generator"),
    (lambda *_: (row for row in "ab"), "a generator"),
    (contextlib.contextmanager(generator), "a context manager"),
    (contextlib.asynccontextmanager(async_generator), "a context manager"),
]


def decorators(locks: Any) -> list[Any]:
    return [locks.locked("door", wait=10), locks.lock("door", wait=10), locks.lock_all(["door", "gate"], wait=10)]


@pytest.mark.filterwarnings("error")
def test_work_that_would_begin_later_is_refused(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        for func, kind in [*LAZY, (logged(coroutine), "a coroutine")]:
            calls = [decorate(func) for decorate in decorators(locks)]
            calls += [
                functools.partial(locks.run_once, "door", 3600, func),
                functools.partial(locks.lead, "door", func),
            ]
            for call in calls:
                with pytest.raises(TypeError, match=f"returned {kind}, which would run after the release"):
                    call()
        assert locks.run_once("door", 3600, lambda lock: None), "no period was recorded as done"


def test_asyncio_refuses_work_that_would_begin_later(stile_node: str) -> None:
    def returning(func: Callable[..., Any]) -> Callable[..., Any]:
        async def outer(*_: object) -> Any:
            return func()

        return outer

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            lazy: list[tuple[Any, str]] = [*LAZY, (coroutine, "a coroutine")]
            for func, kind in lazy:
                for decorate in decorators(locks):
                    with pytest.raises(TypeError, match=f"returned {kind}"):
                        await decorate(returning(func))()
            plain: list[Any] = [generator, async_generator, *(func for func, _ in LAZY)]
            for func in plain:
                for decorate in decorators(locks):
                    with pytest.raises(TypeError, match="`async with` inside of it"):
                        decorate(func)
                for work in (func, returning(func)):
                    with pytest.raises(TypeError, match="after the release"):
                        await locks.run_once("door", 3600, work)
                    with pytest.raises(TypeError, match="after the release"):
                        await locks.lead("door", work)
            assert await locks.run_once("door", 3600, lambda lock: asyncio.sleep(0)), "no period was recorded as done"

    asyncio.run(main())


@pytest.mark.parametrize("lazy", [map, filter, itertools.starmap])
def test_a_map_is_returned_with_one_warning(stile_node: str, lazy: Any) -> None:
    def send_all(*_: object) -> Any:
        return lazy(str, ["a"])

    async def send_all_async(*_: object) -> Any:
        return send_all()

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            for decorate in decorators(locks):
                assert list(await decorate(send_all_async)()) == ["a"]

    def send_once(lock: stile.Lock) -> Any:
        return send_all()

    with warnings.catch_warnings(record=True, action="default") as caught:
        with stile.Client(stile_node, retry_for=60) as locks:
            for decorate in decorators(locks):
                assert list(decorate(send_all)()) == ["a"]
            assert locks.run_once("job", 3600, send_once)
        asyncio.run(main())
    assert [
        str(warning.message).rpartition("<locals>.")[2] for warning in caught if warning.category is UserWarning
    ] == [
        f"{name} returned {lazy.__name__}(...), whose work has not begun and won't be locked: return a list"
        for name in ("send_all", "send_once", "send_all_async")
    ]


def test_work_that_is_done_is_returned(node: Server) -> None:
    async def is_held() -> bool:
        return node.is_held("door")

    @functools.wraps(is_held)
    def to_the_end() -> bool:
        return asyncio.run(is_held())

    with stile.Client(node.addresses, retry_for=60) as locks:
        for decorate in decorators(locks):
            assert decorate(to_the_end)() is True
            assert decorate(lambda: io.StringIO("a file is an iterator and a context manager"))().read(1) == "a"


def test_asyncio_runs_a_hidden_coroutine_under_the_lock(node: Server) -> None:
    seen = []

    async def look(*_: object) -> bool:
        await asyncio.sleep(0)
        seen.append(node.is_held("door"))
        return True

    class Job:
        async def __call__(self) -> bool:
            return await look()

    async def forgets_to_await(lock: stile.AsyncLock) -> object:
        return look()

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            for decorate in decorators(locks):
                assert await decorate(logged(look))()
                assert await decorate(Job())()
            assert await locks.run_once("door", 3600, forgets_to_await)

    asyncio.run(main())
    assert seen == [True] * 7


def test_a_lock_is_held_until_a_future_is_done(node: Server) -> None:
    def job(go: threading.Event) -> bool:
        assert go.wait(30)
        return node.is_held("door")

    with stile.Client(node.addresses, retry_for=60) as locks, ThreadPoolExecutor() as pool:
        for decorate in decorators(locks):
            go = threading.Event()
            future = decorate(functools.partial(pool.submit, job, go))()
            go.set()
            assert future.result()
            until(lambda: not node.is_held("door"))
        with pytest.raises(ZeroDivisionError):
            locks.run_once("door", 3600, lambda lock: pool.submit(lambda: 1 / 0))
        assert locks.run_once("door", 3600, lambda lock: None), "the failed job was not recorded"


def test_a_lock_is_held_until_a_task_is_done(node: Server) -> None:
    async def start(go: asyncio.Event) -> object:
        return asyncio.create_task(go.wait())

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            for decorate in decorators(locks):
                task = await decorate(start)(asyncio.Event())
                assert node.is_held("door")
                task.cancel()
                await (await locks.acquire("door", wait=10)).release()
        with stile.Client(node.addresses, retry_for=60) as threads, pytest.raises(TypeError, match="AsyncClient"):
            threads.run_once("door", 3600, lambda lock: asyncio.get_running_loop().create_future())

    asyncio.run(main())


def test_a_block_returns_a_future_without_holding_the_lock(node: Server) -> None:
    def start() -> Future[None]:
        with locks.lock("door"):
            return Future()

    with stile.Client(node.addresses, retry_for=60) as locks:
        future = start()
        until(lambda: not node.is_held("door"))
        assert not future.done()


def test_a_value_that_can_be_awaited_is_returned(stile_node: str) -> None:
    cache = redis.asyncio.Redis()  # it does not connect

    async def connect() -> object:
        return cache

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            for decorate in decorators(locks):
                assert await decorate(connect)() is cache

    with stile.Client(stile_node, retry_for=60) as locks:
        for decorate in decorators(locks):
            assert decorate(lambda: cache)() is cache
        assert locks.run_once("job", 3600, lambda lock: cache)
    asyncio.run(main())


def test_a_deferred_of_twisted_is_a_value_only_if_it_has_fired(stile_node: str) -> None:
    @defer.inlineCallbacks
    def waits(*_: object) -> Generator[Any]:
        yield defer.Deferred()

    def waits_in_a_callback(*_: object) -> object:
        return defer.succeed(None).addCallback(waits)

    async def returns_it() -> object:
        return waits()

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            for decorate in decorators(locks):
                with pytest.raises(TypeError, match=r"a Deferred that has not fired.*asFuture"):
                    await decorate(returns_it)()
            with pytest.raises(TypeError, match="a Deferred that has not fired"):
                await locks.run_once("job", 3600, waits)

    asyncio.run(main())
    fired = defer.succeed(7)
    with stile.Client(stile_node, retry_for=60) as locks:
        for work in (waits, waits_in_a_callback):
            calls = [decorate(work) for decorate in decorators(locks)]
            for call in (*calls, functools.partial(locks.run_once, "job", 3600, work)):
                with pytest.raises(TypeError, match=r"a Deferred that has not fired.*blockingCallFromThread"):
                    call()
        for decorate in decorators(locks):
            assert decorate(lambda: fired)() is fired
        assert locks.run_once("job", 3600, lambda lock: fired), "no period was recorded as done"
