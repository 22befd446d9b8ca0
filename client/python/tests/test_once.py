"""once decides by its record (SPEC.md 13.23)."""

from __future__ import annotations

import functools
import itertools
import json
import random
import time
import zoneinfo
from collections import Counter
from datetime import UTC, datetime, timedelta, tzinfo
from pathlib import Path
from typing import Any

import dateutil.tz
import pytest
import pytz
from table import Table
from world import World

import stile_lock as stile
from stile_lock._machine.keep import Keep
from stile_lock._machine.once import OnceCall, read_record, write_record
from stile_lock._machine.periods import length_of, period_end
from stile_lock._machine.wire import escape

VECTORS = Path(__file__).parents[3] / "protocol" / "testdata" / "vectors"
DAY = 86_400
OFFSET = 20_000.0 * DAY  # of the wall clock


@pytest.mark.parametrize(
    "vector",
    [*json.loads((VECTORS / "periods.json").read_text()), *json.loads((VECTORS / "clock-periods.json").read_text())],
)
def test_aligned_periods(vector: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    every = vector.get("every") or f"{vector['minutes']} minutes"
    now, until = (datetime.fromisoformat(vector[name]).timestamp() for name in ("now", "until"))
    for library in (zoneinfo.ZoneInfo, pytz.timezone, dateutil.tz.gettz):
        assert period_end(every, library(vector["zone"]), now) == until, library
    try:
        monkeypatch.setenv("TZ", vector["zone"])
        time.tzset()
        assert period_end(every, None, now) == until
    finally:
        monkeypatch.undo()
        time.tzset()


def test_the_names_of_periods() -> None:
    names = ("minute", "15minutes", "15 minutes", "60 minutes", "hour")
    assert [length_of(name) for name in names] == [60, 900, 900, 3600, 3600]
    for name in ("0 minutes", "7 minutes", "120minutes"):
        with pytest.raises(ValueError, match="does not divide an hour"):
            length_of(name)
    for name in ("6hours", "360 minutes"):
        with pytest.raises(ValueError, match="such as 'hour'"):
            length_of(name)
    rng, pieces = random.Random(1), ["1", "5", "0", " ", "minutes", "hour", "-", "\n", "9" * 5000, "\u0663"]
    for _ in range(5000):
        try:
            length = length_of("".join(rng.choices(pieces, k=rng.randrange(5))))
        except ValueError as error:
            assert str(error).startswith("period is")  # noqa: PT017
        else:
            assert 3600 % length == 0


def test_records() -> None:
    text = b"once until=2026-12-27T00:00:00.000Z at=2026-12-26T03:00:07.250Z by=backup@host:17"
    until, at = datetime(2026, 12, 27, tzinfo=UTC), datetime(2026, 12, 26, 3, 0, 7, 250_000, tzinfo=UTC)
    assert write_record(until.timestamp(), at.timestamp(), b"backup@host:17") == text
    assert read_record(text + b" later=1 x") == stile.OnceResult("skipped", "backup@host:17", at, until)
    for other in (b"", b"10.0.0.7:80", text.replace(b"12-27", b"13-27"), text.replace(b".000", b"")):
        assert read_record(other) is None
    rng = random.Random(1)
    for _ in range(2000):
        changed = bytearray(text)
        changed[rng.randrange(len(text))] = rng.choice(b"0123456789 =Z\xff")
        record = read_record(bytes(changed))
        assert record is None or (record.until and record.until.tzinfo)


def once(world: World, period: float | str, wait: float = 5, skew: float = 0) -> OnceCall:
    call = OnceCall(world.machine, b"job", period, UTC, wait, 30_000, 1, OFFSET + skew, None)
    world.machine.begin(call, world.now)
    return call


def succeed(world: World, call: OnceCall) -> Keep | None:
    """Lets the call end, and its job succeed at once. Returns the request for the record, if the job ran."""
    while not call.done:
        world.run(0.1)
    last = call.finish(world.now + OFFSET, world.now) if call.grants else None
    if last:
        last.notify = lambda: None
        call.grants[0].leave(last, world.now)
    return last


def recorded_until(world: World) -> float:
    """Returns the end of the last record, on the clock of the world."""
    world.run(0.01)
    line = next(line for line in reversed(world.servers["s1:1"].received) if line[0] == "F")
    return datetime.fromisoformat(line.partition("until=")[2][:24]).timestamp() - OFFSET


@pytest.mark.parametrize(("outage", "retry_for", "runs"), [(1, None, True), (6, None, False), (1, 0, False)])
def test_once_rides_out_a_restart_within_its_wait(outage: float, retry_for: float | None, runs: bool) -> None:
    world = World("s1:1", retry_for=retry_for)
    Table(world)
    world.run(0.01)
    server = world.servers["s1:1"]
    server.goes_down()
    world.run(0.01)
    world.later(outage, lambda: setattr(server, "up", True))
    call = once(world, 60)
    assert bool(succeed(world, call)) == runs
    assert isinstance(call.error, stile.NoConnection) != runs


def test_no_slot_is_skipped_when_the_starts_jitter() -> None:
    world = World("s1:1")
    Table(world)
    for slot, jitter in enumerate([7, 0, 9, -2, 30, 0], 2):
        world.run(slot * 900 + jitter - world.now)
        assert succeed(world, once(world, "15 minutes"))
        assert recorded_until(world) == (slot + 1) * 900
        assert not succeed(world, once(world, "15 minutes"))


def test_a_key_that_is_granted_shortly_before_the_end_is_for_the_next_period() -> None:
    world = World("s1:1")
    Table(world)
    world.run(1013 - world.now)
    world.hold("job", lease=3)  # like the record of a machine whose clock is 4 s ahead
    assert succeed(world, once(world, "minute"))
    assert recorded_until(world) == 1080


def test_a_caller_that_waits_does_not_shorten_a_duration() -> None:
    world = World("s1:1")
    Table(world)
    ends: list[float] = []
    while len(ends) < 10:
        if succeed(world, once(world, 10, wait=60)):
            ends.append(recorded_until(world))
    assert all(10 <= round(later - earlier, 3) <= 10.001 for earlier, later in itertools.pairwise(ends))


@pytest.mark.parametrize(("period", "early"), [(20, 0.2), (3600, 1)])
def test_a_duration_starts_shortly_before_a_late_grant(period: float, early: float) -> None:
    world = World("s1:1")
    table = Table(world)
    world.hold("job", lease=4)
    freed = table.holders["job"].ends
    succeed(world, once(world, period))
    assert recorded_until(world) == pytest.approx(freed - early + period, abs=0.01)


@pytest.mark.parametrize(("skew", "status"), [(-29, "skipped"), (40, "skipped"), (-40, "skipped"), (4000, "ran")])
def test_a_clock_that_is_far_off_is_reported(skew: float, status: str) -> None:
    world = World("s1:1")
    table = Table(world)
    succeed(world, once(world, 3600))
    world.run(1)
    world.servers["s1:1"].on["R"] = "R KEY 101"  # so that the call meets the record again
    world.later(0.1, lambda: table.serve(world.servers["s1:1"]))
    call = once(world, 3600, skew=skew)
    world.ends(call, 1)
    assert call.result.status == status
    assert len(world.logs) == (skew < -30)  # an outage of the servers looks like a positive skew
    for line in world.logs:
        assert f"of test is off by {abs(skew)} s" in line


def error_for(period: float | str, record: bytes, wall: float, zone: tzinfo = UTC, key: bytes = b"job") -> str | None:
    """Returns the error of a call that meets the record at that time, or None if the record skips it."""
    world = World("s1:1")
    found = read_record(record)
    assert found is not None
    assert found.until
    lease = min(found.until.timestamp() - wall, 999_999)
    world.servers["s1:1"].on["W"] = f"W KEY 17 {lease:.3f} 1 ={escape(record).decode()}"
    call = OnceCall(world.machine, key, period, zone, 0, 30_000, 1, wall - world.now, None)
    world.machine.begin(call, world.now)
    world.ends(call, 1)
    assert not call.grants
    assert all("is off by" in line for line in world.logs)
    assert isinstance(call.error, ValueError) or call.result.status == "skipped"
    return str(call.error) if call.error else None


@pytest.mark.parametrize("period", ["minute", "hour", 60.0])
def test_the_record_of_a_longer_period_is_an_error(period: float | str) -> None:
    record = b"once until=2026-12-27T00:00:00.000Z at=2026-12-26T03:00:07.250Z by=ann"
    wall = datetime(2026, 12, 26, 3, 0, 30, tzinfo=UTC).timestamp()
    assert error_for(period, record, wall, key=b"-ann's") == (
        """once "-ann's": the key has the record of a longer period, which would skip the job """
        r"until 2026-12-27T00:00:00.000Z. To end that record, run: stile release --token 17 -- '-ann'\''s'"
    )


@pytest.mark.parametrize("zone", ["UTC", "Europe/Madrid", "Pacific/Kiritimati"])
@pytest.mark.parametrize("vector", json.loads((VECTORS / "records.json").read_text()))
def test_which_records_are_of_a_longer_period(vector: dict[str, Any], zone: str) -> None:
    period = vector.get("every") or (f"{vector['minutes']} minutes" if "minutes" in vector else None)
    record = f"once until={vector['until']} at={vector['at']} by=ann".encode()
    wall = datetime.fromisoformat(vector["at"]).timestamp()
    error = error_for(period or vector["duration_ms"] / 1000, record, wall, zoneinfo.ZoneInfo(zone))
    assert (error is not None) == vector["longer"]


def test_a_record_of_the_same_period_is_never_an_error() -> None:
    rng = random.Random(1)
    changes = [("Europe/Madrid", "2026-03-29T01:00Z"), ("Europe/Madrid", "2026-10-25T01:00Z")]
    changes += [("Australia/Lord_Howe", "2026-04-04T15:00Z"), ("America/Santiago", "2026-09-06T04:00Z")]
    for _ in range(300):
        name, change = rng.choice(changes)
        zone, period = zoneinfo.ZoneInfo(name), rng.choice(["minute", "20 minutes", "hour", "day", "week", "month"])
        near = datetime.fromisoformat(change).timestamp() - rng.choice([10, 1800, DAY, 2 * DAY])
        granted = period_end(period, zone, near) + rng.uniform(-12, 2)
        until = period_end(period, zone, granted)
        at = rng.choice([granted, rng.uniform(granted, until), until - 0.002])
        assert error_for(period, write_record(until, at, b"ann"), granted - 1, zone) is None


@pytest.mark.parametrize(("at", "longer"), [(b"0001-01-01T00:00:00", True), (b"9999-12-31T23:59:59", False)])
def test_a_record_from_an_end_of_the_calendar_is_judged_like_any_other(at: bytes, longer: bool) -> None:
    record = b"once until=2030-01-01T00:00:00.000Z at=%b.000Z by=ann" % at
    assert bool(error_for("day", record, OFFSET, zoneinfo.ZoneInfo("America/Santiago"))) == longer


@pytest.mark.parametrize("outage", [25, 40])
@pytest.mark.parametrize("trouble", ["down", "no-active"])
def test_the_record_is_sent_until_the_lease_ends(trouble: str, outage: float) -> None:
    world = World("s1:1")
    table, server = Table(world), world.servers["s1:1"]
    call = once(world, 3600)
    world.run(0.1)
    server.received.clear()
    server.goes_down() if trouble == "down" else server.on.update(F=f"E F KEY {trouble}")
    last = succeed(world, call)
    assert last
    world.run(outage)
    server.up = True
    table.serve(server)
    world.run(4)
    assert last.done
    assert isinstance(last.error, stile.LeaseLost) if outage > 30 else table.holders["job"].record
    assert {line[0] for line in server.received} <= {"F"}


def test_exactly_one_success_a_day_under_faults(monkeypatch: pytest.MonkeyPatch) -> None:
    """Three callers a day, with clocks that differ. Outages are shorter than a lease, and add to that of a record."""
    monkeypatch.setattr("stile_lock._machine.conn.PING_IDLE", 1e9)
    world, rng = World("s1:1", "s2:1", retry_for=600), random.Random(1)
    table, servers = Table(world), list(world.servers.values())
    successes: Counter[int] = Counter()
    calls: list[OnceCall] = []

    def call(day: int, may_fail: bool) -> None:
        def work() -> None:
            if own.grants:
                world.later(rng.choice([0.01, 3, 10.5]), done)

        def done() -> None:
            if may_fail and rng.random() < 0.3:
                world.release(own.grants[0])
                return
            successes[day] += 1
            last = own.finish(world.now + OFFSET + skew, world.now)
            assert last
            last.notify = lambda: None
            own.grants[0].leave(last, world.now)

        skew = rng.uniform(-2, 2)
        calls.append(own := once(world, "day", rng.choice([0, 5, 60]), skew))
        own.notify = work

    def fault() -> None:
        kind, lasts = rng.randrange(4), rng.uniform(0.1, 4)
        for server in servers if kind else [rng.choice(servers)]:
            if kind == 0:
                server.silent = True  # what is sent meanwhile is lost
            elif kind == 1:
                server.goes_down()
            elif kind == 2:
                server.on.update({op: f"E {op} KEY no-active" for op in "RKCWF"})
            else:
                delays[server.conns[0] if server.conns else None] = lasts
        world.later(lasts, heal)

    def heal() -> None:
        for server in servers:
            if server.silent or any(conn in delays for conn in server.conns):
                server.hangs_up()
            server.up, server.silent = True, False
            table.serve(server)
        delays.clear()

    delays: dict[object, float] = {}
    world.delay = lambda conn: delays.get(conn, 0.001)
    world.delivers_late = True
    days = range(1, 2001)
    for day in days:
        world.run(day * DAY - 3 - world.now - 1000)
        if record := table.holders.get("job"):
            table.set_lease("job", record.ends - world.now + rng.choice([0, 3600]))
        world.run(1000)
        for _ in range(2):
            world.later(rng.uniform(0, 12), functools.partial(call, day, True))
        world.later(rng.uniform(0, 15), fault)
        world.later(200, functools.partial(call, day, False))
    world.run(1000)
    assert successes == dict.fromkeys(days, 1)
    assert not [c.error for c in calls if c.error or not c.done]
    assert {c.result.status for c in calls} == {"ran", "skipped", "busy"}


def test_no_server_is_never_a_reason_to_skip() -> None:
    world = World("s1:1")
    world.servers["s1:1"].on.update(W="E W KEY no-active", A="T KEY")
    call = once(world, 3600)
    world.ends(call, 11)
    assert isinstance(call.error, stile.NoActive)


@pytest.mark.parametrize("lacks", ["in its hello", "in its answer"])
def test_without_values_the_key_stays_held(lacks: str) -> None:
    world = World("s1:1")
    Table(world)
    server = world.servers["s1:1"]
    server.on["W"] = "E W KEY unknown-op"
    if lacks == "in its hello":
        server.profiles = "core,keep,resume"
    first = once(world, 3600)
    world.run(1)
    last = first.finish(world.now + OFFSET, world.now)
    assert last
    first.grants[0].leave(last, world.now)
    second = once(world, 3600)
    world.run(6)
    assert (first.result.status, second.result.status) == ("ran", "busy")
    assert [round(float(line.split()[3])) for line in server.received if line[0] == "K"] == [3599]
    # Without readers a crash would leave the probe in the way of the next machine, so each has its own.
    probe = f"job#{first.grants[0].token}" if lacks == "in its hello" else "job#max"
    assert {line.split()[1] for line in server.received} == {"job", probe}


def test_with_a_real_server(stile_node: str) -> None:
    def work(lock: stile.Lock) -> None:
        assert other.run_once("job", 3600, work, wait=0).status == "busy"

    with stile.Client(stile_node, name="first", retry_for=60) as locks, stile.Client(stile_node, retry_for=60) as other:
        assert locks.run_once("job", 3600, work).status == "ran"
        result = other.run_once("job", 3600, work)
        assert (result.status, result.by, bool(result)) == ("skipped", "first", False)
        assert result.at
        assert result.until
        assert timedelta(minutes=58) < result.until - result.at <= timedelta(hours=1)
        assert locks.run_once("daily", "day", lambda lock: None, zone="Europe/Madrid")
        assert locks.run_once("hourly", "hour", lambda lock: None, zone="Asia/Kolkata")
        for period, zone in (
            ("year", None),
            ("7 minutes", None),
            ("day", "Nowhere/Town"),
            ("day", type("Empty", (tzinfo,), {})()),
            (3600, "UTC"),
        ):
            with pytest.raises(ValueError, match=r"period|zone"):
                locks.run_once("job", period, work, zone=zone)


def test_the_rounded_end_of_a_minute_needs_no_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("world.WAY", 0.0001)
    world = World("s1:1")
    world.servers["s1:1"].on["W"] = "E W KEY not-held"
    world.run(1)
    call = OnceCall(world.machine, b"door", 60.0, None, 5, 30_000, 1, 0.0001, None)
    world.machine.begin(call, world.now)
    world.run(1)
    assert call.result.status == "ran"
    assert [line.split()[1] for line in world.servers["s1:1"].received] == ["door", "door"]


def test_the_probe_of_a_share_is_not_exempt_from_max_hold() -> None:
    world = World("s1:1")
    world.run(1)
    world.machine.begin(OnceCall(world.machine, b"door", 3600.0, None, 5, 30_000, 2, 0.0, None), world.now)
    world.run(1)
    assert [line.split()[1] for line in world.servers["s1:1"].received if line[0] == "A"] == ["door", "door#hold"]
