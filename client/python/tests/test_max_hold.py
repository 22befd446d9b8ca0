"""A limit on how long a lock is held (SPEC.md 13.28)."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable
from typing import Any

import pytest
from world import World

import stile_lock as stile


@pytest.mark.parametrize("cause", ["max_hold", "late keep", "not-held"])
def test_only_the_user_releases_the_lost_lock(cause: str) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    call = world.acquire(renews=True)
    call.max_hold = 15
    server.on["K"] = {"max_hold": "K door 101 30", "late keep": None, "not-held": "E K door not-held"}[cause]
    world.run(14.9)
    assert call.grant
    assert call.grant.held == (cause != "not-held")
    world.run(0.2)
    assert not call.grant.held
    assert ("max_hold of 15 s" in "".join(world.logs)) == (cause != "not-held")
    if cause == "late keep":
        world.sends(server, call.grant.conn, "K door 101 30")
    world.run(10)
    assert server.received[1:] == ["K door 101 30"]
    world.release(call.grant)
    world.run(1)
    assert server.received[2:] == ["R door 101"]


@pytest.mark.parametrize(("leads", "told_after"), [(False, 60), (True, 49.87)])
def test_the_limit_of_an_account_is_reported_in_time(leads: bool, told_after: float) -> None:
    world = World("s1:1")
    server, began = world.servers["s1:1"], world.now
    server.on["K"] = lambda *_: f"K door 101 {min(30, began + 60 - world.now):.3f}"
    told: list[float] = []
    world.acquire(renews=True, leads=leads, on_lost=lambda: told.append(world.now - began))
    world.run(70)
    assert told == [pytest.approx(told_after, abs=0.1)]
    assert len(server.received) < 20


def enter(block: Any, work: Callable[[Any], None]) -> None:
    with block as lock:
        work(lock)


FORMS: dict[str, Callable[..., object]] = {
    "lock": lambda locks, work, **options: enter(locks.lock("door", **options), work),
    "lock_all": lambda locks, work, **options: enter(locks.lock_all(["door", "gate"], **options), work),
    "locked": lambda locks, work, **options: locks.locked("door", **options)(lambda: work(locks.current_lock()))(),
    "run_if_free": lambda locks, work, **options: locks.run_if_free("door", work, wait=60, **options),
    "once": lambda locks, work, **options: locks.run_once("door", 60, work, **options),
    "resume": lambda locks, work, **options: enter(
        locks.resume(*locks.acquire("door", max_hold=math.inf).detach(), **options), work
    ),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(("default", "own"), [(0.05, None), (600, 0.05)])
def test_every_form_has_the_limit(stile_node: str, form: str, default: float, own: float | None) -> None:
    locks = stile.Client(stile_node, max_hold=default, retry_for=60)
    with locks, pytest.raises(stile.LeaseLost, match=r"max_hold of 0\.05 s"):
        FORMS[form](locks, lambda lock: lock.lost.wait(30), max_hold=own)


def test_a_task_is_cancelled_and_its_key_passes_on(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            await locks.holder("door")  # the next call can use the direct path
            with pytest.raises(stile.LeaseLost, match="max_hold"):
                async with locks.lock("door", lease=600, max_hold=0.5):
                    await asyncio.sleep(30)
            await locks.acquire("door", wait=30)

    asyncio.run(main())


def test_a_leader_has_only_its_own_limit(stile_node: str) -> None:
    class Stop(BaseException):
        pass

    lost: list[bool] = []

    def lead(within: float, max_hold: float | None) -> None:
        def work(lock: stile.Lock) -> None:
            lost.append(lock.lost.wait(within))
            raise Stop

        with contextlib.suppress(Stop):
            locks.lead("door", work, max_hold=max_hold)

    with stile.Client(stile_node, max_hold=0.05, retry_for=60) as locks:
        lead(0.2, None)
        lead(30, 0.2)
    assert lost == [False, True]


@pytest.mark.parametrize("options", [{"max_hold": 0}, {"max_hold": "1m"}, {"free_after_exit": True}])
def test_invalid_options(stile_node: str, options: dict[str, Any]) -> None:
    with pytest.raises((ValueError, TypeError), match=next(iter(options)) + " is "):
        stile.Client(stile_node, **options)
