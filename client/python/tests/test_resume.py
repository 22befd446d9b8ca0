"""One caller at a time resumes a lock (SPEC.md 13.22)."""

from __future__ import annotations

import asyncio
import dataclasses
import itertools
import json
import sys
import time
from collections.abc import Callable
from typing import Any

import pytest
import sqlalchemy
from table import Table
from test_direct import lent, until
from test_fork import check, in_child
from test_interrupts import Limit, handling, time_limit
from test_once import VECTORS
from test_values import begin, served
from world import World

import stile_lock as stile
from stile_lock._machine.claim import Resumed, claim_key
from stile_lock._machine.keep import Keep
from stile_lock._machine.resume import Resume
from stile_lock.testing import Server

CLAIM = "door#resumed-101"


@pytest.mark.parametrize("vector", json.loads((VECTORS / "claims.json").read_text()))
def test_the_key_of_a_claim(vector: dict[str, Any]) -> None:
    assert claim_key(vector["key"].encode(), int(vector["token"])) == vector["claim"].encode()


# In virtual time


def detached() -> tuple[World, Table, list[str]]:
    world, table = served("s1:1")
    world.hold(lease=600).detach()
    received = world.servers["s1:1"].received
    received.clear()
    return world, table, received


def resume(world: World, token: int = 101, on_lost: Callable[[], None] = lambda: None) -> Resume:
    return begin(world, Resume(world.machine, b"door", token, 30_000, False, on_lost))


def resumed(world: World, on_lost: Callable[[], None] = lambda: None) -> Resumed:
    call = resume(world, on_lost=on_lost)
    world.ends(call, 0.1)
    assert call.grant
    return call.grant


def for_the_lock(received: list[str]) -> list[str]:
    return [line for line in received if line.split()[1] == "door"]


def refuse(world: World, op: str, key: str) -> None:
    """Lets the server answer no-active to one op for one key."""
    on = world.servers["s1:1"].on
    serve: Any = on[op]
    on[op] = lambda server, fields: f"E {op} {key} no-active" if fields[1] == key else serve(server, fields)


def test_a_second_resume_fails_for_as_long_as_the_first_holds() -> None:
    world, table, received = detached()
    first = resumed(world)
    assert [line.split()[:4] for line in received] == [["A", CLAIM, "1", "30"], ["K", "door", "101", "30"]]
    world.run(601)
    received.clear()
    second = resume(world)
    assert world.ends(second, 1.1) >= 1
    assert isinstance(second.error, stile.AlreadyResumed)
    assert not for_the_lock(received)
    assert first.held
    assert sorted(table.holders) == ["door", CLAIM]


@pytest.mark.parametrize("broken", ["door", CLAIM])
def test_the_holder_learns_of_the_loss_before_its_keep_fails(broken: str) -> None:
    world, _, _ = detached()
    told: list[str] = []
    grant = resumed(world, lambda: told.append("lost"))

    def answer(_: object, fields: list[str]) -> str | None:
        if fields[1] == broken:
            return f"E K {broken} not-held"
        return " ".join(fields) if fields[1] == CLAIM else None

    world.servers["s1:1"].on["K"] = answer
    grant.begin(Keep(grant, 30_000, lambda: told.append("keep")), world.now)
    world.run(0.1)
    assert told == ["lost", "keep"]


@pytest.mark.parametrize("lease_ms", [30_000, 0])
def test_a_lost_first_keep_caps_the_counts_of_the_resumed_lock(lease_ms: int) -> None:
    world, table, _ = detached()
    server = world.servers["s1:1"]

    def lose(*_: object) -> None:
        table.serve(server)
        server.on["K"] = lambda _, fields: f"K {fields[1]} {fields[2]} {int(fields[3]) or 30}"
        server.asking.fail("closed by the server", world.now)

    server.on["K"] = lose
    call = begin(world, Resume(world.machine, b"door", 101, lease_ms, False, lambda: None))
    world.ends(call, 1)
    assert call.grant
    assert call.grant.expires == pytest.approx(world.now + 29.7, abs=0.01)
    world.run(1)
    sent = world.now
    world.ends(world.keep(call.grant, 600), 0.1)
    assert call.grant.expires == sent + 0.99 * 30


def test_the_release_of_a_lost_lock_spares_the_resumed_one() -> None:
    world, table = served("s1:1")
    lost = world.hold(lease=600)
    lost.end("it was held for longer than its max_hold")
    call = resume(world)
    world.ends(call, 1)
    release = world.release(lost)
    world.run(1)
    assert isinstance(release.error, stile.LeaseLost)
    assert call.grant
    assert call.grant.held
    assert table.holders["door"].token == 101
    assert not world.machine.lost


