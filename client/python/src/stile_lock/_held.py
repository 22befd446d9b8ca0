"""A granted lock: its lease, its renewal and its release (SPEC.md 13.11, 13.12)."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable
from typing import Protocol

from . import _wire as wire
from ._conn import Conn, Owner, Request
from ._endpoint import Endpoint, retry_pause
from ._errors import Closed, LeaseLost, Refused, StileError, Undelivered, Unsupported
from ._pool import MAX_WITH_KEEPS, Pool
from ._timers import NEVER, Timer, Timers

RESEND = 0.2
DELIVER_FOR = 5.0
GUARANTEED_LEASE = 60.0  # every server allows leases of this length
MAX_NOTICE = 10.0  # the longest warning that a leader gets before its lease ends

# These errors had no effect, and a retry may succeed.
RETRYABLE = frozenset(["no-active", "stopping", "limit", "queue-full"])


def refused(answer: wire.Answer, what: str) -> StileError:
    return Refused(
        f"{what}: the server answered {answer.code} {answer.text!r}" if answer.text else f"{what}: {answer.code}",
        answer.code,
        may_have_happened=answer.code not in wire.NO_EFFECT,
    )


class CallHost(Protocol):
    """What calls and grants need of the machine."""

    timers: Timers
    pool: Pool
    closed: bool
    callbacks: list[Callable[[], None]]
    grants: dict[int, Grant]
    deliveries: dict[Delivery, None]
    keeps: dict[Keep, None]
    pauses: dict[Pause, None]

    def log(self, level: int, message: str, *values: object) -> None: ...
    def forget(self, token: int) -> None: ...


class Call(Owner):
    """An operation that a caller can wait for. notify is called when it ends."""

    def __init__(self, machine: CallHost, notify: Callable[[], None] | None) -> None:
        self.machine, self.notify = machine, notify
        self.done = False
        self.error: StileError | None = None

    def end(self, error: StileError | None) -> bool:
        """Returns False if the call had ended before."""
        if self.done:
            return False
        self.done, self.error = True, error
        if self.notify:
            self.machine.callbacks.append(self.notify)
        return True


class Pause(Call):
    """Ends after a time, or with the client."""

    def start(self, seconds: float, now: float) -> None:
        if self.machine.closed:
            self.end(Closed("the client is closed"))
        else:
            self.machine.pauses[self] = None
            self.machine.timers.at(now + seconds, self._over)

    def _over(self, now: float) -> None:
        self.end(None)

    def end(self, error: StileError | None) -> bool:
        self.machine.pauses.pop(self, None)
        return super().end(error)


class Grant:
    """A lock that this client was granted. expires never lies after the server's own end of the lease."""

    def __init__(
        self, machine: CallHost, conn: Conn, key: bytes, token: int, asked_ms: int, lease_ms: int, shared: bool = False
    ) -> None:
        self.machine, self.conn, self.key, self.token = machine, conn, key, token
        self.asked_ms = asked_ms  # 0: the server's default
        self.shared = shared  # others may hold the key, too
        self.lease = lease_ms / 1000
        self._begins = self.expires = 0.0
        self.held = True
        self.why = ""  # why the lock is no longer held
        self.released = False
        self.on_lost: Callable[[], None] | None = None  # cleared after its one call
        self.renews = False
        self.leads = False  # a leader is notified before the lease ends
        self.dropped = False  # the handle was garbage-collected; set from any thread
        self.keeps: deque[Keep] = deque()  # the first one is under way
        # The shortest lease of keeps whose answer was lost. A server may read such a line later than a newer one.
        self.least = NEVER
        self._timer: Timer | None = None
        self._pause_until = 0.0
        machine.grants[token] = self

    def set_lease(self, begins: float, lease: float) -> None:
        """Sets the start and the length of the lease."""
        self._begins, self.expires = begins, begins + lease

    def watch(self) -> None:
        """Sets the timer for the next renewal, or for the end of the lease."""
        timers = self.machine.timers
        timers.cancel(self._timer)
        if self.held:
            due = self._notice() if self.on_lost else self.expires
            if self.renews and not self.keeps:
                due = min(due, max(self._begins + (self.expires - self._begins) / 3, self._pause_until))
            self._timer = timers.at(due, self._on_timer)

    def _notice(self) -> float:
        """When the holder is told that the lock is lost, unless it is renewed before."""
        return self.expires - min((self.expires - self._begins) / 3, MAX_NOTICE) if self.leads else self.expires

    def _on_timer(self, now: float) -> None:
        if not self.check(now):
            return
        if now >= self._notice():
            self.notify_lost()
        if self.dropped:
            self.renews = False
        if self.renews and not self.keeps:
            self.begin(Keep(self, self.asked_ms, None), now)
        self.watch()

    def check(self, now: float) -> bool:
        """Ends an expired lease, and returns whether the lock is still held."""
        if self.held and now >= self.expires:
            if self.dropped:
                self.machine.log(
                    logging.WARNING, "lock %s was dropped without a release: its lease ran out", wire.show(self.key)
                )
            self.end("its lease ended before it was renewed")
        return self.held

    def end(self, why: str) -> None:
        """Marks the lock as lost and notifies the holder."""
        if self.held:
            self._over(why)
            self.notify_lost()

    def notify_lost(self) -> None:
        on_lost, self.on_lost = self.on_lost, None
        if on_lost:
            self.machine.callbacks.append(on_lost)

    def _over(self, why: str) -> None:
        self.held, self.why = False, why
        self.machine.forget(self.token)
        self.machine.timers.cancel(self._timer)
        for keep in list(self.keeps):
            keep.end(LeaseLost(f"keep {wire.show(self.key)}: {why}", may_have_happened=keep.unsure))

    def renewed(self, begins: float, lease: float, now: float) -> None:
        self.set_lease(begins, lease)
        if self.check(now):
            self.watch()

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
            self.asked_ms = keep.lease_ms
        elif keep.notify is None:  # a renewal, for which no caller waits
            self.renews = not isinstance(keep.error, Unsupported)
            self._pause_until = keep.sent + RESEND
            self.machine.log(logging.WARNING, "cannot renew %s: %s", wire.show(self.key), keep.error)
        if self.keeps:
            self.machine.timers.at(keep.sent, self.keeps[0].step)
        self.watch()

    def leave(self, keep: Keep, now: float) -> None:
        """Renews the lease a last time and then lets it expire."""
        self.renews, keep.last = False, True
        self.begin(keep, now)

    def delivery(self, notify: Callable[[], None] | None = None) -> Delivery:
        return Delivery(self.machine, b"R", self.key, self.token, b"", self.conn, notify)

    def release(self, delivery: Delivery, now: float) -> None:
        """The renewal ends before the release is sent."""
        self.released = True
        if self.check(now):
            self._over("it was released")
        delivery.start(now, self.expires)


