"""The protocol as a state machine without I/O. It holds the parts together, and none of them imports it.

Its inputs are calls, received bytes and the time. Its effects collect in `dials`, `writes`, `resets`, `callbacks`
and `logs`, which the driver drains after each input. The driver calls `tick` when the next timer is due.
"""

from __future__ import annotations

import itertools
import random
import secrets
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Iterator

from . import _wire as wire
from ._acquire import Acquire
from ._address import Address
from ._conn import Conn, Hello
from ._endpoint import DIAL_ON_DEMAND, Endpoint
from ._errors import Closed
from ._held import Call, Delivery, Grant, Keep, Pause
from ._pool import Pool
from ._timers import Timers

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
        self.name, self.retry_for = name, retry_for
        self.random = rng or random.Random()
        self.timers = Timers()
        self.closed = False

        # Effects, for the driver.
        self.dials: list[tuple[Endpoint, int, float]] = []  # with the number of the try, and its limit in seconds
        self.writes: dict[Conn, None] = {}  # connections with bytes in `out`
        self.resets: list[Conn] = []
        self.callbacks: list[Callable[[], None]] = []  # a call has ended, or a lock is lost
        self.logs: list[tuple[int, str, tuple[object, ...]]] = []

        self.words: Iterator[int] = itertools.count(1)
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
        self.pool = Pool(self, addresses, only_listed, now)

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

    def dial_ended(self, now: float) -> None:
        if all(e.tried for e in self.pool.endpoints):
            self.get_ready(now)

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

    def remove(self, endpoint: Endpoint, now: float) -> None:
        self.pool.remove(endpoint, now)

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
