"""Names that lead to another node, in virtual time (SPEC.md 13.9). test_front.py has those that follow the active."""

from __future__ import annotations

import pytest
from test_lifeline import Tied
from world import Server, World

from stile_lock import NoActive

THREE = ("lock1:1", "lock2:1", "lock3:1")


class Names(World):
    """lock1 is active. wrong says to which node a name leads at the start."""

    def __init__(self, addresses: tuple[str, ...] = THREE, **wrong: str) -> None:
        self.wrong = wrong
        self.dials_of_lock1 = 0
        super().__init__(*addresses)
        self.servers = {address: Server(self, address) for address in THREE}
        for standby in THREE[1:]:
            self.refuse(standby, "M OP KEY lock1:1")
        self.run(0.01)

    def refuse(self, address: str, answer: str) -> None:
        self.servers[address].on = {op: answer.replace("OP", op) for op in "AKRC"}

    def _look_up(self, endpoint, attempt) -> None:  # type: ignore[no-untyped-def]
        host = endpoint.address.host
        self.dials_of_lock1 += host == "lock1"
        endpoint.prepared(attempt, self.wrong.get(host, host).split(), b"", self.now)


@pytest.mark.parametrize("addresses", [THREE, ("lock1:1",), ("lock3:1",)])
def test_the_first_try_after_a_stale_lookup_succeeds(addresses: tuple[str, ...]) -> None:
    world = Names(addresses, lock1="lock2")
    early = world.acquire(wait=0)
    world.ends(early, 1)
    assert not early.grant
    world.wrong.clear()
    world.run(10)
    call = world.acquire(wait=0)
    world.ends(call, 1)
    assert call.grant


def test_a_stale_lookup_leads_to_a_node_without_a_majority() -> None:
    world = Names(lock1="lock2")
    world.refuse("lock2:1", "E OP KEY no-active")
    world.wrong.clear()
    call = world.acquire()
    world.ends(call, 3.3)
    assert call.grant


def test_a_holder_recovers_from_a_stale_lookup() -> None:
    world = Names()
    grant = world.hold(lease=12, renews=True)
    world.wrong["lock1"] = "lock2"
    world.servers["lock1:1"].hangs_up()
    world.run(5)
    world.wrong.clear()
    world.run(60)
    release = world.release(grant)
    world.ends(release, 1)
    assert release.error is None


def test_a_connection_stays_while_any_serves() -> None:
    world = Names(lock1="lock2", lock2="lock1")
    for number in range(6):
        world.run(5)
        call = world.acquire(f"door{number}")
        world.ends(call, 0.1)
        assert call.grant
    assert world.dials_of_lock1 == 1


def test_a_connection_stays_if_another_leads_to_the_named_node() -> None:
    world = Names(lock1="lock2", lock2="lock1")
    world.refuse("lock1:1", "E OP KEY no-active")  # as for a moment in a handoff
    world.acquire()
    world.run(11)
    assert world.dials_of_lock1 == 1


def test_a_renewal_asks_both_connections_of_a_single_address() -> None:
    world = Names(("lock1:1",))
    world.wrong["lock1"] = "lock2"
    world.servers["lock1:1"].conns[-1].fail("closed by the server", world.now)
    world.run(4)
    grant = world.hold(lease=6, renews=True)
    world.refuse("lock1:1", "M OP KEY unreachable:1")
    world.servers["lock2:1"].on = {}
    world.run(60)
    release = world.release(grant)
    world.ends(release, 1)
    assert release.error is None


def test_the_wrong_ip_address_is_not_preferred() -> None:
    world = Names(lock1="lock2")
    world.wrong["lock1"] = "lock1 lock2"
    call = world.acquire()
    world.ends(call, 3.3)
    assert call.grant


def test_a_connection_to_the_right_node_stays_in_an_outage() -> None:
    world = Names()
    world.refuse("lock1:1", "E OP KEY no-active")
    call = world.acquire()
    world.run(11)
    assert isinstance(call.error, NoActive)
    assert world.dials_of_lock1 == 1


def test_a_name_that_stays_wrong_is_dialled_every_three_seconds() -> None:
    world = Names(lock1="lock2")
    call = world.acquire()
    world.run(11)
    assert isinstance(call.error, NoActive)
    assert not call.error.may_have_happened
    assert "lock1:1: redirects to lock1:1" in str(call.error)
    assert world.dials_of_lock1 == 4


@pytest.mark.parametrize("has_moved", [False, True])
def test_the_lifeline_follows_its_name_to_another_ip_address(has_moved: bool) -> None:
    world = Tied()
    world.run(0.01)
    world.servers["s2:1"] = Server(world, "s2:1")
    world.ips["s1"] = ["s2" if has_moved else "s1"]
    world.servers["s1:1"].hangs_up()
    world.run(3.5)
    assert world.links[0].was_reset == has_moved
    assert not world.links[-1].was_reset
    assert world.links[-1].line.listed
