"""Held locks during outages (SPEC.md 13.4, 13.12, 13.18) and connecting (13.2), in virtual time."""

from __future__ import annotations

import pytest
from table import Table
from world import Server, World

from stile_lock import _errors as errors
from stile_lock._machine.query import Change


@pytest.mark.parametrize("refusal", ["E {} KEY no-active", "M {} KEY s0:1", "M {} KEY s1:1"])
@pytest.mark.parametrize("connected", [True, False])
def test_renewals_and_releases_find_the_majority(refusal: str, connected: bool) -> None:
    world = World(*(f"s{i}:1" for i in range(5)))
    *others, active = world.servers.values()
    active.up = connected
    world.run(0.1)
    grant = world.hold(lease=2.5, renews=True)
    active.up = True
    for server in others:
        server.on.update({op: refusal.format(op) for op in "KR"})
    world.run(10)
    assert grant.held
    grant.conn = others[0].conns[0]
    delivery = world.release(grant)
    world.ends(delivery, 0.5)
    assert active.received[-1] == "R door 101"


@pytest.mark.parametrize("outage", ["down", "no-active"])
@pytest.mark.parametrize(("lasts", "sent"), [(6, True), (31, False)])
def test_an_undelivered_release_is_owed_until_the_lease_ends(outage: str, lasts: float, sent: bool) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    world.run(0.1)
    grant = world.hold(lease=30)
    if outage == "down":
        server.goes_down()
    server.on["R"] = "E R KEY no-active"
    delivery = world.release(grant)
    world.run(lasts)
    assert isinstance(delivery.error, errors.Undelivered)
    server.up, server.on = True, {}
    before = len(server.received)
    world.run(3.4)
    assert server.received[before:] == ["R door 101"] * sent
    assert not world.machine.deliveries


@pytest.mark.parametrize("renews", [True, False])
def test_a_holder_learns_of_a_restart_when_it_has_reconnected(renews: bool) -> None:
    world = World("s1:1")
    table = Table(world)
    world.run(0.1)
    grant = world.hold(lease=60, renews=renews)
    world.servers["s1:1"].hangs_up()
    table.holders.clear()
    world.run(3.4)
    assert not grant.held


@pytest.mark.parametrize(
    ("answer", "count"),
    [
        ("W door 101 600 1", 59.4),
        ("W door 101 20 1", 19.8),
        ("W door 100 5 2", 59.4),
        ("W door 100 60 1", None),
        ("W door 102 60 2", None),
        ("E W door not-held", None),
    ],
)
def test_the_check_of_a_lock_only_asks_for_its_holder(answer: str, count: float | None) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["W"] = answer
    world.run(0.1)
    granted = world.now
    grant = world.hold(lease=60)
    server.hangs_up()
    world.run(10)
    assert server.received[1:] == ["W door"]
    assert grant.held == (count is not None)
    if count:
        counted_from = server.times[-1] if count < 59 else granted
        assert grant.expires == pytest.approx(counted_from + count, abs=0.002)


@pytest.mark.parametrize("lists_value", [False, True])
def test_the_check_of_a_lock_without_values_gains_no_time(lists_value: bool) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["W"] = "E W door unknown-op"
    if not lists_value:
        server.profiles = "core,keep,ping,hello,resume"
    world.run(0.1)
    grant = world.hold(lease=60)
    expires = grant.expires
    server.hangs_up()
    world.run(10)
    assert "".join(line[0] for line in server.received) == ("AWK" if lists_value else "AK")
    sent, asked = server.times[-1], float(server.received[-1].split()[3])
    assert sent + asked == pytest.approx(expires, abs=0.002)
    assert grant.expires == pytest.approx(sent + 0.99 * asked, abs=0.002)
    assert grant.asked_ms == 60_000


def test_a_lost_check_is_sent_again_and_neither_caps_the_count_nor_ends_a_watch() -> None:
    world = World("s1:1")
    server, table = world.servers["s1:1"], Table(world)
    world.run(0.1)
    grant = world.hold(lease=60)
    server.on["W"] = None
    server.hangs_up()
    world.run(3.4)
    table.serve(server)
    server.hangs_up()
    change = Change(world.machine, b"door", grant.token)
    world.machine.begin(change, world.now)
    world.run(10)
    assert server.received.count("W door") == 2
    assert not change.done
    sent = world.now
    world.ends(world.keep(grant, 600), 0.1)
    assert grant.expires == sent + 594
    world.release(grant)
    world.ends(change, 0.1)


def test_a_slow_lookup_does_not_fail_a_call_that_may_wait() -> None:
    world = World("s1:1")
    world.run(0.1)
    world.lookup_takes = 20
    world.servers["s1:1"].hangs_up()
    world.run(0.1)
    patient, hasty = world.acquire(), world.acquire("gate", wait=2)
    world.run(2.1)
    assert isinstance(hasty.error, errors.NoConnection)
    world.run(20)
    assert patient.grant


def named(connect_timeout: float) -> World:
    """The name has three IP addresses: one hangs, one says nothing, and one refuses."""
    world = World("name:1", connect_timeout=connect_timeout)
    world.servers["name:1"].up = False
    world.run(0.1)
    world.ips["name"] = ["a", "b", "c"]
    a, b, c = (world.servers.setdefault(f"{ip}:1", Server(world, f"{ip}:1")) for ip in "abc")
    a.accepts, b.silent, c.up = False, True, False
    return world


@pytest.mark.parametrize("timeout", [1, 4])
def test_each_ip_address_gets_its_turn(timeout: float) -> None:
    world = named(timeout)
    world.servers["c:1"].up = True
    call = world.acquire()
    assert 2 * timeout < world.ends(call, 10) < 2 * timeout + 0.1
    assert call.grant


def test_the_error_has_the_reason_of_each_ip_address() -> None:
    world = named(1)
    call = world.acquire()
    world.ends(call, 3)
    reasons = "at a no connection in time, at b connected, but no answer to the hello in time, at c connection refused"
    assert f"name:1: {reasons}" in str(call.error)
