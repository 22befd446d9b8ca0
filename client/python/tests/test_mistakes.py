"""Messages that point to a wrong unit, port or Python (SPEC.md 13.33)."""

from __future__ import annotations

import asyncio
import logging
import runpy
import sys
import time
from pathlib import Path

import pytest
from test_direct import until
from world import World

import stile_lock as stile


def shortened(messages: list[str]) -> list[str]:
    return [message for message in messages if "shortened the lease" in message]


def test_a_shortened_lease_is_logged_once(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    async def acquire() -> None:
        async with stile.AsyncClient(stile_node, retry_for=30) as locks, locks.lock("door", lease=500000):
            pass

    with stile.Client(stile_node, retry_for=30) as locks:
        for _ in range(50):  # so that the caller reads its own answers
            with locks.lock("door", lease=86400):
                pass
        for _ in range(3):
            with locks.lock("door", lease=300000):
                pass
        with locks.lock("door") as lock:
            lock.keep(400000)
    asyncio.run(acquire())
    logged = shortened(caplog.messages)
    assert len(logged) == 3
    for message, asked in zip(logged, [300000, 400000, 500000], strict=True):
        assert f"of 'door' from {asked} s to 86400 s: check its unit" in message


def test_the_warning_names_a_resumed_lock_and_not_its_claim(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(stile_node, retry_for=30) as locks:
        first = locks.acquire("door")
        first.detach()
        with locks.resume("door", first.token, lease=300000) as lock:
            lock.keep(400000)
    logged = shortened(caplog.messages)
    assert len(logged) == 2
    assert all("of 'door' from" in message for message in logged)


def test_the_probe_of_once_is_not_the_users_lease(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(stile_node, retry_for=30) as locks, pytest.raises(ValueError, match="max-lease"):
        locks.run_once("job", 40000000, lambda _: None)
    assert shortened(caplog.messages) == []


def test_ten_lengths_are_logged() -> None:
    world = World("s1:1")
    world.servers["s1:1"].on["A"] = lambda *_: f"A door {len(world.servers['s1:1'].received)} 60"
    for lease in range(100, 120):
        world.hold(lease=lease)
    assert len(shortened(world.logs)) == 10


def test_a_late_grant_and_short_renewals_are_not_logged() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = None
    server.on["K"] = "K door 101 5"
    call = world.acquire(lease=10, renews=True)
    world.run(0.8)
    assert call.queued_on
    world.sends(server, call.queued_on, "A door 101 9.2")
    world.run(10)
    assert call.grant
    assert call.grant.held
    assert shortened(world.logs) == []


def test_a_lease_that_ran_out_is_named(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=30) as locks:
        lock = locks.acquire("door", lease=60, renew=False)
        lock.keep(0.25)
        time.sleep(0.3)
        with pytest.raises(stile.LeaseLost, match=r"\(the lease was 0\.25 s\)"):
            lock.release()


def test_renewals_that_shrink_do_not_change_the_named_lease() -> None:
    world = World("s1:1")
    leases = iter([5, 2, 0.5, 0.1])
    world.servers["s1:1"].on["K"] = lambda *_: f"K door 101 {next(leases, 0)}"
    grant = world.hold(lease=10, renews=True)
    world.run(20)
    assert grant.why.endswith("(the lease was 10 s)")


def test_a_lease_that_ran_out_names_the_addresses_without_a_connection() -> None:
    world = World("s1:1", "s2:1")
    grant = world.hold(lease=9, renews=True)
    world.servers["s1:1"].on["K"] = None
    world.servers["s2:1"].up = False
    world.servers["s2:1"].conns[0].fail("connection reset", world.now)
    causes = "(the lease was 9 s); not connected (s2:1: connection refused)"
    world.run(10)
    assert grant.why == f"its lease ended before it was renewed {causes}"


def test_an_http_port_is_named() -> None:
    world = World("s1:1")
    world.servers["s1:1"].on["H"] = "HTTP/1.1 400 Bad Request\r"
    call = world.acquire()
    world.run(10)
    assert sum("reset: the server speaks HTTP" in message for message in world.logs) == 2  # once for each connection
    assert "s1:1: the server speaks HTTP, like a node's admin port" in str(call.error)


def test_an_old_python_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "version_info", (3, 14, 8))
    with pytest.raises(ImportError, match=r"needs Python 3\.15 or later"):
        runpy.run_path(str(Path(stile.__file__).with_name("_python_version.py")))


@pytest.mark.parametrize("error", [ValueError("failed"), stile.NotGranted("failed")])
def test_the_failed_work_of_a_leader_is_logged_with_stack_and_cause(
    stile_node: str, caplog: pytest.LogCaptureFixture, error: Exception
) -> None:
    def failing_work(lock: object) -> None:
        raise error from OSError("the disk is full")

    def work(lock: stile.Lock) -> None:
        if failures():
            locks.close()
        else:
            failing_work(lock)

    async def main() -> None:
        async def work(lock: stile.AsyncLock) -> None:
            if len(failures()) == 2:
                raise asyncio.CancelledError
            failing_work(lock)

        async with stile.AsyncClient(stile_node, retry_for=60) as tasks:
            await tasks.lead("tasks", work)

    def failures() -> list[str]:
        return [logging.Formatter().format(record) for record in caplog.records if "ended: failed" in record.message]

    with stile.Client(stile_node, retry_for=60) as locks:
        locks.lead("threads", work)
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    assert len(failures()) == 2
    for text in failures():
        assert "in failing_work" in text
        assert "OSError: the disk is full" in text


@pytest.mark.parametrize("drops_client", [False, True])
def test_a_dropped_lock_is_reported_when_its_renewal_stops(
    stile_node: str, caplog: pytest.LogCaptureFixture, drops_client: bool
) -> None:
    locks = stile.Client(stile_node, retry_for=60)
    grant = locks.acquire("importer", lease=600)._grant
    if drops_client:
        del locks
    else:
        locks._drive().post(lambda machine, now: grant._on_timer(now))  # the time of its first renewal
    until(lambda: "lock 'importer' was dropped without a release, so its renewal stops" in caplog.text)
