"""A call that fails at any point leaves no request and no lock behind (SPEC.md 13.6)."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import sys
from collections.abc import Callable
from typing import Any

import pytest
from sqlalchemy.orm import Session
from test_direct import until
from test_interrupts import Limit, handling, limits, time_limit

import stile_lock as stile
from stile_lock import _aio
from stile_lock.testing import Server


class Reached(BaseException):
    """Ends a call whose work has begun."""


def work(lock: object = None) -> None:
    sys.setprofile(None)
    raise Reached


async def asynchronous_work(lock: object = None) -> None:
    work()


CALLS: dict[str, Callable[[Any, Any], Any]] = {
    "acquire": lambda locks, work: locks.acquire("door"),
    "acquire_all": lambda locks, work: locks.acquire_all(["door", "gate"]),
    "locked": lambda locks, work: locks.locked("door")(work)(),
    "run_if_free": lambda locks, work: locks.run_if_free("door", work, wait=15),
    "run_once": lambda locks, work: locks.run_once("door", 60, work),
    "lead": lambda locks, work: locks.lead("door", work),
}


@pytest.mark.usefixtures("no_collector")
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
@pytest.mark.parametrize("form", CALLS)
def test_a_time_limit_before_the_work(node: Server, monkeypatch: pytest.MonkeyPatch, kind: Any, form: str) -> None:
    monkeypatch.setattr("stile_lock._driver.driver.may_poll", lambda: False)  # a loan would shift the points
    monkeypatch.setattr("stile_lock._base.LEAD_PAUSE_MIN", 0.001)
    kept: list[BaseException] = []  # an error tracker keeps the traceback, and with it the lock

    def in_a_thread(limit: Limit) -> None:
        limit.start()
        lock = CALLS[form](locks, work)
        sys.setprofile(None)
        lock.release()

    async def in_a_task(limit: Limit) -> None:
        limit.start()
        lock = await CALLS[form](locks, asynchronous_work)
        sys.setprofile(None)
        await lock.release()

    locks = kind(node.addresses, retry_for=60, on_event=lambda event: None)
    with stile.Client(node.addresses, retry_for=60) as rival, handling(time_limit), asyncio.Runner() as runner:
        for limit in limits("_report"):
            try:
                context = contextvars.Context()  # the scopes of earlier locks would shift the points
                if kind is stile.Client:
                    context.run(in_a_thread, limit)
                else:
                    runner.run(in_a_task(limit), context=context)
            except (TimeoutError, Reached) as error:
                kept.append(error)
            finally:
                sys.setprofile(None)
            try:
                rival.acquire_all(["door", "gate"], wait=15).release()
            except stile.NotGranted:
                pytest.fail(f"a signal in {limit.hit} has left the lock behind")
    locks._close()


@pytest.mark.usefixtures("no_collector")
@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
def test_a_time_limit_while_a_transaction_adds_keys(node: Server, monkeypatch: pytest.MonkeyPatch, kind: Any) -> None:
    monkeypatch.setattr("stile_lock._driver.driver.may_poll", lambda: False)  # a loan would shift the points
    kept: list[BaseException] = []

    async def add_keys(limit: Limit) -> None:
        with Session() as session, session.begin():
            outer = await settle(locks.acquire("door", wait=15))
            outer.hold_until_commit(session)
            try:
                limit.start()
                both = locks.acquire_all(["door", "gate"], wait=15)
                both = both if kind is stile.Client else await both
                sys.setprofile(None)
                await settle(both.release())
            except TimeoutError as error:
                kept.append(error)
            finally:
                sys.setprofile(None)
            await settle(outer.release())

    locks = kind(node.addresses, retry_for=60)
    settle: Any = _aio.settle
    with handling(time_limit), asyncio.Runner() as runner:
        for limit in limits("_reenter", "_release_later"):
            runner.run(add_keys(limit))
    locks._close()


def enter(locks: stile.Client, work: Callable[[], None]) -> None:
    with locks.acquire("door"):
        work()


async def enter_in_a_task(locks: stile.AsyncClient, work: Callable[[], Any]) -> None:
    async with await locks.acquire("door"):
        await work()


@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
@pytest.mark.parametrize("form", ["with", "locked", "run_if_free", "run_once", "lead"])
def test_a_lock_that_is_lost_before_the_work_is_released(node: Server, kind: Any, form: str) -> None:
    def close_at_the_grant(event: stile.Event) -> None:
        if event.kind == "wait":
            driver = locks._stop()
            driver.post(lambda machine, now: machine.begin_close(now))
            until(lambda: driver.machine.lost)

    locks = kind(node.addresses, retry_for=60, on_event=close_at_the_grant)
    call: Any = CALLS.get(form, enter if kind is stile.Client else enter_in_a_task)
    with contextlib.suppress(stile.LeaseLost):
        if kind is stile.Client:
            call(locks, work)
        else:
            asyncio.run(call(locks, asynchronous_work))
    with stile.Client(node.addresses, retry_for=60) as rival:
        rival.acquire("door", wait=15).release()
    locks._close()


def test_a_block_that_never_began_is_not_said_to_have_ended(node: Server, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        lock = locks.acquire("door", max_hold=0.01)
        assert lock.lost.wait(15)
        with pytest.raises(stile.LeaseLost), lock:
            pytest.fail("the block has begun")
    assert "before its block: " in caplog.text
    assert "after the end of its block" not in caplog.text
