"""Whether the holder of a job's key is alive, so that once may call the key busy (SPEC.md 13.23)."""

from __future__ import annotations

from .._holder import Holder

EXTRA_WAIT = 1.0  # between two looks at a holder that may be dead
EXTRA_WAITS_FOR = 60.0  # counted from the call
MARK = 1.25  # of the lease that was left: a renewal adds a third of the lease, and a short outage adds less


class SignOfLife:
    """Compares the answers that name a holder with the first of them."""

    seen = False
    _token = 0
    _mark = 0.0

    def note(self, holder: Holder, sent: float, answered: float) -> None:
        """The mark counts from an answer, and a later lease from its request. So no slow answer looks like life."""
        if not self._token:
            self._token = holder.token
            self._mark = answered + MARK * holder.expires_in
        elif holder.token != self._token or sent + holder.expires_in > self._mark:
            self.seen = True
