"""The release of a lock of which the caller knows only the key and the token (SPEC.md 13.12)."""

from __future__ import annotations

import logging

from .._errors import Closed, NotHeld
from . import wire
from .claim import Resumed
from .delivery import DELIVER_FOR, Delivery
from .grant import REVOKED, Grant, GrantHost


class TokenRelease(Delivery):
    """If the lock is this client's own, its holder loses the lock first."""

    machine: GrantHost
    hurried = True  # its caller may stop waiting, and an acquire may pass it before its first copy is sent
    _is_late = False  # it began after the closing

    def __init__(self, machine: GrantHost, key: bytes, token: int) -> None:
        super().__init__(machine, b"R", key, token, b"", None)

    def begin(self, now: float) -> None:
        self._is_late = self.machine.closing
        grant = None if self.machine.closed else self._own_grant()
        if grant is None:
            self.start(now)
            return
        self._origin = grant.conn
        if isinstance(grant, Resumed):
            self.claimed = grant
        if grant.check(now):
            grant.end(REVOKED)
        grant.release(self, now)
        grant.revoked = True

    def _own_grant(self) -> Grant | None:
        """A lost lock counts too, since a closed client stays for it, and a resumed one still has its claim."""
        held = self.machine.grants.get(self._token)
        candidates = [held] if held else reversed(self.machine.lost)
        return next((grant for grant in candidates if grant.token == self._token and grant.key == self._key), None)

    def start(self, now: float) -> None:
        """Leaves the first copy to the timer, because the driver writes before it tells the holders."""
        if self.machine.closed:
            super().start(now)
            return
        self._ends = now + DELIVER_FOR
        self._register()
        self._again(now, 0.0)

    def _not_held(self, now: float) -> None:
        if self.grant:
            super()._not_held(now)
            return
        text = f"release {wire.show(self._key)}: the token {self._token} does not hold the key"
        self.end(NotHeld(text, may_have_happened=self._copies > 1))

    def end(self, error: Exception | None) -> bool:
        if error and not (self.done or self.notify):
            self.machine.log(logging.WARNING, "a release that no caller waits for has failed: %s", error)
        if error is None and self._is_late:  # SPEC.md 13.31
            text = f"release {wire.show(self._key)}: the lock is released, but the client was closed before"
            error = Closed(text, may_have_happened=True)
        return super().end(error)
