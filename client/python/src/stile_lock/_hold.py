"""Whether a lock is still held, and how its wait, its loss and its release are reported."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Self

from ._base import BaseClient
from ._driver.driver import Driver
from ._driver.hook import Hook, Tenure
from ._driver.interrupt import Guarded
from ._driver.loan import Releasing
from ._driver.runtime import monotonic
from ._errors import LeaseLost, NotHeld, Undelivered, for_caller
from ._events import Event
from ._machine.grant import Grant


class Hold(Guarded):
    _client: BaseClient
    _driver: Driver
    _keys: Sequence[str | bytes]
    _grants: Sequence[Grant] = ()
    _leases: Sequence[Grant]  # those that must last: a resumed lock adds its claim
    _outers: tuple[Hold, ...] = ()  # if a transaction has acquired its keys again: the locks that own the grants
    _released = False

    @property
    def _name(self) -> str:
        return f"lock {self._keys[0]!r}" + (f" and {len(self._keys) - 1} more" if len(self._keys) > 1 else "")

    @property
    def expires(self) -> float:
        """When the lease ends, by time.monotonic(). The server's lease does not expire sooner.

        This time can still lie in the future after a loss or a release, so use `held` to check the lock.
        """
        return min(grant.expires for grant in self._leases)

    @property
    def held(self) -> bool:
        """Whether the lock is held: neither released nor lost."""
        return not self._released and self._lasts()

    def _lasts(self) -> bool:
        now = monotonic()
        for grant in self._leases:
            if not grant.held or grant.released or now >= grant.expires:
                return False
        return not self._driver.inherited

    def _lost_error(self) -> LeaseLost:
        for outer in self._outers:
            if not outer._lasts():
                return outer._lost_error()
        pairs = list(zip(self._keys, self._grants, strict=True))
        key, grant = next((pair for pair in pairs if not pair[1].held or monotonic() >= pair[1].expires), pairs[0])
        why = "it belongs to the parent process" if self._driver.inherited else grant.why_not_held()
        error = LeaseLost(f"lock {key!r} was lost: {why}")
        if failure := self._driver.machine.failure:
            error.__cause__ = failure
        return error

    def _check_held(self) -> None:
        if self._released:
            raise NotHeld(f"{self._name} was released: acquire it again")
        if not self.held:
            raise self._lost_error()

    def _check_not_lost(self) -> None:
        if not (self._released or self.held):
            raise self._lost_error()

    def _begin_release(self) -> None:
        """Raises if the lock is lost."""
        held = self._lasts()
        if self._client._hook:
            self._report_end()
        if not held:
            raise self._lost_error()

    def _reported(self, began: float | None) -> Self:
        """Tells the hook of a new lock. Call it where an interrupt in the hook still undoes the call."""
        if hook := self._client._hook:
            self._report(hook, began)
        return self

    def _report(self, hook: Hook, began: float | None) -> None:
        """Reports the waits, if there were any, and begins the holds."""
        now = monotonic()
        for key, grant in zip(self._keys, self._grants, strict=True):
            try:
                if began is not None:
                    hook.emit(Event("wait", key, grant.token, now - began))
            finally:
                grant.tenure = Tenure(hook, key, grant.token, now)
            if not grant.held:  # the I/O thread may have found no tenure
                grant.tenure.lost(self._lost_error())

    def _report_end(self) -> None:
        error = None
        for grant in () if self._driver.inherited else self._grants:
            if grant.tenure and not (grant.held and monotonic() < grant.expires):
                error = error or self._lost_error()  # once, since it visits every key of a set
                grant.tenure.lost(error)
            elif grant.tenure:
                grant.tenure.ended()

    def _go_on(self, attempt: Releasing) -> None:
        """Leaves the release to the I/O thread."""
        if not self._driver.inherited:
            self._driver.post(attempt.go_on)

    def _waits_despite(self, error: BaseException) -> bool:
        """Whether a release waits for its answer before it reports the loss.

        It does after close(), because the process is probably about to end (SPEC.md 13.31).
        """
        if not (self._client._closed and isinstance(error, LeaseLost)):
            return False
        return not (self._driver.inherited or self._driver.needs_this_thread())

    def _leave_behind(self, attempt: Releasing) -> None:
        """Leaves the release to the I/O thread, which logs its failure."""
        attempt.left = True
        self._go_on(attempt)

    def _end_release(self, attempt: Releasing, in_time: bool, must_confirm: bool) -> None:
        """Raises the first error of the releases, with the others as its notes."""
        if must_confirm and not in_time:
            raise Undelivered(f"release of {self._name}: the client's thread does not run", may_have_happened=True)
        if not in_time:
            self._go_on(attempt)
            text = "no server has confirmed the release of %s yet; retrying in the background"
            self._driver.log.tell(logging.WARNING, text, self._name)
        if errors := [delivery.error for delivery in attempt.calls if delivery.error and not delivery.left]:
            for other in errors[1:]:
                errors[0].add_note(str(other))
            raise for_caller(errors[0])
