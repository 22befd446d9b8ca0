"""Taking over a detached lock. A claim, which is a second lock, lets one caller at a time do that (SPEC.md 13.22)."""

from __future__ import annotations

from collections.abc import Callable

from .._errors import AlreadyResumed, NoActive, NoConnection, NotGranted, NotHeld, StileError
from . import wire
from .acquire import InternalAcquire
from .claim import Resumed, claim_key, release_claim
from .conn import Conn, Request
from .delivery import CLAIM_LOST
from .grant import COUNTED
from .query import Ask
from .script import Script, ScriptHost, Steps

CLAIM_WAIT_MS = 1000  # lets the release of an earlier claim arrive
CLAIM_FOR = 5.0  # while no server serves that wait


class TakeOver(Ask):
    """The keep that tells whether the token still holds the key."""

    verb = "resume"
    conn: Conn
    sent = 0.0
    lease_ms = 0  # stays 0 if the token does not hold the key
    copy_lost = False  # a server may still read an earlier copy

    def __init__(self, machine: ScriptHost, key: bytes, token: int, lease_ms: int) -> None:
        super().__init__(machine, key, b"keep", wire.keep(key, token, lease_ms), token)
        self._was_sent = False

    def refusal(self, now: float) -> NotHeld | None:
        """Returns an error if this client holds the lock, whose lease the keep could shorten behind its count."""
        own = self.machine.grants.get(self._token)
        if own and own.key == self.key and own.check(now):
            return NotHeld(f"{self._name}: this client has that lock already: detach it first")
        return None

    def _send(self, conn: Conn, now: float) -> None:
        if error := self.refusal(now):
            self._fail(error, now)
            return
        self._was_sent = True
        super()._send(conn, now)

    def late_refusal(self, now: float) -> NotHeld | None:
        """Is refusal for a lock that the client has got since the keep was sent. That lock's count may be too long."""
        refusal = self.refusal(now) if self._was_sent else None
        if refusal:
            self.machine.grants[self._token].end("a call of resume in this client may have shortened its lease")
        return refusal

    def _fail(self, error: StileError, now: float) -> None:
        self.late_refusal(now)
        super()._fail(error, now)

    def _move_on(self, request: Request, now: float) -> None:
        self.copy_lost = True
        super()._move_on(request, now)

    def _served(self, request: Request, answer: wire.Answer, now: float) -> None:
        if not answer.code:
            self.conn, self.sent, self.lease_ms = request.conn, request.sent, answer.lease_ms


class Resume(Script):
    """Acquires the claim, and then takes the lock over."""

    def __init__(
        self, machine: ScriptHost, key: bytes, token: int, lease_ms: int, shared: bool, on_lost: Callable[[], None]
    ) -> None:
        super().__init__(machine)
        self._key, self._token, self._lease_ms = key, token, lease_ms
        self._share = 0 if shared else 1
        self._on_lost = on_lost
        self._name = f"resume {wire.show(key)}"
        self.grant: Resumed | None = None

    def _run(self) -> Steps:
        keep = TakeOver(self.machine, self._key, self._token, self._lease_ms)
        is_resumed = isinstance(self.machine.grants.get(self._token), Resumed)  # its claim then refuses this call
        if not is_resumed and (refusal := keep.refusal(self._now)):
            raise refusal
        yield from self._acquire_claim()
        claim = self.grants[0]
        self._check_claim()
        yield keep
        if self._now >= keep.sent + COUNTED * keep.lease_ms / 1000:
            raise NotHeld(f"{self._name}: the token {self._token} does not hold the key")
        if refusal := keep.late_refusal(self._now):
            raise refusal
        self._check_claim()
        self.machine.shortened.check(self, self._key, self._lease_ms, keep.lease_ms, self._now - keep.sent)
        grant = Resumed(self.machine, keep.conn, self._key, self._token, self._lease_ms, keep.lease_ms, self._share)
        grant.on_lost = self._on_lost
        if keep.copy_lost:  # with 0, that copy has asked for the lease in this answer (SPEC.md 13.11)
            grant.least = (self._lease_ms or keep.lease_ms) / 1000
        if self.max_hold:
            grant.limit(self.max_hold, self._now)
        grant.begin_with(claim, keep.sent, self._now)
        self.grant = grant
        self.grants.clear()

    def _acquire_claim(self) -> Steps:
        key = claim_key(self._key, self._token)
        ends = self._now + max(CLAIM_FOR, self.machine.retry_for or 0)
        while not self.grants:
            call = InternalAcquire(self.machine, key, CLAIM_WAIT_MS, self._lease_ms, True, None, self._claim_lost)
            try:
                yield from self._hold(call)
            except NotGranted as error:
                if not error.unserved:
                    raise AlreadyResumed(
                        f"{self._name}: another caller has already resumed the lock with the token {self._token}, as "
                        "when a queue delivers a job twice: try again later, in case that caller has died"
                    ) from None
                if self._now >= ends:
                    raise self._outage(error) from None

    def _outage(self, error: NotGranted) -> NoActive | NoConnection:
        """The caller has given no wait, so it expects the errors of an acquire without one."""
        if any(self.machine.pool.rotation()):
            return NoActive(f"{self._name}: no server is active: {error}")
        return NoConnection(f"{self._name}: {self.machine.pool.why_unconnected()}: {error}")

    def _check_claim(self) -> None:
        if not self.grants[0].check(self._now):
            raise self._without_claim()

    def _without_claim(self) -> NotHeld:
        return NotHeld(f"{self._name}: {CLAIM_LOST}", may_have_happened=True)

    def _claim_lost(self) -> None:
        self._soon(self._stop_asking)

    def _stop_asking(self, now: float) -> None:
        if not self.done:
            self._fail(self._without_claim(), now)

    def _fail(self, error: Exception, now: float) -> None:
        """Leaves the lock as it is, for another try."""
        claims, self.grants = self.grants, []
        super()._fail(error, now)
        for claim in claims:
            claim.on_lost = None
            release_claim(claim, now)
        if self.grant:
            self.grant.untie_and_pass_on(now)
