"""A fast release keeps its promises when the active role moves (SPEC.md 13.24)."""

from __future__ import annotations

import pytest
from table import Table
from test_direct import until
from test_values import all_of, served
from world import Server as Scripted
from world import World

import stile_lock as stile
from stile_lock._driver.loan import Releasing
from stile_lock._machine.acquire import Acquire
from stile_lock._machine.grant import Grant
from stile_lock._machine.once import OnceCall
from stile_lock._machine.wire import NO_QUEUE
from stile_lock.testing import Server


def leave_block(world: World, grant: Grant) -> bool:
    """Returns whether the block has ended without the answer."""
    ended: list[bool] = []
    Releasing([grant], True).join(world.machine, lambda: ended.append(True), world.now)
    grant.conn.flushed(world.now)
    world.run(0)
    return bool(ended)


def answer_releases(world: World, table: Table, answer: str | None, seconds: float) -> None:
    for server in world.servers.values():
        server.on["R"] = answer
        world.later(seconds, lambda server=server: table.serve(server))  # type: ignore[misc]


def acquires(server: Scripted) -> list[list[str]]:
    return [line.split() for line in server.received if line.startswith("A door")]


@pytest.mark.parametrize(("age", "kept", "fast"), [(0.9, False, True), (1.1, False, False), (5, True, True)])
def test_a_block_waits_if_the_last_answer_is_old(age: float, kept: bool, fast: bool) -> None:
    world, _ = served("s1:1")
    grant = world.hold()
    world.run(age)
    if kept:
        world.ends(world.keep(grant, 30), 1)
    assert leave_block(world, grant) == fast


@pytest.mark.parametrize("wait", [0, 0.05])
@pytest.mark.parametrize("answer", ["E R KEY no-active", "M R KEY s2:1"])
def test_the_own_released_lock_refuses_no_acquire(answer: str, wait: float) -> None:
    world, table = served("s1:1", "s2:1")
    grant = world.hold()
    answer_releases(world, table, answer, 1)
    assert leave_block(world, grant)
    call = world.acquire(wait=wait)
    world.ends(call, 1.3)
    assert call.grant
    assert call.grant.token == table.holders["door"].token != grant.token
    sent = [fields for server in world.servers.values() for fields in acquires(server)]
    assert sorted(fields[2] for fields in sent) == sorted(["0", "0.05" if wait else "-1", "-1"])
    assert len({fields[4] for fields in sent}) == 3, "each has its own nonce"
    assert (world.machine.hurried, world.machine.lines, world.machine.calls) == ({}, {}, {})


@pytest.mark.parametrize("released", ["a", "b", "abc"])
def test_nor_does_it_refuse_several_keys(released: str) -> None:
    world, table = served("s1:1")
    grants = [world.hold(key) for key in released]
    answer_releases(world, table, "E R KEY no-active", 1)
    for grant in grants:
        assert leave_block(world, grant)
    call = all_of(world, "a b c", -1)
    world.ends(call, 1.5)
    assert not call.error
    assert {grant.token for grant in call.grants} == {holder.token for holder in table.holders.values()}


@pytest.mark.parametrize(("first_copy", "tries"), [("answered", 1), ("refused", 2)])
def test_another_holder_still_refuses_a_try(first_copy: str, tries: int) -> None:
    world, table = served("s1:1")
    grant = world.hold()
    world.servers["s1:1"].on["A"] = "T KEY"
    if first_copy == "refused":
        release, world.servers["s1:1"].on["R"] = world.servers["s1:1"].on["R"], "E R KEY no-active"
        world.later(0.1, lambda: world.servers["s1:1"].on.update(R=release))
    assert leave_block(world, grant)
    call = world.acquire(wait=0)
    world.ends(call, 0.3)
    assert isinstance(call.error, stile.NotGranted)
    assert not call.error.unserved
    assert len(acquires(world.servers["s1:1"])) == 1 + tries
    assert not table.holders


@pytest.mark.parametrize("after", [0, 6])
def test_a_try_behind_an_undelivered_release_is_unserved(after: float) -> None:
    world, table = served("s1:1")
    grant = world.hold()
    answer_releases(world, table, "E R KEY no-active", 60)
    assert leave_block(world, grant)
    world.run(after)
    call = world.acquire(wait=0)
    assert world.ends(call, 5.1) > 4.9
    assert isinstance(call.error, stile.NotGranted)
    assert call.error.unserved
    assert "own release" in str(call.error)


@pytest.mark.parametrize(("fast", "after"), [(False, 1), (False, 6), (True, 6)])
def test_a_release_that_a_silent_server_holds_up_delays_no_try(fast: bool, after: float) -> None:
    world, _ = served("s1:1")
    grant = world.hold(lease=600)
    world.servers["s1:1"].on.update(dict.fromkeys("ACPR"))
    attempt = Releasing([grant], fast)
    attempt.join(world.machine, lambda: None, world.now)
    attempt.go_on(world.machine, world.now)
    world.run(after)
    assert b"door" in world.machine.hurried
    call = world.acquire(wait=0)
    world.ends(call, 0.25 if after == 1 else 1.45)  # a new connection has yet to fall silent
    assert isinstance(call.error, stile.NotGranted)
    assert call.error.unserved


