"""Calls during routine events (SPEC.md 13.7). Each client has the same tests."""

from __future__ import annotations

import pytest
from test_values import begin
from world import Answer, Server, World

import stile_lock as stile
from stile_lock._machine import wire
from stile_lock._machine.acquire import Acquire
from stile_lock._machine.query import Look
from stile_lock._machine.record import Finish
from stile_lock._machine.several import AcquireAll


def connected(*addresses: str, retry_for: float | None = None) -> World:
    world = World(*addresses, retry_for=retry_for)
    world.run(0.01)
    return world


@pytest.mark.parametrize(("wait", "answer", "is_busy"), [(0, "T k", True), (1, "T k held=5", True), (1, "T k", False)])
def test_an_answer_of_the_active_node_decides(wait: float, answer: str, is_busy: bool) -> None:
    world = connected("s1:1", "s2:1")
    cut_off, active = world.servers.values()
    cut_off.on["A"], active.on["A"] = "E A k no-active", answer
    call = world.acquire("k", wait)
    world.ends(call, 0.01)
    assert isinstance(call.error, stile.NotGranted)
    assert call.error.unserved != is_busy
    assert len(cut_off.received) == 1


def after(seconds: float, line: str) -> Answer:
    def answer(server: Server, fields: list[str]) -> None:
        conn, text = server.asking, line.replace("KEY", fields[1]).replace("TOKEN", str(next(server.world.tokens)))
        server.world.later(seconds, lambda: server.world.sends(server, conn, text))

    return answer


GRANT, REFUSAL = "A KEY TOKEN 30", "E A KEY no-active"


@pytest.mark.parametrize(
    ("first", "second", "is_mute", "is_granted", "takes"),
    [
        pytest.param(after(0.6, GRANT), None, False, True, 0.6, id="a slow grant"),
        pytest.param(after(0.3, "M A k s2:1"), after(0.3, GRANT), False, True, 0.6, id="a slow redirect"),
        pytest.param(None, None, False, False, 2, id="only pings are answered"),
        pytest.param(None, None, True, False, 1.2, id="nodes that hang"),
        pytest.param(REFUSAL, REFUSAL, False, False, 0.2, id="no active node"),
        pytest.param(after(0.12, REFUSAL), after(0.12, REFUSAL), False, False, 0.4, id="slow refusals"),
    ],
)
def test_a_try_waits_for_a_slow_answer(
    first: Answer, second: Answer, is_mute: bool, is_granted: bool, takes: float
) -> None:
    world = connected("s1:1", "s2:1", retry_for=60)
    for server, answer in zip(world.servers.values(), (first, second), strict=True):
        server.on["A"], server.silent = answer, is_mute
    call = world.acquire("k", 0)
    # The connection falls silent at one of the try's looks, or just after it.
    assert takes - 0.01 < world.ends(call, 3) < takes + (0.21 if is_mute else 0.01)
    assert bool(call.grant) == is_granted
    assert is_granted or (isinstance(call.error, stile.NotGranted) and call.error.unserved)


def test_a_try_does_not_wait_for_the_key() -> None:
    world = connected("s1:1")
    server = world.servers["s1:1"]
    server.on["A"], server.most_conns = None, 2
    for _ in range(2):
        world.acquire("k")
        world.run(0.01)
    server.conns[-1].fail("closed by the server", world.now)
    server.most_conns = 1
    world.run(0.01)
    call = world.acquire("k", 0)
    world.ends(call, 0.21)
    assert isinstance(call.error, stile.NotGranted)
    assert not call.error.unserved