def test_the_resume_of_a_lock_that_the_client_holds_sends_nothing() -> None:
    world, _ = served("s1:1")
    grant = world.hold(lease=600)
    received = world.servers["s1:1"].received
    received.clear()
    call = resume(world)
    world.run(1)
    assert type(call.error) is stile.NotHeld
    assert "detach it first" in str(call.error)
    assert (received, grant.held) == ([], True)


@pytest.mark.parametrize("is_abandoned", [False, True])
def test_a_grant_that_arrives_during_its_resume_is_left_alone_or_lost(is_abandoned: bool) -> None:
    outcomes = set()
    for step in range(8):
        world, table = served("s1:1")
        server = world.servers["s1:1"]
        world.hold("other")
        server.on["A"] = None
        acquire = world.acquire(lease=600)
        world.run(0.01)
        conn = server.asking
        table.serve(server)
        table.holders["door"] = dataclasses.replace(table.holders["other"], token=7)
        table.set_lease("door", 600)
        call = resume(world, token=7)
        world.run(step * 0.0005)
        conn.received(b"A door 7 600\n", world.now)
        if is_abandoned:
            call.give_up(stile.Closed, "the caller gave up", world.now)
        world.run(1)
        assert acquire.grant
        assert type(call.error) is (stile.Closed if is_abandoned else stile.NotHeld)
        assert acquire.grant.held == ("K door 7 30" not in server.received), step
        assert sorted(table.holders) == ["door", "other"]
        outcomes.add(acquire.grant.held)
    assert outcomes == {False, True}


def test_a_lock_that_is_gone_leaves_no_claim() -> None:
    world, table, _ = detached()
    call = resume(world, token=7)
    world.run(0.1)
    assert type(call.error) is stile.NotHeld
    assert list(table.holders) == ["door"]


@pytest.mark.parametrize(("retry_for", "seconds"), [(None, 5), (20, 20)])
def test_a_wait_that_no_server_has_served_is_not_already_resumed(retry_for: float | None, seconds: float) -> None:
    world = World("s1:1", retry_for=retry_for)
    world.servers["s1:1"].on["A"] = "E A KEY no-active"
    call = resume(world)
    assert world.ends(call, seconds + 1.3) >= seconds
    assert isinstance(call.error, stile.NoActive)


def test_a_resume_that_reaches_no_server_says_so() -> None:
    world = World("s1:1", retry_for=20)
    world.servers["s1:1"].goes_down()
    call = resume(world)
    assert world.ends(call, 21.3) >= 20
    assert isinstance(call.error, stile.NoConnection)


def test_a_resume_that_is_given_up_leaves_the_lock_and_no_claim() -> None:
    for step in range(12):
        world, table, _ = detached()
        call = resume(world)
        world.run(step * 0.0005)
        call.give_up(stile.Closed, "the caller gave up", world.now)
        world.run(0.1)
        assert (list(table.holders), world.machine.grants) == (["door"], {}), step
    assert call.grant, "the steps have reached the end of the call"


def test_the_claim_gets_the_new_lease_before_the_keep_ends() -> None:
    world, table, _ = detached()
    grant = resumed(world)
    left: list[int] = []
    keep = Keep(grant, 3_000_000, lambda: left.append(round(grant.claim.expires - world.now)))
    grant.begin(keep, world.now)
    world.run(0.1)
    assert (keep.error, left) == (None, [2970])
    world.run(2500)
    assert all(holder.ends - world.now > 2000 for holder in table.holders.values())


@pytest.mark.parametrize("outage", [1, 7])
def test_the_claim_is_released_after_the_answer_to_the_release(outage: float) -> None:
    world, table, _ = detached()
    grant = resumed(world)
    refuse(world, "R", "door")
    world.release(grant)
    world.run(outage)
    assert sorted(table.holders) == ["door", CLAIM]
    table.serve(world.servers["s1:1"])
    world.run(3.1)
    assert not table.holders


@pytest.mark.parametrize("lacks_value", [False, True])
def test_no_copy_of_a_release_is_sent_after_the_end_of_the_claim(lacks_value: bool) -> None:
    world, _, received = detached()
    grant = resumed(world)
    refuse(world, "K", CLAIM)
    refuse(world, "R", "door")
    if lacks_value:
        world.servers["s1:1"].on["F"] = "E F KEY unknown-op"
    else:
        refuse(world, "F", CLAIM)
    world.run(29)
    world.release(grant)
    world.run(1)
    assert ("R door 101" in received) == lacks_value
    received.clear()
    world.run(60)
    assert not received


