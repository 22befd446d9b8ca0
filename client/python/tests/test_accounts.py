"""The refusals of a server with accounts (SPEC.md 10.5)."""

from __future__ import annotations

import pytest
from world import World

import stile_lock as stile
from stile_lock._base import log_term
from stile_lock._machine.query import Change


@pytest.mark.parametrize(("code", "kind"), [("forbidden", stile.Forbidden), ("over-quota", stile.OverQuota)])
def test_only_forbidden_ends_a_watch_and_a_candidate(code: str, kind: type[stile.Refused]) -> None:
    world = World("s1:1")
    world.servers["s1:1"].on.update({op: f"E {op} KEY {code} account shop" for op in "AW"})
    call, change = world.acquire(), Change(world.machine, b"door", None)
    world.machine.begin(change, world.now)
    world.run(10)
    assert isinstance(call.error, kind)
    assert not call.error.may_have_happened
    assert str(call.error) == f"acquire 'door': the server answered {code} 'account shop'"
    assert change.done == (code == "forbidden")
    assert len(world.servers["s1:1"].received) < 20
    if code == "forbidden":
        with pytest.raises(kind):
            log_term("door", None, call.error)
    else:
        log_term("door", None, call.error)


def test_a_forbidden_renewal_is_no_hot_loop() -> None:
    world = World("s1:1")
    world.servers["s1:1"].on["K"] = "E K KEY forbidden"
    grant = world.hold(renews=True)
    world.run(31)
    assert not grant.held
    assert len(world.servers["s1:1"].received) <= 8


@pytest.mark.parametrize("op", ["H", "A"])
def test_the_error_has_the_text_of_a_limit_on_connections(op: str) -> None:
    world = World("s1:1")
    world.servers["s1:1"].on[op] = "E ? ? limit account shop has 2 connections"
    call = world.acquire()
    world.run(11)
    assert isinstance(call.error, stile.NoConnection)
    assert "account shop has 2 connections" in str(call.error)
