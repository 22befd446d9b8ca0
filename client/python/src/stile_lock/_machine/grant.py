"""A granted lock: its lease, its renewal and its release (SPEC.md 13.11, 13.12)."""

from __future__ import annotations

import functools
import logging
from collections.abc import Callable
from typing import Protocol

from .._errors import Closed, Forbidden, LeaseLost, Undelivered, Unsupported
from . import wire
from .call import Call, CallHost, refused
from .conn import Conn, Request
from .endpoint import RECONNECT_EVERY, retry_pause
from .events import Tenure
from .order import Line
from .pool import Turns
from .shortened import ShortenedLeases, with_length
from .timers import NEVER, Timer

COUNTED = 0.99  # the part of a lease that the client counts on, since its clock may be slow (SPEC.md 7.4)
RESEND = 0.2
DELIVER_FOR = 5.0
MAX_NOTICE = 10.0  # the longest warning that a leader gets before its lease ends
FAST_LEFT = 1.0  # with less of the lease left, a fast release waits for its answer after all
FAST_AGE = 1.0  # so it does if the last answer for the lock is older, since the active role may have moved

CLIENT_CLOSED = "the client was closed"
CLAIM_LOST = "its claim has ended, so another caller may have resumed it"

# These errors had no effect, and a retry may succeed.
RETRYABLE = frozenset(["no-active", "stopping", "limit", "queue-full"])


class GrantHost(CallHost, Protocol):
    """What grants, releases and keeps need of the machine."""

    closing: bool
    grants: dict[int, Grant]
    lost: dict[Grant, None]
    deliveries: dict[Delivery, None]
    keeps: dict[Keep, None]
    lines: dict[bytes, Line]
    releasing: dict[bytes, list[Request]]
    hurried: dict[bytes, list[Delivery]]
    troubles: int
    shortened: ShortenedLeases

    def forget(self, token: int) -> None: ...
    def untie(self, key: bytes, token: int, now: float) -> None: ...


class Claimed(Protocol):
    """What a release needs of a lock that was resumed (SPEC.md 13.22)."""

    is_recorded: bool  # the claim is a record, so the R may follow

    def may_send(self, now: float) -> bool:
        """Whether the claim still lasts, so that no other caller can have resumed the lock."""

    def send_record(self, conn: Conn, release: Delivery, now: float) -> bool:
        """Sends the F that makes the claim a record. Returns False if that step is done, or the server lacks it."""

    def recorded(self, sent: float, lease: float, now: float) -> None:
        """A server has made the claim a record."""

    def claim_lost(self) -> None:
        """A server has answered that F with not-held."""

    def release_answered(self, now: float) -> None:
        """A server has answered the release with R or not-held."""