RELEASE = [f"F {CLAIM} 102 60 =released", "R door 101", f"R {CLAIM} 102"]


@pytest.mark.parametrize("outage", [0, 1, 7])
def test_the_claim_is_a_record_before_the_lock_is_released(outage: float) -> None:
    world, table, received = detached()
    grant = resumed(world)
    assert not grant.may_hurry(world.now)
    received.clear()
    refuse(world, "F", CLAIM)
    delivery = world.release(grant)
    assert list(world.machine.hurried) == [b"door"], "closing the client waits for it"
    world.run(outage)
    assert not for_the_lock(received)
    table.serve(world.servers["s1:1"])
    world.run(3.1)
    assert list(dict.fromkeys(received)) == RELEASE
    assert received[-3:] == RELEASE
    assert not table.holders
    assert isinstance(delivery.error, stile.Undelivered) if outage > 5 else delivery.error is None


def test_the_claim_outlasts_a_lock_whose_release_is_not_answered() -> None:
    world, table, _ = detached()
    grant = resumed(world)
    world.servers["s1:1"].on["R"] = None
    world.release(grant)
    world.run(59)
    assert list(table.holders) == [CLAIM]


def test_a_claim_that_is_gone_ends_the_release_as_a_loss() -> None:
    world, table, received = detached()
    grant = resumed(world)
    table.free(CLAIM)
    received.clear()
    delivery = world.release(grant)
    world.run(60)
    assert isinstance(delivery.error, stile.LeaseLost)
    assert received == RELEASE[:1]


def test_a_lost_copy_of_the_record_is_no_copy_of_the_release() -> None:
    world, table, _ = detached()
    server = world.servers["s1:1"]
    grant = resumed(world)
    table.free("door")
    server.on["F"] = None
    delivery = world.release(grant)
    world.run(0.01)
    table.serve(server)
    server.hangs_up()
    world.ends(delivery, 4)
    assert isinstance(delivery.error, stile.LeaseLost)
    assert not delivery.error.may_have_happened


def test_a_server_without_values_gets_no_record() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.profiles = "core,keep,ping,hello,resume"
    Table(world)
    world.hold().detach()
    world.release(resumed(world))
    world.run(0.1)
    assert server.received[3:] == RELEASE[1:]


@pytest.mark.parametrize("how", ["detach", "close"])
def test_the_claim_is_released_at_once_if_the_lock_stays_held(how: str) -> None:
    world, table, received = detached()
    grant = resumed(world)
    received.clear()
    grant.pass_on(world.now) if how == "detach" else world.machine.begin_close(world.now)
    assert list(world.machine.hurried) == [CLAIM.encode()]
    world.release(grant)
    world.run(20)
    assert (received, list(table.holders), world.logs) == ([f"R {CLAIM} 102"], ["door"], [])


@pytest.mark.parametrize("how", ["broken", "not renewed"])
def test_a_lost_claim_is_a_lost_lock_for_which_nothing_is_sent(how: str) -> None:
    world, table, received = detached()
    lost: list[float] = []
    grant = resumed(world, lambda: lost.append(world.now))
    table.free(CLAIM) if how == "broken" else refuse(world, "K", CLAIM)
    while grant.claim.held:
        world.run(0.01)
    assert len(lost) == 1
    assert "claim" in grant.why
    received.clear()
    delivery, keep = world.release(grant), world.keep(grant, 30)
    world.run(60)
    assert not for_the_lock(received)
    assert isinstance(delivery.error, stile.LeaseLost)
    assert isinstance(keep.error, stile.LeaseLost)


def test_the_claim_of_a_lost_lock_is_left_to_its_lease() -> None:
    world, table, received = detached()
    grant = resumed(world)
    refuse(world, "K", "door")
    while grant.held:
        world.run(0.01)
    received.clear()
    assert CLAIM in table.holders
    world.run(31)
    assert (received, table.holders) == ([], {})


# With a real server


def claim_of(lock: stile.Lock | stile.AsyncLock) -> str:
    return f"{lock.key!s}#resumed-{lock.token}"


@pytest.mark.parametrize("fast", [False, True])
def test_the_direct_path_leaves_a_resumed_lock_to_the_machine(node: Server, fast: bool) -> None:
    with stile.Client(node.addresses, retry_for=60, fast_release=fast) as locks:
        with locks.resume(*locks.acquire("door", lease=600).detach(), lease=600) as lock:
            lent(locks)
        until(lambda: not (node.is_held("door") or node.is_held(claim_of(lock))))


