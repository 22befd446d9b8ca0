"""Which call of once runs the job of a period (SPEC.md 13.23). Times of the wall clock are seconds since 1970."""

from __future__ import annotations

import contextlib
import math
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, tzinfo

from .._errors import LeaseLost, NoConnection, NotGranted, Undelivered, Unsupported
from .._holder import Holder
from .._once import OnceResult
from . import wire
from .acquire import Acquire, InternalAcquire
from .call import Pause
from .delivery import DELIVER_FOR, RESEND, Delivery
from .keep import Keep
from .periods import CLOCKS_DIFFER, length_of, longest_record, period_end
from .query import Look
from .record import RECORD_LIMITS, Finish
from .route import RETRY_FOR
from .script import Script, ScriptHost, Steps
from .second_try import OWN_RELEASE
from .sign_of_life import EXTRA_WAIT, EXTRA_WAITS_FOR, SignOfLife
from .timers import NEVER

GUARANTEED_LEASE = 60.0  # every server allows leases of this length
FAR_OFF = 30.0  # a record whose clock is further ahead is reported
MAX_GRANT_TAKES = 1.0  # so much of the time until the grant counts towards a duration
LOOK_EVERY = 5.0  # while it waits for the key, since a record wakes no waiter
AFTER_TRY = 0.02  # a free key may be reserved for a moment
RESTART_PAUSE = 0.25  # between two looks while the servers may be restarting
NOT_RECORDED = "the job ran, but that is not recorded"
SHARE_LIMITS = "their --max-lease or the account's max-lease and max-hold"

_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", re.ASCII)


def read_record(value: bytes) -> OnceResult | None:
    kind, *fields = value.decode("utf-8", "replace").split(" ")
    named = {name: text for name, _, text in (field.partition("=") for field in fields)}
    at, until = named.get("at", ""), named.get("until", "")
    if kind == "once" and "by" in named and _TIME.fullmatch(at) and _TIME.fullmatch(until):
        with contextlib.suppress(ValueError):
            return OnceResult("skipped", named["by"], datetime.fromisoformat(at), datetime.fromisoformat(until))
    return None


def write_record(until: float, at: float, by: bytes) -> bytes:
    times = (_write_time(datetime.fromtimestamp(t, UTC)).encode() for t in (until, at))
    return b"once until=%b at=%b by=%b" % (*times, by)


def _write_time(time: datetime) -> str:
    return time.isoformat(timespec="milliseconds")[:23] + "Z"


