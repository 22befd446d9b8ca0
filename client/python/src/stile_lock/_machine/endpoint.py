"""One address in the rotation, and when the client dials it (SPEC.md 13.2, 13.7, 13.8)."""

from __future__ import annotations

import logging
import random
from typing import Protocol

from .address import Address
from .conn import Conn
from .timers import Timer, Timers

RECONNECT_EVERY = 3.0  # between tries to connect in the background
CONNECT_TIMEOUT = 1.0
BACKGROUND_CONNECT_TIMEOUT = 3.0  # the least time for a dial that no call waits for (SPEC.md 13.2)
SLOW_DIAL = 3.0  # a dial that takes longer has waited for the end of an outage
RETRY_MIN, RETRY_MAX = 0.005, 0.25
KEEP_UNLISTED = 30.0
CONNECTED = "connected"  # Endpoint.why, from the answer to the hello until the connection ends


def retry_pause(failures: int) -> float:
    """Returns the backoff after this many consecutive failures (SPEC.md 13.7)."""
    return float(min(RETRY_MIN * 2 ** min(failures, 10), RETRY_MAX))


class EndpointHost(Protocol):
    """What an endpoint needs of the machine."""

    timers: Timers
    random: random.Random
    closed: bool
    connect_timeout: float
    lookups: list[tuple[Endpoint, int]]
    dials: list[tuple[Endpoint, int, str, float]]
    dials_ended: int

    def log(self, level: int, message: str, *values: object) -> None: ...
    def dial_ended(self, now: float) -> None: ...
    def connected_again(self, conn: Conn, after_outage: bool, now: float) -> None: ...
    def reconnected(self, address: Address, outage: float, now: float) -> None: ...
    def moved(self, endpoint: Endpoint, now: float) -> None: ...
    def wake(self, now: float) -> None: ...
    def remove(self, endpoint: Endpoint, now: float) -> None: ...