class Grant:
    """A lock that this client was granted. expires never lies after the server's own end of the lease."""

    held = True
    why = ""  # why the lock is no longer held
    released = False
    on_lost: Callable[[], None] | None = None  # cleared after its one call
    tenure: Tenure | None = None  # with a hook; set by the caller that gets the lock
    claim: Grant | None = None  # of a lock that was resumed (SPEC.md 13.22)
    renews = False
    leads = False  # a leader is notified before the lease ends
    dropped = False  # the handle was garbage-collected; set from any thread
    forgotten = False  # it is dropped, and no release of the handle is on its way to the machine
    in_block = False  # a block or a transaction will release it; set from any thread
    # The shortest lease of keeps whose answer was lost. A server may read such a line later than a newer one.
    least = NEVER
    read_at = 0.0  # when the client read the grant, or the answer to its last keep
    # The length that an error names. It does not shrink with the renewals under an account's max-hold (SPEC.md 13.33).
    whole_lease = 0.0
    _max_hold = _hold_until = NEVER
    _least_notice = 0.0  # a leader's notice before the leases began to shrink
    _begins = _length = expires = _pause_until = 0.0
    _timer: Timer | None = None

    def __init__(
        self, machine: GrantHost, conn: Conn, key: bytes, token: int, asked_ms: int, lease_ms: int, share: int = 1
    ) -> None:
        self.machine, self.conn, self.key, self.token = machine, conn, key, token
        self.asked_ms = asked_ms  # 0: the server's default
        self.share = share  # how many may hold the key; 0: any number
        self.lease = lease_ms / 1000
        self.keeps: list[Keep] = []  # the first one is under way
        self._troubles = machine.troubles

    def set_lease(self, begins: float, lease: float) -> None:
        """Sets the start and the length of the lease, and so the count (SPEC.md 13.11)."""
        self._begins = begins
        self._length = lease if lease < self.least else self.least
        self.expires = begins + COUNTED * self._length
        if self._length > self.whole_lease:
            self.whole_lease = self._length

    def limit(self, max_hold: float, now: float) -> None:
        """Has the lock reported as lost after that time. Call watch next."""
        self._max_hold, self._hold_until = max_hold, now + max_hold

    def watch(self) -> None:
        """Sets the timer for the next renewal, or for the end of the lease."""
        timers = self.machine.timers
        timers.cancel(self._timer)
        if not self.held:
            return
        # Every lock passes here, and min() and max() cost several times as much as a comparison.
        due = self._notice() if self.on_lost else self.expires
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

    def check(self, now: float) -> bool:
        """Ends an expired lease, and returns whether the lock is still held."""
        if self.held and now >= self._hold_until and self._hold_until <= self.expires:
            why = f"it was held for longer than its max_hold of {self._max_hold:g} s"
            self.machine.log(logging.WARNING, "lock %s is no longer renewed: %s", wire.show(self.key), why)
            self.end(why)
        if self.held and now >= self.expires:
            if self.dropped:
                self.machine.log(
                    logging.WARNING, "lock %s was dropped without a release: its lease ran out", wire.show(self.key)
                )
            self.end(with_length("its lease ended before it was renewed", self.whole_lease))
        return self.held

    def verify(self, conn: Conn, now: float) -> None:
        """Asks whether the lock is still held, if conn replaces its lost connection (SPEC.md 13.18)."""
        handed_out, busy = self._timer is not None, self.keeps or self.dropped or self.released
        if handed_out and self.conn.dead and self.conn.address == conn.address and not busy:
            self.conn = conn
            self.begin(Keep(self, self.asked_ms, None) if self.renews else Check(self), now)

    def end(self, why: str) -> None:
        """Marks the lock as lost and notifies the holder."""
        if self.held:
            self._over(why, lost=True)

    def notify_lost(self) -> None:
        on_lost, self.on_lost = self.on_lost, None
        if on_lost:
            self.machine.callbacks.append(on_lost)

    def _over(self, why: str, lost: bool = False) -> None:
        self.why, self.held = why, False
        if tenure := self.tenure:
            error = LeaseLost(f"lock {wire.show(self.key)} was lost: {why}")
            self.machine.callbacks.append(functools.partial(tenure.lost, error) if lost else tenure.ended_later)
        if lost:
            self.notify_lost()  # first, so that the caller of a keep finds the lock lost
        self.machine.forget(self.token)
        self.machine.timers.cancel(self._timer)
        if lost and not self.released:
            self.machine.lost[self] = None
            self._timer = self.machine.timers.at(self.expires, self._expect_no_release)
        for keep in list(self.keeps):
            keep.end(LeaseLost(f"keep {wire.show(self.key)}: {why}", may_have_happened=keep.unsure))

    def _expect_no_release(self, now: float = 0.0) -> None:
        """A closed client no longer stays for the release of this lock (SPEC.md 13.31)."""
        if self in self.machine.lost:
            del self.machine.lost[self]
            self.machine.timers.cancel(self._timer)

    def renewed(self, begins: float, lease: float, now: float) -> None:
        self.set_lease(begins, lease)
        if self.check(now):
            self.watch()

    def lower(self, begins: float, lease: float, now: float) -> None:
        """Counts on this lease if it ends sooner."""
        if begins + COUNTED * lease < self.expires:
            self.renewed(begins, lease, now)

    def begin(self, keep: Keep, now: float) -> None:
        if not self.check(now):
            keep.end(LeaseLost(f"keep {wire.show(self.key)}: {self.why}"))
            return
        self.keeps.append(keep)
        if self.keeps[0] is keep:
            keep.step(now)

    def kept(self, keep: Keep) -> None:
        """Removes a finished keep and starts the next."""
        self.keeps.remove(keep)
        if not self.held:
            return
        if keep.last and keep.error is None:
            self._over("it is held until its lease ends")
            return
        if keep.error is None:
            self.asked_ms = self.asked_ms if isinstance(keep, Check) else keep.lease_ms
        elif keep.notify is None:  # a renewal, for which no caller waits
            self.renews = self.renews and not isinstance(keep.error, Unsupported)
            self._pause_until = keep.sent + (RECONNECT_EVERY if isinstance(keep.error, Forbidden) else RESEND)
            self.machine.log(logging.WARNING, "cannot renew %s: %s", wire.show(self.key), keep.error)
        if self.keeps:
            self.machine.timers.at(keep.sent, self.keeps[0].step)
        self.watch()

    def leave(self, keep: Keep, now: float) -> None:
        """Renews the lease a last time and then lets it expire. A lock that has just been lost is released."""
        if not self.held:
            self.release(self.delivery(), now)
        self.renews, keep.last = False, True
        self._hold_until = NEVER  # the job has ended
        self.released = True  # so that a reconnect does not check it (SPEC.md 13.18)
        self.begin(keep, now)

    def detach(self) -> None:
        """Forgets the lock without a word to the server or the holder (SPEC.md 13.22)."""
        self.released = True
        self._expect_no_release()
        if self.held:
            self._over("it was detached")

    def pass_on(self, now: float) -> Delivery | None:
        """Detaches the lock, so that another caller can resume it. Returns the release of its claim, if it has one."""
        self.detach()
        return None

    def why_not_held(self) -> str:
        """The caller's thread may notice a loss before the client's thread does."""
        return self.why or with_length("its lease is about to end", self.whole_lease)

    def client_closes(self, now: float) -> None:
        """Reports the lock as lost, unless its job is done and the record is on its way (SPEC.md 13.23, 13.31)."""
        if not self.released:
            self.end(CLIENT_CLOSED)

    def may_hurry(self, now: float) -> bool:
        """Whether the end of a block need not wait for the answer to its release (SPEC.md 13.24)."""
        if self.machine.closing:
            return False  # no later close() would wait for the answer
        recent = now - self.read_at <= FAST_AGE
        return recent and self.expires - now >= FAST_LEFT and self._troubles == self.machine.troubles

    def delivery(self) -> Delivery:
        return Delivery(self.machine, b"R", self.key, self.token, b"", self.conn)

    def release(self, delivery: Delivery, now: float) -> None:
        """The renewal ends before the release is sent."""
        self.released = True
        self._expect_no_release()
        if self.check(now):
            self._over("it was released")
        delivery.grant, delivery.expires = self, self.expires
        delivery.start(now)


