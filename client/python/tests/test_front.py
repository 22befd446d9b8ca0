"""One address in front of two nodes, such as that of a load balancer, in virtual time (SPEC.md 13.5, 13.9)."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest
from table import Table
from test_values import begin
from world import Server, World

from stile_lock import NoActive
from stile_lock._machine.endpoint import RECONNECT_EVERY, Endpoint
from stile_lock._machine.query import Look

FRONT = "front:1"
NODES = ("node1:1", "node2:1")
UNUSABLE = [("refuses the secret", 1), ("refuses the dial", 1), ("drops the dial", 1), ("drops the dial", 5)]


class Cluster(World):
    """node1 is active at first. A new connection to FRONT leads to the active node, and an old one stays."""

    def __init__(self, *addresses: str, own_address: str = "serves", connect_timeout: float = 1) -> None:
        super().__init__(*addresses, connect_timeout=connect_timeout)
        self.own_address = own_address
        self.picks: Iterator[str] = iter(())  # the nodes for the next connections to FRONT, in place of the active
        self.servers = {address: Server(self, address) for address in NODES}
        self._refusing = Server(self, "any:1")
        self._refusing.on["H"] = "E H 1 unauthorized"
        self.servers["any:1"] = self._refusing
        self.table = Table(self, self.servers[NODES[0]])
        self.hand_off(NODES[0])

    def hand_off(self, active: str) -> None:
        self.active = active
        for address in NODES:
            self.servers[address].on = {op: f"M {op} KEY {active}" for op in "ARKCWF"}
        self.table.serve(self.servers[active])
        for key, queue in self.table.queues.items():
            for entry in queue:
                entry.answer.give(f"M A {key} {active}")

    def _dial(self, endpoint: Endpoint, attempt: int, address: str) -> None:
        if address == FRONT:
            super()._dial(endpoint, attempt, next(self.picks, self.active))
        elif self.own_address == "serves":
            super()._dial(endpoint, attempt, address)
        elif self.own_address == "refuses the secret":
            super()._dial(endpoint, attempt, self._refusing.address)
        elif self.own_address == "refuses the dial":
            super()._dial(endpoint, attempt, "nobody:1")


@pytest.mark.parametrize(("own_address", "connect_timeout"), UNUSABLE)
def test_a_lock_outlasts_a_handoff_and_a_failback(own_address: str, connect_timeout: float) -> None:
    world = Cluster(FRONT, own_address=own_address, connect_timeout=connect_timeout)
    grant = world.hold(renews=True)
    for active in reversed(NODES):
        world.run(5)
        world.hand_off(active)
        world.run(60)
        assert grant.held
        assert world.table.holders["door"].token == grant.token


@pytest.mark.parametrize("kind", ["waiting acquire", "release", "holder"])
@pytest.mark.parametrize(("own_address", "connect_timeout"), UNUSABLE)
def test_a_call_gets_through_after_a_handoff(own_address: str, connect_timeout: float, kind: str) -> None:
    world = Cluster(FRONT, own_address=own_address, connect_timeout=connect_timeout)
    grant = world.hold()
    waiting = world.acquire() if kind == "waiting acquire" else None
    world.run(5)
    world.hand_off(NODES[1])
    if waiting:
        world.later(0.5, lambda: world.table.free("door"))
    call = waiting or (world.release(grant) if kind == "release" else begin(world, Look(world.machine, b"door")))
    world.ends(call, 1)
    assert call.error is None


def test_a_redirect_that_is_refused_counts_too() -> None:
    world = Cluster(FRONT)
    world.run(5)
    world.hand_off(NODES[1])
    world.servers[NODES[0]].on["A"] = "M A KEY node2:0"
    call = world.acquire()
    world.ends(call, 1)
    assert call.grant


def test_behind_a_front_that_picks_any_node_the_client_dials_until_it_meets_the_active() -> None:
    world = Cluster(FRONT, own_address="refuses the dial")
    world.picks = itertools.repeat(NODES[1])
    call = world.acquire()
    world.run(10.5)
    assert isinstance(call.error, NoActive)
    assert world.dialled.count(FRONT) == 2 * (1 + 10 // RECONNECT_EVERY)
    world.picks = itertools.cycle(reversed(NODES))
    call = world.acquire()
    world.ends(call, RECONNECT_EVERY + 0.3)
    assert call.grant


@pytest.mark.parametrize("spelling", [NODES, ("NODE1:1", "node2.:1")])
def test_a_client_with_the_own_addresses_of_the_nodes_resets_nothing(spelling: tuple[str, str]) -> None:
    world = Cluster(*NODES)
    first, second = (world.servers[address] for address in NODES)
    first.address, second.address = spelling
    grant = world.hold(renews=True)
    world.run(5)
    world.hand_off(NODES[0])
    first.goes_down()  # the standby redirects to it for a while
    call = world.acquire("gate")
    world.run(8)
    world.hand_off(NODES[1])
    world.run(60)
    assert call.grant
    assert grant.held
    assert world.dialled.count(NODES[1]) == 1


def test_with_a_connection_at_each_node_calls_cause_no_dials() -> None:
    world = Cluster(FRONT, own_address="refuses the dial")
    world.picks = iter(NODES)
    world.run(5)
    for active in (NODES[1], NODES[0]):
        world.hand_off(active)
        world.hold(f"first/{active}")
        world.hold(f"second/{active}")
        dials = len(world.dialled)
        for number in range(20):
            world.run(0.5)
            world.hold(f"{number}/{active}")
        assert len(world.dialled) == dials
    assert world.dialled.count(FRONT) == 2
