"""The release by key and token (SPEC.md 13.12)."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable
from typing import Any

import pytest
import sqlalchemy
from test_blocked_output import settle
from test_direct import lent, until
from test_fork import check, in_child
from test_resume import CLAIM, RELEASE, detached, resumed
from test_values import all_of, served
from world import World

import stile_lock as stile
from stile_lock._driver.driver import Driver
from stile_lock._machine.conn import Conn
from stile_lock._machine.release import TokenRelease
from stile_lock.testing import Server

REVOKED = "released by its key and token"
both_clients = pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])


# In virtual time


def release(world: World, token: int = 101, key: bytes = b"door") -> TokenRelease:
    call = TokenRelease(world.machine, key, token)
    call.notify = lambda: None
    call.begin(world.now)
    return call


def test_a_foreign_lock_takes_one_request_and_is_then_not_held() -> None:
    world, table, received = detached()
    first = release(world)
    world.ends(first, 0.01)
    assert (first.error, received, table.holders) == (None, ["R door 101"], {})
    second = release(world)
    world.ends(second, 0.01)
    assert type(second.error) is stile.NotHeld
    assert not second.error.may_have_happened


def test_the_own_lock_is_released_once_and_no_longer_renewed() -> None:
    world, table = served("s1:1")
    grant = world.hold(renews=True)
    received = world.servers["s1:1"].received
    received.clear()
    call = release(world)
    by_holder = world.release(grant)
    world.run(60)
    assert (call.done, call.error, received, table.holders) == (True, None, ["R door 101"], {})
    assert isinstance(by_holder.error, stile.LeaseLost)
    assert REVOKED in str(by_holder.error)
    assert not world.machine.has_outstanding(world.now)


def test_the_token_of_another_key_ends_no_lock() -> None:
    world, _ = served("s1:1")
    grant = world.hold()
    call = release(world, key=b"gate")
    world.ends(call, 0.01)
    assert type(call.error) is stile.NotHeld
    assert grant.held


@pytest.mark.parametrize("is_own", [False, True])
def test_not_held_after_a_lost_answer_is_success_only_for_the_own_lock(is_own: bool) -> None:
    world, table = served("s1:1", "s2:1")
    grant = world.hold()
    if not is_own:
        grant.detach()

    def die(server: Any, _: object) -> None:
        table.free("door")
        server.goes_down()
        for other in world.servers.values():
            table.serve(other)

    for server in world.servers.values():
        server.on["R"] = die
    call = release(world)
    world.ends(call, 1)
    if is_own:
        assert call.error is None
    else:
        assert type(call.error) is stile.NotHeld
        assert call.error.may_have_happened


@pytest.mark.parametrize("is_own", [False, True])
def test_an_undelivered_release_is_owed_only_if_its_lease_is_known(is_own: bool) -> None:
    world, table = served("s1:1")
    grant = world.hold()
    if not is_own:
        grant.detach()
    world.servers["s1:1"].goes_down()
    call = release(world)
    assert world.ends(call, 5.1) > 4.9
    assert isinstance(call.error, stile.Undelivered)
    world.servers["s1:1"].up = True
    world.run(5)
    assert ("door" in table.holders) != is_own


def test_a_try_that_is_made_next_gets_the_key() -> None:
    world, _, _ = detached()
    release(world)
    call = world.acquire(wait=0)
    world.ends(call, 0.1)
    assert call.grant


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_resumed_lock_is_released_in_its_three_steps(is_lost: bool) -> None:
    world, table, received = detached()
    grant = resumed(world)
    if is_lost:
        grant.end("in this test")
    received.clear()
    call = release(world)
    world.release(grant)
    world.run(1)
    assert (call.done, call.error, received) == (True, None, RELEASE)
    assert CLAIM not in table.holders


def test_a_call_for_several_keys_fails_if_one_is_released_meanwhile() -> None:
    world, table = served("s1:1")
    world.hold("b").detach()
    several = all_of(world, "a b", 0)
    world.run(0.1)
    call = release(world, table.holders["a"].token, b"a")
    world.run(0.1)
    assert (call.done, call.error) == (True, None)
    assert REVOKED in str(several.error)


@pytest.mark.parametrize("keep_is_lost", [False, True])
def test_a_grant_that_is_released_before_it_is_handed_out_is_replaced(keep_is_lost: bool) -> None:
    world, table = served("s1:1")
    server = world.servers["s1:1"]
    world.delay = lambda conn: 0.06
    acquire = world.acquire(lease=0.1)
    world.run(0.0615)
    assert acquire._unconfirmed
    world.delay = lambda conn: 0.001
    server.on["K"] = "K KEY 101 0.1"
    release(world)
    if keep_is_lost:
        acquire._unconfirmed.conn.fail("closed by the server", world.now)
    world.ends(acquire, 1)
    assert acquire.grant
    assert acquire.grant.held
    assert acquire.grant.token == table.holders["door"].token != 101


# With a real server


@both_clients
def test_a_permit_is_released_at_max_held(kind: Any) -> None:
    async def main() -> None:
        locks = kind(node.addresses, retry_for=60)
        first, second, third = [await settle(locks.acquire("door", share=3, lease=600)) for _ in range(3)]
        first.detach()
        await settle(locks.release("door", str(first.token)))
        await settle(locks.release(b"door", second.token))
        for lock in (first, second):
            with pytest.raises(stile.NotHeld):
                await settle(locks.release("door", lock.token))
        assert [lock.lost.is_set() for lock in (first, second, third)] == [False, True, False]
        holder = await settle(locks.holder("door"))
        assert (holder.token, holder.holders) == (third.token, 1)
        await settle(third.release())
        await settle(locks.close())

    with Server(flags=["--max-held=3"]) as node:
        asyncio.run(main())


@both_clients
def test_bad_arguments_send_nothing(stile_node: str, kind: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        for key, token in [("a b", 1), ("", 1), ("a", 0), ("a", -1), ("a", 1 << 64), ("a", "1\n"), ("a", "")]:
            with pytest.raises(ValueError, match="is not a"):
                await settle(locks.release(key, token))
        for arguments in [(7, 1), ("a", 1.0), ("a", True), ("a", None)]:
            with pytest.raises(TypeError):
                await settle(locks.release(*arguments))

    begun: list[object] = []
    monkeypatch.setattr(TokenRelease, "begin", lambda call, now: begun.append(call))
    locks = kind(stile_node)
    asyncio.run(main())
    locks._close()
    assert not begun


@both_clients
def test_the_holder_is_told_before_the_release_is_written(
    stile_node: str, kind: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        locks = kind(stile_node, retry_for=60, on_event=events.append)
        lock = await settle(locks.acquire("door"))
        write = Driver._write

        def note_write(driver: Driver, conn: Conn) -> None:
            if b"R door" in conn.out:
                order.append("written")
            write(driver, conn)

        lock._loss.also = lambda: order.append("told")
        monkeypatch.setattr(Driver, "_write", note_write)
        await settle(locks.release("door", lock.token))
        with pytest.raises(stile.LeaseLost, match=REVOKED):
            await settle(lock.release())
        await settle(locks.close())

    order: list[str] = []
    events: list[stile.Event] = []
    asyncio.run(main())
    assert order == ["told", "written"]
    assert [event.kind for event in events] == ["wait", "loss", "hold"]


def test_every_kind_of_block_ends_with_the_loss(node: Server) -> None:
    def work(lock: stile.Lock) -> None:
        locks.release(lock.key, lock.token)
        assert lock.lost.is_set()

    with stile.Client(node.addresses, retry_for=60) as locks:
        lent(locks)
        with pytest.raises(stile.LeaseLost, match=REVOKED):
            locks.run_if_free("door", work)
        with pytest.raises(stile.LeaseLost, match=f"not recorded.*{REVOKED}"):
            locks.run_once("door", 60, work)
        with pytest.raises(stile.LeaseLost, match=f"'gate'.*{REVOKED}"), locks.lock_all(["door", "gate"]) as both:
            locks.release("gate", both.tokens["gate"])
            assert (both.lost.is_set(), node.is_held("door"), node.is_held("gate")) == (True, True, False)
        until(lambda: not node.is_held("door"))


def test_a_leader_ends_its_term_and_leads_again(node: Server) -> None:
    def work(lock: stile.Lock) -> None:
        if terms:
            locks.close()
        else:
            locks.release("door", lock.token)
        terms.append(lock.lost.wait(60))

    terms: list[bool] = []
    with stile.Client(node.addresses, retry_for=60) as locks:
        locks.lead("door", work)
    assert terms == [True, True]


def test_an_asynchronous_block_is_cancelled_even_by_its_own_call(node: Server) -> None:
    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            with pytest.raises(stile.LeaseLost, match=REVOKED):
                async with locks.lock("door", lease=600) as lock:
                    await locks.release("door", lock.token)
                    await asyncio.sleep(60)
            until(lambda: not node.is_held("door"))

    asyncio.run(main())


def test_a_transaction_that_has_locked_the_key_twice_does_not_commit(node: Server) -> None:
    engine = sqlalchemy.create_engine("sqlite://")
    with stile.Client(node.addresses, retry_for=60) as locks, engine.connect() as db:
        with pytest.raises(stile.LeaseLost, match=REVOKED), db.begin():
            with locks.lock("door") as outer:
                outer.hold_until_commit(db)
            with contextlib.suppress(stile.LeaseLost), locks.lock("door") as inner:
                locks.release("door", inner.token)
        assert (outer.lost.is_set(), inner.lost.is_set(), node.is_held("door")) == (True, True, False)
    engine.dispose()


def test_a_release_finds_the_next_active_node(stile_test_cluster: Server) -> None:
    with stile.Client(stile_test_cluster.addresses, retry_for=60) as locks:
        own, foreign = locks.acquire("own", lease=600), locks.acquire("foreign", lease=600).detach()
        stile_test_cluster.failover()
        locks.release("own", own.token)
        locks.release(*foreign)
        assert (locks.holder("own"), locks.holder("foreign")) == (None, None)


def test_in_a_child_the_lock_of_the_parent_is_foreign(node: Server) -> None:
    def child() -> None:
        locks.release("door", lock.token)
        check(locks.holder("door") is None)

    with stile.Client(node.addresses, retry_for=60) as locks:
        lock = locks.acquire("door", lease=600)
        in_child(child)
        with pytest.raises(stile.LeaseLost):
            lock.release()


@pytest.mark.parametrize("where", ["finalizer", "hook"])
def test_in_a_thread_of_the_client_it_does_not_wait(node: Server, where: str, caplog: pytest.LogCaptureFixture) -> None:
    def release_twice(*_: object) -> None:
        locks.release(*passed)
        locks.release(*passed)
        returned.set()

    returned = threading.Event()
    with stile.Client(node.addresses, retry_for=60, on_event=lambda event: None) as locks:
        passed = locks.acquire("door", lease=600).detach()
        driver = locks._drive()
        run: Callable[[Any], None] = driver.post if where == "finalizer" else driver._events.put
        run(release_twice)
        assert returned.wait(60)
        until(lambda: any("does not hold the key" in message for message in caplog.messages))
        assert not node.is_held("door")


def test_a_closed_client_releases_its_outstanding_lock_and_then_ends(node: Server) -> None:
    locks = stile.Client(node.addresses, retry_for=60, free_after_exit=1)
    lock = locks.acquire("door", lease=600)
    locks.close()
    with pytest.raises(stile.Closed) as late:
        locks.release("door", lock.token)
    assert late.value.may_have_happened
    assert not node.is_held("door")
    until(lambda: lock._driver._gone)
    with pytest.raises(stile.Closed) as unsent:
        locks.release("door", lock.token)
    assert not unsent.value.may_have_happened
