"""Further connections to an address whose own are full (SPEC.md 13.16)."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Protocol

from .conn import MAX_WAITING, Conn
from .endpoint import Endpoint, EndpointHost, retry_pause

CLOSE_IDLE = 10.0


class Waiting(Protocol):
    """A call that waits for a connection. Its route() takes it out of the queue."""

    def route(self, now: float) -> None: ...


Queue = OrderedDict[Waiting, None]


class Annex:
    """The further connections to one address, and the calls that wait for another."""

    def __init__(self, machine: EndpointHost, home: Endpoint) -> None:
        self._machine, self._home = machine, home
        self.conns: list[Conn] = []
        self.waiting = Queue()
        self.why = ""  # why the last one failed
        self._dialling = self._failures = 0
        self._rest_until = 0.0

    def find(self, fits: Callable[[Conn], bool]) -> Conn | None:
        for place, conn in enumerate(self.conns):
            if conn.has_room and conn.usable and fits(conn):
                self.conns.insert(0, self.conns.pop(place))  # the next search is short, and the last ones fall idle
                return conn
        return None

    def widen(self, now: float) -> bool:
        """Dials enough for the calls that wait, and for one more. Returns False if there is no dial to wait for."""
        if now >= self._rest_until and self._dialling * MAX_WAITING <= len(self.waiting):
            self._dialling += 1
            Further(self._machine, self._home, self, now).demand(now)
        return self._dialling > 0

    def dialled(self, conn: Conn | None, now: float) -> None:
        self._dialling -= 1
        if conn:
            self.conns.insert(0, conn)
            self._failures = 0
        for _ in range(len(self.waiting)):
            if not self.waiting or (self._dialling and not (conn and conn.has_room)):
                break
            next(iter(self.waiting)).route(now)

    def rest(self, why: str, now: float) -> None:
        self.why, self._rest_until = why, now + retry_pause(self._failures)
        self._failures += 1


class Further(Endpoint):
    """An endpoint outside the rotation. It connects once, and closes when it is idle."""

    def __init__(self, machine: EndpointHost, home: Endpoint, annex: Annex, now: float) -> None:
        super().__init__(machine, home.address, home.listed, now)
        self._annex, self._good_ip = annex, home._good_ip
        self._removed = True  # from the rotation

    def _next_beat(self, now: float) -> None:
        pass

    def moved_on(self, now: float) -> None:
        pass

    def _gave_up(self, now: float) -> None:
        self._annex.rest(self.why, now)
        self._annex.dialled(None, now)

    def _opened(self, conn: Conn, now: float) -> None:
        self._on_idle(now)
        self._annex.dialled(conn, now)

    def _closed(self, conn: Conn, now: float) -> None:
        self._annex.conns.remove(conn)
        if now < conn.used + CLOSE_IDLE:
            self._annex.rest(self.why, now)

    def _on_idle(self, now: float) -> None:
        if self.conn is None:
            return
        due = (now if self.conn.owes else self.conn.used) + CLOSE_IDLE
        if now >= due:
            self.conn.fail("idle", now)
        else:
            self.machine.timers.at(due, self._on_idle)
