"""The protocol as a machine without I/O: SPEC.md 13.1 to 13.5, 13.8, 13.9 and 13.13.

Calls, bytes and the time come in. What is to be done outside gathers in `dials`, `writes`, `resets`, `told` and `logs`,
and `timers.next()` says when `tick` is due. The caller of each method empties the lists; it calls one method at a time.

The calls themselves are in _acquire.py and _held.py. Each sends requests, and is told of their ends by `answered` or
`dropped`.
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
MOST_UNANSWERED = 1000
MOST_ACQUIRES = 800
MOST_UNLISTED = 16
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

        # What is to be done outside.
        self.dials: list[tuple[Endpoint, int, float]] = []  # with the number of the try, and its limit in seconds
        self.writes: dict[Conn, None] = {}  # there is something in their `out`
        self.resets: list[Conn] = []
        self.told: list[Callable[[], None]] = []  # to be called: a call has ended, or a lock is lost
        self.logs: list[tuple[int, str, tuple[object, ...]]] = []

        self.words = itertools.count(1)
        self._nonce_base = secrets.token_urlsafe(12).encode()  # 16 characters
        self._nonces = itertools.count(1)
        self.grants: dict[int, Grant] = {}  # that are held, by their tokens
        self._past: OrderedDict[int, None] = OrderedDict()  # the latest tokens that were released or lost
        self.acquires: dict[Acquire, None] = {}
        self.unconnected: deque[Acquire] = deque()  # wait for a connection
        self.crowded: deque[Acquire] = deque()  # wait until a connection has fewer unanswered requests
        self.deliveries: dict[Delivery, None] = {}
        self.keeps: dict[Keep, None] = {}
        self.pauses: dict[Pause, None] = {}

        # Calls that do not queue have 200 ms in all. At the start these begin when there is a connection.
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
        """Does what is due by now."""
        self.timers.run(now)

    # Connections

    def connected(
        self, endpoint: Endpoint, attempt: int, peer: Address | None, secure: bool, secret: bytes, now: float
    ) -> Conn | None:
        """Takes a new connection over and says hello, or returns None if it comes too late."""
        if self.closed or attempt != endpoint.attempt or not endpoint.trying:
            return None
        conn = endpoint.conn = Conn(self, endpoint, peer, secure, now)
        if not (endpoint.listed or secure):
            secret = b""  # it is sent in clear text, and this address comes from a server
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
        """Lets what waits on a silent connection be asked elsewhere, in the order in which it was sent."""
        for request in list(conn.unanswered.values()):
            if request.owner:
                request.owner.silent(request, now)

    def wake(self, now: float) -> None:
        """Lets acquires go on that wait for a connection."""
        for _ in range(len(self.unconnected)):
            if self.unconnected:
                self.unconnected.popleft().route(now)

    def fill(self, now: float) -> None:
        """Lets acquires go on that wait for room on a connection."""
        while self.crowded:
            acquire = self.crowded.popleft()
            acquire.route(now)
            if self.crowded and self.crowded[-1] is acquire:
                self.crowded.rotate(1)  # it keeps its turn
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

    def pick(self, origin: Conn | None, avoid: Conn | None, suits: Callable[[Conn], bool]) -> Conn | None:
        """The connection for a request that is no acquire: the one that the grant came from, else along the rotation.

        avoid has just declined, and is taken if there is no other.
        """
        if (
            origin
            and origin is not avoid
            and origin.usable
            and suits(origin)
            and len(origin.unanswered) < MOST_UNANSWERED
        ):
            return origin
        found = [c for _, c in self.rotation() if suits(c) and len(c.unanswered) < MOST_UNANSWERED]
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
        conn.endpoint.ceases(now)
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
        if sum(not e.listed for e in self.endpoints) >= MOST_UNLISTED:
            raise ValueError(f"{MOST_UNLISTED} addresses that the client was not given are in use already")
        endpoint = Endpoint(self, address, False, now)
        self.endpoints.append(endpoint)
        endpoint.ceases(now)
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
        """Whether a call has got this grant already."""
        return token in self.grants or token in self._past

    def forget(self, token: int) -> None:
        """Takes note that a grant is over. Its token is remembered for a while, in case a server sends it twice."""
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
        """Says what became of a call at each address."""
        all_of_them = {e.address.text: e.reason() for e in self.endpoints} | own
        return "; ".join(f"{address}: {reason}" for address, reason in all_of_them.items())

    def close(self, now: float) -> None:
        """Ends every call. What is in `out` then should still be written, as far as that is quick."""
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
