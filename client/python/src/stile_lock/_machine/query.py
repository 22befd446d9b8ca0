"""Who holds a key, at once or after each change (SPEC.md 13.20)."""

from __future__ import annotations

import logging

from .._errors import NoActive, NoConnection, Refused, StileError
from .._holder import Holder
from . import wire
from .call import Pause, refused
from .conn import Conn, Request
from .holding import parse_holding
from .route import NOT_SERVING, Routed
from .script import Script, ScriptHost, Steps
from .timers import NEVER

WATCH_WAIT_MS = 30_000  # so that a request whose watcher has left ends
WATCH_PAUSE_MIN, WATCH_PAUSE_MAX = 0.05, 1.0


class Ask(Routed):
    """A request that may be sent again freely."""

    machine: ScriptHost

    def __init__(self, machine: ScriptHost, key: bytes, needs: bytes, line: bytes, token: int = 0) -> None:
        super().__init__(machine, key, frozenset([needs]), None)
        self._text, self._token = line, token

    def _send(self, conn: Conn, now: float) -> None:
        self._asking(conn)
        self._request = conn.send(self._text[:1], self.key, self._text, self, now, self._token)

    def _served(self, request: Request, answer: wire.Answer, now: float) -> StileError | None:
        raise NotImplementedError

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if request is not self._request:
            return
        self._request = None
        if answer.op == request.op or answer.code == "not-held":
            self._finish(self._served(request, answer, now), now)
        elif answer.op == b"M" or answer.code in NOT_SERVING:
            self._not_served(request, answer, now)
        elif answer.code == "unknown-op":
            self._lacks(self._needs, now)
        else:
            self._fail(refused(answer, self._name), now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        if request is self._request:
            self._note(request.conn, reason)
            self._move_on(request, now)

    def silent(self, request: Request, now: float) -> None:
        self.dropped(request, "silent", now)


class Look(Ask):
    """Asks who holds a key: at once, or when the holder is another than the token known, where 0 is none."""

    verb = "holder"
    outage_began = NEVER  # if another part of the same call has met it first; retry_for counts from then
    sent = 0.0  # when the request was sent that has been answered

    def __init__(self, machine: ScriptHost, key: bytes, known: int | None = None) -> None:
        line = wire.who(key, 0, wire.NO_QUEUE) if known is None else wire.who(key, known, WATCH_WAIT_MS)
        super().__init__(machine, key, b"value", line)
        self._known = known
        self.holder: Holder | None = None

    @property
    def stands_by(self) -> bool:
        return self._known is not None

    def _begin(self, now: float) -> None:
        self._unserved_since = min(now, self.outage_began)
        super()._begin(now)

    def _served(self, request: Request, answer: wire.Answer, now: float) -> None:
        self.sent = request.sent
        if answer.token:
            holding = parse_holding(answer.line)
            facts = holding.facts() if holding else (None, None, None)
            self.holder = Holder(answer.token, answer.value, answer.lease_ms / 1000, answer.holders, *facts)


class Change(Script):
    """Waits for a holder other than the token known, through outages of any length."""

    def __init__(self, machine: ScriptHost, key: bytes, known: int | None) -> None:
        super().__init__(machine)
        self._key, self.token = key, known
        self.holder: Holder | None = None

    @property
    def stands_by(self) -> bool:
        return True

    def _run(self) -> Steps:
        known, pause = self.token, WATCH_PAUSE_MIN
        warned = False
        while self.token == known:
            look = Look(self.machine, self._key, known)
            try:
                yield look
            except (NoConnection, NoActive, Refused) as error:
                if not self._may_pass(error):
                    raise
                if not warned:
                    warned = True
                    self.machine.log(logging.WARNING, "a watch is interrupted, and goes on: %s", error)
                yield Pause(self.machine, pause, None)
                pause = min(2 * pause, WATCH_PAUSE_MAX)
            else:
                self.holder, self.token = look.holder, look.holder.token if look.holder else 0
                pause = WATCH_PAUSE_MIN
                warned = False

    def _may_pass(self, error: StileError) -> bool:
        if isinstance(error, Refused):
            return error.code in ("queue-full", "limit", "over-quota")
        if error._needs_tls:
            return False
        return isinstance(error, NoActive) or not self.machine.pool.refuses_secret()
