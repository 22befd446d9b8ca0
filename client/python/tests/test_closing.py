"""A client that is closed while work runs under its locks (SPEC.md 13.31). test_shutdowns.py has real processes."""

from __future__ import annotations

import asyncio
import contextlib
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy
from sqlalchemy import orm
from test_client import certificate
from test_direct import until
from test_lifeline import Tied
from test_resume import CLAIM, RELEASE, detached, resume, resumed
from test_values import served
from world import World

import stile_lock as stile
from stile_lock._machine.record import Finish
from stile_lock.testing import Server

# In virtual time


def test_closing_sends_nothing_and_the_lock_is_outstanding_until_its_count_ends() -> None:
    world = World("s1:1")
    lost: list[float] = []
    world.acquire(renews=True, on_lost=lambda: lost.append(world.now))
    world.run(1)
    world.machine.begin_close(world.now)
    world.run(28)
    assert lost == [1001]
    assert world.machine.has_outstanding(world.now)
    world.run(1)
    assert not world.machine.has_outstanding(world.now)
    assert len(world.servers["s1:1"].received) == 1


@pytest.mark.parametrize("lost_before", [False, True])
def test_a_lock_is_outstanding_until_its_release_is_answered(lost_before: bool) -> None:
    world = World("s1:1")
    server, grant = world.servers["s1:1"], world.hold()
    if lost_before:
        grant.end("as by max_hold")
    world.machine.begin_close(world.now)
    server.goes_down()
    world.run(1)
    assert world.machine.has_outstanding(world.now)
    world.release(grant)
    world.run(8)
    assert world.machine.has_outstanding(world.now)
    server.up = True
    world.run(4)
    assert server.received[1:] == ["R door 101"]
    assert not world.machine.has_outstanding(world.now)


def test_a_lock_without_a_handle_is_outstanding_only_for_the_lifelines() -> None:
    for world in (World("s1:1"), Tied()):
        world.hold().dropped = True
        world.machine.begin_close(world.now)
        assert world.machine.has_outstanding(world.now) == isinstance(world, Tied)


def test_a_record_that_is_on_its_way_is_still_sent() -> None:
    world, table = served("s1:1")
    server, grant = world.servers["s1:1"], world.hold()
    server.goes_down()
    world.run(0.1)
    record = Finish(grant, world.now + 600, b"done")
    grant.leave(record, world.now)
    world.machine.begin_close(world.now)
    assert world.machine.has_outstanding(world.now)
    server.up = True
    world.ends(record, 1)
    assert record.error is None
    assert [line[0] for line in server.received] == ["A", "F"]
    assert list(table.holders) == ["door"]
    assert not world.machine.has_outstanding(world.now)


def test_a_job_that_ends_as_the_client_closes_releases_its_key() -> None:
    world, table = served("s1:1")
    grant = world.hold()
    record = Finish(grant, world.now + 600, b"done")
    world.machine.begin_close(world.now)
    grant.leave(record, world.now)
    world.run(1)
    assert isinstance(record.error, stile.LeaseLost)
    assert not table.holders


def test_a_resumed_lock_in_a_block_keeps_its_claim() -> None:
    world, table, received = detached()
    grant = resumed(world)
    grant.in_block = True
    received.clear()
    world.machine.begin_close(world.now)
    world.run(20)
    assert (received, set(table.holders)) == ([], {"door", CLAIM})
    world.release(grant)
    world.run(1)
    assert (received, table.holders) == (RELEASE, {})
    assert not world.machine.has_outstanding(world.now)


@pytest.mark.parametrize("how", ["close", "the caller gives up"])
def test_a_resumed_lock_that_the_client_detaches_is_untied(how: str) -> None:
    world = Tied()
    world.hold().detach()
    call = resume(world)
    world.ends(call, 1)
    link = world.links[0]
    assert link.armed
    if how == "close":
        world.machine.begin_close(world.now)
    else:
        call.give_up(stile.Closed, how, world.now)
    assert not link.armed, "before the release of the claim is written"
    world.run(0.1)
    assert link.sent.endswith(b"\nU door 101\n")
    assert world.machine.flushing
    world.say("U door 101")
    assert link.armed
    assert not world.machine.flushing
    assert not world.machine.has_outstanding(world.now)


# With a server


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """The end of a block waits 1 second for its release, which a busy machine may exceed."""
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 60.0)
    monkeypatch.setattr("stile_lock._aio.RELEASE_WAIT", 60.0)


def in_block(block: Any, work: Callable[[Any], object]) -> None:
    with block as lock:
        work(lock)


def with_release(lock: stile.Lock, work: Callable[[Any], object]) -> None:
    work(lock)
    lock.release()