def release_unawaited(world: World, how: str, lease: float) -> None:
    """Gets the key, and releases it while the server goes down."""
    acquire = all_of(world, "door gate", 0) if how == "several" else world.acquire(lease=lease)
    world.run(0.01)
    grant = next(iter(world.machine.grants.values()))
    world.servers["s1:1"].goes_down()
    world.run(0.01)
    if how in ("cancelled", "several"):
        acquire.abandon(world.now)
        return
    attempt = Releasing([grant], how == "fast")
    attempt.join(world.machine, lambda: None, world.now)
    if how == "left":
        attempt.go_on(world.machine, world.now)


@pytest.mark.parametrize("call", ["try", "once"])
@pytest.mark.parametrize(
    ("how", "lease", "begins", "outage"),
    [
        *((how, 30, 0, outage) for how in ("fast", "left", "cancelled", "several") for outage in (2, 7)),
        *((how, 30, 6, 7) for how in ("fast", "awaited")),  # the release is owed when the call begins
        ("fast", 3, 0, 7),  # the release is given up before the call is answered
        ("fast", 7, 6, 9),  # so is the release that was owed
    ],
)
def test_after_an_outage_the_own_released_lock_does_not_make_the_key_busy(
    call: str, how: str, lease: float, begins: float, outage: float
) -> None:
    world = World("s1:1", retry_for=60)
    table, server = Table(world), world.servers["s1:1"]
    world.run(0.1)
    release_unawaited(world, how, lease)
    table.set_lease("door", 600)  # an outage may add to a lease
    world.later(outage, lambda: setattr(server, "up", True))
    world.run(begins)
    trying: Acquire | OnceCall
    if call == "try":
        trying = Acquire(world.machine, b"door", NO_QUEUE, 30_000)
        trying.until_served = True
    else:
        trying = OnceCall(world.machine, b"door", 60.0, None, 0, 30_000, 1, 0.0, None)
    world.machine.begin(trying, world.now)
    world.run(20)
    assert trying.done
    if trying.error is None:
        assert table.holders["door"].token != 101
    else:
        assert outage > 5
        assert isinstance(trying.error, stile.NotGranted)
        assert trying.error.unserved


def test_a_block_that_stops_waiting_for_its_release_leaves_it_to_the_next_try(
    node: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 0.001)
    with stile.Client(node.addresses, retry_for=60) as locks:
        with locks.lock("door") as lock:
            node.kill()
        until(lambda: b"door" in lock._driver.machine.hurried)
        node.start()


@pytest.mark.parametrize("cancel_arrives", [True, False])
def test_an_abandoned_grant_does_not_refuse_the_second_try(cancel_arrives: bool) -> None:
    world, table = served("s1:1")
    server = world.servers["s1:1"]
    grant = world.hold()
    serve, held_until = table._request, world.now + 0.25

    def hold_back(_: Scripted, fields: list[str]) -> None:
        conn = server.asking

        def read() -> None:
            server.asking = conn
            serve(server, fields)

        world.later(max(0, held_until - world.now), read)

    server.on.update(A=hold_back, R="E R KEY no-active", C="E C KEY no-active")
    world.later(0.003, lambda: server.on.update(R=serve))
    if cancel_arrives:
        world.later(1, lambda: table.serve(server))
    assert leave_block(world, grant)
    call = world.acquire(wait=0.001)
    world.ends(call, 1.3 if cancel_arrives else 5.3)
    if cancel_arrives:
        assert call.grant, call.error
        assert call.grant.token == table.holders["door"].token
    else:
        assert isinstance(call.error, stile.NotGranted)
        assert call.error.unserved


def test_a_caller_may_give_up_at_any_time() -> None:
    for step in range(60):
        world, table = served("s1:1")
        grant = world.hold()
        answer_releases(world, table, "E R KEY no-active", 0.003)
        assert leave_block(world, grant)
        call = world.acquire(wait=0)
        world.run(step * 0.00025)
        granted = call.grant is not None
        call.give_up(stile.Closed, "the caller gave up", world.now)
        world.run(6)
        assert (table.holders, world.machine.calls, world.machine.grants) == ({}, {}, {}), step
    assert granted, "the steps have reached the end of the call"


def test_closing_follows_the_redirect_of_a_release(stile_test_cluster: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.driver.FLUSH_WITHIN", 30.0)
    monkeypatch.setattr("stile_lock._machine.grant.Grant.may_hurry", lambda grant, now: True)
    with stile.Client(stile_test_cluster.addresses, retry_for=60, fast_release=True) as locks:
        endpoints = locks._drive().machine.pool.endpoints
        until(lambda: all(endpoint.conn and endpoint.conn.usable for endpoint in endpoints))
        with locks.lock("door", lease=600) as lock:  # after a handoff, the node that granted it is a standby
            lock._grant.conn = next(e.conn for e in endpoints if e.conn and e.conn is not lock._grant.conn)
    assert not stile_test_cluster.is_held("door")
