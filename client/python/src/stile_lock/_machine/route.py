"""How a call finds the server that serves: SPEC.md 13.7, 13.8 and 13.16."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from .._errors import NoActive, NoConnection, Refused, StileError, Unsupported
from . import wire
from .call import Call, CallHost
from .conn import Conn, Request
from .endpoint import RETRY_MAX, Endpoint, retry_pause
from .further import Queue
from .timers import NEVER, Timer

RETRY_FOR = 10.0  # how long to retry while servers answer but none is active
HELD_BY_SERVER = 3.0  # a node that is not active holds a request for less than this
MAX_CALLS = 100_000
GOOD = 3  # the best rank of a connection

NOT_SERVING = frozenset(["no-active", "stopping", "limit"])


class RouteHost(CallHost, Protocol):
    """What a routed call needs of the machine."""

    retry_for: float | None
    dials_ended: int
    routed: dict[Routed, None]
    waiting_for_connection: Queue


class Routed(Call):
    """A call that asks one connection after the other, in rounds, until a server serves it."""

    # The attributes of every acquire are slots, also those of Call, so that CPython builds no dict for it.
    __slots__ = (
        "_again",
        "_again_at",
        "_crowded",
        "_has_waited",
        "_lost",
        "_needs",
        "_queue",
        "_reasons",
        "_refused",
        "_request",
        "_round_dials",
        "_rounds",
        "_target",
        "_tried",
        "_unserved_since",
        "done",
        "error",
        "key",
        "machine",
        "max_hold",
        "notify",
        "waits_since",
        "warnings",
    )

    machine: RouteHost
    verb = ""
    moves_cursor = False

    def __init__(
        self, machine: RouteHost, key: bytes, needs: frozenset[bytes], notify: Callable[[], None] | None
    ) -> None:
        """needs are the profiles that the server must have."""
        Call.__init__(self, machine, notify)
        self.max_hold = self.warnings = None
        self.waits_since = NEVER
        self.key, self._needs = key, needs
        self._request: Request | None = None
        self._queue: Queue | None = None  # where it waits for a connection

        # A round asks every live connection once.
        self._tried: set[Conn] = set()
        self._target: Endpoint | None = None  # where a redirect leads
        self._rounds = 0
        self._round_dials = 0  # the machine's dials_ended at the start of the round
        self._again: Timer | None = None
        self._again_at = NEVER
        self._unserved_since = 0.0  # the start of the call, or when it last left a server's queue
        self._refused = False  # since then a server has answered that it is not active
        self._has_waited = False  # a server has kept one of its requests for more than RETRY_MAX
        self._crowded = False  # it needed a further connection in this round, and got none
        self._reasons: dict[str, str] = {}
        self._lost = False  # an answer was lost, so the request may have had its effect

    def start(self, now: float) -> None:
        if len(self.machine.routed) >= MAX_CALLS:
            text = (
                f"{self._name}: {MAX_CALLS:,} calls of this client are waiting, which is its limit: make fewer at once"
            )
            self.end(Refused(text, "limit"))
            return
        self.machine.routed[self] = None
        self._unserved_since, self._round_dials = now, self.machine.dials_ended
        self._begin(now)

    def _begin(self, now: float) -> None:
        self.route(now)

    def _send(self, conn: Conn, now: float) -> None:
        raise NotImplementedError

    def route(self, now: float) -> None:
        """Sends the request to the next connection, waits for one, or fails."""
        self._leave_queue()
        self._choose(now)

    def _choose(self, now: float) -> None:
        conn = self._target.conn if self._target else None
        if not (conn and conn.usable):
            self._take_turn(now)
        elif not self._supports(conn):
            self._unsupported([conn], now)
        elif conn.has_room and self._may_ask(conn) and not self._shuns(conn):
            self._send(conn, now)
        else:
            self._take_turn(now)

    def _take_turn(self, now: float) -> None:
        while conn := self._pick():
            if conn.has_room:
                if self._shuns(conn) and self._go_further(conn, now):
                    return
                if self.moves_cursor:
                    self.machine.pool.pass_cursor(conn)
                self._send(conn, now)
                return
            if self._go_further(conn, now):
                return
            self._tried.add(conn)
        self._retry_or_fail(now)

    def _go_further(self, conn: Conn, now: float) -> bool:
        """Uses a further connection in place of conn, or waits for one."""
        further = self.machine.pool.annex(conn).find(self._fits)
        if further is None:
            return self._widen(conn, now)
        self._asking(conn)
        self._send(further, now)
        return True

    def _shuns(self, conn: Conn) -> bool:
        """Whether a further connection is better than this one, although it has room."""
        return False

    def _pick(self) -> Conn | None:
        """Returns the next connection of this round. It is a full one if only spares have room."""
        best, best_rank = None, -1
        for endpoint, conn in self.machine.pool.rotation():
            if not self._may_ask(conn):
                continue
            if endpoint.spare and best:
                break
            rank = self._rank(conn) if conn.has_room else 0
            if rank == GOOD:
                return conn
            if rank > best_rank:
                best, best_rank = conn, rank
        return best

    def _rank(self, conn: Conn) -> int:
        return GOOD

    def _fits(self, conn: Conn) -> bool:
        return self._may_ask(conn) and self._rank(conn) == GOOD

    def _may_ask(self, conn: Conn) -> bool:
        return conn not in self._tried and self._supports(conn)

    def _supports(self, conn: Conn) -> bool:
        return self._needs <= conn.profiles

    def _widen(self, conn: Conn, now: float) -> bool:
        """Waits for a further connection to the address of conn, unless none can be had."""
        annex = self.machine.pool.annex(conn)
        if annex.widen(now):
            self._wait_in(annex.waiting)
            return True
        self._crowded = True
        self._note(conn, f"its connections are full, and a further one failed: {annex.why}")
        return False

    def _unsupported(self, conns: list[Conn], now: float) -> None:
        """Fails, since the servers of conns lack a profile. A plain lock is no substitute for a share."""
        self._lacks(frozenset().union(*(self._needs - conn.profiles for conn in conns)), now)

    def _lacks(self, profiles: frozenset[bytes], now: float) -> None:
        what = " and ".join(sorted(f"{profile.decode()}s" for profile in profiles))
        text = f"{self._name}: the servers don't support {what}: upgrade them"
        self._fail(Unsupported(text, may_have_happened=self._lost), now)

    def _retry_or_fail(self, now: float) -> None:
        """Schedules another round after every live connection has failed, and dials the other addresses. Without a live
        connection, the call fails when all dials have ended. A call that has waited goes on if a dial succeeded, and
        so does one that awaits a restart.
        """
        machine = self.machine
        machine.pool.astray.asked_in_vain(now)
        connected, dialling, reached = [], False, False
        for endpoint in machine.pool.endpoints:
            if endpoint.conn and endpoint.conn.live:
                connected.append(endpoint.conn)
            elif endpoint.ended <= self._round_dials:
                endpoint.demand(now)
                dialling = True
            elif endpoint.failures == 0:
                reached = True
        if connected and not dialling and not any(map(self._supports, connected)):
            self._unsupported(connected, now)
            return
        pause = RETRY_MAX if connected and dialling else retry_pause(self._rounds)
        if self._again_at > now + pause:
            dials_again = machine.retry_for is not None or (self._has_waited and reached) or self._awaits_restart(now)
            retries = connected or (dials_again and not dialling and not machine.pool.needs_tls())
            limit = RETRY_FOR if machine.retry_for is None else machine.retry_for
            if retries and now + pause <= self._unserved_since + limit:
                machine.timers.cancel(self._again)
                self._again_at = now + pause
                self._again = machine.timers.at(self._again_at, self._next_round)
            elif not dialling:
                self._fail_unserved(bool(connected), now)
                return
        self._wait_in(machine.waiting_for_connection)

    def _awaits_restart(self, now: float) -> bool:
        """Whether the call goes on by default, although no server can be reached (SPEC.md 13.7)."""
        return False

    def _fail_unserved(self, connected: bool, now: float) -> None:
        inactive = connected and not self._crowded
        what = "no server is active" if inactive else "no server could be reached"
        if not connected:
            what = self.machine.pool.why_unconnected()
        kind = NoActive if inactive else NoConnection
        error = kind(f"{self._name}: {what} ({self._why})", may_have_happened=self._lost)
        error._needs_tls = self.machine.pool.needs_tls()
        self._fail(error, now)

    def _wait_in(self, queue: Queue) -> None:
        self._queue = queue
        queue[self] = None

    def _leave_queue(self) -> None:
        if self._queue is not None:
            del self._queue[self]
            self._queue = None

    def _next_round(self, now: float) -> None:
        self._new_round()
        self._rounds += 1
        if self._queue is self.machine.waiting_for_connection:
            self.route(now)

    def _new_round(self) -> None:
        self.machine.timers.cancel(self._again)
        self._tried.clear()
        self._target, self._again_at, self._round_dials = None, NEVER, self.machine.dials_ended
        self._crowded = False

    def _asking(self, conn: Conn) -> None:
        if not self._tried:
            self._round_dials = self.machine.dials_ended
        self._tried.add(conn)
        self._target = None

    def _queue_ended(self, request: Request, now: float) -> None:
        """Restarts the retry period if the request had waited in a server's queue."""
        self._has_waited |= now > request.sent + RETRY_MAX
        if now > request.sent + HELD_BY_SERVER:
            self._unserved_since, self._refused, self._rounds = now, False, 0
            self._new_round()
            self._tried.add(request.conn)

    def _moved(self, request: Request, address: bytes, now: float) -> None:
        self._target = self.machine.pool.follow(request.conn, address, now)
        self._note(request.conn, f"redirects to {address.decode('utf-8', 'backslashreplace')}")
        self.route(now)

    def _not_served(self, request: Request, answer: wire.Answer, now: float) -> None:
        """Moves on after M, or after a code of NOT_SERVING."""
        self._queue_ended(request, now)
        if answer.op == b"M":
            self._moved(request, answer.address, now)
        else:
            self._refused = True
            self._note(request.conn, f"answered {answer.code} {answer.text}".rstrip())
            self.route(now)

    def _move_on(self, request: Request, now: float) -> None:
        """Moves on from a request that will get no answer, or no timely one."""
        self._request = None
        self._queue_ended(request, now)
        if request.sent + RETRY_MAX < now < self._unserved_since + RETRY_FOR:
            self._round_dials = self.machine.dials_ended  # a dial that failed before may succeed now
        self.route(now)

    def give_up(self, kind: type[StileError], text: str, now: float) -> None:
        if not self.done:
            self._fail(kind(f"{self._name}: {text}"), now)

    def _fail(self, error: StileError, now: float) -> None:
        self._finish(error, now)

    def _finish(self, error: Exception | None, now: float) -> None:
        self._stop_routing()
        self.end(error)

    def _stop_routing(self) -> None:
        self._leave_queue()
        self._request = None
        if self._again:
            self.machine.timers.cancel(self._again)
        self.machine.routed.pop(self, None)

    @property
    def _name(self) -> str:
        return f"{self.verb} {wire.show(self.key)}"

    @property
    def _why(self) -> str:
        return self.machine.pool.reasons(self._reasons)

    def _note(self, conn: Conn, what: str) -> None:
        self._reasons[conn.address.text] = what
