"""The protocol as a state machine without I/O. It holds the parts together, and none of them imports it.

Its inputs are calls, received bytes and the time. Its effects collect in `lookups`, `dials`, `writes`, `resets`,
`callbacks` and `logs`, which the driver drains after each input. The driver calls `tick` when the next timer is due.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import random
import secrets
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator

from .._errors import Closed
from . import wire
from .address import Address
from .call import Call
from .conn import MAX_STANDING_BY, Conn, Request
from .delivery import Delivery
from .effects import Effects
from .endpoint import CONNECT_TIMEOUT, Endpoint
from .events import Hook
from .further import Queue
from .grant import CLIENT_CLOSED, Grant
from .keep import Keep
from .lifeline import Lifelines
from .long_wait import LongWaits
from .order import Line
from .pool import Pool
from .route import Routed
from .shortened import ShortenedLeases
from .timers import Timers

PAST_GRANTS = 1024


class Machine(Effects):
    hook: Hook | None = None
    default_name = b"stile-python"  # that of any client of this process which has no name of its own
    lifelines: Lifelines | None = None  # they are told which addresses are in use
    failure: BaseException | None = None  # the error that has ended the driver
    why_closed = "the client is closed"

    def __init__(
        self,
        addresses: Iterable[Address],
        now: float,
        name: bytes = b"stile-python",
        only_listed: bool = False,
        retry_for: float | None = None,
        rng: random.Random | None = None,
        connect_timeout: float = CONNECT_TIMEOUT,
    ) -> None:
        super().__init__()
        self.name, self.retry_for, self.connect_timeout = name, retry_for, connect_timeout
        self.random = rng or random.Random()
        self.timers = Timers()
        self.closing = self.closed = False  # closing: only the locks that are held are still served

        self.words: Iterator[int] = itertools.count(1)
        self._nonce_base = secrets.token_urlsafe(12).encode()  # 16 characters
        self._nonce_form = b"%b%d"
        self._nonces = itertools.count(1)
        self.grants: dict[int, Grant] = {}  # held locks, by token
        self.lost: dict[Grant, None] = OrderedDict()  # their users may still release them, until their counts end
        self._past: OrderedDict[int, None] = OrderedDict()  # the latest tokens that were released or lost
        self.calls: dict[Call, None] = {}  # all that begin() has started
        self.routed: dict[Routed, None] = {}
        self.lines: dict[bytes, Line] = {}
        self.waiting_for_connection = Queue()
        self.deliveries: dict[Delivery, None] = {}
        self.releasing: dict[bytes, list[Request]] = {}  # the unanswered releases of each key, oldest first
        self.hurried: dict[bytes, list[Delivery]] = {}  # the unended releases of each key that no caller awaits
        self.keeps: dict[Keep, None] = {}
        self._long_waits = LongWaits(self)
        self.shortened = ShortenedLeases()

        # An acquire that tries once has 200 ms to find a node. On a new client they start with the first connection.
        self._ready = False
        self._early: list[Callable[[float], None]] = []
        self.timers.at(now + connect_timeout, self.get_ready)

        self.dials_ended = 0
        self.troubles = 0  # how often a connection was lost, fell silent or was redirected
        self.pool = Pool(self, addresses, only_listed, now)

    @property
    def idle(self) -> bool:
        """Whether no release or renewal is under way, and no call but those that stand by."""
        if self.deliveries or self.keeps or self.closing or len(self.routed) > MAX_STANDING_BY:
            return False
        return all(call.stands_by for call in reversed(self.calls))

    @property
    def is_crowded(self) -> bool:
        """Whether several calls wait for a server, besides those that stand by."""
        if not 1 < len(self.routed) <= MAX_STANDING_BY:
            return len(self.routed) > 1
        active = (call for call in reversed(self.routed) if not call.stands_by)
        return len(list(itertools.islice(active, 2))) > 1

    def tick(self, now: float, until: float | None = None) -> None:
        """Runs the timers that are due, or only those that were due at until."""
        self.timers.run(now if until is None else until, now)

    # Connections

    def connected(
        self, endpoint: Endpoint, attempt: int, peer: Address | None, secure: bool, now: float
    ) -> Conn | None:
        """Registers a new connection and sends the hello, unless the dial has timed out."""
        if self.closed or attempt != endpoint.attempt or not endpoint.trying:
            return None
        conn = endpoint.conn = Conn(self, endpoint, peer, secure, now)
        secret = endpoint.secret if endpoint.listed or secure else b""  # never in clear text after a redirect
        conn.greet(wire.hello(self.name, secret), now)
        return conn

    def when_ready(self, run: Callable[[float], None], now: float) -> None:
        if self._ready:
            run(now)
        else:
            self._early.append(run)

    def get_ready(self, now: float) -> None:
        self._ready = True
        while self._early:
            self._early.pop()(now)

    def connected_again(self, conn: Conn, after_outage: bool, now: float) -> None:
        if self.lifelines:
            self.lifelines.use(conn.address, False, now)  # a given address has its lifeline already
            if after_outage:
                self.lifelines.check(conn.address, now)
        self.get_ready(now)
        self.wake(now)
        for delivery in list(self.deliveries):
            delivery.connected(after_outage, now)
        for keep in list(self.keeps):
            keep.step(now)
        if conn.keeps:
            for grant in list(self.grants.values()):
                grant.verify(conn, now)

    def reconnected(self, address: Address, outage: float, now: float) -> None:
        if self.lifelines:
            self.lifelines.check(address, now)
        if self.hook:
            self.callbacks.append(functools.partial(self.hook.reconnected, address.text, outage))

    def moved(self, endpoint: Endpoint, now: float) -> None:
        """The endpoint is back at another IP address, so its lifeline may lead to another node."""
        if self.lifelines:
            self.lifelines.drop(endpoint.address)
            self.lifelines.use(endpoint.address, endpoint.listed, now)

    def dial_ended(self, now: float) -> None:
        if all(e.tried for e in self.pool.endpoints):
            self.get_ready(now)

    def wake(self, now: float) -> None:
        """Resumes the calls that wait for a connection."""
        for call in list(self.waiting_for_connection):
            if call in self.waiting_for_connection:
                call.route(now)

    def remove(self, endpoint: Endpoint, now: float) -> None:
        self.pool.remove(endpoint, now)
        if self.lifelines:
            self.lifelines.drop(endpoint.address)

    # Grants and nonces

    def tie_nonces(self) -> bytes:
        """Begins all nonces with a tie, and returns it. That leaves 11 characters to count in (SPEC.md 4.10)."""
        self._nonce_base, self._nonce_form = b"exit-" + self._nonce_base, b"%b%x"
        return self._nonce_base

    def nonce(self) -> bytes:
        return self._nonce_form % (self._nonce_base, next(self._nonces))

    def knows(self, token: int) -> bool:
        """Whether a call has already received this grant."""
        return token in self.grants or token in self._past

    def forget(self, token: int) -> None:
        """Removes a grant. Its token is remembered for a while, in case a server sends it twice."""
        self.grants.pop(token, None)
        self._past[token] = None
        if len(self._past) > PAST_GRANTS:
            self._past.popitem(last=False)

    def untie(self, key: bytes, token: int, now: float) -> None:
        if self.lifelines:
            self.lifelines.owe(key, token)
            self.lifelines.settle(now)

    def released_on(self, key: bytes) -> Conn | None:
        """Returns the connection on which an acquire follows an unanswered release of its key (SPEC.md 13.17)."""
        for request in reversed(self.releasing.get(key, ())):
            conn = request.conn
            if conn.usable and not any(e.spare and e.address == conn.address for e in self.pool.endpoints):
                return conn
        return None

    # Calls

    def begin(self, call: Call, now: float) -> None:
        if self.closing:
            call.end(Closed(self.why_closed))
        elif not call.done:
            self.calls[call] = None
            call.start(now)

    def wait_began(self, since: float) -> None:
        self._long_waits.began(since)

    def stop_calls(self, now: float) -> None:
        """Fails the calls that wait, and all later ones. Locks are still renewed and released."""
        self.closing = True
        for call in reversed(list(self.calls)):  # the youngest first, or each would be sent when its turn comes
            if not call.done:
                call.give_up(Closed, "the client was closed", now)

    def begin_close(self, now: float) -> None:
        """Stops the calls, and reports the locks as lost. Their releases are still sent (SPEC.md 13.31)."""
        self.stop_calls(now)
        for grant in reversed(list(self.grants.values())):  # a resumed lock before its claim
            grant.client_closes(now)

    @property
    def flushing(self) -> bool:
        """Whether closing should wait for the answer to a release, a cancel or an untie. The process may exit next."""
        if self.lifelines and self.lifelines.untying:
            return True
        return any(not delivery.owed for delivery in self.deliveries)

    def has_outstanding(self, now: float) -> bool:
        """Whether a release or the end of the process can still free a lock before its lease does (SPEC.md 13.31)."""
        # A cancel counts too: a server may have granted its acquire.
        if self.grants or any(not delivery.owed or now < delivery.expires for delivery in self.deliveries):
            return True
        while self.lost:
            grant = next(iter(self.lost))
            # A grant that is marked as released may belong to a caller that has yet to post its release.
            if self.lifelines or grant.released or not grant.dropped:
                return True
            del self.lost[grant]  # nobody can release it, and a closed client asks again at each step
        return False

    def close(self, now: float) -> None:
        """Fails every call. The driver should still flush the connections."""
        if self.closed:
            return
        self.stop_calls(now)
        self.closed = True
        if self.lifelines:
            self.lifelines.close()
        calls: list[Call] = [*self.deliveries, *self.keeps]
        for call in calls:
            call.end(Closed("the client was closed", may_have_happened=True))
        for grant in list(self.grants.values()):
            grant.end(CLIENT_CLOSED)

    def break_down(self, failure: BaseException) -> None:
        """Tells every holder, and fails every call, because the driver can't go on (SPEC.md 13.34).

        The failure may have left any step half done. So nothing is sent or undone, and no error stops this method.
        """
        self.failure = failure
        self.closing = self.closed = True
        self.why_closed = f"the client is closed after an internal error: {failure!r}"
        for grant in reversed(list(self.grants.values())):  # a resumed lock before its claim
            with contextlib.suppress(Exception):
                grant.end(self.why_closed)
            grant.why = self.why_closed  # the failure may have interrupted an earlier end
            grant.notify_lost()
        self.break_off([*self.calls, *self.deliveries, *self.keeps])
        if self.lifelines:
            with contextlib.suppress(Exception):
                self.lifelines.close()

    def break_off(self, calls: Iterable[Call]) -> None:
        """Fails those of the calls that have not ended, after break_down."""
        for call in calls:
            with contextlib.suppress(Exception):
                call.end(Closed(self.why_closed, may_have_happened=True))