def test_a_try_that_is_given_up_leaves_no_grant() -> None:
    world = connected("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = after(0.6, GRANT)
    call = world.acquire("k", 0)
    world.run(0.3)
    assert not call.done
    call.give_up(stile.NotGranted, "cancelled", world.now)
    world.run(1)
    assert [line[0] for line in server.received] == ["A", "C"]


def test_only_the_callers_try_of_several_keys_waits_for_slow_answers() -> None:
    world = connected("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = after(0.6, GRANT)
    call = begin(world, AcquireAll(world.machine, [b"a", b"b"], -1, 30_000, 1, b"", lambda: None))
    world.ends(call, 0.61)
    assert len(call.grants) == 2

    def grant_late(server: Server, fields: list[str]) -> str | None:
        """The second key's turn comes when the wait is over."""
        if fields[2] != "-1":
            conn = server.asking
            world.later(1, lambda: world.sends(server, conn, "A c 7 30"))
        return f"T {fields[1]}" if fields[2] == "-1" and world.now < began + 0.5 else None

    server.on["A"], began = grant_late, world.now
    call = begin(world, AcquireAll(world.machine, [b"c", b"d"], 1000, 30_000, 1, b"", lambda: None))
    assert world.ends(call, 1.25) > 1.2
    assert isinstance(call.error, stile.NotGranted)


def test_calls_that_queue_ride_out_a_restart() -> None:
    world = connected("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = None
    queued = world.acquire("queued")
    several = begin(world, AcquireAll(world.machine, [b"a", b"b"], 30_000, 30_000, 1, b"", lambda: None))
    world.run(15)
    for _ in range(3):  # each loss has its own 10 s
        server.goes_down()
        world.run(1)
        server.up = True
        world.run(3.5)
    server.goes_down()
    world.run(0.1)
    new = world.acquire("new", 30, share=2)
    world.run(0.5)
    server.on.clear()
    server.up = True
    world.run(0.6)
    assert queued.grant
    assert new.grant
    assert len(several.grants) == 2


@pytest.mark.parametrize(
    ("name", "wait", "retry_for", "since", "takes"),
    [
        ("no limit", None, None, 4, 6),
        ("a wait", 2, None, 0, 2),
        ("later", None, None, 11, 0),
        ("no retries", None, 0, 0, 0),
        ("longer retries", None, 20, 0, 19.75),
        ("a try", 0, None, 0, 0),
        ("holder", None, None, 0, 0),
    ],
)
def test_an_outage_ends_each_call_with_no_connection(
    name: str, wait: float | None, retry_for: float | None, since: float, takes: float
) -> None:
    world = connected("s1:1", retry_for=retry_for)
    world.servers["s1:1"].goes_down()
    world.run(since + 0.002)
    call = begin(world, Look(world.machine, b"k")) if name == "holder" else world.acquire("k", wait)
    assert world.ends(call, takes + 0.27) > takes - 0.01
    assert isinstance(call.error, stile.NoConnection)


@pytest.mark.parametrize("skips", [False, True])
def test_a_call_that_does_not_queue_is_not_held_up_by_one_that_awaits_a_restart(skips: bool) -> None:
    world = connected("s1:1")
    server = world.servers["s1:1"]
    server.goes_down()
    queued = world.acquire("k")
    world.run(1)
    call = Acquire(world.machine, b"k", wire.NO_QUEUE, 30_000)
    call.until_served = skips
    world.ends(begin(world, call), 0.21)
    assert isinstance(call.error, stile.NoConnection)
    server.up = True
    world.run(0.6)
    assert queued.grant


def test_servers_that_drop_each_connection_do_not_keep_a_call_going() -> None:
    world = connected("s1:1")
    world.servers["s1:1"].on["A"] = lambda server, _: server.hangs_up()
    call = world.acquire("k")
    world.ends(call, 10.3)
    assert isinstance(call.error, stile.NoConnection)


@pytest.mark.parametrize(("lease", "is_short"), [(56, False), (54, True)])
def test_a_record_that_ends_long_before_its_period_is_reported(lease: int, is_short: bool) -> None:
    world = connected("s1:1")
    server = world.servers["s1:1"]
    grant = world.hold("k")
    server.on["F"] = f"F k {grant.token} {lease}"
    record = Finish(grant, world.now + 60, b"done")
    grant.leave(record, world.now)
    world.run(1)
    assert record.done
    assert isinstance(record.error, stile.Unsupported) if is_short else record.error is None
    assert [line[0] for line in server.received] == ["A", "F"]
