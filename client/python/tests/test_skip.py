"""Work that is skipped if its key is busy (SPEC.md 13.25). test_behaviours.py has the cases of all languages."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from datetime import timedelta
from typing import Any, assert_type

import pytest
from table import Table
from test_values import begin, served
from world import World

import stile_lock as stile
from stile_lock._machine.acquire import Acquire
from stile_lock._machine.wire import NO_QUEUE
from stile_lock.testing import Server

# In virtual time


def try_until_served(world: World) -> Acquire:
    call = Acquire(world.machine, b"door", NO_QUEUE, 30_000)
    call.until_served = True
    return begin(world, call)


def skipped(call: Acquire) -> bool:
    return isinstance(call.error, stile.NotGranted) and not call.error.unserved


@pytest.mark.parametrize("retry_for", [None, 30])
def test_the_call_looks_for_a_node_as_long_as_any_other(retry_for: float | None) -> None:
    for fault, error in [("down", stile.NoConnection), ("silent", stile.NoConnection), ("no-active", stile.NoActive)]:
        world = World("s1:1", retry_for=retry_for)
        server = world.servers["s1:1"]
        world.run(0.1)
        server.on["A"] = "E A KEY no-active"
        server.silent = fault == "silent"
        if fault == "down":
            server.goes_down()
        call, ordinary = try_until_served(world), world.acquire("gate")
        world.ends(call, 40)
        assert isinstance(call.error, error)
        awaits_restart = retry_for is None and error is stile.NoConnection  # only a call that queues does
        world.ends(ordinary, 11 if awaits_restart else 1)


def test_the_call_gives_up_on_a_node_that_answers_only_pings() -> None:
    world = World("s1:1")
    world.run(0.1)
    world.servers["s1:1"].on["A"] = None
    call = try_until_served(world)
    assert 13 <= world.ends(call, 14) < 13.5
    assert isinstance(call.error, stile.NotGranted)
    assert call.error.unserved


@pytest.mark.parametrize("answer", ["A door 7 30", "T door"])
def test_after_a_failover_the_answer_decides(answer: str) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = "E A KEY no-active"
    call = try_until_served(world)
    world.run(5)
    server.on["A"] = answer
    world.ends(call, 0.3)
    assert skipped(call) if answer == "T door" else call.grant
    (request,) = set(server.received)
    assert request.startswith("A door -1 30 ")


def test_a_grant_whose_answer_was_lost_is_no_reason_to_skip() -> None:
    world = World("s1:1", retry_for=30)
    server, table = world.servers["s1:1"], Table(world)
    world.run(0.1)
    call = try_until_served(world)
    world.sends = lambda server, conn, line: None  # type: ignore[method-assign]
    world.run(0.01)
    token = table.holders["door"].token
    server.goes_down()
    world.run(2)
    del world.sends
    server.up = True
    world.ends(call, 1)
    assert call.grant
    assert call.grant.token == token


def test_without_nonces_a_refusal_after_a_lost_answer_is_an_error() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.profiles, server.on["A"] = "core,keep,ping,hello", None
    world.run(0.1)
    call = try_until_served(world)
    world.run(0.01)
    server.on["A"] = "T KEY"
    server.hangs_up()
    world.ends(call, 1)
    assert isinstance(call.error, stile.NotGranted)
    assert call.error.unserved


@pytest.mark.parametrize("most_conns", [1, 2])
@pytest.mark.parametrize("outage", [0, 2])
def test_the_call_does_not_wait_behind_a_waiting_call_of_its_client(most_conns: int, outage: float) -> None:
    world = World("s1:1", retry_for=30)
    server = world.servers["s1:1"]
    server.most_conns = most_conns
    Table(world)
    world.hold(lease=600)
    waiting = world.acquire()
    world.run(0.1)
    if outage:
        server.goes_down()
        world.run(0.1)
    call = try_until_served(world)
    world.run(outage)
    assert not call.done
    server.up = True
    world.ends(call, 1)
    assert skipped(call)
    assert not waiting.done


def test_an_unanswered_try_of_its_client_is_no_reason_to_skip() -> None:
    world, _ = served("s1:1")
    world.delay = lambda conn: 0.5
    calls = [try_until_served(world), try_until_served(world)]
    world.run(0.45)
    assert not any(call.done for call in calls)
    world.run(2)
    assert calls[0].grant
    assert skipped(calls[1])


# With a server


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """An acquire that does not queue has 200 ms, which a busy machine may exceed."""
    monkeypatch.setattr("stile_lock._machine.acquire.ANSWER_GRACE", 60.0)


@pytest.mark.usefixtures("patient")
def test_a_decorated_function_is_skipped(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:

        @locks.locked("order/{id}", skip_if_busy=True)
        def ship(id: int, also: str = "") -> str:
            if also:
                locks.acquire(also, wait=0)
            return str(locks.current_lock().key)

        with locks.lock("order/1"):
            assert assert_type(ship(1), str | None) is None
            assert ship(2) == "order/2"
            with pytest.raises(stile.NotGranted, match="order/1"):
                ship(2, also="order/1")
    assert not caplog.records


@pytest.mark.usefixtures("patient")
def test_a_decorated_coroutine_is_skipped(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:

            @locks.locked("order/{id}", skip_if_busy=True)
            async def ship(id: int, also: str = "") -> str:
                if also:
                    await locks.acquire(also, wait=0)
                return str(locks.current_lock().key)

            async with locks.lock("order/1"):
                assert assert_type(await ship(1), str | None) is None
                assert await ship(2) == "order/2"
                with pytest.raises(stile.NotGranted, match="order/1"):
                    await ship(2, also="order/1")

    asyncio.run(main())


def test_with_a_wait_the_call_queues(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        threading.Timer(0.05, locks.acquire("door").release).start()
        assert locks.run_if_free("door", lambda lock: None, wait=60)
        threading.Timer(0.05, locks.acquire("door").release).start()
        assert locks.locked("door", wait=60, skip_if_busy=True)(lambda: "ran")() == "ran"


def test_a_silent_server_is_no_reason_to_skip(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        locks.acquire("door").release()
        node.process.send_signal(signal.SIGSTOP)
        os.waitpid(node.process.pid, os.WUNTRACED)
        try:
            with pytest.raises(stile.NotGranted) as caught:
                locks.run_if_free("door", lambda lock: None, wait=0.01)
            with pytest.raises(stile.NotGranted):
                locks.try_lock("gate")
        finally:
            threading.Timer(0.3, node.process.send_signal, [signal.SIGCONT]).start()
        assert locks.run_if_free("bell", lambda lock: None)
    assert caught.value.unserved


def test_every_form_outlasts_a_restart(node: Server) -> None:
    async def work(*_: object) -> bool:
        return True

    async def main() -> object:
        calls: list[Any] = [
            asyncio.to_thread(threads.run_if_free, "a", lambda lock: None),
            asyncio.to_thread(threads.locked("b", skip_if_busy=True)(lambda: True)),
            tasks.run_if_free("c", work, wait=timedelta(0)),
            tasks.locked("d", skip_if_busy=True)(work)(),
        ]
        async with tasks:
            return await asyncio.gather(*calls)

    node.kill()
    restart = threading.Timer(0.5, node.start)
    restart.start()
    try:
        tasks = stile.AsyncClient(node.addresses, retry_for=60)
        with stile.Client(node.addresses, retry_for=60) as threads:
            assert asyncio.run(main()) == [True] * 4
    finally:
        restart.join()


def test_work_that_would_run_after_the_release_is_refused(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        with pytest.raises(TypeError, match="after the release"):
            locks.run_if_free("door", lambda lock: (row for row in "ab"), wait=60)
        with pytest.raises(TypeError, match="after the release"):
            locks.locked("door", wait=60, skip_if_busy=True)(lambda: (row for row in "ab"))()
