"""Taking over a detached lock. A claim, which is a second lock, lets one caller at a time do that (SPEC.md 13.22)."""

from __future__ import annotations

from collections.abc import Callable

from .._errors import AlreadyResumed, LeaseLost, NoActive, NoConnection, NotGranted, NotHeld
from . import wire
from .acquire import InternalAcquire
from .conn import Conn, Request
from .grant import CLAIM_LOST, COUNTED, Delivery, Grant, Keep
from .query import Ask
from .script import Script, ScriptHost, Steps
from .shortened import with_length

CLAIM_WAIT_MS = 1000  # lets the release of an earlier claim arrive
CLAIM_FOR = 5.0  # while no server serves that wait
MAX_PREFIX = 226  # leaves room for the longest token


def claim_key(key: bytes, token: int) -> bytes:
    end = min(len(key), MAX_PREFIX)
    while 0 < end < len(key) and 0x80 <= key[end] <= 0xBF:  # inside a character of UTF-8
        end -= 1
    return b"%b#resumed-%d" % (key[:end], token)


def release_claim(claim: Grant, now: float) -> Delivery:
    """Nobody learns of a failure, after which the lease ends the claim."""
    delivery = claim.delivery()
    delivery.hurried = True
    claim.release(delivery, now)
    return delivery


class Resumed(Grant):
    """A lock that is held for as long as its claim is. Without the claim, nothing is sent for it."""

    claim: Grant
    is_recorded = False
    _unclaimed = False  # the claim was lost or released

    def begin_with(self, claim: Grant, sent: float, now: float) -> None:
        """sent is when the keep went out that took the lock over."""
        self.claim, self.renews, self.read_at = claim, True, now
        self.machine.grants[self.token] = self
        claim.on_lost = self._check_soon
        self.renewed(sent, self.lease, now)

    def _check_soon(self) -> None:
        self.machine.timers.at(0.0, self._on_timer)

    def check(self, now: float) -> bool:
        if super().check(now) and not self.claim.check(now):
            self._unclaimed = True
            self.end(with_length(CLAIM_LOST, self.whole_lease))
        return self.held

    def why_not_held(self) -> str:
        if self.why or self.claim.held:
            return super().why_not_held()
        return with_length(CLAIM_LOST, self.whole_lease)

    def may_send(self, now: float) -> bool:
        return not self._unclaimed and now < self.claim.expires

    def may_hurry(self, now: float) -> bool:
        return False  # the release has several steps (SPEC.md 13.24)

    def _over(self, why: str, lost: bool = False) -> None:
        """Leaves the claim to its lease, until there is a reason to release it."""
        self._unclaimed = self._unclaimed or not self.claim.held
        self.claim.on_lost = None
        self.claim.detach()
        super()._over(why, lost)

    def begin(self, keep: Keep, now: float) -> None:
        if keep.notify and self.check(now):  # a renewal has no caller, and the claim has its own renewals
            self.claim.begin(keep_with(keep, self.claim), now)
        super().begin(keep, now)

    def delivery(self) -> Delivery:
        delivery = super().delivery()
        delivery.claimed = self
        return delivery

    def release(self, delivery: Delivery, now: float) -> None:
        self.check(now)
        delivery.hurried = True  # so that the client's close waits for the later steps
        if self.may_send(now):
            super().release(delivery, now)
        else:
            self.detach()
            delivery.end(LeaseLost(f"release {wire.show(self.key)}: {self.why}"))

    def send_record(self, conn: Conn, release: Delivery, now: float) -> bool:
        """The record outlasts the lock's lease, so a late R can't end the lock of the next caller."""
        if self.is_recorded or b"value" not in conn.profiles:
            return False
        claim = self.claim
        lease_ms = min(round(2000 * max(self.lease, claim.lease)), wire.MAX_MS)
        line = wire.finish(claim.key, claim.token, lease_ms, b"released")
        conn.send(b"F", claim.key, line, release, now, claim.token)
        return True

    def recorded(self, sent: float, lease: float, now: float) -> None:
        self.is_recorded = True
        if self.may_send(now):
            self.claim.set_lease(sent, lease)

    def claim_lost(self) -> None:
        self._unclaimed = True

    def release_answered(self, now: float) -> None:
        self._release_claim(now)  # not earlier, since the next caller could still have renewed the lock

    def pass_on(self, now: float) -> Delivery | None:
        super().pass_on(now)
        return self._release_claim(now)

    def client_closes(self, now: float) -> None:
        """Keeps the claim for a block, whose work may still run, and whose end releases the lock (SPEC.md 13.31)."""
        super().client_closes(now)  # before the look at in_block: a block that begins later finds the lock lost
        if not self.in_block:
            self.untie_and_pass_on(now)

    def untie_and_pass_on(self, now: float) -> None:
        """Detaches the lock without its user. The end of this process then no longer frees it (SPEC.md 13.29)."""
        self.machine.untie(self.key, self.token, now)
        self.pass_on(now)

    def _release_claim(self, now: float) -> Delivery | None:
        if self._unclaimed:
            return None
        self._unclaimed = True
        return release_claim(self.claim, now)


def keep_with(keep: Keep, claim: Grant) -> Keep:
    """Returns a keep of the claim with the same lease. The caller of keep is notified when both have ended."""
    notify = keep.notify
    assert notify

    def ended() -> None:
        keeps.pop()
        if keeps:
            return
        keep.notify = claims_keep.notify = None
        if isinstance(claims_keep.error, LeaseLost) and not keep.error:
            keep.error = LeaseLost(f"keep {wire.show(keep.grant.key)}: {CLAIM_LOST}")
            claim.machine.timers.at(0.0, report_loss)
        else:
            notify()

    def report_loss(now: float) -> None:
        """Ends the lock first, so that the caller finds it lost."""
        keep.grant.check(now)
        claim.machine.callbacks.append(notify)

    keep.notify, claims_keep = ended, Keep(claim, keep.lease_ms, ended)
    claims_keep.asked_ms = 0  # a warning names the lock, and not its claim
    keeps = [keep, claims_keep]
    return claims_keep


class TakeOver(Ask):
    """The keep that tells whether the token still holds the key."""

    verb = "resume"
    conn: Conn
    sent = 0.0
    lease_ms = 0  # stays 0 if the token does not hold the key
    copy_lost = False  # a server may still read an earlier copy

    def __init__(self, machine: ScriptHost, key: bytes, token: int, lease_ms: int) -> None:
        super().__init__(machine, key, b"keep", wire.keep(key, token, lease_ms), token)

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
        yield from self._acquire_claim()
        claim = self.grants[0]
        self._check_claim()
        keep = TakeOver(self.machine, self._key, self._token, self._lease_ms)
        yield keep
        if self._now >= keep.sent + COUNTED * keep.lease_ms / 1000:
            raise NotHeld(f"{self._name}: the token {self._token} does not hold the key")
        if self._token in self.machine.grants:
            raise NotHeld(f"{self._name}: this client has that lock already: detach it first")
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
        return NoConnection(f"{self._name}: no server could be reached: {error}")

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
