"""Many calls at once, in virtual time: further connections (SPEC.md 13.16) and the order of a key (13.17)."""

from __future__ import annotations

import functools
import random

import pytest
from table import Table
from world import Server, World

from stile_lock import _errors as errors
from stile_lock._machine import route as _route
from stile_lock._machine.acquire import Acquire


def cluster(size: int) -> tuple[World, Table, Server]:
    """The last server is active."""
    world = World(*(f"s{i}:1" for i in range(size)))
    *standbys, active = world.servers.values()
    for standby in standbys:
        standby.on.update({op: f"M {op} KEY {active.address}" for op in "ARKC"})
    return world, Table(world, active), active


def hold_in_turn(world: World, calls: list[Acquire]) -> list[int]:
    """Lets each call release its lock at once. The list gets their numbers in the order of the grants."""
    order: list[int] = []

    def ended(number: int) -> None:
        if grant := calls[number].grant:
            order.append(number)
            world.release(grant)

    for number, call in enumerate(calls):
        call.notify = functools.partial(ended, number)
    return order


@pytest.mark.parametrize("size", [1, 3])
def test_nested_locks_do_not_deadlock_in_a_burst(size: int) -> None:
    world, _, active = cluster(size)
    rng = random.Random(1)
    done: list[object] = []

    def transfer(low: int, high: int) -> None:
        def has_first() -> None:
            def has_both() -> None:
                assert first.grant
                assert second.grant
                done.append([world.release(first.grant), world.release(second.grant)])

            second = world.acquire(f"a{high}", renews=True)
            second.notify = has_both

        first = world.acquire(f"a{low}", renews=True)
        first.notify = has_first

    for _ in range(3000):
        transfer(*sorted(rng.sample(range(100), 2)))
    world.run(60)
    assert len(done) == 3000
    assert world.most_owed < 1024
    assert not world.machine.lines
    assert len(active.conns) == (2 if size == 1 else 1), "the further connections are closed"
    assert not world.logs


def test_as_many_further_connections_as_needed_open_at_once() -> None:
    world, _, active = cluster(1)
    active.on["A"] = None
    world.run(0.1)
    calls = [world.acquire(f"k{i}") for i in range(5000)]
    assert len(world.machine.lookups) == 4
    world.run(0.01)
    assert len(active.received) == 5000
    for call in calls:
        call.give_up(errors.Closed, "the caller gave up", world.now)
    world.run(0.1)
    assert len(active.received) == 10_000, "cancels have places of their own"
    assert world.most_owed < 1024


def test_a_call_that_gets_no_further_connection_says_why() -> None:
    world, _, active = cluster(1)
    active.on["A"], active.most_conns = None, 2
    world.run(0.1)
    *_, last = [world.acquire(f"k{i}") for i in range(1801)]
    world.run(10.5)
    assert isinstance(last.error, errors.NoConnection)
    assert "its connections are full, and a further one failed: connection refused" in str(last.error)
    assert len(world.dialled) < 60


def test_one_call_beyond_the_limit_fails_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    assert _route.MAX_CALLS == 100_000
    monkeypatch.setattr(_route, "MAX_CALLS", 2000)
    world = World("s1:1")
    assert not any(world.acquire().done for _ in range(2000))
    error = world.acquire("other").error
    assert isinstance(error, errors.Refused)
    assert "2,000" in str(error)
    assert not error.may_have_happened


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize("connected", [False, True])
@pytest.mark.parametrize("fault", ["none", "reset", "no-active"])
def test_calls_are_granted_in_their_order(size: int, connected: bool, fault: str) -> None:
    """The connections differ in their delays, and the calls in their waits."""
    for seed in range(10):
        world, table, active = cluster(size)
        rng = random.Random(seed)
        world.delay = functools.cache(lambda conn, rng=rng: rng.uniform(0.001, 0.03))
        world.run(connected)
        if fault == "no-active":
            active.on.update({op: f"E {op} KEY no-active" for op in "AC"})
        calls = [world.acquire(wait=rng.choice([None, 30, 40, 50])) for _ in range(30)]
        order = hold_in_turn(world, calls)
        if fault == "no-active":
            # It begins to serve between two rounds. Within one, the server itself would change the order.
            world.run(1)
            while any(conn.owes for conn in active.conns):
                world.run(0.001)
            table.serve(active)
        if fault == "reset":
            world.later(rng.uniform(0.1, 0.5), active.hangs_up)
        world.run(20)
        assert order == list(range(30)), seed


def test_the_order_holds_across_full_connections() -> None:
    world, _, _ = cluster(1)
    delays = iter([0.03, 0.02, 0.001])
    world.delay = functools.cache(lambda conn: next(delays))
    order = hold_in_turn(world, [world.acquire() for _ in range(2000)])
    world.run(200)
    assert order == list(range(2000))


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize("wait", [0, 0.1])
def test_a_short_wait_beside_a_long_one_gets_its_ordinary_answer(size: int, wait: float) -> None:
    world, _, active = cluster(size)
    world.run(0.1)
    world.hold()
    world.acquire()
    world.run(0.1)
    call = world.acquire(wait=wait)
    assert world.ends(call, 1) < wait + 0.02
    assert isinstance(call.error, errors.NotGranted)
    assert any(line.startswith(f"A door {wait or -1} ") for line in active.received), "the barrier costs no wait"
    assert not call.error.unserved
    assert not call.error.may_have_happened


def test_without_nonces_a_call_follows_and_sends_no_barrier() -> None:
    world = World("s1:1", "s2:1")
    for server in world.servers.values():
        server.profiles, server.on["A"] = "core", None
    world.run(0.1)
    world.acquire()
    call = world.acquire(wait=1)
    world.ends(call, 1.3)
    assert [s.received for s in world.servers.values()] == [["A door 0 30", "A door 1 30"], []]


def test_a_try_behind_a_call_that_no_server_serves_does_not_call_the_key_taken() -> None:
    world = World("s1:1")
    world.servers["s1:1"].on.update(A=None, C="E C KEY no-active")
    world.run(0.1)
    world.acquire()
    call = world.acquire(wait=0)
    world.ends(call, 1)
    assert isinstance(call.error, errors.NotGranted)
    assert call.error.unserved


def test_an_acquire_follows_the_unanswered_release_of_its_key() -> None:
    world = World("s1:1")
    Table(world)
    world.run(0.1)
    grant = world.hold()
    world.delay = lambda conn: 0.05 if conn is grant.conn else 0.001
    cursor = world.machine.pool.cursor
    world.release(grant)
    call = world.acquire(wait=0)
    world.run(0.1)
    assert call.grant
    assert call.grant.conn is grant.conn
    assert world.machine.pool.cursor == cursor
    assert not world.machine.releasing


@pytest.mark.parametrize("end", ["answer", "loss"])
def test_an_acquire_waits_for_the_release_on_a_full_connection(end: str) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    world.run(0.1)
    grant = world.hold()
    server.on["R"] = None
    for number in range(900):
        grant.conn.send(b"R", b"other%d" % number, b"R other%d 1\n" % number, None, world.now)
    world.release(grant)
    call = world.acquire()
    world.run(0.1)
    assert server.received[-1] == "R door 101"
    if end == "answer":
        world.sends(server, grant.conn, "R door 101")
    else:
        grant.conn.fail("in this test", world.now)
    world.run(0.1)
    assert call.grant