class Delivery(Call):
    """A release, or the cancel of a nonce.

    While no live connection owes its answer, it is resent every 200 ms for 5 s; sooner if another server is
    available.
    """

    def __init__(
        self,
        machine: CallHost,
        op: bytes,
        key: bytes,
        token: int,
        nonce: bytes,
        origin: Conn | None,
        notify: Callable[[], None] | None = None,
    ) -> None:
        super().__init__(machine, notify)
        self._op, self._key, self._token, self._nonce, self._origin = op, key, token, nonce, origin
        self._line = wire.release(key, token) if op == b"R" else wire.cancel(key, nonce)
        self._ends = self._expires = 0.0
        self._copies = self._pending = self._retries = self._dials = 0
        self._last: Conn | None = None
        self._avoid: Conn | None = None
        self._target: Endpoint | None = None
        self._needs_connection = False  # resend as soon as a connection is live
        self._timer: Timer | None = None

    def start(self, now: float, expires: float = 0.0) -> None:
        """expires is the end of the lease, if the caller had the lock."""
        if self.machine.closed:
            self.end(Closed(f"release {wire.show(self._key)}: the client is closed"))
            return
        self._ends, self._expires = now + DELIVER_FOR, expires
        self.machine.deliveries[self] = None
        self._again(now, RESEND)
        self._write(now)

    def end(self, error: StileError | None) -> bool:
        if not super().end(error):
            return False
        self.machine.timers.cancel(self._timer)
        self.machine.deliveries.pop(self, None)
        return True

    def _undelivered(self) -> bool:
        return self._pending == 0 or (self._last is not None and self._last.silent)

    def _again(self, now: float, after: float) -> None:
        self.machine.timers.cancel(self._timer)
        self._timer = self.machine.timers.at(min(now + after, self._ends), self._on_timer)

    def _on_timer(self, now: float) -> None:
        if now >= self._ends:
            text = f"release {wire.show(self._key)}: not confirmed within 5 seconds ({self.machine.pool.reasons({})})"
            self.end(Undelivered(text, may_have_happened=True))
            return
        self._again(now, RESEND)
        if self._undelivered():
            self._write(now)

    def connected(self, now: float) -> None:
        """A connection became live."""
        if self._needs_connection and self._undelivered():
            self._again(now, RESEND)
            self._write(now)

    def _suits(self, conn: Conn) -> bool:
        return self._op == b"R" or conn.resumes

    def _write(self, now: float) -> None:
        target, self._target = self._target, None
        conn = target.conn if target else None
        if conn is None or not conn.usable or not self._suits(conn):
            conn = self.machine.pool.pick(self._origin, self._avoid, self._suits)
        self._needs_connection = conn is None
        if conn is None:
            home = [e for e in self.machine.pool.endpoints if self._origin and e is self._origin.endpoint]
            if self._dials == 0 and home and home[0].conn is None:
                home[0].demand(now)
            else:
                self.machine.pool.demand_next(self._dials, now)
            self._dials += 1
            return
        self._copies += 1
        self._pending += 1
        self._last, self._avoid = conn, None
        conn.send(self._op, self._key, self._line, self, now, self._token, self._nonce)

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        self._pending -= 1
        if self.done:
            return
        if answer.op == self._op:
            self.end(None)
        elif answer.op == b"M":
            self._avoid = request.conn
            self._target = self.machine.pool.follow(request.conn, answer.address, now)
            self._soon(now)
            if self._target and self._target.conn is None:
                self._target.demand(now)
                self._needs_connection = True
            elif self._target and self._retries == 1:
                self._write(now)
        elif answer.code == "not-held" and self._op == b"R":
            self._not_held(now)
        elif answer.code in RETRYABLE:
            self._avoid = request.conn
            self._soon(now)
        else:
            error = refused(answer, f"release {wire.show(self._key)}")
            error.may_have_happened = error.may_have_happened or self._copies > 1
            self.end(error)

    def _not_held(self, now: float) -> None:
        """Treats not-held as success if an earlier copy must have released the lock."""
        if self._copies > 1 and now < self._expires:
            self.end(None)
            return
        text = f"release {wire.show(self._key)}: the lock was not held any more"
        self.end(LeaseLost(text, may_have_happened=self._copies > 1))

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._pending -= 1
        elsewhere = any(e.address != request.conn.endpoint.address for e, _ in self.machine.pool.rotation())
        if not self.done and self._pending == 0 and elsewhere:
            self._soon(now)

    def _soon(self, now: float) -> None:
        self._again(now, min(retry_pause(self._retries), RESEND))
        self._retries += 1


