"""One acquire, from the call to its end: SPEC.md 13.6, 13.7, 13.10, and the start of the lease in 13.11."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Protocol

from . import _wire as wire
from ._conn import Conn, Owner, Request
from ._endpoint import RETRY_MAX, Endpoint, retry_pause
from ._errors import NoActive, NoConnection, NotGranted, StileError, Unsupported
from ._held import Call, CallHost, Delivery, Grant, refused
from ._pool import MAX_ACQUIRES, MAX_SAME_KEY
from ._timers import NEVER, Timer

ANSWER_GRACE = 0.2  # time for an answer to arrive after the wait has ended
RETRY_FOR = 10.0  # how long to retry while servers answer but none is active
HELD_BY_SERVER = 3.0  # a node that is not active holds a request for less than this
MAX_RESTARTS = 10


class AcquireHost(CallHost, Protocol):
    """What an acquire needs of the machine."""

    retry_for: float | None
    dials_ended: int
    acquires: dict[Acquire, None]
    waiting_for_connection: deque[Acquire]
    waiting_for_capacity: deque[Acquire]

    def nonce(self) -> bytes: ...
    def knows(self, token: int) -> bool: ...


class Acquire(Call):
    """One call of acquire, which may take several requests.

    Its states: a request is pending (`_request`), a keep is confirming a late grant (`_unconfirmed`), it waits for a
    connection or for capacity, or it is done.
    """

    machine: AcquireHost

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
    ) -> None:
        """The numbers are as on the wire. A wait of 0 has no limit and -1 tries once; a lease of 0 is the server's
        default; a share of 0 allows any number of holders.
        """
        super().__init__(machine, notify)
        self.key, self.wait_ms, self.lease_ms, self.renews = key, wait_ms, lease_ms, renews
        self.share, self._leads = share, leads
        self.grant: Grant | None = None
        self._on_lost = on_lost
        self._deadline = NEVER
        self._limit: Timer | None = None
        self._queue: deque[Acquire] | None = None  # the machine's queue in which this acquire waits

        self._request: Request | None = None
        self._unconfirmed: Grant | None = None
        # Requests with the same nonce that are pending on connections that fell silent. The first grant counts.
        self._asked: list[Request] = []
        self._nonce = b""
        self._known = False  # a server may have queued or granted the nonce
        self._dangling = False  # an answer was lost, so a failed call must cancel its nonce
        self._moved_from: tuple[object, int] | None = None
        self._restarts = 0

        # A round asks every live connection once.
        self._tried: set[Conn] = set()
        self._target: Endpoint | None = None  # where a redirect leads
        self._rounds = 0
        self._round_dials = machine.dials_ended  # its value at the start of the round
        self._again: Timer | None = None
        self._again_at = NEVER
        self._unserved_since = 0.0  # the start of the call, or when it last left a server's queue
        self._refused = False  # since then a server has answered that it is not active
        self._reasons: dict[str, str] = {}
        self._lost = False  # an answer was lost, so the key may have been granted

    @property
    def tries_once(self) -> bool:
        return self.wait_ms == wire.NO_QUEUE

    def start(self, now: float) -> None:
        if self.done:
            return
        self._unserved_since = now
        if self.wait_ms:
            self._deadline = now + max(0, self.wait_ms) / 1000
            first = self._deadline + ANSWER_GRACE if self.tries_once else self._deadline
            self._limit = self.machine.timers.at(first, self._on_limit)
        self.route(now)

    # Routing

    def route(self, now: float) -> None:
        """Sends the acquire to the next connection, waits for one, or fails."""
        self._queue = None
        for request in self._asked:
            if request.conn.usable:  # the silent connection has recovered
                self._asked.remove(request)
                self._request = request
                return
        target, self._target = self._target, None
        conn = target.conn if target else None
        if conn and conn.usable and not self._supports(conn):
            self._fail_without_shares(now)
            return
        if conn and conn.usable and self._may_ask(conn) and self._has_room(conn):
            self._send(conn, now)
            return
        conn, full = self._pick()
        if conn:
            self.machine.pool.pass_cursor(conn)
            self._send(conn, now)
        elif full:
            self._wait_in(self.machine.waiting_for_capacity)
        else:
            self._retry_or_fail(now)

    def _pick(self) -> tuple[Conn | None, bool]:
        """Returns the next connection of this round, and whether one was skipped because it is full."""
        best, full, best_fit = None, False, 0
        for endpoint, conn in self.machine.pool.rotation():
            if not self._may_ask(conn):
                continue
            if endpoint.spare and best:
                break
            if not self._has_room(conn):
                full = True
                continue
            last = conn.last_acquire(self.key)
            if last is None:
                return conn, False
            # An earlier request with a longer wait would delay the answer (SPEC.md 3.3).
            fit = 1 if self._clashes(last) else 2 if last.latest > self._deadline else 3
            if fit > best_fit:
                best, best_fit = conn, fit
        return best, full

    def _has_room(self, conn: Conn) -> bool:
        count = len(conn.unanswered)
        return count < MAX_SAME_KEY or (count < MAX_ACQUIRES and not conn.last_acquire(self.key))

    def _may_ask(self, conn: Conn) -> bool:
        """Excludes connections that were tried in this round, and those that would need a new nonce while a silent
        server may still grant the old one.
        """
        last = conn.last_acquire(self.key) if self._asked else None
        return conn not in self._tried and self._supports(conn) and not (last and self._clashes(last))

    def _supports(self, conn: Conn) -> bool:
        """Whether the server supports the request. A plain lock is no substitute for a share."""
        return self.share == 1 or conn.shares

    def _fail_without_shares(self, now: float) -> None:
        text = f"{self._name}: the servers don't support shares: upgrade them"
        self._fail(Unsupported(text, may_have_happened=self._lost), now)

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

    def _retry_or_fail(self, now: float) -> None:
        """Schedules another round after every live connection has failed, and dials the other addresses. Without a live
        connection, the acquire fails when all dials have failed.
        """
        machine = self.machine
        connected = dialling = able = False
        for endpoint in machine.pool.endpoints:
            if endpoint.conn and endpoint.conn.live:
                connected = True
                able = able or self._supports(endpoint.conn)
            elif endpoint.ended <= self._round_dials:
                endpoint.demand(now)
                dialling = True
        if connected and not dialling and not able:
            self._fail_without_shares(now)
            return
        pause = RETRY_MAX if connected and dialling else retry_pause(self._rounds)
        if self._again_at > now + pause:
            retries = connected or (machine.retry_for is not None and not dialling)
            limit = RETRY_FOR if machine.retry_for is None else machine.retry_for
            if retries and now + pause <= self._unserved_since + limit:
                machine.timers.cancel(self._again)
                self._again_at = now + pause
                self._again = machine.timers.at(self._again_at, self._next_round)
            elif not dialling:
                what = "no server is active" if connected else "no server could be reached"
                kind = NoActive if connected else NoConnection
                self._fail(kind(f"{self._name}: {what} ({self._why})", may_have_happened=self._lost), now)
                return
        self._wait_in(machine.waiting_for_connection)

    def _wait_in(self, queue: deque[Acquire]) -> None:
        self._queue = queue
        queue.append(self)

    def _leave_queue(self) -> None:
        if self._queue is not None:
            self._queue.remove(self)
            self._queue = None

    def _next_round(self, now: float) -> None:
        self._new_round()
        self._rounds += 1
        if self._queue is self.machine.waiting_for_connection:
            self._leave_queue()
            self.route(now)

    def _new_round(self) -> None:
        self.machine.timers.cancel(self._again)
        self._tried.clear()
        self._target, self._again_at, self._round_dials = None, NEVER, self.machine.dials_ended

    def _send(self, conn: Conn, now: float) -> None:
        wait_ms = self.wait_ms
        if wait_ms > 0:
            wait_ms = wire.milliseconds(self._deadline - now)
            if wait_ms <= 0:  # 0 would be no limit
                self._time_out(now, unserved=True)
                return
        if not self._tried:
            self._round_dials = self.machine.dials_ended
        self._tried.add(conn)
        last = conn.last_acquire(self.key)
        if conn.resumes:
            if last and self._clashes(last):
                Delivery(self.machine, b"C", self.key, 0, self._nonce, conn).start(now)
                self._fresh_nonce()
            self._nonce = self._nonce or self.machine.nonce()
        nonce = self._nonce if conn.resumes else b""
        line = wire.acquire(self.key, wait_ms, self.lease_ms, nonce, self.share)
        self._request = request = conn.send(b"A", self.key, line, self, now, nonce=nonce)
        request.chain = last.chain if last else object()
        request.deadline = self._deadline
        request.latest = max(self._deadline, last.latest) if last else self._deadline
        if self._moved_from and (last is None or (last.moved_from and last.moved_from[0] is self._moved_from[0])):
            request.moved_from = self._moved_from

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
                self._dangling = self._lost = False  # the nonce is spent, wherever it was seen
            # A node that is not active also answers T when the wait ends.
            self._time_out(now, unserved=self._refused and now <= request.sent + HELD_BY_SERVER)
        elif answer.op == b"M":
            self._queue_ended(request, now)
            self._moved(request, answer.address, now)
        elif answer.code in ("no-active", "stopping", "limit"):
            self._queue_ended(request, now)
            self._refused = True
            self._note(request.conn, f"answered {answer.code}")
            self.route(now)
        elif answer.code == "superseded" and self._dangling:
            # A server has read an older request of this call after this one (SPEC.md 13.10).
            self._note(request.conn, "answered superseded")
            self._move_on(request, now)
        elif answer.code == "spent":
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
        if answer.op == b"A" and not self.machine.closed and not self.machine.knows(answer.token):
            self._release_late(answer.token, request.conn, now)

    def _release_late(self, token: int, conn: Conn, now: float) -> None:
        self.machine.forget(token)
        Delivery(self.machine, b"R", self.key, token, b"", conn).start(now)

    def _stop_asking(self) -> None:
        """Abandons the current attempt, because an earlier request was answered."""
        if self._request:
            self._asked.append(self._request)
        self._leave_queue()

    def _queue_ended(self, request: Request, now: float) -> None:
        """Restarts the retry period if the request had waited in a server's queue (SPEC.md 13.7)."""
        if now > request.sent + HELD_BY_SERVER:
            self._unserved_since, self._refused, self._rounds = now, False, 0
            self._new_round()
            self._tried.add(request.conn)

    def _moved(self, request: Request, address: bytes, now: float) -> None:
        if request.op != b"A":
            self._moved_from = None
        elif self._nonce and (not self._known or request.conn.answered_sent > request.sent):
            # A node that hands off the role also passes on its queue. A node that redirects at once never queued the
            # nonce.
            self._known, self._moved_from = True, (request.chain, request.order)
        self._target = self.machine.pool.follow(request.conn, address, now)
        self._note(request.conn, f"redirects to {address.decode('utf-8', 'backslashreplace')}")
        if self._target and self._target.conn is None:
            self._target.demand(now)
        self.route(now)

    def _fresh_nonce(self) -> None:
        self._nonce, self._moved_from = b"", None
        self._known = self._dangling = False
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
        elif request is self._request:
            self._move_on(request, now)

    def silent(self, request: Request, now: float) -> None:
        """Sends the acquire to another server as well. The nonce prevents a second grant."""
        if request is self._request and request.nonce:
            self._note(request.conn, "silent")
            self._asked.append(request)
            self._move_on(request, now)

    def _move_on(self, request: Request, now: float) -> None:
        self._request = None
        self._queue_ended(request, now)
        if request.sent + RETRY_MAX < now < self._unserved_since + RETRY_FOR:
            self._round_dials = self.machine.dials_ended  # a dial that failed before may succeed now
        self._lost = True
        if request.nonce:
            self._known = self._dangling = True
            self._moved_from = (request.chain, request.order)
        self.route(now)

    # The grant

    def _granted(self, request: Request, answer: wire.Answer, now: float) -> None:
        conn = request.conn
        shared = self.share != 1
        grant = Grant(self.machine, conn, self.key, answer.token, self.lease_ms, answer.lease_ms, shared)
        # The lease began after the last answered request was sent (SPEC.md 13.11).
        grant.set_lease(max(request.sent, conn.answered_sent if not self.tries_once else 0.0), grant.lease)
        left = grant.expires - now
        short = 2 * left < grant.lease or (self._known and 2 * left < self.lease_ms / 1000)
        if left > 0 and not (short and conn.keeps):
            self._hand_out(grant, now)
        elif conn.keeps:
            self._unconfirmed = grant
            lease_ms = self.lease_ms or max(1, answer.lease_ms)
            line = wire.keep(self.key, grant.token, lease_ms)
            self._request = conn.send(b"K", self.key, line, Confirming(self), now, grant.token)
        else:
            self._release_late(grant.token, conn, now)
            self._start_over(conn, self._no_lease_left(), now)

    def _no_lease_left(self) -> StileError:
        return NotGranted(f"{self._name}: each lease had ended when its grant arrived")

    def confirmed(self, request: Request, answer: wire.Answer, now: float) -> None:
        """Handles the answer to the keep that confirms a late grant."""
        grant, conn = self._unconfirmed, request.conn
        if self.done or grant is None:
            return
        self._request = self._unconfirmed = None
        if answer.op == b"K":
            grant.lease = answer.lease_ms / 1000
            grant.set_lease(request.sent, grant.lease)
        if (answer.op == b"K" or answer.code == "unknown-op") and now < grant.expires:
            self._hand_out(grant, now)
        elif answer.op == b"M" and self._nonce:
            # Asking again with the same nonce gives the same token.
            del self.machine.grants[grant.token]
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
        if self._nonce:
            del self.machine.grants[grant.token]
            self._known, self._dangling, self._moved_from = True, True, None
        else:
            self._release_late(grant.token, request.conn, now)
        self.route(now)

    # The end

    def _hand_out(self, grant: Grant, now: float) -> None:
        self._dangling = False
        self.grant = grant
        grant.renews, grant.leads, grant.on_lost = self.renews, self._leads, self._on_lost
        grant.watch()
        self._finish(None, now)

    def _on_limit(self, now: float) -> None:
        """Ends the wait. A pending answer gets a little more time to arrive."""
        waits_for_answer = self._request is not None and not self._held_back()
        if waits_for_answer and now < self._deadline + ANSWER_GRACE:
            self._limit = self.machine.timers.at(self._deadline + ANSWER_GRACE, self._on_limit)
            return
        unserved = self._queue is self.machine.waiting_for_connection
        if self._queue is self.machine.waiting_for_capacity:
            unserved = not any(conn.last_acquire(self.key) for _, conn in self.machine.pool.rotation())
        if self._request and not self._unconfirmed and not self._behind():
            self._note(self._request.conn, "no answer in time")
            unserved = True
        self._time_out(now, unserved)

    def _before(self) -> list[Request]:
        """The older unanswered acquires of the key on the same connection."""
        if self._request is None or self._request.op != b"A":
            return []
        queue = self._request.conn.queues[b"A", self.key]
        return [r for r in queue if r.order < self._request.order]

    def _held_back(self) -> bool:
        """Whether an older request with a longer wait delays the answer."""
        return not self.tries_once and any(r.deadline > self._deadline for r in self._before())

    def _behind(self) -> bool:
        """Whether an older request explains the missing answer."""
        return any(isinstance(r.owner, Acquire) and not r.owner.done for r in self._before())

    def _time_out(self, now: float, unserved: bool) -> None:
        may_have_happened = self._lost or self._request is not None
        text = f"{self._name}: not granted in time"
        if unserved:
            text = f"{self._name}: no server granted or refused it in time ({self._why})"
        self._fail(NotGranted(text, may_have_happened=may_have_happened, unserved=unserved), now)

    def give_up(self, kind: type[StileError], text: str, now: float) -> None:
        """Cancels the acquire. A grant that arrives later is released."""
        if self.done:
            if self.grant:
                self.grant.release(self.grant.delivery(), now)
            return
        self._fail(kind(f"{self._name}: {text}", may_have_happened=self._lost or self._request is not None), now)

    def _fail(self, error: StileError, now: float) -> None:
        """Fails the acquire, and cancels or releases what a server may still have of it."""
        origin = None
        if self._unconfirmed:
            self._release_late(self._unconfirmed.token, self._unconfirmed.conn, now)
            self._dangling = False
        elif self._request:
            origin = self._request.conn
            if self._request.nonce:
                self._dangling, self._request.owner = True, None
        self._finish(error, now)
        if self._dangling and self._nonce:
            Delivery(self.machine, b"C", self.key, 0, self._nonce, origin).start(now)

    def _finish(self, error: StileError | None, now: float) -> None:
        self._leave_queue()
        self._request = self._unconfirmed = None
        self.machine.timers.cancel(self._limit)
        self.machine.timers.cancel(self._again)
        self.machine.acquires.pop(self, None)
        self.end(error)

    @property
    def _name(self) -> str:
        return f"acquire {wire.show(self.key)}"

    @property
    def _why(self) -> str:
        return self.machine.pool.reasons(self._reasons)

    def _note(self, conn: Conn, what: str) -> None:
        self._reasons[conn.endpoint.address.text] = what


class Confirming(Owner):
    """Receives the answer to the keep that confirms a late grant."""

    def __init__(self, acquire: Acquire) -> None:
        self._acquire = acquire

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        self._acquire.confirmed(request, answer, now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._acquire.not_confirmed(request, reason, now)
