"""The check of a lock after a lost connection (SPEC.md 13.18). Grant.watch sets the timer of a renewal (13.32)."""

from __future__ import annotations

from . import wire
from .conn import Conn, Request
from .keep import Keep, Kept
from .timers import NEVER


class Check(Keep):
    """Asks whether a lock that is not renewed is still held. It never raises the count (SPEC.md 13.18).

    It sends W where it can, since a late K could shorten the lease of a process that the lock was passed on to.
    """

    def __init__(self, grant: Kept) -> None:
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
