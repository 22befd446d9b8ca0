"""A call that has waited for long gets its full time to find a node, however its request has ended (SPEC.md 13.7)."""

from __future__ import annotations

import pytest
from world import World


@pytest.mark.parametrize(
    ("answer", "profiles"), [("A door 7 0", "keep,"), ("A door 7 0", ""), ("E A door spent", "keep,")]
)
def test_a_long_wait_that_ends_without_a_lock_survives_an_outage(answer: str, profiles: str) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.profiles = f"{profiles}core,ping,hello,resume"
    server.on["A"] = None
    call = world.acquire()
    world.run(60)
    server.on = {"A": "E A KEY no-active", "K": lambda *_: server.hangs_up()}
    world.sends(server, server.conns[0], answer)
    world.run(5)
    server.on = {}
    world.ends(call, 1)
    assert call.grant, call.error