def test_closing_the_client_completes_a_release_that_nobody_awaits(
    node: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stile_lock._driver.driver.FLUSH_WITHIN", 30)  # for a slow machine
    with stile.Client(node.addresses, retry_for=60) as locks:
        lock = locks.resume(*locks.acquire("door", lease=600).detach(), lease=600)
        lock._release_later()
    assert (node.is_held("door"), node.is_held(claim_of(lock))) == (False, False)


def test_the_release_of_a_detached_lock_sends_nothing(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks, locks.lock("door", lease=600) as lock:
        lock.detach()
        lock.release()
    assert node.is_held("door")


def test_held_and_expires_count_the_claim(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        lock = locks.resume(*locks.acquire("door").detach())
        lock.keep(600)
        assert lock.expires > time.monotonic() + 500
        assert lock._grant.claim
        lock._grant.claim.expires = ended = time.monotonic()  # as if the client's thread had not run since
        assert (lock.held, lock.expires) == (False, ended)


def test_a_lost_claim_cancels_an_asynchronous_block(node: Server) -> None:
    events: list[stile.Event] = []

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60, on_event=events.append) as locks:
            passed = (await locks.acquire("door")).detach()
            with pytest.raises(stile.LeaseLost, match="another caller may have resumed it"):
                async with await locks.resume(*passed) as lock:
                    node.break_lock(claim_of(lock))
                    await lock.keep()
            assert lock.lost.is_set()

    asyncio.run(main())
    assert node.is_held("door")
    assert sorted(f"{e.kind} {e.key!s}" for e in events) == ["hold door", "hold door", "loss door", "wait door"]


def test_a_resumed_lock_and_its_claim_last_until_the_commit(node: Server) -> None:
    engine = sqlalchemy.create_engine("sqlite://")
    with stile.Client(node.addresses, retry_for=60) as locks, engine.connect() as db:
        with db.begin():
            with locks.resume(*locks.acquire("door", lease=600).detach(), lease=600) as lock:
                lock.hold_until_commit(db)
            assert (node.is_held("door"), node.is_held(claim_of(lock))) == (True, True)
        until(lambda: not (node.is_held("door") or node.is_held(claim_of(lock))))

        with pytest.raises(stile.LeaseLost, match="claim"), db.begin():
            with locks.resume(*locks.acquire("door").detach()) as lock:
                lock.hold_until_commit(db)
            node.break_lock(claim_of(lock))
            with pytest.raises(stile.LeaseLost):
                lock.keep()
    engine.dispose()


def test_a_child_leaves_the_claim_to_its_parent(node: Server) -> None:
    def child() -> None:
        check(not lock.held)
        with pytest.raises(stile.LeaseLost):
            lock.detach()
        locks.close()

    with stile.Client(node.addresses, retry_for=60) as locks, locks.resume(*locks.acquire("door").detach()) as lock:
        in_child(child)
        assert node.is_held(claim_of(lock))


@pytest.mark.parametrize("asynchronous", [False, True])
def test_a_worker_may_end_right_after_its_detach(node: Server, asynchronous: bool) -> None:
    """The workers of multiprocessing and RQ end with os._exit, which runs no exit handler."""

    async def resume_in_a_task() -> stile.AsyncLock:
        return await stile.AsyncClient(node.addresses, retry_for=60).resume(*passed, lease=600)

    def child() -> None:
        lock = asyncio.run(resume_in_a_task()) if asynchronous else locks.resume(*passed, lease=600)
        lock._driver.post(lambda machine, now: time.sleep(0.05))  # the client's thread is late
        lock.detach()

    with stile.Client(node.addresses, retry_for=60) as locks:
        passed = locks.acquire("door", lease=600).detach()
        in_child(child)
        locks.resume(*passed).release()


def test_a_finalizer_in_the_clients_thread_releases_both(node: Server) -> None:
    def rows() -> Any:
        with locks.resume(*passed, lease=600):
            yield

    with stile.Client(node.addresses, retry_for=60) as locks:
        passed = locks.acquire("door", lease=600).detach()
        abandoned = [rows()]
        next(abandoned[0])
        locks._drive().post(lambda machine, now: abandoned.clear())
        until(lambda: not (node.is_held("door") or node.is_held(f"door#resumed-{passed.token}")))


@pytest.mark.usefixtures("no_collector")
def test_a_time_limit_at_the_end_of_the_block_releases_both(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks, handling(time_limit):
        for number in itertools.count():
            limit = Limit(number)
            try:
                with locks.resume(*locks.acquire("door", lease=600).detach(), lease=600) as lock:
                    limit.start()
            except TimeoutError:
                assert limit.hit
            finally:
                sys.setprofile(None)
            locks.acquire_all(["door", claim_of(lock)], wait=30).release()
            if not limit.hit:
                break
    assert number > 5