FORMS: dict[str, Callable[[Any, Any], Any]] = {
    "locked": lambda locks, work: locks.locked("door")(work)(None),
    "run_if_free": lambda locks, work: locks.run_if_free("door", work),
    "once": lambda locks, work: locks.run_once("door", 3600, work),
}
BLOCKING_FORMS = FORMS | {
    "lock": lambda locks, work: in_block(locks.lock("door"), work),
    "lock_all": lambda locks, work: in_block(locks.lock_all(["bell", "door"]), work),
    "resume": lambda locks, work: in_block(locks.resume(*locks.acquire("door").detach()), work),
    "release": lambda locks, work: with_release(locks.acquire("door"), work),
}


@contextlib.contextmanager
def held_to_the_end(node: Server, locks: Any) -> Iterator[None]:
    """Encloses a form whose work closes the client."""
    driver = locks._drive()
    with pytest.raises(stile.LeaseLost, match="the client was closed"):
        yield
    assert not node.is_held("door"), "the form has waited for its release"
    until(lambda: driver._gone)


@pytest.mark.parametrize("fast_release", [False, True])
def test_each_form_releases_after_close(node: Server, fast_release: bool) -> None:
    def work(_: object) -> None:
        locks.close()
        assert node.is_held("door")
        with pytest.raises(stile.Closed):
            locks.acquire("gate")

    for form in BLOCKING_FORMS.values():
        locks = stile.Client(node.addresses, retry_for=60, fast_release=fast_release)
        with held_to_the_end(node, locks):
            form(locks, work)
    assert not node.is_held("bell")


def test_each_form_of_asyncio_releases_after_close(node: Server) -> None:
    async def work(_: object) -> None:
        closing.append(asyncio.create_task(locks.close()))
        try:
            await asyncio.sleep(60)
        finally:
            await closing[-1]
            assert node.is_held("door")

    async def in_async_block(block: Any) -> None:
        async with block as lock:
            await work(lock)

    async def resumed_block() -> None:
        lock = await locks.acquire("door")
        await in_async_block(await locks.resume(*lock.detach()))

    closing: list[asyncio.Task[None]] = []
    forms: list[Callable[[Any, Any], Any]] = [
        *FORMS.values(),
        lambda locks, work: in_async_block(locks.lock("door")),
        lambda locks, work: in_async_block(locks.lock_all(["bell", "door"])),
        lambda locks, work: resumed_block(),
    ]
    for form in forms:
        locks = stile.AsyncClient(node.addresses, retry_for=60)
        with held_to_the_end(node, locks):
            asyncio.run(form(locks, work))


def test_a_leader_that_stops_late_still_releases(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    def work(lock: stile.Lock) -> None:
        closer = threading.Thread(target=locks.close)
        closer.start()
        closer.join()
        seen.append((lock.held, node.is_held("door")))

    monkeypatch.setattr("stile_lock._driver.driver.RESIGN_WITHIN", 0.01)
    seen: list[tuple[bool, bool]] = []
    locks = stile.Client(node.addresses, retry_for=60)
    locks.lead("door", work)
    assert seen == [(False, True)]
    assert not node.is_held("door")


def test_a_transaction_and_a_future_release_after_close(node: Server) -> None:
    future: Future[None] = Future()
    with stile.Client(node.addresses, retry_for=60) as locks, orm.Session(sqlalchemy.create_engine("sqlite://")) as db:
        db.begin()
        lock = locks.resume(*locks.acquire("door").detach())
        lock.hold_until_commit(db)
        locks.locked("gate")(lambda: future)()
        locks.close()
        with pytest.raises(stile.LeaseLost):
            lock.release()
        with pytest.raises(stile.LeaseLost):
            db.commit()
        assert [node.is_held(key) for key in ("door", "gate")] == [True, True]
        db.rollback()
        future.set_result(None)
        assert [node.is_held(key) for key in ("door", "gate")] == [False, False]


def test_a_closed_client_keeps_nothing_without_an_outstanding_lock(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60, free_after_exit=1) as locks:
        driver = locks._drive()
        locks.acquire("gate").release()
    until(lambda: driver._gone)

    with stile.Client(stile_node, retry_for=60, free_after_exit=1) as locks:
        driver = locks._drive()
        lock = locks.acquire("door", lease=0.5)
    until(lambda: driver._gone)
    assert time.monotonic() >= lock.expires
    assert driver._lifeline_sockets
    assert not driver._sockets
    assert not driver._lifeline_sockets.open
    with pytest.raises(stile.LeaseLost):
        lock.release()


def test_the_end_of_a_tls_connection_is_no_malformed_answer(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """The server's last record happens to contain a line break about once in 14 times."""
    cert, key = certificate(tmp_path)
    context = ssl.create_default_context(cafile=cert)
    with Server(flags=[f"--tls-cert={cert}", f"--tls-key={key}"]) as server:
        for _ in range(100):
            with stile.Client(server.addresses, tls=context, retry_for=60) as locks:
                locks.acquire("door").release()
    assert "connection reset" not in caplog.text