class Endpoint:
    """An address in the rotation, with at most one connection."""

    def __init__(self, machine: EndpointHost, address: Address, listed: bool, now: float) -> None:
        self.machine, self.address, self.listed = machine, address, listed
        self.conn: Conn | None = None  # also while its hello is unanswered
        self.why = "no connection yet"
        self.spoke_http = False  # that is logged once, and not at each try
        self.spare = False  # the server redirected, so it is tried last
        self.trying = False  # a dial or a hello is scheduled or in progress
        self.attempt = 0
        self.ended = 0  # Machine.dials_ended at the end of the last try
        self.tried = False
        self._served = False
        self._removed = False
        self.failures = 0
        self._rest_until = 0.0
        self.secret = b""
        self._ips: list[str] = []  # those that this try has not finished with; the first is being dialled
        self._good_ip = ""
        self._whys: list[str] = []
        self._limit = 0.0  # for each IP address
        self._began = self._try_ends = 0.0
        self._try_timer: Timer | None = None
        self._beat: Timer | None = None
        self._beat_at = now
        self._ceased: float | None = None  # when an unlisted address stopped serving
        self._retire: Timer | None = None
        self.lost_at: float | None = None

    def start(self, now: float, on_demand: bool = False) -> None:
        """Starts a try: the driver looks the name up, and then each IP address gets its turn."""
        self.trying, self._began = True, now
        self.attempt += 1
        if self._beat_at <= now:
            self._next_beat(now)
        self._limit = max(self.machine.connect_timeout, 0 if on_demand else BACKGROUND_CONNECT_TIMEOUT)
        self.machine.lookups.append((self, self.attempt))

    def prepared(self, attempt: int, ips: list[str], secret: bytes, now: float) -> None:
        if attempt == self.attempt and not self.machine.closed:
            self._ips, self._whys, self.secret = sorted(ips, key=lambda ip: ip != self._good_ip), [], secret
            self._dial(now)

    def _dial(self, now: float) -> None:
        self._end_dial_at(now + self._limit)
        self.machine.dials.append((self, self.attempt, self._ips[0], self._limit))

    def _end_dial_at(self, when: float) -> None:
        self.machine.timers.cancel(self._try_timer)
        self._try_ends = when
        self._try_timer = self.machine.timers.at(when, self._try_over)

    def demand(self, now: float) -> None:
        """Dials now, and with the shorter timeout, because a call needs the connection."""
        if self.trying:
            self._limit = self.machine.connect_timeout
            if self._ips and self._try_ends > now + self._limit:
                self._end_dial_at(now + self._limit)
        elif self._rest_until <= now:
            self.start(now, True)
        else:
            self.trying = True
            self._try_timer = self.machine.timers.at(self._rest_until, lambda now: self.start(now, True))

    def forget_ip(self) -> None:
        """The next try prefers no IP address, and counts as a move."""
        self._good_ip = ""

    def _next_beat(self, now: float) -> None:
        timers = self.machine.timers
        self._beat_at = now + RECONNECT_EVERY * self.machine.random.uniform(0.9, 1.1)
        timers.cancel(self._beat)
        if self.listed or (self._served and not self._removed):
            self._beat = timers.at(self._beat_at, self._on_beat)

    def _on_beat(self, now: float) -> None:
        if self.trying:
            self._next_beat(now)
        elif self.conn is None:
            self.start(now)

    def _try_over(self, now: float) -> None:
        if self.conn:
            self.conn.fail("connected, but no answer to the hello in time", now)
        else:
            self.failed(self.attempt, "no connection in time", now)

    def failed(self, attempt: int, reason: str, now: float) -> None:
        """Records a failed lookup or dial."""
        if attempt == self.attempt and self.trying and not self.conn:
            self._next_ip(reason, now)

    def _next_ip(self, reason: str, now: float) -> None:
        self.attempt += 1  # ignores a late result of the dial
        if self._ips:
            ip = self._ips.pop(0)
            self._whys.append(reason if ip == self.address.host else f"at {ip} {reason}")
            reason = ", ".join(self._whys)
        self.why = reason
        if self._ips and not self.machine.closed:
            self._dial(now)
        else:
            self._end_try(now)
            self.machine.log(logging.DEBUG, "%s: cannot connect: %s", self.address.text, reason)
            self._gave_up(now)

    def _end_try(self, now: float) -> None:
        machine = self.machine
        machine.timers.cancel(self._try_timer)
        self.trying, self._ips = False, []
        machine.dials_ended += 1
        self.ended = machine.dials_ended
        self.tried = True
        machine.dial_ended(now)

    def _gave_up(self, now: float) -> None:
        self._rest_until = now + retry_pause(self.failures)
        self.failures += 1
        self.machine.wake(now)

    def serves(self, conn: Conn, now: float) -> None:
        """Puts a connection whose hello was answered to use."""
        if self._served and self._good_ip != self._ips[0]:
            self.machine.moved(self, now)
        self._good_ip, self.why = self._ips[0], CONNECTED
        self._end_try(now)
        self._opened(conn, now)

    def _opened(self, conn: Conn, now: float) -> None:
        after_outage = self.failures > 0 or now > self._began + SLOW_DIAL
        self.spare, self._served, self.failures, self._ceased = False, True, 0, None
        if self.lost_at is not None:
            self.machine.reconnected(self.address, now - self.lost_at, now)
        self.machine.connected_again(conn, after_outage, now)

    def lost(self, conn: Conn, reason: str, was_live: bool, now: float) -> None:
        if self.conn is not conn:
            return
        self.conn, self.why = None, reason
        if conn.heard or self._beat_at <= now:
            self._next_beat(now)  # a connection that never answered counts as a failed dial
        if was_live:
            self._closed(conn, now)
        else:
            self._next_ip(reason, now)
        self.schedule_removal(now)

    def _closed(self, conn: Conn, now: float) -> None:
        self.lost_at = now
        if not self.machine.closed:
            self.machine.log(logging.INFO, "%s: connection lost: %s", self.address.text, self.why)

    def moved_on(self, now: float) -> None:
        """The requests of a lost connection have moved on. Younger calls come after them."""
        self.machine.wake(now)

    def schedule_removal(self, now: float) -> None:
        """Schedules the removal of an unlisted address, unless it serves again within 30 seconds."""
        if self.listed or self._removed or self._ceased is not None:
            return
        self._ceased = now
        self.machine.timers.cancel(self._retire)
        self._retire = self.machine.timers.at(now + KEEP_UNLISTED, self._on_retire)

    def named(self) -> None:
        """Returns the endpoint to the rotation, because a redirect named it."""
        self.spare = False
        if self.conn and self.conn.live:
            self._ceased = None

    def _on_retire(self, now: float) -> None:
        if self._ceased is None:
            return
        if self.trying or now < self._ceased + KEEP_UNLISTED:
            self._retire = self.machine.timers.at(max(now + 1, self._ceased + KEEP_UNLISTED), self._on_retire)
        else:
            self._removed = True
            self.machine.timers.cancel(self._beat)
            self.machine.remove(self, now)

    def reason(self) -> str:
        if self.conn and self.conn.live:
            return "silent" if self.conn.silent else "connected; redirects" if self.spare else "connected"
        return self.why
