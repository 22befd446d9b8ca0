"""Renewal in the background, and the check after a lost connection (SPEC.md 13.18, 13.32)."""

from __future__ import annotations

import logging
from collections.abc import Callable

from .._errors import LeaseLost
from . import wire
from .conn import Conn, Request
from .delivery import RESEND
from .keep import Keep, Kept
from .timers import NEVER, Timer

MAX_NOTICE = 10.0  # the longest warning that a leader gets before its lease ends
RETRY_FORBIDDEN = 3.0  # the pause after a renewal that was answered "forbidden"


class Renewed(Kept):
    """The part of a grant that owns its timer."""

    conn: Conn
    asked_ms: int
    released: bool
    on_lost: Callable[[], None] | None  # cleared after its one call
    renews: bool
    leads: bool  # a leader is notified before the lease ends
    dropped: bool  # the handle was garbage-collected; set from any thread
    forgotten = False  # it is dropped, and no release of the handle is on its way to the machine
    _max_hold = _hold_until = NEVER
    _least_notice = 0.0  # a leader's notice before the leases began to shrink
    _pause_until = 0.0
    _begins: float
    _length: float
    _timer: Timer | None

    def notify_lost(self) -> None:
        if self.on_lost:
            self.machine.callbacks.append(self.on_lost)
            self.on_lost = None

    def begin(self, keep: Keep, now: float) -> None:
        if not self.check(now):
            keep.end(LeaseLost(f"keep {wire.show(self.key)}: {self.why}"))
            return
        self.keeps.append(keep)
        if self.keeps[0] is keep:
            keep.step(now)

    def watch(self) -> None:
        """Sets the timer for the next renewal, or for the end of the lease."""
        timers = self.machine.timers
        if self._timer:
            timers.cancel(self._timer)
        if not self.held:
            return
        # Every lock passes here, and min() and max() cost several times as much as a comparison.
        due = self._notice() if self.leads and self.on_lost else self.expires
        if self.renews and not self.keeps:
            renewal = self._begins + self._length / 3
            if renewal < self._pause_until:
                renewal = self._pause_until
            if renewal < due:
                due = renewal
        if self._hold_until < due:
            due = self._hold_until
        self._timer = timers.at(due, self._on_timer)

    def _notice(self) -> float:
        """When the holder is told that the lock is lost, unless it is renewed before."""
        if not self.leads:
            return self.expires
        return self.expires - max(min(self._length / 3, MAX_NOTICE), self._least_notice)

    def note_cap(self, sent: float, lease: float, asked: float) -> None:
        """Recognizes a renewal that an account's max-hold has kept from moving the end of the lease (SPEC.md 10.5).

        The leases then shrink towards 0. The pauses between renewals and a leader's notice must not shrink with them.
        """
        gain = sent + lease - (self._begins + self._length)
        capped = lease < min(asked, self.lease) and abs(gain) < (sent - self._begins) / 2
        self._least_notice = self.expires - self._notice() if capped else 0.0
        if capped:
            self._pause_until = sent + RESEND

    def _on_timer(self, now: float) -> None:
        if not self.check(now):
            return
        if now >= self._notice():
            self.notify_lost()
        self.stop_if_dropped()
        if self.renews and not self.keeps:
            self.begin(Keep(self, self.asked_ms, None), now)
        self.watch()

    def stop_if_dropped(self) -> None:
        if self.renews and self.forgotten:
            text = "lock %s was dropped without a release, so its renewal stops: keep a reference to it, or use `with`"
            self.machine.log(logging.WARNING, text, wire.show(self.key))
        if self.dropped:
            self.renews = False

    def verify(self, conn: Conn, now: float) -> None:
        """Asks whether the lock is still held, if conn replaces its lost connection (SPEC.md 13.18)."""
        handed_out, busy = self._timer is not None, self.keeps or self.dropped or self.released
        if handed_out and self.conn.dead and self.conn.address == conn.address and not busy:
            self.conn = conn
            self.begin(Keep(self, self.asked_ms, None) if self.renews else Check(self), now)


class Check(Keep):
    """Asks whether a lock that is not renewed is still held. It never raises the count (SPEC.md 13.18).

    It sends W where it can, since a late K could shorten the lease of a process that the lock was passed on to.
    """

    def __init__(self, grant: Kept) -> None:
        super().__init__(grant, 0, None)
        self._is_who_refused = False

    def _send(self, conn: Conn, now: float) -> None:
        grant = self.grant
        if b"value" in conn.profiles and not self._is_who_refused:
            self._request = conn.send(b"W", grant.key, wire.who(grant.key, 0, wire.NO_QUEUE), self, now)
        else:
            self.lease_ms = max(1, int((grant.expires - now) * 1000))
            super()._send(conn, now)

    def _forget(self) -> None:
        if self._request and self._request.op == b"K":
            super()._forget()

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if self.done:
            return
        if answer.op == b"W":
            self._judge_holder(request, answer, now)
        elif request is self._request and request.op == b"W" and answer.code == "unknown-op":
            self._is_who_refused = True
            self._request = None
            self.step(now)
        else:
            super().answered(request, answer, now)

    def _judge_holder(self, request: Request, answer: wire.Answer, now: float) -> None:
        grant = self.grant
        if answer.token == grant.token:
            self._kept(request, answer.lease_ms / 1000, now)
        elif answer.token < grant.token and answer.holders > 1:  # the answer names only the oldest holder of a share
            self._kept(request, NEVER, now)
        else:
            grant.end("the server no longer has it")

    def _kept(self, request: Request, lease: float, now: float) -> None:
        grant = self.grant
        if request is self._request:
            self._request = None
        if grant.check(now):
            grant.conn = request.conn
            grant.lower(request.sent, lease, now)
            self.end(None)
