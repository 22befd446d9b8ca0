"""The claim of a resumed lock, which is a second lock (SPEC.md 13.22)."""

from __future__ import annotations

from .._errors import LeaseLost
from . import wire
from .conn import Conn
from .delivery import CLAIM_LOST, Delivery
from .grant import Grant
from .keep import Keep

MAX_PREFIX = 226  # leaves room for the longest token


def claim_key(key: bytes, token: int) -> bytes:
    end = min(len(key), MAX_PREFIX)
    while 0 < end < len(key) and 0x80 <= key[end] <= 0xBF:  # inside a character of UTF-8
        end -= 1
    return b"%b#resumed-%d" % (key[:end], token)


def release_claim(claim: Grant, now: float) -> Delivery:
    """Nobody learns of a failure, after which the lease ends the claim."""
    return claim.give_back(now)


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
            self.end(self._explain(CLAIM_LOST))
        return self.held

    def why_not_held(self) -> str:
        if self.why or self.claim.held:
            return super().why_not_held()
        return self._explain(CLAIM_LOST)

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
        if claim.machine.failure:  # the driver then tells the caller itself, and no timer runs
            keep.error = LeaseLost(f"keep {wire.show(keep.grant.key)}: {claim.machine.why_closed}")
            keep.error.__cause__ = claim.machine.failure
            return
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
