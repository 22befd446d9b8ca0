"""With the default wait, once does not take a dead holder for a running job (SPEC.md 13.23)."""

from __future__ import annotations

import asyncio
from datetime import UTC
from typing import Any

import pytest
from table import Table
from test_once import OFFSET
from world import World

import stile_lock as stile
from stile_lock._machine.once import OnceCall
from stile_lock.testing import Server


def behind_a_holder(lease: float, renews: bool = False) -> tuple[World, Table]:
    world = World("s1:1")
    table = Table(world)
    world.hold("job", lease=lease, renews=renews)
    return world, table


def outcome(world: World, period: float = 3600, is_default: bool = True, share: int = 1) -> tuple[str, float]:
    """Returns the status of a call, and its seconds."""
    call = OnceCall(world.machine, b"job", period, UTC, 5, 30_000, share, OFFSET, None)
    call.needs_sign_of_life = is_default
    began, ended = world.now, []
    call.notify = lambda: ended.append(world.now)
    world.machine.begin(call, world.now)
    world.run(70)
    assert call.error is None
    return call.result.status, round(ended[0] - began, 1)


def test_the_job_runs_when_the_lease_of_a_dead_holder_ends() -> None:
    world, _ = behind_a_holder(30)
    assert outcome(world) == ("ran", 30)
    assert world.logs == [], "an extra wait is no long wait"


@pytest.mark.parametrize(("lease", "busy_after"), [(3, 5), (30, 10)])
def test_a_renewal_is_a_sign_of_life(lease: float, busy_after: float) -> None:
    world, _ = behind_a_holder(lease, renews=True)
    assert outcome(world) == ("busy", busy_after)


def test_another_holder_is_a_sign_of_life() -> None:
    world, _ = behind_a_holder(7.5)
    world.acquire("job", lease=0.9)
    assert outcome(world) == ("busy", 8)


def test_a_short_outage_is_no_sign_of_life() -> None:
    world, table = behind_a_holder(30)
    world.later(6, lambda: table.set_lease("job", 24 + 7))
    assert outcome(world) == ("ran", 37)


def test_a_slow_answer_is_no_sign_of_life() -> None:
    world, _ = behind_a_holder(8)
    world.later(4, lambda: setattr(world, "delay", lambda conn: 0.9))
    assert outcome(world)[0] == "ran"


@pytest.mark.parametrize(("period", "busy_after"), [(3600, 60), (25, 12.5), (8, 4)])
def test_the_extra_waits_end(period: float, busy_after: float) -> None:
    world, _ = behind_a_holder(600)
    assert outcome(world, period) == ("busy", busy_after)


def test_an_explicit_wait_and_a_job_without_a_record_make_no_extra_wait() -> None:
    assert outcome(behind_a_holder(30)[0], is_default=False) == ("busy", 5)
    assert outcome(behind_a_holder(30)[0], share=2) == ("busy", 5)


@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
def test_an_explicit_wait_of_five_seconds_is_not_the_default(
    kind: Any, node: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    def shorten(call: OnceCall, *arguments: Any) -> None:
        init(call, *arguments)
        assert call._wait == 5
        call._wait = 0

    async def status(**options: float) -> object:
        result = locks.run_once("job", 3600, lambda lock: None, **options)
        return (await result if kind is stile.AsyncClient else result).status

    init = OnceCall.__init__
    monkeypatch.setattr(OnceCall, "__init__", shorten)
    locks = kind(node.addresses, retry_for=60)
    with stile.Client(node.addresses, retry_for=60) as dead:
        lock = dead.acquire("job", lease=100, renew=False)
        assert asyncio.run(status(wait=5.0)) == "busy"
        lock.keep(0.5)
        assert asyncio.run(status()) == "ran"
    locks._close()
