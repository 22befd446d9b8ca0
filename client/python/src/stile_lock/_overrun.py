"""Warns of work that goes on after the loss of its lock (SPEC.md 13.32)."""

from __future__ import annotations

import logging
from collections.abc import Sequence

from ._driver.driver import Driver
from ._driver.log import Log
from ._driver.queue import Delayed
from ._driver.runtime import monotonic
from ._machine import wire
from ._machine.grant import Grant

STOP_WITHIN = 5.0  # the time that work has to stop, after it was told of the loss
STILL_RUNS = "the work under %s still runs after the loss of its lock, perhaps beside the next holder: %s"


class Overrun:
    """The part of a lock's Loss that knows whether work runs under the lock.

    The I/O thread tells the work while another thread may begin or end that work. Each of them writes its own field
    before it reads the other's, so one of them sees both.
    """

    advice: str
    lost = False
    _work: tuple[Log, Sequence[Grant]] | None = None  # not the lock itself, which its grant must not keep alive
    _warning: Delayed | None = None

    def begin_work(self, driver: Driver, leases: Sequence[Grant]) -> None:
        self._work = driver.log, leases
        if self.lost:  # a leader is told while it still holds the lock
            driver.post(lambda machine, now: self._schedule_warning())

    def end_work(self) -> None:
        self._work = None
        if self._warning:
            self._warning.cancel()

    def _schedule_warning(self) -> None:
        """Runs in the I/O thread."""
        work = self._work
        if work is None or self._warning:  # each key of a set reports its own loss
            return
        log, leases = work
        lost = next((grant for grant in leases if not grant.held), leases[0])
        self._warning = log.add_later(STOP_WITHIN, logging.WARNING, STILL_RUNS, wire.show(lost.key), self.advice)
        if self._work is None:
            self._warning.cancel()

    def _is_unprotected(self) -> bool:
        """Whether the work has had its time to stop, and the count of a lease has ended (SPEC.md 13.11).

        The loss itself does not show that. The lease goes on after max_hold, closing and a leader's notice, and also
        after not-held, which may be a soft break.
        """
        work, warning, now = self._work, self._warning, monotonic()
        if work is None or warning is None or now < warning.when:
            return False
        return any(now >= grant.expires for grant in work[1])