class Delivery(Call):
    """A release, or the cancel of a nonce.

    While no live connection owes its answer, it is resent every 200 ms for 5 s; sooner if another server is
    available.
    """

    machine: GrantHost
    owed = False
    grant: Grant | None = None
    claimed: Claimed | None = None
    fast = False  # its caller may go on when it is written
    left = False  # its caller has gone on, so an error is logged
    hurried = False  # its caller may not wait for it, so the next acquire and the client's close do (SPEC.md 13.24)
    watchers: tuple[Callable[[float], None], ...] = ()  # they run after the end of a hurried one
    _first: tuple[Conn, int] | None = None  # the connection and the sequence number of the first copy
    _first_confirmed = False

    def __init__(
        self,
        machine: GrantHost,
        op: bytes,
        key: bytes,
        token: int,
        nonce: bytes,
        origin: Conn | None,
    ) -> None:
        Call.__init__(self, machine, None)
        self._op, self._key, self._token, self._nonce, self._origin = op, key, token, nonce, origin
        self._line = wire.release(key, token) if op == b"R" else wire.cancel(key, nonce)
        self.expires = 0.0  # the end of the lease, if the caller had the lock
        self._ends = 0.0
        self._copies = 0  # that may have had an effect
        self._pending = self._retries = 0
        self._last: Conn | None = None
        self._turns = Turns(machine.pool, b"" if op == b"R" else b"resume")
        self._needs_connection = False  # resend as soon as a connection is live
        self._timer: Timer | None = None

    def start(self, now: float) -> None:
        if self.machine.closed:
            self.end(Closed(f"release {wire.show(self._key)}: the client is closed"))
            return
        self._ends = now + DELIVER_FOR
        self._register()
        self._again(now, RESEND)
        self._write(now)

    def _register(self) -> None:
        self.machine.deliveries[self] = None
        if self.hurried:
            self.machine.hurried.setdefault(self._key, []).append(self)

    def _unregister(self) -> None:
        machine = self.machine
        del machine.deliveries[self]
        if self.hurried:
            machine.hurried[self._key].remove(self)
            if not machine.hurried[self._key]:
                del machine.hurried[self._key]
            for watcher in self.watchers:
                machine.timers.at(0.0, watcher)
            self.watchers = ()

    def end(self, error: Exception | None) -> bool:
        tenure = self.grant and self.grant.tenure
        if tenure and error and not self.done and (self.left or isinstance(error, LeaseLost)):
            self.machine.callbacks.append(functools.partial(tenure.lost, error))
        if not Call.end(self, error):
            return False
        self.machine.timers.cancel(self._timer)
        if self in self.machine.deliveries:
            self._unregister()
        if error and self.left:
            self.machine.log(logging.WARNING, "after the end of its block: %s", error)
        return True

    @property
    def awaited(self) -> bool:
        return not (self.done or self.left)

    def preceded(self, acquire: Request) -> bool:
        """Whether the first copy had its effect before the server read that request."""
        if not (self._first and self._first_confirmed):
            return False
        conn, order = self._first
        return conn is acquire.conn and order < acquire.order

    def written(self, request: Request, now: float) -> None:
        if self.awaited and self.grant and self.grant.may_hurry(now):
            self.left = True
            if self.notify:
                self.machine.callbacks.append(self.notify)
                self.notify = None

    def _undelivered(self) -> bool:
        return self._pending == 0 or (self._last is not None and self._last.silent)

    def _again(self, now: float, after: float) -> None:
        self.machine.timers.cancel(self._timer)
        self._timer = self.machine.timers.at(min(now + after, self._ends), self._on_timer)

    def _on_timer(self, now: float) -> None:
        if now >= self._ends:
            text = f"release {wire.show(self._key)}: not confirmed within 5 seconds ({self.machine.pool.reasons({})})"
            self.end(Undelivered(text, may_have_happened=True))
            if now < self.expires:
                Owed(self).start(now)
            return
        self._again(now, RESEND)
        if self._undelivered():
            self._write(now)

    def connected(self, after_outage: bool, now: float) -> None:
        """A connection became live."""
        if self._needs_connection and self._undelivered():
            self._again(now, RESEND)
            self._write(now)

    def _write(self, now: float) -> None:
        if self.claimed and not self.claimed.may_send(now):
            return
        conn = self._turns.choose(self._origin, now)
        self._needs_connection = conn is None
        if conn is None:
            return
        self._pending += 1
        self._last = conn
        if self.claimed and self.claimed.send_record(conn, self, now):
            return
        self._copies += 1
        request = conn.send(self._op, self._key, self._line, self, now, self._token, self._nonce)
        if self._op == b"R":
            self.machine.releasing.setdefault(self._key, []).append(request)
        if self.hurried and not self._first:
            self._first = conn, request.order
        if self.fast:
            conn.unwritten.append(request)

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if not self.done:
            if request.op == b"F":
                self._judge_record(request, answer, now)
            else:
                self._judge(request, answer, now)
        self._copy_ended(request)
        if line := self.machine.lines.get(self._key):
            line.advance(now)  # an acquire may have waited for this answer

    def _copy_ended(self, request: Request) -> None:
        self._pending -= 1
        if request.op == b"R":
            requests = self.machine.releasing[self._key]
            requests.remove(request)
            if not requests:
                del self.machine.releasing[self._key]

    def silent(self, request: Request, now: float) -> None:
        if line := self.machine.lines.get(self._key):
            self.machine.timers.at(now, line.advance)  # after the older calls of the connection have moved on

    def _judge(self, request: Request, answer: wire.Answer, now: float) -> None:
        confirmed = answer.op == self._op or answer.code == "not-held"
        if self._first == (request.conn, request.order):
            self._first_confirmed = confirmed
        if confirmed and self.claimed:
            self.claimed.release_answered(now)
        if answer.op == self._op:
            self.end(None)
        elif answer.code == "not-held" and self._op == b"R":
            self._not_held(now)
        else:
            self._copies -= 1
            self._not_served(request, answer, now)

    def _judge_record(self, request: Request, answer: wire.Answer, now: float) -> None:
        """Handles the answer to the first step in the release of a resumed lock (SPEC.md 13.22)."""
        assert self.claimed
        if self.claimed.is_recorded:
            return  # another copy has decided
        if answer.code == "not-held":
            self.claimed.claim_lost()
            text = f"release {wire.show(self._key)}: {CLAIM_LOST}"
            self.end(LeaseLost(text, may_have_happened=self._copies > 0))
            return
        if answer.op == b"F":
            self.claimed.recorded(request.sent, answer.lease_ms / 1000, now)
        elif answer.code == "unknown-op":
            request.conn.refused_value(request, now)
        else:
            self._not_served(request, answer, now)
            return
        self._origin = request.conn
        self._turns = Turns(self.machine.pool)
        self._again(now, RESEND)
        self._write(now)

    def _not_served(self, request: Request, answer: wire.Answer, now: float) -> None:
        if answer.op == b"M":
            self._turns.redirected(request.conn, answer.address, now)
            self._soon(now)
            target = self._turns.target
            if target and not (target.conn and target.conn.live):
                self._needs_connection = True
            elif target and self._retries == 1:
                self._write(now)
        elif answer.code in RETRYABLE:
            self._turns.failed(request.conn)
            self._soon(now)
        else:
            error = refused(answer, f"release {wire.show(self._key)}")
            error.may_have_happened = error.may_have_happened or self._copies > 0
            self.end(error)

    def _not_held(self, now: float) -> None:
        """Treats not-held as success if an earlier copy must have released the lock."""
        if self._copies > 1 and now < self.expires:
            self.end(None)
            return
        text = f"release {wire.show(self._key)}: the lock was not held any more"
        self.end(LeaseLost(text, may_have_happened=self._copies > 1))

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._copy_ended(request)
        self.silent(request, now)
        self._turns.failed(request.conn)
        elsewhere = any(e.address != request.conn.address for e, _ in self.machine.pool.rotation())
        if not self.done and self._pending == 0 and elsewhere:
            self._soon(now)

    def _soon(self, now: float) -> None:
        self._again(now, min(retry_pause(self._retries), RESEND))
        self._retries += 1


