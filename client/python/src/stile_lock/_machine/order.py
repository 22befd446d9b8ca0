"""The order of one client's acquires of one key (SPEC.md 13.17)."""

from __future__ import annotations

import heapq
from collections.abc import Callable

from . import wire
from .conn import Conn, Owner, Request

_NO_BARRIERS: frozenset[Conn] = frozenset()  # shared, since most lines never send a barrier


class Place:
    """One call in a line."""

    __slots__ = ("after", "before", "idle", "number", "parked", "refused_at", "request", "route")

    def __init__(self, number: int, before: Place | None, route: Callable[[float], None]) -> None:
        self.number, self.before = number, before
        self.route: Callable[[float], None] | None = route
        self.after: Place | None = None
        self.request: Request | None = None
        self.idle = False  # it is in the heap of the calls without a request
        self.parked = False  # it waits until the line changes
        self.refused_at: Conn | None = None  # where its barrier was refused

    def __lt__(self, other: Place) -> bool:
        return self.number < other.number


class Line(Owner):
    """The calls that wait for a key, oldest first. Of those without a request, only the oldest may send one."""

    def __init__(self, key: bytes, nonce: Callable[[], bytes]) -> None:
        self._key, self._nonce = key, nonce
        self.first: Place | None = None
        self._last: Place | None = None
        self._idle: list[Place] = []
        # The requests that are not known to have reached the queue, with their sequence numbers, oldest call first.
        self._unproven: dict[Conn, dict[Place, int]] = {}
        self._is_lone_unproven = False  # the request of the only call belongs there too, once another call joins
        self._barriers = _NO_BARRIERS
        self._advancing = False

    def join(self, route: Callable[[float], None]) -> Place:
        last = self._last
        self._last = place = Place(last.number + 1 if last else 0, last, route)
        if last:
            last.after = place
            if self._is_lone_unproven and last.request:
                self._unproven[last.request.conn] = {last: last.request.order}
            self._is_lone_unproven = False
        else:
            self.first = place
        return place

    def leave(self, place: Place) -> None:
        self._withdraw(place)
        if place.before:
            place.before.after = place.after
        else:
            self.first = place.after
        if place.after:
            place.after.before = place.before
        else:
            self._last = place.before
        place.route = place.before = place.after = None

    def has_turn(self, place: Place) -> bool:
        """Notes that the call has no request out. Returns whether every earlier call has one."""
        if place.request:
            self._withdraw(place)
        if not place.idle:
            place.idle = True
            heapq.heappush(self._idle, place)
        return place is self.first or self._oldest_idle() is place

    def sent(self, place: Place, request: Request, now: float) -> None:
        if place.request:
            self._withdraw(place)
        place.request, place.parked, place.refused_at = request, False, None
        if self.first is self._last and not self._barriers:  # no other call can be parked, or needs a proof
            self._is_lone_unproven = True
            return
        places = self._unproven.setdefault(request.conn, {})
        in_order = not places or next(reversed(places)) < place
        places[place] = request.order
        if not in_order:
            self._unproven[request.conn] = dict(sorted(places.items(), key=lambda entry: entry[0].number))
        if place is not self.first or place.after:  # otherwise no other call can be parked
            self.advance(now)

    def _withdraw(self, place: Place) -> None:
        request, place.request = place.request, None
        if request and (places := self._unproven.get(request.conn)):
            places.pop(place, None)
            if not places:
                del self._unproven[request.conn]

    def _oldest_idle(self) -> Place | None:
        while self._idle and (self._idle[0].request or not self._idle[0].route):
            heapq.heappop(self._idle).idle = False
        return self._idle[0] if self._idle else None

    def advance(self, now: float) -> None:
        """Lets the parked calls go on, one after the other. It is a loop, since a recursion could be 100,000 deep."""
        if self._advancing:
            return
        self._advancing, routed = True, None
        while (place := self._oldest_idle()) and place is not routed and place.parked and place.route:
            routed = place
            place.route(now)
        self._advancing = False

    def clears(self, place: Place, conn: Conn | None, now: float) -> bool:
        """Whether the earlier requests on other connections have reached the queue. If not, it sends barriers."""
        behind = [c for c, places in self._unproven.items() if c is not conn and next(iter(places)) < place]
        for other in behind:
            if other not in self._barriers and other.usable and other.resumes and other is not place.refused_at:
                self._barriers |= {other}
                nonce = self._nonce()
                other.send(b"C", self._key, wire.cancel(self._key, nonce), self, now, nonce=nonce)
        return not behind

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        self._barriers -= {request.conn}
        if answer.op == b"C":
            places = self._unproven.pop(request.conn, {})
            if later := {place: order for place, order in places.items() if order > request.order}:
                self._unproven[request.conn] = later
        elif place := self._oldest_idle():
            place.refused_at = request.conn
        self.advance(now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._barriers -= {request.conn}
