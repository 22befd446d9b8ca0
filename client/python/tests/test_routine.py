"""Calls during routine events (SPEC.md 13.7). Each client has the same tests."""

from __future__ import annotations

import pytest
from world import World

import stile_lock as stile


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
