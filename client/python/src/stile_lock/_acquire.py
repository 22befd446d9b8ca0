"""One acquire, from the call to its end: SPEC.md 13.6, 13.7, 13.10, and the start of the lease in 13.11."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from . import _wire as wire
from ._conn import Conn, Owner, Request
from ._endpoint import RETRY_MAX, Endpoint, retry_pause
from ._errors import NoActive, NoConnection, NotGranted, StileError, Unsupported
from ._held import Call, Delivery, Grant
from ._machine import MOST_ACQUIRES, Machine, refused
from ._timers import NEVER, Timer

ANSWER_WAY = 0.2  # what an answer may take on top of the limit
GO_ON = 10.0  # while servers answer and none serves
HELD_BY_SERVER = 3.0  # a server that does not serve holds a request for less
MOST_RESTARTS = 10


class Acquire(Call):
    """It is always in one of these states: a request is pending (`_request`), a keep confirms the grant (`_unsure`),
    it waits in Machine.unconnected or Machine.crowded, or it is done.
    """

    def __init__(
        self,
        machine: Machine,
        key: bytes,
        wait_ms: int,
        lease_ms: int,
        renews: bool = False,
        notify: Callable[[], None] | None = None,
        on_lost: Callable[[], None] | None = None,
        share: int = 1,
        leads: bool = False,
    ) -> None:
        """wait_ms, lease_ms and share are as on the wire: 0 is no limit, -1 tries once; 0 is the server's default
        lease; share is how many may hold the key, 0 for any number.
        """
        super().__init__(machine, notify)
        self.key, self.wait_ms, self.lease_ms, self.renews = key, wait_ms, lease_ms, renews
        self.share, self._leads = share, leads
        self.grant: Grant | None = None
        self._on_lost = on_lost
        self._deadline = NEVER
        self._limit: Timer | None = None
        self._queue: deque[Acquire] | None = None  # Machine.unconnected or Machine.crowded, while it waits there

        self._request: Request | None = None
        self._unsure: Grant | None = None
        # Requests with the same nonce that are pending on connections that fell silent. The first grant counts.
        self._asked: list[Request] = []
        self._nonce = b""
        self._known = False  # a server may have a place in its queue for the nonce, or a grant
        self._dangling = False  # a request was lost unanswered, so that the nonce must be cancelled at the end
        self._moved_from: tuple[Conn, int] | None = None
        self._restarts = 0

        # A round asks every live connection once.
        self._tried: set[Conn] = set()
        self._target: Endpoint | None = None  # where a redirect leads
        self._rounds = 0
        self._round_dials = machine.dials_ended  # when it began
        self._again: Timer | None = None
        self._again_at = NEVER
        self._unserved_since = 0.0  # the call, or the end of its last place in a queue
        self._refused = False  # since then a server said that it does not serve
        self._reasons: dict[str, str] = {}
        self._lost = False  # an answer was lost, so it may have happened

    @property
    def tries_once(self) -> bool:
        return self.wait_ms == wire.NO_QUEUE

    def start(self, now: float) -> None:
        if self.done:
            return
        self._unserved_since = now
        if self.wait_ms:
            self._deadline = now + max(0, self.wait_ms) / 1000
            first = self._deadline + ANSWER_WAY if self.tries_once else self._deadline
            self._limit = self.machine.timers.at(first, self._on_limit)
        self.route(now)

    # Where next

    def route(self, now: float) -> None:
        """Goes on with an acquire that is not pending anywhere: asks a connection, waits for one, or ends."""
        self._queue = None
        for request in self._asked:
            if request.conn.usable:  # it speaks again
                self._asked.remove(request)
                self._request = request
                return
        target, self._target = self._target, None
        conn = target.conn if target else None
        if conn and conn.usable and not self._speaks(conn):
            self._fail_without_shares(now)
            return
        if conn and conn.usable and self._may_ask(conn) and len(conn.unanswered) < MOST_ACQUIRES:
            self._send(conn, now)
            return
        conn, full = self._pick()
        if conn:
            self.machine.pass_cursor(conn.endpoint)
            self._send(conn, now)
        elif full:
            self._wait_in(self.machine.crowded)
        else:
            self._none_serves(now)

    def _pick(self) -> tuple[Conn | None, bool]:
        """The next connection of this round, and whether there is one that only has no room."""
        best, full, best_fit = None, False, 0
        for endpoint, conn in self.machine.rotation():
            if not self._may_ask(conn):
                continue
            if endpoint.spare and best:
                break
            if len(conn.unanswered) >= MOST_ACQUIRES:
                full = True
                continue
            last = conn.last_acquire(self.key)
            if last is None:
                return conn, False
            # Behind a request that may wait for longer, its own answer could come too late.
            fit = 1 if self._clashes(last) else 2 if last.latest > self._deadline else 3
            if fit > best_fit:
                best, best_fit = conn, fit
        return best, full

    def _may_ask(self, conn: Conn) -> bool:
        """Not twice in a round, and not where the nonce has to be given up while a silent server may still grant it."""
        last = conn.last_acquire(self.key) if self._asked else None
        return conn not in self._tried and self._speaks(conn) and not (last and self._clashes(last))

    def _speaks(self, conn: Conn) -> bool:
        """Whether the server knows what is asked for: a lock in place of a share would be something else."""
        return self.share == 1 or conn.shares

    def _fail_without_shares(self, now: float) -> None:
        text = f"{self._name}: the servers know only locks, not shares: upgrade them"
        self._fail(Unsupported(text, may_have_happened=self._lost), now)

    def _clashes(self, last: Request) -> bool:
        """Whether the nonce can't be repeated behind this request.

        A server answers equal keys in the order of the requests. If the nonce has the lock, the answer would wait for
        requests that wait for this very lock. That can't be if all those were moved from the same connection, and were
        older there.
        """
        if not self._known:
            return False
        if last.moved_from is None or self._moved_from is None:
            return True
        (other_conn, other_order), (conn, order) = last.moved_from, self._moved_from
        return other_conn is not conn or other_order > order

    def _none_serves(self, now: float) -> None:
        """Every live connection was asked in vain. While there is one, all are asked again after a pause; else the
        acquire ends as soon as every address was dialled in vain. A connection that comes up is asked at once.
        """
        machine = self.machine
        connected = dialling = able = False
        for endpoint in machine.endpoints:
            if endpoint.conn and endpoint.conn.live:
                connected = True
                able = able or self._speaks(endpoint.conn)
            elif endpoint.ended <= self._round_dials:
                endpoint.demand(now)
                dialling = True
        if connected and not dialling and not able:
            self._fail_without_shares(now)
            return
        pause = RETRY_MAX if connected and dialling else retry_pause(self._rounds)
        if self._again_at > now + pause:
            go_on = connected or (machine.retry_for is not None and not dialling)
            limit = GO_ON if machine.retry_for is None else machine.retry_for
            if go_on and now + pause <= self._unserved_since + limit:
                machine.timers.cancel(self._again)
                self._again_at = now + pause
                self._again = machine.timers.at(self._again_at, self._next_round)
            elif not dialling:
                what = "no server serves" if connected else "no server could be reached"
                kind = NoActive if connected else NoConnection
                self._fail(kind(f"{self._name}: {what} ({self._why})", may_have_happened=self._lost), now)
                return
        self._wait_in(machine.unconnected)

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
        if self._queue is self.machine.unconnected:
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
                self._time_out(now)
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
        request.deadline = self._deadline
        request.latest = max(self._deadline, last.latest) if last else self._deadline
        if self._moved_from and (last is None or (last.moved_from and last.moved_from[0] is self._moved_from[0])):
            request.moved_from = self._moved_from

    # What servers say

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if request is not self._request:
            asked = not self.done and request in self._asked
            if asked:
                self._asked.remove(request)
            if not asked or self._unsure or answer.op not in (b"A", b"T"):
                self._too_late(request, answer, now)  # another request decides
                return
            self._stop_asking()
        self._request = None
        if answer.op == b"A":
            self._granted(request, answer, now)
        elif answer.op == b"T":
            if request.nonce:
                self._dangling = self._lost = False  # the nonce is spent, wherever it was seen
            # A server that only holds requests says the same when the limit passes.
            self._time_out(now, unserved=self._refused and now <= request.sent + HELD_BY_SERVER)
        elif answer.op == b"M":
            self._queue_ended(request, now)
            self._moved(request, answer.address, now)
        elif answer.code in ("no-active", "stopping", "limit"):
            self._queue_ended(request, now)
            self._refused = True
            self._note(request.conn, f"answered {answer.code}")
            self.route(now)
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
        """Releases a grant that comes too late, unless it is the lock that the call has."""
        if answer.op == b"A" and not self.machine.closed and not self.machine.knows(answer.token):
            self._release_late(answer.token, request.conn, now)

    def _release_late(self, token: int, conn: Conn, now: float) -> None:
        self.machine.forget(token)
        Delivery(self.machine, b"R", self.key, token, b"", conn).start(now)

    def _stop_asking(self) -> None:
        """An earlier request was answered: whatever the acquire does now is not needed."""
        if self._request:
            self._asked.append(self._request)
        self._leave_queue()

    def _queue_ended(self, request: Request, now: float) -> None:
        """After a place in a queue the time to find another server counts anew, and earlier answers are outdated."""
        if now > request.sent + HELD_BY_SERVER:
            self._unserved_since, self._refused, self._rounds = now, False, 0
            self._new_round()
            self._tried.add(request.conn)

    def _moved(self, request: Request, address: bytes, now: float) -> None:
        if request.op != b"A":
            self._moved_from = None
        elif self._nonce and (not self._known or request.conn.answered_sent > request.sent):
            # A server that handed over has handed over its queue, too. One that redirects at once had no place for the
            # nonce: what is known of it stays.
            self._known, self._moved_from = True, (request.conn, request.order)
        self._target = self.machine.follow(request.conn, address, now)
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
        if self._restarts > MOST_RESTARTS:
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
        """The same nonce may be sent twice, so it is asked elsewhere as well."""
        if request is self._request and request.nonce:
            self._note(request.conn, "silent")
            self._asked.append(request)
            self._move_on(request, now)

    def _move_on(self, request: Request, now: float) -> None:
        self._request = None
        self._queue_ended(request, now)
        if request.sent + RETRY_MAX < now < self._unserved_since + GO_ON:
            self._round_dials = self.machine.dials_ended  # a dial that failed before may succeed now
        self._lost = True
        if request.nonce:
            self._known = self._dangling = True
            self._moved_from = (request.conn, request.order)
        self.route(now)

    # The grant

    def _granted(self, request: Request, answer: wire.Answer, now: float) -> None:
        conn = request.conn
        shared = self.share != 1
        grant = Grant(self.machine, conn, self.key, answer.token, self.lease_ms, answer.lease_ms, shared)
        # When the server read a request that was answered before, it had not granted this one yet.
        grant.counts(max(request.sent, conn.answered_sent if not self.tries_once else 0.0), grant.lease)
        left = grant.expires - now
        short = 2 * left < grant.lease or (self._known and 2 * left < self.lease_ms / 1000)
        if left > 0 and not (short and conn.keeps):
            self._hand_out(grant, now)
        elif conn.keeps:
            self._unsure = grant
            lease_ms = self.lease_ms or max(1, answer.lease_ms)
            line = wire.keep(self.key, grant.token, lease_ms)
            self._request = conn.send(b"K", self.key, line, Confirming(self), now, grant.token)
        else:
            self._release_late(grant.token, conn, now)
            self._start_over(conn, self._no_lease_left(), now)

    def _no_lease_left(self) -> StileError:
        return NotGranted(f"{self._name}: each lease had ended when its grant arrived")

    def confirmed(self, request: Request, answer: wire.Answer, now: float) -> None:
        """The keep of a grant that came late was answered."""
        grant, conn = self._unsure, request.conn
        if self.done or grant is None:
            return
        self._request = self._unsure = None
        if answer.op == b"K":
            grant.lease = answer.lease_ms / 1000
            grant.counts(request.sent, grant.lease)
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
        grant = self._unsure
        if self.done or grant is None:
            return
        self._request = self._unsure = None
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
        """The caller's limit has passed. An answer that is on its way gets a moment more."""
        waits_for_answer = self._request is not None and not self._held_back()
        if waits_for_answer and now < self._deadline + ANSWER_WAY:
            self._limit = self.machine.timers.at(self._deadline + ANSWER_WAY, self._on_limit)
            return
        unserved = self._queue is self.machine.unconnected
        if self._request and not self._unsure and not self._behind():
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
        """Whether the answer waits for that of an older request that may wait for longer."""
        return not self.tries_once and any(r.deadline > self._deadline for r in self._before())

    def _behind(self) -> bool:
        """Whether a server that serves may owe this answer because of an older request."""
        return any(isinstance(r.owner, Acquire) and not r.owner.done for r in self._before())

    def _time_out(self, now: float, unserved: bool = False) -> None:
        may_have_happened = self._lost or self._request is not None
        text = f"{self._name}: not granted in time"
        if unserved:
            text = f"{self._name}: no server granted or refused it in time ({self._why})"
        self._fail(NotGranted(text, may_have_happened=may_have_happened, unserved=unserved), now)

    def give_up(self, kind: type[StileError], text: str, now: float) -> None:
        """Ends the acquire for its caller. A grant that comes later is released."""
        if self.done:
            if self.grant:
                self.grant.release(self.grant.delivery(), now)
            return
        self._fail(kind(f"{self._name}: {text}", may_have_happened=self._lost or self._request is not None), now)

    def _fail(self, error: StileError, now: float) -> None:
        """Ends the acquire without a lock, and leaves nothing behind at the servers."""
        origin = None
        if self._unsure:
            self._release_late(self._unsure.token, self._unsure.conn, now)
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
        self._request = self._unsure = None
        self.machine.timers.cancel(self._limit)
        self.machine.timers.cancel(self._again)
        self.machine.acquires.pop(self, None)
        self.end(error)

    @property
    def _name(self) -> str:
        return f"acquire {wire.show(self.key)}"

    @property
    def _why(self) -> str:
        return self.machine.reasons(self._reasons)

    def _note(self, conn: Conn, what: str) -> None:
        self._reasons[conn.endpoint.address.text] = what


class Confirming(Owner):
    """Owns the keep by which an acquire makes sure of a grant that came late."""

    def __init__(self, acquire: Acquire) -> None:
        self._acquire = acquire

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        self._acquire.confirmed(request, answer, now)

    def dropped(self, request: Request, reason: str, now: float) -> None:
        self._acquire.not_confirmed(request, reason, now)
