"""The protocol as a state machine without I/O: rotation and redirects (SPEC.md 13.1, 13.4, 13.5, 13.8, 13.9).

Its inputs are calls, received bytes and the time. Its effects collect in `dials`, `writes`, `resets`, `callbacks`
and `logs`, which the driver drains after each input. The driver calls `tick` when the next timer is due.
"""

from __future__ import annotations

import itertools
import logging
import random
import secrets
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from . import _wire as wire
from ._address import Address
from ._conn import Conn, Hello
from ._endpoint import DIAL_ON_DEMAND, Endpoint
from ._errors import Closed, Refused, StileError
from ._timers import Timers

if TYPE_CHECKING:
    from ._acquire import Acquire
    from ._held import Call, Delivery, Grant, Keep, Pause

# A server may close a connection with more than 1,024 unanswered requests. Acquires stop earlier, so that there is
# room for the releases that they wait for.
MAX_UNANSWERED = 1000
MAX_WITH_KEEPS = 1020  # a flood of releases or cancels must not delay a renewal
MAX_ACQUIRES = 900
MAX_SAME_KEY = 800  # the waiters of one key must not keep its holder from a second key
MAX_UNLISTED = 16
PAST_GRANTS = 1024


class Machine:
    def __init__(
        self,
        addresses: Iterable[Address],
        now: float,
        name: bytes = b"stile-python",
        only_listed: bool = False,
        retry_for: float | None = None,
        rng: random.Random | None = None,
    ) -> None:
        self.name, self.only_listed, self.retry_for = name, only_listed, retry_for
        self.random = rng or random.Random()
        self.timers = Timers()
        self.closed = False

        # Effects, for the driver.
        self.dials: list[tuple[Endpoint, int, float]] = []  # with the number of the try, and its limit in seconds
        self.writes: dict[Conn, None] = {}  # connections with bytes in `out`
        self.resets: list[Conn] = []
        self.callbacks: list[Callable[[], None]] = []  # a call has ended, or a lock is lost
        self.logs: list[tuple[int, str, tuple[object, ...]]] = []

        self.words = itertools.count(1)
        self._nonce_base = secrets.token_urlsafe(12).encode()  # 16 characters
        self._nonces = itertools.count(1)
        self.grants: dict[int, Grant] = {}  # held locks, by token
        self._past: OrderedDict[int, None] = OrderedDict()  # the latest tokens that were released or lost
        self.acquires: dict[Acquire, None] = {}
        self.waiting_for_connection: deque[Acquire] = deque()
        self.waiting_for_capacity: deque[Acquire] = deque()
        self.deliveries: dict[Delivery, None] = {}
        self.keeps: dict[Keep, None] = {}
        self.pauses: dict[Pause, None] = {}

        # An acquire that tries once has 200 ms. On a new client that time starts with the first connection.
        self._ready = False
        self._early: list[Acquire] = []
        self.timers.at(now + DIAL_ON_DEMAND, self.get_ready)

        self.dials_ended = 0
        self.cursor = 0
        listed = list(dict.fromkeys(addresses))
        if len(listed) == 1:
            listed *= 2  # so that a call has somewhere to go when one connection ends
        self.endpoints = [Endpoint(self, a, True, now) for a in listed]
        for endpoint in self.endpoints:
            endpoint.start(now)

    def log(self, level: int, message: str, *values: object) -> None:
        self.logs.append((level, message, values))

    def tick(self, now: float) -> None:
        """Runs the timers that are due."""
        self.timers.run(now)

    # Connections

    def connected(
        self, endpoint: Endpoint, attempt: int, peer: Address | None, secure: bool, secret: bytes, now: float
    ) -> Conn | None:
        """Registers a new connection and sends the hello, unless the dial has timed out."""
        if self.closed or attempt != endpoint.attempt or not endpoint.trying:
            return None
        conn = endpoint.conn = Conn(self, endpoint, peer, secure, now)
        if not (endpoint.listed or secure):
            secret = b""  # never send it in clear text to an address from a redirect
        conn.send(b"H", b"1", wire.hello(self.name, secret), Hello(), now)
        return conn

    def get_ready(self, now: float) -> None:
        if not self._ready:
            self._ready = True
            for acquire in self._early:
                acquire.start(now)
            self._early.clear()

    def connected_again(self, now: float) -> None:
        self.get_ready(now)
        self.wake(now)
        for delivery in list(self.deliveries):
            delivery.connected(now)
        for keep in list(self.keeps):
            keep.step(now)

    def fell_silent(self, conn: Conn, now: float) -> None:
        """Lets the requests of a silent connection try other servers, oldest first."""
        for request in list(conn.unanswered.values()):
            if request.owner:
                request.owner.silent(request, now)

    def wake(self, now: float) -> None:
        """Resumes the acquires that wait for a connection."""
        for _ in range(len(self.waiting_for_connection)):
            if self.waiting_for_connection:
                self.waiting_for_connection.popleft().route(now)

    def fill(self, now: float) -> None:
        """Resumes the acquires that wait for capacity."""
        while self.waiting_for_capacity:
            acquire = self.waiting_for_capacity.popleft()
            acquire.route(now)
            if self.waiting_for_capacity and self.waiting_for_capacity[-1] is acquire:
                self.waiting_for_capacity.rotate(1)  # it keeps its turn
                return

    # The rotation

    def rotation(self) -> Iterator[tuple[Endpoint, Conn]]:
        """The usable connections from the cursor on, spares last."""
        order = self.endpoints[self.cursor :] + self.endpoints[: self.cursor]
        for spare in (False, True):
            for endpoint in order:
                if endpoint.spare == spare and endpoint.conn and endpoint.conn.usable:
                    yield endpoint, endpoint.conn

    def pass_cursor(self, endpoint: Endpoint) -> None:
        self.cursor = (self.endpoints.index(endpoint) + 1) % len(self.endpoints)

    def pick(
        self, origin: Conn | None, avoid: Conn | None, suits: Callable[[Conn], bool], limit: int = MAX_UNANSWERED
    ) -> Conn | None:
        """Chooses the connection for a release, keep or cancel: the origin of the grant, else the next in the rotation.
        `avoid` has just refused, and is the last resort.
        """
        if origin and origin is not avoid and origin.usable and suits(origin) and len(origin.unanswered) < limit:
            return origin
        found = [c for _, c in self.rotation() if suits(c) and len(c.unanswered) < limit]
        return next((c for c in found if c is not avoid), found[0] if found else None)

    def demand_next(self, turn: int, now: float) -> None:
        """Dials one address that is down, a different one at each turn."""
        count = len(self.endpoints)
        for i in range(count):
            endpoint = self.endpoints[(self.cursor + turn + i) % count]
            if endpoint.conn is None and not endpoint.trying:
                endpoint.demand(now)
                return

    # Redirects

    def follow(self, conn: Conn, text: bytes, now: float) -> Endpoint | None:
        """Finds the endpoint that a redirect names, None if it is refused. Its sender becomes a spare."""
        conn.endpoint.spare = True
        conn.endpoint.schedule_removal(now)
        try:
            address = Address(text.decode("utf-8", "surrogateescape"))
            if address.ip and address.ip.is_unspecified:
                raise ValueError("it is the unspecified address")
            if address in (conn.endpoint.address, conn.peer):
                raise ValueError("it leads back to the server that sent it")
            if address.loopback and not (conn.peer and conn.peer.loopback):
                raise ValueError("it is a loopback address of another machine")
            return self._named(address, now)
        except ValueError as why:
            self.log(logging.WARNING, "%s: redirect to %r refused: %s", conn.endpoint.address.text, text, why)
            return None

    def _named(self, address: Address, now: float) -> Endpoint:
        same = [e for e in self.endpoints if e.address == address]
        for endpoint in same:
            endpoint.named()
        if same:
            return next((e for e in same if e.conn), same[0])
        if self.only_listed:
            raise ValueError("it is not among the addresses that the client was given")
        if sum(not e.listed for e in self.endpoints) >= MAX_UNLISTED:
            raise ValueError(f"{MAX_UNLISTED} addresses that the client was not given are in use already")
        endpoint = Endpoint(self, address, False, now)
        self.endpoints.append(endpoint)
        endpoint.schedule_removal(now)
        return endpoint

    def remove(self, endpoint: Endpoint, now: float) -> None:
        place = self.endpoints.index(endpoint)
        del self.endpoints[place]
        if self.cursor > place:
            self.cursor -= 1
        self.cursor %= len(self.endpoints)
        if endpoint.conn:
            endpoint.conn.fail("dropped: it has not served for 30 seconds", now)

    # Grants and nonces

    def nonce(self) -> bytes:
        return b"%b%d" % (self._nonce_base, next(self._nonces))

    def knows(self, token: int) -> bool:
        """Whether a call has already received this grant."""
        return token in self.grants or token in self._past

    def forget(self, token: int) -> None:
        """Removes a grant. Its token is remembered for a while, in case a server sends it twice."""
        self.grants.pop(token, None)
        self._past[token] = None
        if len(self._past) > PAST_GRANTS:
            self._past.popitem(last=False)

    # Calls

    def begin(self, acquire: Acquire, now: float) -> None:
        if self.closed:
            acquire.end(Closed("the client is closed"))
            return
        self.acquires[acquire] = None
        if acquire.tries_once and not self._ready:
            self._early.append(acquire)
        else:
            acquire.start(now)

    def reasons(self, own: dict[str, str]) -> str:
        """Lists the state of each address, for an error message."""
        all_of_them = {e.address.text: e.reason() for e in self.endpoints} | own
        return "; ".join(f"{address}: {reason}" for address, reason in all_of_them.items())

    def close(self, now: float) -> None:
        """Fails every call. The driver should still flush the connections."""
        if self.closed:
            return
        for acquire in list(self.acquires):
            acquire.give_up(Closed, "the client was closed", now)
        self.closed = True
        calls: list[Call] = [*self.deliveries, *self.keeps, *self.pauses]
        for call in calls:
            call.end(Closed("the client was closed", may_have_happened=True))
        for grant in list(self.grants.values()):
            grant.end("the client was closed")


def refused(answer: wire.Answer, what: str) -> StileError:
    return Refused(
        f"{what}: the server answered {answer.code} {answer.text!r}" if answer.text else f"{what}: {answer.code}",
        answer.code,
        may_have_happened=answer.code not in wire.NO_EFFECT,
    )
