"""One keep on its way (SPEC.md 13.11)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from .._errors import Unsupported
from . import wire
from .call import Call, CallHost, refused
from .conn import Conn, Request
from .delivery import RESEND, RETRYABLE
from .pool import Turns
from .shortened import ShortenedLeases
from .timers import NEVER, Timer


class KeepHost(CallHost, Protocol):
    """What a keep needs of the machine."""

    keeps: dict[Keep, None]
    shortened: ShortenedLeases


class Kept(Protocol):
    """What a keep needs of its grant."""

    machine: KeepHost
    conn: Conn
    key: bytes
    token: int
    held: bool
    why: str
    keeps: list[Keep]
    lease: float
    whole_lease: float
    least: float
    expires: float
    read_at: float

    def check(self, now: float) -> bool: ...
    def end(self, why: str) -> None: ...
    def kept(self, keep: Keep) -> None: ...
    def lower(self, begins: float, lease: float, now: float) -> None: ...
    def renewed(self, begins: float, lease: float, now: float) -> None: ...
    def note_cap(self, sent: float, lease: float, asked: float) -> None: ...


class Keep(Call):
    """One renewal: it is sent over any connection until it is answered, or the lease ends."""

    machine: KeepHost
    op, needs, what = b"K", b"keep", "renewals"
    notify_caller: Callable[[], None] | None = None  # notify as the caller has set it, since a claim replaces that

    def __init__(self, grant: Kept, lease_ms: int, notify: Callable[[], None] | None) -> None:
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