class Keep(Call):
    """One renewal: it is sent over any connection until it is answered, or the lease ends."""

    def __init__(self, grant: Grant, lease_ms: int, notify: Callable[[], None] | None) -> None:
        super().__init__(grant.machine, notify)
        self.grant = grant
        self.lease_ms = lease_ms or max(1, round(grant.lease * 1000))
        self.last = False  # the handle is given up after this keep
        self._request: Request | None = None
        self.sent = -NEVER
        self._answer_lost = False
        self._avoid: Conn | None = None
        self._target: Endpoint | None = None
        self._dials = 0
        self._timer: Timer | None = None

    @property
    def unsure(self) -> bool:
        return self._request is not None or self._answer_lost

    def end(self, error: StileError | None) -> bool:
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
        line = wire.keep(grant.key, grant.token, self.lease_ms)
        self._request = conn.send(b"K", grant.key, line, self, now, grant.token)
        self._avoid, self.sent = None, now
        # The server may read it at any time from now on, and it may shorten the lease.
        least = min(self.lease_ms / 1000, max(grant.lease, GUARANTEED_LEASE))
        if now + least < grant.expires:
            grant.renewed(now, least, now)

    def _choose(self, now: float) -> Conn | None:
        target, self._target = self._target, None
        if target and target.conn and target.conn.usable and target.conn.keeps:
            return target.conn
        if target and target.trying:
            self._target = target
            return None
        conn = self.machine.pool.pick(self.grant.conn, self._avoid, lambda conn: conn.keeps, MAX_WITH_KEEPS)
        if conn is None:
            can_keep = [other.keeps for _, other in self.machine.pool.rotation()]
            if can_keep and not any(can_keep):
                self._unsupported()
            else:
                self.machine.pool.demand_next(self._dials, now)
                self._dials += 1
        return conn

    def _unsupported(self) -> None:
        text = f"keep {wire.show(self.grant.key)}: the server doesn't support renewals"
        self.end(Unsupported(text, may_have_happened=self.unsure))

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if answer.op == b"K":
            self._kept(request, answer.lease_ms / 1000, now)
            return
        if request is not self._request:
            return  # a later one decides
        self._request = None
        if answer.op == b"M":
            self._avoid = request.conn
            self._target = self.machine.pool.follow(request.conn, answer.address, now)
            if self._target and self._target.conn is None:
                self._target.demand(now)
            self.step(now)
        elif answer.code == "not-held":
            self.grant.end("the server no longer has it")
        elif answer.code in RETRYABLE:
            self._avoid = request.conn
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
            grant.lease = lease
            grant.conn = request.conn
            grant.renewed(request.sent, min(lease, grant.least), now)
            if grant.held:
                self.end(None)
                return
        elif grant.released or self.machine.closed:
            return
        # A lost lock stays lost, so the renewed lease must be released.
        Delivery(self.machine, b"R", grant.key, grant.token, b"", request.conn).start(now)

    def silent(self, request: Request, now: float) -> None:
        self.step(now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        if request is self._request:
            self._answer_lost = True
            self._forget()
            self._request = None
            self.step(now)
