"""A waiter that loses its connections again and again, as behind one address (SPEC.md 13.7), in virtual time."""

from __future__ import annotations

import pytest
from world import Server, World

from stile_lock import _errors as errors
from stile_lock._machine.acquire import Acquire


def waiting(seconds: float = 60) -> tuple[World, Server, Acquire]:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = None
    call = world.acquire()
    world.run(seconds)
    return world, server, call


def drop_each_request(server: Server, after: float) -> None:
    server.on["A"] = lambda server, _: server.world.later(after, server.hangs_up)
    server.hangs_up()


@pytest.mark.parametrize("gap", [0.02, 1])
def test_a_waiter_outlasts_six_losses(gap: float) -> None:
    world, server, call = waiting()
    for _ in range(5):
        server.hangs_up()
        world.run(gap)
    server.on.clear()
    server.hangs_up()
    world.run(0.3)
    assert call.grant, call.error


@pytest.mark.parametrize("after", [0, 0.3])
def test_a_waiter_pauses_and_ends_if_each_request_is_dropped(after: float) -> None:
    world, server, call = waiting()
    drop_each_request(server, after)
    assert world.ends(call, 10.6) >= 9.7
    assert isinstance(call.error, errors.NoConnection)
    assert len(server.received) <= 100


def test_a_waiter_ends_after_ten_seconds_if_the_address_refuses() -> None:
    world, server, call = waiting()
    server.goes_down()
    assert world.ends(call, 10.1) > 9.5
    assert isinstance(call.error, errors.NoConnection)


def test_a_call_that_has_not_waited_ends_in_ten_seconds_if_each_request_is_dropped() -> None:
    world, server, call = waiting(0.1)
    drop_each_request(server, 0)
    world.ends(call, 10)
    assert isinstance(call.error, errors.NoConnection)