class OnceCall(Script):
    """Ends with the lock of the key, or with the reason why the work does not run here."""

    needs_sign_of_life = False  # the user has given no wait
    unrecorded: tuple[int, bytes] | None = None  # the token and the record of a job in the caller's own transaction

    def __init__(
        self,
        machine: ScriptHost,
        key: bytes,
        period: float | str,
        zone: tzinfo | None,
        wait: float,
        lease_ms: int,
        share: int,
        offset: float,
        on_lost: Callable[[], None] | None,
    ) -> None:
        """offset is the wall clock minus the machine's clock."""
        super().__init__(machine)
        self._key, self._period, self._zone, self._wait = key, period, zone, wait
        self._lease_ms, self._share, self._offset, self._on_lost = lease_ms, share, offset, on_lost
        self._records = share == 1  # a record would stop the other holders of a share
        self._start = self._until = 0.0  # of the period; only a duration needs its start
        self._clocks_differ = False
        self.result = OnceResult("busy")

    @property
    def _wall(self) -> float:
        return self._now + self._offset

    def _run(self) -> Steps:
        began, self._start = self._now, self._wall
        self.waits_since = began
        self._until = self._end_from(self._start)
        half = (self._until - self._wall) / 2
        wait = min(self._wait, half)
        try:
            if self._records:
                yield from self._by_record(wait, began + min(EXTRA_WAITS_FOR, half))
        except Unsupported:
            self._records = False
        if not self._records:
            retry_for = RETRY_FOR if self.machine.retry_for is None else self.machine.retry_for
            yield from self._by_lease(wait, began + min(retry_for, half - wait))
        if self.grants:
            self._granted()
            yield from self._check_maximum()
            self.result = OnceResult("ran")

    def _end_from(self, start: float) -> float:
        if isinstance(self._period, str):
            return period_end(self._period, self._zone, start)
        return math.ceil((start + self._period) * 1000) / 1000

    def _granted(self) -> None:
        """A wait must not shorten a duration, and the time that grants take must not add up over the periods."""
        if not isinstance(self._period, str):
            grant_takes = min(self._period / 100, MAX_GRANT_TAKES)
            self._until = self._end_from(max(self._start, self._wall - grant_takes))
        else:  # the record of a machine whose clock is ahead ends early, so the horizon applies again
            self._until = self._end_from(self._wall)

    def _acquire(self, wait: float, may_wait_for_node: bool = True) -> Steps:
        wait_ms = max(wire.milliseconds(wait), 0) or wire.NO_QUEUE
        call = Acquire(self.machine, self._key, wait_ms, self._lease_ms, True, None, self._on_lost, self._share)
        call.until_served = True  # or the grant of a cancelled request would make the key look busy (SPEC.md 13.7)
        call.may_wait_for_node = may_wait_for_node
        return self._hold(call.serve(self))

    def _by_record(self, wait: float, extra_waits_end: float) -> Steps:
        ends = self._now + wait
        horizon = self._wall + (CLOCKS_DIFFER if isinstance(self._period, str) else wait)
        refusals = pauses = 0
        outage_began = NEVER
        releases = tuple(self.machine.hurried.get(self._key, ()))
        life = SignOfLife()
        while not self.grants:
            over, look = self._now >= ends, Look(self.machine, self._key)
            look.outage_began, outage_began = outage_began, NEVER
            try:
                yield look
            except NoConnection:
                if not self._awaits_restart(ends):
                    raise
                yield Pause(self.machine, RESTART_PAUSE, None)
                continue
            record = self._record_of(look.holder) if look.holder else None
            is_own = look.holder and any(release.is_for(look.holder.token) for release in releases)
            may_be_dead = False
            if look.holder and record is None and not is_own:
                life.note(look.holder, look.sent, self._now)
                may_be_dead = self.needs_sign_of_life and not life.seen
            waits_extra = over and may_be_dead and self._now < extra_waits_end
            if look.holder and record is not None and record.until:
                until = record.until.timestamp()
                if look.holder.value:
                    self._compare_clocks(record.by, until, look.holder.expires_in)
                if until > horizon:
                    self._compare_periods(record, look.holder.token)
                    self.result = record
                    return
                self._start = max(self._start, until)
                yield from self._remove(look.holder, until)
            elif look.holder and over and not waits_extra:
                if not is_own:
                    return
                # The client's own released lock does not make the key busy (SPEC.md 13.24).
                pauses += 1
                if pauses * RESEND > DELIVER_FOR:
                    raise NotGranted(f"once {wire.show(self._key)}: {OWN_RELEASE}", unserved=True)
                yield Pause(self.machine, RESEND, None)
            else:
                asked = self._now
                left = min(ends - asked, LOOK_EVERY)
                if waits_extra:
                    left = min(extra_waits_end - asked, EXTRA_WAIT)
                    self.waits_since = NEVER  # no long wait (SPEC.md 13.27)
                try:
                    yield from self._acquire(left)
                except NotGranted as error:
                    if error.unserved and left > 0:
                        outage_began = asked + left  # the wait for an answer must not add to retry_for
                    if over and not waits_extra:
                        refusals += 1
                        was_ignored = error.unserved and self._now >= asked + RETRY_FOR
                        if was_ignored or refusals * AFTER_TRY > RETRY_FOR:
                            raise
                        yield Pause(self.machine, AFTER_TRY, None)

    def _record_of(self, holder: Holder) -> OnceResult | None:
        token, value = self.unrecorded or (0, b"")
        return read_record(value if holder.token == token else holder.value)

    def _awaits_restart(self, wait_ends: float) -> bool:
        """Whether the call looks again, although no server can be reached."""
        has_time = self._now + RESTART_PAUSE <= wait_ends
        return has_time and self.machine.retry_for is None and self.machine.pool.may_be_restarting(self._now)

    def _compare_clocks(self, by: str | None, until: float, lease: float) -> None:
        """The server counts the record's lease on its own clock. A longer lease may come from an outage."""
        ahead = until - self._wall - lease
        if ahead <= FAR_OFF or self._clocks_differ:
            return
        self._clocks_differ = True
        self.warn(
            "once %s: the clock of this machine or of %s is off by %.0f s: check the time on both machines",
            wire.show(self._key),
            by,
            ahead,
        )

    def _compare_periods(self, record: OnceResult, token: int) -> None:
        """Refuses a record that this call's period can't have written. Both of its times are the writer's."""
        assert record.at
        assert record.until
        if record.until - record.at <= timedelta(seconds=longest_record(self._period)):
            return
        key = self._key.decode(errors="backslashreplace").replace("'", r"'\''")
        raise ValueError(
            f"once {wire.show(self._key)}: the key has the record of a longer period, which would skip the job until "
            f"{_write_time(record.until)}. To end that record, run: stile release --token {token} -- '{key}'"
        )

    def _remove(self, record: Holder, until: float) -> Steps:
        """Ends the record of an earlier period on time. An outage may have added to its lease."""
        yield Pause(self.machine, until - self._wall, None)
        with contextlib.suppress(LeaseLost, Undelivered):  # the next look tells what is left
            yield Delivery(self.machine, b"R", self._key, record.token, b"", None)

    def _by_lease(self, wait: float, retry_until: float) -> Steps:
        """The wait is for other machines. It must not cut short the search for a server."""
        has_stalled = False
        while not self.grants:
            try:
                yield from self._acquire(wait, may_wait_for_node=False)
            except NotGranted as error:
                if not error.unserved:
                    return
                if self._now >= retry_until:
                    raise
                has_stalled = True
            except NoConnection:  # a node that stands still also lets the dials fail
                if not has_stalled or self._now >= retry_until:
                    raise

    def _check_maximum(self) -> Steps:
        """Acquiring a key reveals the servers' maximum. With the job's key, a crash would leave that held."""
        needed = self._until - self._wall
        needed = min(needed, length_of(self._period) if isinstance(self._period, str) else self._period)
        if needed <= GUARANTEED_LEASE:
            return
        # A share leaves no record, so the account's max-hold applies, from which #max is exempt.
        suffix, limits = (b"#max", RECORD_LIMITS) if self._share == 1 else (b"#hold", SHARE_LIMITS)
        asked, key, ms = self._now, self._key[: 255 - len(suffix)] + suffix, wire.milliseconds(needed)
        try:
            yield (probe := InternalAcquire(self.machine, key, 0, ms, share=0))
        except Unsupported:  # without readers, only a key that nobody uses again is in nobody's way
            key = b"%b#%d" % (self._key[:234], self.grants[0].token)
            yield (probe := InternalAcquire(self.machine, key, 0, ms))
        assert probe.grant
        probe.grant.release(probe.grant.delivery(), self._now)
        if probe.grant.lease + self._now - asked < needed - 0.001:
            raise ValueError(
                f"the period needs a lease of {needed:.0f} s, but the servers let a key be held for "
                f"{probe.grant.lease:.0f} s at most: raise {limits}"
            )

    def left(self, wall: float) -> float:
        return self._until - wall

    def record(self, wall: float) -> bytes:
        return write_record(self._until, wall, self.machine.name)

    def finish(self, wall: float, now: float) -> Keep | None:
        """Returns the last request for the lock after the work has succeeded, or None if the period is over."""
        left = self.left(wall)
        if left < 0.001:
            return None
        if not self._records:
            return Keep(self.grants[0], wire.milliseconds(left), None)
        return Finish(self.grants[0], now + left, self.record(wall))