class Owed(Delivery):
    """A release that was undelivered after 5 s. It is sent every 3 s and after an outage, until the lease ends."""

    owed = True

    def __init__(self, first: Delivery) -> None:
        super().__init__(first.machine, b"R", first._key, first._token, b"", first._origin)
        self.expires = self._ends = first.expires
        self._turns = first._turns
        self.hurried, self.claimed, self._first = first.hurried, first.claimed, first._first

    def start(self, now: float) -> None:
        self._register()
        self._again(now, RECONNECT_EVERY)

    def _on_timer(self, now: float) -> None:
        if now >= self._ends:
            self.end(None)
            return
        self._again(now, RECONNECT_EVERY)
        if self._undelivered() and any(self.machine.pool.rotation()):
            self._write(now)

    def connected(self, after_outage: bool, now: float) -> None:
        if after_outage:
            self._retries = 0
            self._on_timer(now)

    def _soon(self, now: float) -> None:
        self._retries += 1


class Keep(Call):
    """One renewal: it is sent over any connection until it is answered, or the lease ends."""

    machine: GrantHost
    op, needs, what = b"K", b"keep", "renewals"

    def __init__(self, grant: Grant, lease_ms: int, notify: Callable[[], None] | None) -> None:
        super().__init__(grant.machine, notify)
        self.grant = grant
        self.lease_ms = lease_ms or max(1, round(grant.lease * 1000))
        self.asked_ms = lease_ms  # 0: as much as was granted last
        self.last = False  # the handle is given up after this keep
        self._request: Request | None = None
        self.sent = -NEVER
        self._answer_lost = False
        self._turns = Turns(grant.machine.pool, self.needs)
        self._timer: Timer | None = None

    @property
    def unsure(self) -> bool:
        return self._request is not None or self._answer_lost

    def end(self, error: Exception | None) -> bool:
        if not super().end(error):
            return False
        if self._request:
            self._forget()
        self.machine.timers.cancel(self._timer)
        self.machine.keeps.pop(self, None)
        if self in self.grant.keeps:
            self.grant.kept(self)
        return True

    def _forget(self) -> None:
        self.grant.least = min(self.grant.least, self.lease_ms / 1000)

    def step(self, now: float) -> None:
        """Sends the keep now, or schedules it."""
        grant, timers = self.grant, self.machine.timers
        if self.done or self.machine.closed or self is not grant.keeps[0] or not grant.check(now):
            return
        self.machine.keeps[self] = None
        if self._request and not self._request.conn.silent:
            return
        timers.cancel(self._timer)
        if now < self.sent + RESEND:
            self._timer = timers.at(self.sent + RESEND, self.step)
            return
        conn = self._choose(now)
        if self.done:
            return
        if conn is None:
            self._timer = timers.at(now + RESEND, self.step)
            return
        if self._request:
            self._forget()  # the one on the silent connection may still be read
        self.sent = now
        self._send(conn, now)

    def _send(self, conn: Conn, now: float) -> None:
        grant = self.grant
        line = wire.keep(grant.key, grant.token, self.lease_ms)
        self._request = conn.send(b"K", grant.key, line, self, now, grant.token)
        # The server may read it at any time from now on, and it may shorten the lease.
        if self.notify and self.asked_ms:
            grant.whole_lease = min(grant.whole_lease, self.asked_ms / 1000)
        grant.lower(now, self.lease_ms / 1000, now)

    def _choose(self, now: float) -> Conn | None:
        conn = self._turns.choose(self.grant.conn, now)
        if conn is None and any(self.machine.pool.rotation()):
            self._unsupported()
        return conn

    def _unsupported(self) -> None:
        text = f"keep {wire.show(self.grant.key)}: the server doesn't support {self.what}"
        self.end(Unsupported(text, may_have_happened=self.unsure))

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if self.done:
            return  # a later keep may have replaced the lease that this answer tells of (SPEC.md 13.11)
        if answer.op == self.op:
            if self.notify and not self.last:  # the user has called keep
                elapsed = now - request.sent
                self.machine.shortened.check(self, self.grant.key, self.asked_ms, answer.lease_ms, elapsed)
            self._kept(request, answer.lease_ms / 1000, now)
            return
        if request is not self._request:
            return  # a later one decides
        self._request = None
        if answer.op == b"M":
            self._turns.redirected(request.conn, answer.address, now)
            self.step(now)
        elif answer.code == "not-held":
            self.grant.end("the server no longer has it")
        elif answer.code in RETRYABLE:
            self._turns.failed(request.conn)
            self.step(now)
        elif answer.code == "unknown-op":
            self._unsupported()
        else:
            self.end(refused(answer, f"keep {wire.show(self.grant.key)}"))

    def _kept(self, request: Request, lease: float, now: float) -> None:
        grant = self.grant
        if request is self._request:
            self._request = None
        if grant.check(now):
            grant.note_cap(request.sent, lease, self.lease_ms / 1000)
            grant.lease = lease
            grant.conn, grant.read_at = request.conn, now
            grant.renewed(request.sent, lease, now)
        if grant.held:
            self.end(None)

    def silent(self, request: Request, now: float) -> None:
        self._turns.failed(request.conn)
        self.step(now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        if request is self._request:
            self._answer_lost = True
            self._turns.failed(request.conn)
            self._forget()
            self._request = None
            self.step(now)


class Check(Keep):
    """Asks whether a lock that is not renewed is still held. It never raises the count (SPEC.md 13.18).

    It sends W where it can, since a late K could shorten the lease of a process that the lock was passed on to.
    """

    def __init__(self, grant: Grant) -> None:
        super().__init__(grant, 0, None)

    def _send(self, conn: Conn, now: float) -> None:
        grant = self.grant
        if b"value" in conn.profiles:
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
            request.conn.refused_value(request, now)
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


class Finish(Keep):
    """Turns the grant into a record that lasts until a given time (SPEC.md 4.8)."""

    op, needs, what = b"F", b"value", "records"

    def __init__(self, grant: Grant, until: float, record: bytes) -> None:
        super().__init__(grant, 0, None)
        self._ends, self._record = until, record

    def _choose(self, now: float) -> Conn | None:
        conns = [conn for _, conn in self.machine.pool.rotation() if self.needs not in conn.profiles]
        learning = [conn for conn in conns if conn.may_learn(now)]
        may_pass = learning or any(b"cluster" in conn.profiles for conn in conns)  # SPEC.md 13.20
        return self._turns.choose(self.grant.conn, now) if may_pass else super()._choose(now)

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        lags = answer.code == "unknown-op" and b"cluster" in request.conn.profiles
        if lags and request is self._request:
            request.conn.refused_value(request, now)
            self._request = None
            self.step(now)
        else:
            super().answered(request, answer, now)

    def _send(self, conn: Conn, now: float) -> None:
        grant = self.grant
        line = wire.finish(grant.key, grant.token, max(1, wire.milliseconds(self._ends - now)), self._record)
        self._request = conn.send(self.op, grant.key, line, self, now, grant.token)

    def _kept(self, request: Request, lease: float, now: float) -> None:
        self.end(None)
