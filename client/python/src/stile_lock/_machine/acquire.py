"""One acquire, from the call to its end: SPEC.md 13.6, 13.10, 13.17, and the start of the lease in 13.11."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol, Self

from .._errors import NotGranted, StileError
from . import wire
from .address import Address
from .call import Call, refused
from .conn import LEAST_LEASE_MS, Conn, Owner, Request
from .delivery import Delivery
from .grant import Grant, GrantHost
from .holding import Holding, parse_holding
from .order import Line, Place
from .route import GOOD, HELD_BY_SERVER, NOT_SERVING, RETRY_FOR, Routed, RouteHost
from .second_try import SecondTry
from .shortened import with_length
from .timers import NEVER, Timer

ANSWER_GRACE = 0.2  # time for an answer to arrive after the wait has ended
SLOW_ANSWER_GRACE = 1.0  # the least such time for a call that waits for its answer (SPEC.md 13.7)
TRY_FOR = 2.0  # how long after its start a try waits for a slow answer (SPEC.md 13.7)
SAME_LIMIT = 0.05  # an answer may be held back for so long
QUICK_BARRIER = 0.1  # it is not taken off the wait in the first request
MAX_RESTARTS = 10
MAX_SPREAD = 8  # further connections for the calls of one key whose limits differ
CLASHES, DELAYS = 1, 2  # ranks of a connection, below GOOD

PLAIN: frozenset[bytes] = frozenset()


def needs_of(share: int, value: bytes) -> frozenset[bytes]:
    """Returns the profiles that a server must have for such an acquire."""
    needs = PLAIN if share == 1 else PLAIN | {b"share"}
    return needs | {b"value"} if value else needs


class AcquireHost(RouteHost, GrantHost, Protocol):
    """What an acquire needs of the machine."""

    default_name: bytes

    def begin(self, call: Call, now: float) -> None: ...
    def released_on(self, key: bytes) -> Conn | None: ...
    def when_ready(self, run: Callable[[float], None], now: float) -> None: ...
    def wait_began(self, since: float) -> None: ...
    def nonce(self) -> bytes: ...
    def knows(self, token: int) -> bool: ...


class Acquire(Routed):
    """One call of acquire, which may take several requests.

    Its states: a request is pending (`_request`), a keep is confirming a late grant (`_unconfirmed`), it waits for a
    connection or for an earlier call of its key, a second try decides (`_second_try`), or it is done.
    """

    # Slots, for the same reason as in Routed.
    __slots__ = (
        "_asked",
        "_began",
        "_dangling",
        "_deadline",
        "_first",
        "_has_asked",
        "_known",
        "_leads",
        "_left",
        "_limit",
        "_line",
        "_moved_from",
        "_nonce",
        "_on_lost",
        "_place",
        "_restarts",
        "_roams",
        "_unconfirmed",
        "_value",
        "grant",
        "lease_ms",
        "part_of",
        "renews",
        "share",
        "until_served",
        "wait_ms",
    )

    machine: AcquireHost
    verb = "acquire"
    moves_cursor = True
    _line: Line
    _place: Place
    _began: float
    may_wait_for_node = True  # False if its caller repeats it while no node serves
    _waits_for_node = False  # a call that waits for its answer does that too, if its caller has given no wait
    is_internal = False
    is_brief = False  # if it does not queue, it has only its 200 ms, because it is not the caller's try
    trying = False  # its requests do not queue, whatever its wait
    _releases: Sequence[Delivery] = ()  # the unawaited releases of its key that were under way at its start
    _second_try: SecondTry | None = None
    _request_lost = False  # a request with the nonce will never be answered, or has left a grant
    _doubted: tuple[Grant, ...] = ()  # the grants whose confirming keep was lost

    def __init__(
        self,
        machine: AcquireHost,
        key: bytes,
        wait_ms: int,
        lease_ms: int,
        renews: bool = False,
        notify: Callable[[], None] | None = None,
        on_lost: Callable[[], None] | None = None,
        share: int = 1,
        leads: bool = False,
        value: bytes = b"",
    ) -> None:
        """The numbers are as on the wire. A wait of 0 has no limit and -1 tries once; a lease of 0 is the server's
        default; a share of 0 allows any number of holders.
        """
        super().__init__(machine, key, needs_of(share, value), notify)
        self.wait_ms, self.lease_ms, self.renews = wait_ms, lease_ms, renews
        self.share, self._leads, self._value = share, leads, value
        self.grant: Grant | None = None
        self.part_of: Call | None = None  # the call of the user, if that takes several acquires
        self.until_served = False  # its caller skips work at a busy key, so it waits for its answer (SPEC.md 13.7)
        self._first: Conn | None = None
        self._on_lost = on_lost
        self._deadline = NEVER
        self._limit: Timer | None = None
        self._has_asked = False
        self._roams = True  # it has neither asked nor waited, so the rotation chooses its address

        self._unconfirmed: Grant | None = None
        # Requests with the same nonce that are pending on connections that fell silent. The first grant counts.
        self._asked: list[Request] = []
        self._nonce = b""
        self._known = False  # a server may have queued or granted the nonce
        self._dangling = False  # an answer was lost, so a failed call must cancel its nonce
        self._moved_from: tuple[object, int] | None = None
        self._left: Address | None = None  # where it last lost a request
        self._restarts = 0

    @property
    def tries_once(self) -> bool:
        return self.wait_ms == wire.NO_QUEUE

    @property
    def stands_by(self) -> bool:
        """Its key must have a line, which keeps other acquires from taking the answer to a request of this call."""
        is_short = 0 < self.lease_ms < LEAST_LEASE_MS  # it could end while a blocked event loop leaves its grant unread
        return self._leads and not is_short and self in self.machine.routed

    @property
    def queued_on(self) -> Conn | None:
        return self._request.conn if self._request else None

    def serve(self, whole: Call) -> Self:
        """Makes the acquire a part of another call."""
        self.part_of, self.max_hold = whole, whole.max_hold
        return self

    def begin_on(self, conn: Conn, nonce: bytes = b"") -> None:
        """Chooses the connection of the first request. No other call for the key may be waiting."""
        self._first, self._nonce = conn, nonce

    def _begin(self, now: float) -> None:
        machine = self.machine
        self._line = machine.lines.get(self.key) or machine.lines.setdefault(self.key, Line(self.key, machine.nonce))
        self._place = self._line.join(self.route)
        self._began = now
        if self.until_served:
            self._waits_for_node = self.tries_once and self.may_wait_for_node
            self._roams = False  # another address would need a barrier, whose answer may take longer than the wait
        if not self._leads:
            self.waits_since = now
            machine.wait_began((self.part_of or self).waits_since)
        if self.key in machine.hurried:
            self._releases = tuple(machine.hurried[self.key])
        if self.wait_ms:
            self._deadline = now + max(0, self.wait_ms) / 1000
            if self.tries_once:
                machine.when_ready(self._limit_try, now)
            else:
                self._limit = machine.timers.at(self._deadline, self._on_limit)
        if self._first:
            self._send(self._first, now)
        else:
            self.route(now)

    def _limit_try(self, now: float) -> None:
        if not self.done:
            self._limit = self.machine.timers.at(now + ANSWER_GRACE, self._on_limit)

    # Routing

    def route(self, now: float) -> None:
        self._leave_queue()
        place = self._place
        for request in self._asked:
            if request.conn.usable:  # the silent connection has recovered
                self._asked.remove(request)
                self._request = request
                self._line.sent(place, request, now)
                return
        place.parked = not self._line.has_turn(place)
        if place.parked:
            self._roams = False
        elif place.before and place.before.request:
            self._follow(place.before.request.conn, now)
        elif not (self.key in self.machine.releasing and self._follows_release(now)):
            self._choose(now)

    def _awaits_restart(self, now: float) -> bool:
        queues = not self.tries_once and not self.is_internal
        return queues and self.machine.retry_for is None and self.machine.pool.may_be_restarting(now)

    def _is_held_up_by_restart(self, now: float) -> bool:
        """Whether it does not queue, and would have failed already, were it not behind a call that awaits a restart."""
        pool = self.machine.pool
        fails_at_once = self.tries_once and self.machine.retry_for is None
        return fails_at_once and self._place.parked and pool.may_be_restarting(now) and pool.is_unreachable()

    def _follows_release(self, now: float) -> bool:
        """On another connection the acquire could overtake the release, and find the key held."""
        conn = self.machine.released_on(self.key)
        if conn is None or self._target or not self._may_ask(conn) or self._shuns(conn):
            return False
        if conn.has_room:
            self._send(conn, now)
        else:
            self._place.parked = True  # until the release is answered
        return True

    def _follow(self, ahead: Conn, now: float) -> None:
        """Routes a call whose predecessor has its request on the connection ahead."""
        place = self._place
        place.parked = True  # until it is sent
        if not ahead.usable:
            self._roams = False
            self._wait_in(self.machine.waiting_for_connection)
            return
        conn: Conn | None = ahead
        if ahead.resumes and ahead is not place.refused_at:
            wanted = self._other_address(ahead) or ahead
            conn = wanted if wanted.has_room and self._may_follow(wanted, GOOD) else self._better(wanted)
            if conn is None and self._may_widen(wanted) and self._widen(wanted, now):
                self._line.clears(place, None, now)  # the barrier need not wait for the dial
                return
        if conn is None or conn is ahead:
            if not (ahead.has_room and self._may_follow(ahead, 0)):
                if not self._supports(ahead):
                    self._unsupported([ahead], now)
                elif conn is None:
                    self._retry_or_fail(now)
                return
            conn = ahead
        if self._line.clears(place, conn, now):
            if self._roams and conn.address != ahead.address:
                self.machine.pool.pass_cursor(conn)
            self._send(conn, now)

    def _other_address(self, ahead: Conn) -> Conn | None:
        """Returns the connection to which a redirect or the rotation leads, if it has another address."""
        conn = self._target.conn if self._target else None
        if self._roams:
            conn = next((c for e, c in self.machine.pool.rotation() if not e.spare), None)
        return conn if conn and conn.usable and conn.address != ahead.address and self._may_ask(conn) else None

    def _better(self, wanted: Conn) -> Conn | None:
        for endpoint, conn in self.machine.pool.rotation():
            if (conn.address == wanted.address or not endpoint.spare) and conn.has_room and self._fits(conn):
                return conn
        return self.machine.pool.annex(wanted).find(self._fits)

    def _may_widen(self, wanted: Conn) -> bool:
        further = self.machine.pool.annex(wanted).conns
        if not self._supports(wanted) or not self._tried.isdisjoint(further):
            return False
        if not wanted.has_room or self._rank(wanted) == CLASHES:
            return True
        return sum(c.last_acquire(self.key) is not None for c in further) < MAX_SPREAD

    def _shuns(self, conn: Conn) -> bool:
        """The server that has the call in its queue is still there. A new nonce would cost the call its place."""
        return self._left is not None and conn.address == self._left and self._rank(conn) == CLASHES

    def _rank(self, conn: Conn) -> int:
        last = conn.last_acquire(self.key)
        if last is None:
            return GOOD
        # An earlier request with a longer wait would delay the answer (SPEC.md 3.3).
        return CLASHES if self._clashes(last) else DELAYS if last.latest > self._deadline + SAME_LIMIT else GOOD

    def _may_ask(self, conn: Conn) -> bool:
        if conn in self._tried:
            return False
        return self._may_follow(conn, 0) if self._asked else self._needs <= conn.profiles

    def _may_follow(self, conn: Conn, rank: int) -> bool:
        """Also excludes a connection that would need a new nonce while a silent server may still grant the old one."""
        if self._asked:
            rank = max(rank, DELAYS)
        return self._supports(conn) and (rank == 0 or self._rank(conn) >= rank)

    def _clashes(self, last: Request) -> bool:
        """Whether repeating the nonce behind this request could deadlock (SPEC.md 9.9).

        A server answers requests for one key in order. If the nonce holds the lock, its answer would wait for
        requests that wait for the same lock. It is safe only if those requests moved from the same chain and
        were older.
        """
        if not self._known:
            return False
        if last.moved_from is None or self._moved_from is None:
            return True
        (other_chain, other_order), (chain, order) = last.moved_from, self._moved_from
        return other_chain is not chain or other_order > order

    def _send(self, conn: Conn, now: float) -> None:
        wait_ms = wire.NO_QUEUE if self.trying else self.wait_ms
        first = self._place.before and not self._has_asked
        if wait_ms > 0 and not (first and now < min(self._unserved_since + QUICK_BARRIER, self._deadline)):
            wait_ms = wire.milliseconds(self._deadline - now)
            if wait_ms <= 0:  # 0 would be no limit
                self._time_out(None, now, unserved=True)
                return
        self._asking(conn)
        self._has_asked = True
        self._roams, self._refused = False, self._refused or conn is self._place.refused_at
        last = conn.last_acquire(self.key)
        if conn.resumes:
            if last and self._clashes(last):
                Delivery(self.machine, b"C", self.key, 0, self._nonce, conn).start(now)
                self._fresh_nonce()
            self._nonce = self._nonce or self.machine.nonce()
        nonce = self._nonce if conn.resumes else b""
        line = wire.acquire(self.key, wait_ms, self.lease_ms, nonce, self.share, self._value)
        self._request = request = conn.send(b"A", self.key, line, self, now, nonce=nonce)
        request.chain = last.chain if last else object()
        request.deadline = self._deadline
        request.latest = max(self._deadline, last.latest) if last else self._deadline
        if self._moved_from and (last is None or (last.moved_from and last.moved_from[0] is self._moved_from[0])):
            request.moved_from = self._moved_from
        self._sent(request, now)

    def _sent(self, request: Request, now: float) -> None:
        self._line.sent(self._place, request, now)

    # Answers

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if request is not self._request:
            asked = not self.done and request in self._asked
            if asked:
                self._asked.remove(request)
            if not asked or self._unconfirmed or answer.op not in (b"A", b"T"):
                self._too_late(request, answer, now)  # another request decides
                return
            self._stop_asking()
        self._request = None
        if answer.op == b"A":
            self._granted(request, answer, now)
        elif answer.op == b"T":
            if request.nonce:
                # A node that holds requests knows nothing of the other requests with this nonce (SPEC.md 13.6).
                others = self._request_lost or bool(self._asked)
                self._dangling = self._lost = others and not self.tries_once
            holding = parse_holding(answer.line)
            if self._waits_for_node:  # without a nonce, the holder may be this call's own lost grant
                unserved = self._lost and not request.nonce
            elif self.tries_once or holding:  # only the active node answers like this (SPEC.md 13.7)
                unserved = False
            else:  # a node that is not active also answers T when the wait ends
                unserved = self._refused and now <= request.sent + HELD_BY_SERVER
            self._time_out(request, now, unserved, holding)
        elif answer.op == b"M" or answer.code in NOT_SERVING:
            self._not_served(request, answer, now)
        elif answer.code == "superseded" and self._dangling:
            # A server has read an older request of this call after this one (SPEC.md 13.10).
            self._note(request.conn, "answered superseded")
            self._request_lost = True
            self._move_on(request, now)
        elif answer.code == "bad-request" and self._value:  # whatever its hello has listed (SPEC.md 13.20)
            self._lacks(frozenset([b"value"]), now)
        elif answer.code == "spent":
            self._queue_ended(request, now)
            self._start_over(request.conn, refused(answer, self._name), now)
        else:
            error = refused(answer, self._name)
            self._dangling = self._dangling or (error.may_have_happened and bool(request.nonce))
            error.may_have_happened = error.may_have_happened or self._lost
            self._fail(error, now)

    def asked_elsewhere(self, request: Request) -> bool:
        return request is not self._request

    def _too_late(self, request: Request, answer: wire.Answer, now: float) -> None:
        """Releases a late grant, unless it is the lock that the call returned."""
        if self.grant and answer.token == self.grant.token:
            return  # the machine may have forgotten it, while it lives on as a record or in another client
        if answer.op == b"A" and not self.machine.closed and not self.machine.knows(answer.token):
            self._release_late(answer.token, request.conn, now)
            if self._unconfirmed:  # with this nonce, the call could be told of the released grant (SPEC.md 13.10)
                self._fresh_nonce()

    def _release_late(self, token: int, conn: Conn, now: float) -> None:
        self.machine.forget(token)
        release = Delivery(self.machine, b"R", self.key, token, b"", conn)
        release.hurried = True
        release.start(now)

    def _stop_asking(self) -> None:
        """Abandons the current attempt, because an earlier request was answered."""
        if self._request:
            self._asked.append(self._request)
        self._leave_queue()
        self._place.parked = False

    def _moved(self, request: Request, address: bytes, now: float) -> None:
        if request.op != b"A":
            self._moved_from = None
        elif self._nonce and (not self._known or request.conn.answered_sent > request.sent):
            # A node that hands off the role also passes on its queue. A node that redirects at once never queued the
            # nonce.
            self._known, self._moved_from = True, (request.chain, request.order)
        super()._moved(request, address, now)

    def _fresh_nonce(self) -> None:
        self._nonce, self._moved_from = b"", None
        self._known = self._dangling = self._request_lost = False
        self._asked.clear()

    def _start_over(self, conn: Conn, error: StileError, now: float) -> None:
        self._fresh_nonce()
        self._restarts += 1
        if self._restarts > MAX_RESTARTS:
            self._fail(error, now)
        elif conn.live:
            self._send(conn, now)
        else:
            self.route(now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._note(request.conn, reason)
        if self.done:
            return
        if request in self._asked:
            self._asked.remove(request)
            self._request_lost = True
        elif request is self._request:
            self._request_lost = True
            self._move_on(request, now)

    def silent(self, request: Request, now: float) -> None:
        """Sends the acquire to another server as well. The nonce prevents a second grant."""
        is_too_late = self.until_served and not self._waits_for_node and now >= self._deadline  # to ask elsewhere
        if request is self._request and request.nonce and not is_too_late:
            self._note(request.conn, "silent")
            self._asked.append(request)
            self._move_on(request, now)

    def _move_on(self, request: Request, now: float) -> None:
        self._lost, self._left = True, request.conn.address
        if request.nonce:
            self._known = self._dangling = True
            self._moved_from = (request.chain, request.order)
        super()._move_on(request, now)

    # The grant

    def _granted(self, request: Request, answer: wire.Answer, now: float) -> None:
        conn = request.conn
        grant = Grant(self.machine, conn, self.key, answer.token, self.lease_ms, answer.lease_ms, self.share)
        self.machine.grants[grant.token] = grant
        if answer.lease_ms < self.lease_ms and not self.is_internal:
            self.machine.shortened.check(
                self.part_of or self, self.key, self.lease_ms, answer.lease_ms, now - self._began
            )
        for doubted in self._doubted:
            if doubted.token == grant.token:  # a server may still read that keep (SPEC.md 13.11)
                grant.least = min(grant.least, self._confirming_ms(doubted) / 1000)
        # The lease began after the last answered request was sent, which may be this request (SPEC.md 13.11).
        grant.set_lease(request.sent if self.wait_ms == wire.NO_QUEUE else conn.answered_sent, grant.lease)
        left = grant.expires - now
        short = 2 * left < grant.lease or (self._known and 2 * left < self.lease_ms / 1000)
        if left > 0 and not (short and conn.keeps):
            self._hand_out(grant, now)
        elif conn.keeps:
            self._queue_ended(request, now)
            self._unconfirmed = grant
            line = wire.keep(self.key, grant.token, self._confirming_ms(grant))
            self._request = conn.send(b"K", self.key, line, Confirming(self), now, grant.token)
        else:
            self._queue_ended(request, now)
            self._release_late(grant.token, conn, now)
            self._start_over(conn, self._no_lease_left(), now)

    def _confirming_ms(self, grant: Grant) -> int:
        """Returns the lease that the confirming keep asks for. It is never 0, whose length the client doesn't know."""
        return self.lease_ms or max(1, round(grant.lease * 1000))

    def _no_lease_left(self) -> StileError:
        text = f"{self._name}: each lease had ended when its grant arrived"
        return NotGranted(with_length(text, self.lease_ms / 1000) if self.lease_ms else text)

    def confirmed(self, request: Request, answer: wire.Answer, now: float) -> None:
        """Handles the answer to the keep that confirms a late grant."""
        grant, conn = self._unconfirmed, request.conn
        if self.done or grant is None:
            return
        self._request = self._unconfirmed = None
        if not grant.held:
            self._replace(grant, conn, now)
            return
        if answer.op == b"K":
            grant.lease = answer.lease_ms / 1000
            grant.set_lease(request.sent, grant.lease)
        if (answer.op == b"K" or answer.code == "unknown-op") and now < grant.expires:
            self._hand_out(grant, now)
        elif answer.op == b"M" and self._nonce:
            # Asking again with the same nonce gives the same token.
            del self.machine.grants[grant.token]
            self._dangling = self._lost = self._request_lost = True
            self._new_round()
            self._moved(request, answer.address, now)
        else:
            if answer.code == "not-held":
                self.machine.forget(grant.token)
            else:
                self._release_late(grant.token, conn, now)
            self._start_over(conn, self._no_lease_left(), now)

    def not_confirmed(self, request: Request, reason: str, now: float) -> None:
        grant = self._unconfirmed
        if self.done or grant is None:
            return
        self._request = self._unconfirmed = None
        self._lost = True
        self._note(request.conn, reason)
        if not grant.held:
            self._replace(grant, request.conn, now)
            return
        if self._nonce:
            del self.machine.grants[grant.token]
            self._known, self._dangling, self._moved_from = True, True, None
            self._request_lost = True
            self._doubted += (grant,)
        else:
            self._release_late(grant.token, request.conn, now)
        self.route(now)

    def _replace(self, grant: Grant, conn: Conn, now: float) -> None:
        """Asks again, because another call has ended the grant by its token before it was handed out."""
        grant.give_back(now)
        self._start_over(conn, self._no_lease_left(), now)

    # The end

    def _hand_out(self, grant: Grant, now: float) -> None:
        self._dangling = False
        self.grant = grant
        grant.renews, grant.leads, grant.on_lost = self.renews, self._leads, self._on_lost
        grant.read_at = now
        if self.max_hold:
            grant.limit(self.max_hold, now)
        grant.watch()
        self._finish(None, now)

    def _on_limit(self, now: float) -> None:
        """Ends the wait. A pending answer gets a little more time to arrive."""
        waits_for_answer = self._request is not None and not self._held_back()
        if waits_for_answer and now < self._deadline + ANSWER_GRACE:
            self._limit = self.machine.timers.at(self._deadline + ANSWER_GRACE, self._on_limit)
            return
        request = self._request
        refused = self._refused and (not request or now <= request.sent + HELD_BY_SERVER)
        refused = refused or self._place.refused_at is not None
        if not request and self._awaits_restart(now):
            self._fail_unserved(False, now)  # as if it had not waited for the restart
        elif self._is_held_up_by_restart(now):
            self._fail_unserved(False, now)
        elif self._waits_for_node:
            self._await_node(refused, now)
        elif self.until_served and (request or self._asked):
            self._await_answer(request or self._asked[-1], refused, now)
        elif request and self._try_goes_on(request, now):
            self._limit = self.machine.timers.at(min(now + ANSWER_GRACE, self._began + TRY_FOR), self._on_limit)
        else:
            unserved = not self._unconfirmed and (refused or not self._behind())
            if request and unserved and not refused:
                self._note(request.conn, "no answer in time")
            self._time_out(request, now, unserved)

    def _try_goes_on(self, request: Request, now: float) -> bool:
        """Whether the call is a try that waits for a slow answer after its 200 ms (SPEC.md 13.7)."""
        if not self.tries_once or self.is_brief or now >= self._began + TRY_FOR:
            return False
        is_retry = self._rounds > 0 or self._lost
        is_late_retry = is_retry and request.sent >= self._began + ANSWER_GRACE
        return request.conn.usable and not is_late_retry and not self._waits_for_key(now)

    def _await_node(self, refused: bool, now: float) -> None:
        """Goes on, also without a pending request, unless the call would wait for the key (SPEC.md 13.7)."""
        request = self._request
        if request and self._is_ignored(request, now):
            self._note(request.conn, "no answer in time")
            self._time_out(request, now, unserved=True)
        elif refused or not self._waits_for_key(now):
            self._limit_try(now)
        else:
            self._time_out(request, now, unserved=False)

    def _await_answer(self, request: Request, refused: bool, now: float) -> None:
        """Goes on while the answer may be on its way. A slow answer does not make the key busy (SPEC.md 13.7)."""
        retry_for = RETRY_FOR if self.machine.retry_for is None else self.machine.retry_for
        gives_up = self._deadline + SLOW_ANSWER_GRACE  # silence counts only then: a distant node's pong is late too
        if request.conn.usable:
            gives_up = max(gives_up, self._began + retry_for)
        if self._waits_for_key(now):
            self._time_out(request, now, unserved=refused)
        elif now < gives_up:
            self._limit = self.machine.timers.at(min(now + ANSWER_GRACE, gives_up), self._on_limit)
        else:
            self._note(request.conn, "no answer in time")
            self._time_out(request, now, unserved=True)

    def _is_ignored(self, request: Request, now: float) -> bool:
        """Whether a node that answers pings has left the request unanswered for longer than a search takes."""
        return now - request.sent >= max(RETRY_FOR, self.machine.retry_for or 0) + HELD_BY_SERVER

    def _before(self) -> Iterator[Request]:
        """The older unanswered acquires of the key on the same connection."""
        request = self._request
        if request is None or request.op != b"A":
            return iter(())
        return itertools.takewhile(lambda older: older is not request, request.conn.queues[b"A", self.key])

    def _longer_before(self) -> Iterator[Request]:
        """Those of them whose waits end later. In a burst of calls with the same wait, no call visits the others."""
        if self._request is None or self._request.latest <= self._deadline:
            return iter(())
        return (older for older in self._before() if older.deadline > self._deadline)

    def _held_back(self) -> bool:
        """Whether an older request with a longer wait delays the answer."""
        return not self.tries_once and any(self._longer_before())

    def _behind(self) -> bool:
        """Whether an older call that a server has queued explains the missing answer."""
        first = self._line.first
        if first is self._place or not (first and first.request and first.request.conn.usable):
            return False
        return self._request is None or any(self._before())

    def _waits_for_key(self, now: float) -> bool:
        """Whether the call gets no answer until a waiting call of this client has the key (SPEC.md 3.3, 13.17)."""
        if self._request:
            still_waiting = (older.owner and older.deadline > now for older in self._longer_before())
            return self._request.conn.usable and any(still_waiting)
        ahead = self._place.before and self._place.before.request
        if not (ahead and ahead.conn.usable and ahead.deadline > now):
            return False
        return not (ahead.conn.resumes or ahead.conn.has_room)  # otherwise it follows, or passes after a barrier

    def _time_out(self, last: Request | None, now: float, unserved: bool, holding: Holding | None = None) -> None:
        may_have_happened = self._lost or self._request is not None
        text = f"{self._name}: not granted in time"
        if unserved:
            text = f"{self._name}: no server granted or refused it in time ({self._why})"
        if holding:
            text += f": {holding}"
        error = NotGranted(text, may_have_happened=may_have_happened, unserved=unserved)
        if holding:
            error.by, error.held_for, error.waiting = holding.facts()
        # An unserved call takes no key for busy, so it waits only in place of a block that did not wait.
        awaits_release = any(release.fast or not unserved for release in self._releases)
        if not awaits_release:
            self._fail(error, now)
            return
        cancel = self._undo(now)
        self._fresh_nonce()
        self._leave_line(now)
        self._second_try = SecondTry(self.machine, self._releases, last, error, self._try_again, self._decided)
        self._second_try.start(cancel, now)

    def _try_again(self, notify: Callable[[], None], now: float) -> Acquire:
        call = Acquire(
            self.machine,
            self.key,
            wire.NO_QUEUE,
            self.lease_ms,
            self.renews,
            notify,
            self._on_lost,
            self.share,
            self._leads,
            self._value,
        )
        call.max_hold = self.max_hold
        call.is_brief = True
        call.until_served = self.until_served
        call.may_wait_for_node = self._waits_for_node
        self.machine.begin(call, now)
        call._releases = ()  # there is no third try
        return call

    def _decided(self, grant: Grant | None, error: Exception | None, now: float) -> None:
        self.grant, self._second_try = grant, None
        self._finish(error, now)

    def give_up(self, kind: type[StileError], text: str, now: float) -> None:
        """Cancels the acquire. A grant that arrives later is released."""
        if self.done:
            if self.grant:
                self.grant.give_back(now)
            return
        if second_try := self._second_try:
            self._second_try = None
            second_try.give_up(now)
        self._fail(kind(f"{self._name}: {text}", may_have_happened=self._lost or self._request is not None), now)

    def _fail(self, error: StileError, now: float) -> None:
        self._undo(now)
        self._finish(error, now)

    def _undo(self, now: float) -> Delivery | None:
        """Cancels or releases what a server may still have of the acquire. Returns the cancel."""
        origin = None
        if self._unconfirmed:
            self._release_late(self._unconfirmed.token, self._unconfirmed.conn, now)
            self._dangling = False
        elif self._request:
            origin = self._request.conn
            if self._request.nonce:
                self._dangling, self._request.owner = True, None
        if not (self._dangling and self._nonce):
            return None
        cancel = Delivery(self.machine, b"C", self.key, 0, self._nonce, origin)
        cancel.start(now)
        return cancel

    def _finish(self, error: Exception | None, now: float) -> None:
        self.end(error)
        self._leave_line(now)

    def _leave_line(self, now: float) -> None:
        began = self in self.machine.routed
        self._unconfirmed = None
        if self._limit:
            self.machine.timers.cancel(self._limit)
        self._stop_routing()
        if began:
            self._line.leave(self._place)
            if self._line.first:
                self._line.advance(now)
            else:
                del self.machine.lines[self.key]


class InternalAcquire(Acquire):
    """Acquires a key of the client's own: a claim, or the probe of once."""

    is_internal = True


class Confirming(Owner):
    """Receives the answer to the keep that confirms a late grant."""

    def __init__(self, acquire: Acquire) -> None:
        self._acquire = acquire

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        self._acquire.confirmed(request, answer, now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._acquire.not_confirmed(request, reason, now)
