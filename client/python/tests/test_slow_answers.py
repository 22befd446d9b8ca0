"""A call that can skip work waits for its answer (SPEC.md 13.7, 13.23)."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import itertools
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, timedelta
from typing import Any

import pytest
from table import Table
from test_once import OFFSET
from test_values import begin
from world import WAY, World

import stile_lock as stile
from stile_lock._machine import wire
from stile_lock._machine.acquire import Acquire
from stile_lock._machine.once import OnceCall

ANSWER_TAKES = 0.3
WAITS = (0, 0.05, 0.4, 1)
CALLS = ("run_if_free", "run_if_free with a share", "run_once", "run_once with a share", "run_once without values")

# In virtual time


def far(name: str = "", addresses: tuple[str, ...] = ("s1:1",), retry_for: float | None = None) -> World:
    world = World(*addresses, retry_for=retry_for)
    Table(world)
    if "without values" in name:
        world.servers["s1:1"].profiles = "core,keep,ping,hello,resume,share"
    world.run(0.1)
    world.delay = lambda conn: ANSWER_TAKES - WAY
    return world


def start(world: World, name: str, wait: float, lease_ms: int = 30_000) -> Acquire | OnceCall:
    share = 2 if "share" in name else 1
    if name.startswith("run_once"):
        return begin(world, OnceCall(world.machine, b"door", 60, UTC, wait, lease_ms, share, OFFSET, None))
    call = Acquire(world.machine, b"door", wire.milliseconds(wait) or wire.NO_QUEUE, lease_ms, share=share)
    call.until_served = True
    return begin(world, call)


def outcome(call: Acquire | OnceCall) -> str:
    assert call.done
    if isinstance(call, OnceCall):
        return "error" if call.error else call.result.status
    if isinstance(call.error, stile.NotGranted) and not call.error.unserved:
        return "busy"
    return "error" if call.error else "ran"


@pytest.mark.parametrize("expected", ["ran", "busy"])
@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize("name", CALLS)
def test_only_the_answer_decides(name: str, wait: float, expected: str) -> None:
    world = far(name)
    if expected == "busy":
        world.ends(world.acquire(), 1)
    call = start(world, name, wait)
    world.run(wait + 3 * ANSWER_TAKES + 0.1)
    assert outcome(call) == expected
    assert not any(line.startswith("C ") for line in world.servers["s1:1"].received)


@pytest.mark.parametrize("most_conns", [1, 2])
@pytest.mark.parametrize("wait", [1.1, 1.25, 2.5])
def test_a_late_pong_does_not_hide_the_answer(wait: float, most_conns: int) -> None:
    world = far()
    server = world.servers["s1:1"]
    server.most_conns = most_conns
    for conn in server.conns[most_conns:]:
        conn.fail("closed by the server", world.now)
    world.ends(world.acquire(), 1)
    call = start(world, "run_if_free", wait)
    world.ends(call, wait + 1)
    assert outcome(call) == "busy"


@pytest.mark.parametrize("addresses", [("s1:1",), ("s1:1", "s2:1")])
@pytest.mark.parametrize("waits", [(0, 0), (0.05, 0.05), (0.05, 0), (0, 0.05)])
def test_two_calls_of_one_client_both_get_a_free_permit(waits: tuple[float, float], addresses: tuple[str, ...]) -> None:
    world = far(addresses=addresses)
    for server in world.servers.values():
        server.on.clear()  # it grants every acquire
    calls = [start(world, "run_if_free with a share", wait) for wait in waits]
    world.run(1)
    assert [outcome(call) for call in calls] == ["ran", "ran"]


def test_a_call_with_a_wait_does_not_outwait_an_older_call_of_its_client() -> None:
    world = far()
    server = world.servers["s1:1"]
    server.most_conns = 1
    server.conns[-1].fail("closed by the server", world.now)
    world.ends(world.acquire(), 1)
    world.acquire(wait=20)
    call = start(world, "run_if_free", 0.4)
    world.ends(call, 0.41)
    assert outcome(call) == "busy"


@pytest.mark.parametrize("is_answered", [True, False])
def test_the_call_waits_for_the_keep_that_confirms_its_grant(is_answered: bool) -> None:
    world = far()
    server = world.servers["s1:1"]
    server.on = {"A": "A KEY 7 0.5"}
    call = start(world, "run_if_free", 0.2, lease_ms=500)
    world.run(0.35)
    server.silent = not is_answered
    world.run(1.4)
    assert outcome(call) == ("ran" if is_answered else "error")


@pytest.mark.parametrize("fault", ["down", "silent", "no-active"])
@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize("name", CALLS)
def test_an_outage_ends_the_call_in_time_and_never_as_busy(name: str, wait: float, fault: str) -> None:
    world = far(name, retry_for=5)
    world.delay = lambda conn: WAY
    server = world.servers["s1:1"]
    server.on.update({op: f"E {op} KEY no-active" for op in "AW"})
    server.silent = fault == "silent"
    if fault == "down":
        server.goes_down()
    call = start(world, name, wait)
    looks_for_a_node = not wait or name.startswith("run_once")
    limit = 5 + wait if looks_for_a_node else wait + 0.2
    if looks_for_a_node and server.silent:
        limit += 3.2  # until the connection is reset
    world.run(limit + 1.01)
    assert outcome(call) == "error"


@pytest.mark.parametrize(
    ("name", "wait", "retry_for", "seconds"),
    [
        ("run_if_free", 1, None, 10),
        ("run_if_free", 1, 30.1, 30.1),
        ("run_if_free", 1, 0, 2.0),
        ("run_if_free", 20, None, 21.0),
        ("run_once", 0, None, 13.3),
        ("run_once with a share", 1, None, 10),
    ],
)
def test_a_node_that_answers_only_pings_is_given_up(
    name: str, wait: float, retry_for: float | None, seconds: float
) -> None:
    world = far(retry_for=retry_for)
    world.delay = lambda conn: WAY
    world.servers["s1:1"].on["A"] = None
    call = start(world, name, wait)
    world.run(seconds - 0.4)
    assert not call.done
    world.run(0.41)
    assert outcome(call) == "error"


def test_the_time_that_once_has_waited_for_an_answer_counts_towards_retry_for() -> None:
    world = far(retry_for=30)
    server = world.servers["s1:1"]
    server.on["A"] = None
    call = start(world, "run_once", 1)
    world.run(0.5)
    server.on["W"] = "E W KEY no-active"
    world.run(31)
    assert isinstance(call.error, stile.NoActive)


@pytest.mark.parametrize("wait", [0.001, 0.05])
def test_other_acquires_with_a_wait_keep_their_200_ms(wait: float) -> None:
    world = far()
    call = world.acquire(wait=wait)
    world.ends(call, wait + 0.21)
    assert outcome(call) == "error"


# With a server


@contextlib.asynccontextmanager
async def relay(address: str) -> AsyncIterator[str]:
    """Yields an address of the node at which each answer takes ANSWER_TAKES longer."""
    loop = asyncio.get_running_loop()
    handlers: list[asyncio.Task[Any] | None] = []

    async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter, delay: float) -> None:
        with contextlib.suppress(ConnectionError):
            while data := await source.read(65536):
                loop.call_later(delay, sink.write, data)
        sink.close()

    async def serve(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        handlers.append(asyncio.current_task())
        from_node, to_node = await asyncio.open_connection(*address.split(":"))
        await asyncio.gather(copy(from_client, to_node, 0), copy(from_node, to_client, ANSWER_TAKES))

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        await asyncio.gather(*filter(None, handlers))


def test_every_form_waits_for_its_answer(stile_node: str) -> None:
    async def nothing(*_: object) -> bool:
        return True

    def call(locks: Any, form: str, key: str, wait: float | timedelta) -> Any:
        work = nothing if isinstance(locks, stile.AsyncClient) else lambda *_: True
        if form == "skip_if_busy":
            return locks.locked(key, wait=wait, skip_if_busy=True)(work)()
        if form == "run_if_free":
            return locks.run_if_free(key, work, wait=wait)
        return locks.run_once(key, 60, work, wait=wait)

    async def ran(locks: Any, form: str, wait: float | timedelta, is_free: bool, key: str) -> bool:
        if not is_free:
            held.append(await near.acquire(key))
        result = await asyncio.to_thread(call, locks, form, key, wait)
        return bool(await result if inspect.isawaitable(result) else result)

    async def main() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
        async with relay(stile_node) as address, near:
            threads = stile.Client(address, retry_for=60, connect_timeout=20)
            tasks = stile.AsyncClient(address, retry_for=60, connect_timeout=20)
            try:
                await asyncio.gather(tasks.holder("door"), asyncio.to_thread(threads.holder, "door"))
                forms = ("skip_if_busy", "run_if_free", "once")
                waits: list[float | timedelta] = [0, timedelta(milliseconds=50), 0.4]
                cases = list(itertools.product((threads, tasks), forms, waits, (True, False)))
                results = await asyncio.gather(*(ran(*case, f"job{n}") for n, case in enumerate(cases)))
            finally:
                await asyncio.gather(tasks.close(), asyncio.to_thread(threads.close))
            for lock in held:
                await lock.release()
        assert [case for case, result in zip(cases, results, strict=True) if result != case[-1]] == []

    held: list[stile.AsyncLock] = []
    near = stile.AsyncClient(stile_node, retry_for=60)
    asyncio.run(main())


def test_a_job_with_a_share_and_without_a_wait_rides_out_a_node_that_stands_still() -> None:
    world = far()
    server = world.servers["s1:1"]
    server.silent = True
    call = start(world, "run_once with a share", 0)
    world.run(7)
    server.silent = False
    world.run(5)
    assert outcome(call) == "ran"
