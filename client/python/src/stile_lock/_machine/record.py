"""The end of a job that runs once per period (SPEC.md 13.23)."""

from __future__ import annotations

from .._errors import Unsupported
from . import wire
from .conn import Conn, Request
from .keep import Keep, Kept
from .periods import CLOCKS_DIFFER

RECORD_LIMITS = "the account's max-lease or, below cluster version 5, the servers' --max-lease"


class Finish(Keep):
    """Turns the grant into a record that lasts until a given time (SPEC.md 4.8)."""

    op, needs, what = b"F", b"value", "records"

    def __init__(self, grant: Kept, until: float, record: bytes) -> None:
        super().__init__(grant, 0, None)
        self._ends, self._record = until, record

    def _choose(self, now: float) -> Conn | None:
        """Waits for a server with values, because the record is sent until the lease ends."""
        return self._turns.choose(self.grant.conn, now)

    def _send(self, conn: Conn, now: float) -> None:
        grant = self.grant
        line = wire.finish(grant.key, grant.token, max(1, wire.milliseconds(self._ends - now)), self._record)
        self._request = conn.send(self.op, grant.key, line, self, now, grant.token)

    def _kept(self, request: Request, lease: float, now: float) -> None:
        early = self._ends - now - lease
        if early <= CLOCKS_DIFFER:
            self.end(None)
            return
        text = f"the server ends the record {early:.0f} s before the period: raise {RECORD_LIMITS}"
        self.end(Unsupported(text, may_have_happened=True))
