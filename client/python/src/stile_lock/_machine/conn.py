"""One connection: matches answers to requests, and detects a dead server (SPEC.md 3.2, 13.3, 13.13)."""

from __future__ import annotations

import itertools
import logging
from collections import deque
from collections.abc import Callable, Iterator
from typing import Protocol

from . import wire
from .address import Address
from .timers import NEVER, Timers

PING_AFTER = 1.0  # without a byte, while anything is unanswered
SILENT_AFTER = 0.2  # after that ping
RESET_AFTER = 2.0  # after that ping
PING_IDLE = 15.0
SECRET_REFUSED = "hello refused: unauthorized"
NEEDS_TLS = (  # SPEC.md 13.35
    "the secret is not sent beyond loopback without TLS: "
    "use TLS, or on a trusted network set the option plaintext (STILE_PLAINTEXT)"
)
# The usual cause of a malformed answer is the wrong port (SPEC.md 13.33).
SPEAKS_HTTP = "the server speaks HTTP, like a node's admin port: use the node's client port, which is 5625 by default"

# A server may close a connection with more than 1,024 unanswered requests (SPEC.md 3.6). Those that may wait stop
# earlier, so that there is room for the releases that they wait for.
MAX_WAITING = 900
MAX_UNANSWERED = 1000
MAX_WITH_KEEPS = 1020  # a flood of releases or cancels must not delay a renewal
MAX_STANDING_BY = 100  # so many watches and candidates leave a connection idle, with room for 800 other requests
LEAST_LEASE_MS = 500  # on a lent connection; a shorter lease could need its renewal before the loan ends


class ConnHost(Protocol):
    """What a connection needs of the machine."""

    timers: Timers
    words: Iterator[int]
    writes: dict[Conn, None]
    resets: list[Conn]
    troubles: int

    def log(self, level: int, message: str, *values: object) -> None: ...
    def knows(self, token: int) -> bool: ...
    def wake(self, now: float) -> None: ...


class Home(Protocol):
    """What a connection needs of its endpoint."""

    address: Address
    spoke_http: bool

    def serves(self, conn: Conn, now: float) -> None: ...
    def lost(self, conn: Conn, reason: str, was_live: bool, now: float) -> None: ...
    def moved_on(self, now: float) -> None: ...


class Owner:
    """The sender of a request. Each request ends with a call of `answered` or `dropped`."""

    @property
    def stands_by(self) -> bool:
        """Whether it belongs to a watch or a candidate, which may wait for as long as the program runs."""
        return False

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None: ...

    def dropped(self, request: Request, reason: str, now: float) -> None: ...

    def silent(self, request: Request, now: float) -> None:
        """The connection of the request fell silent."""

    def written(self, request: Request, now: float) -> None:
        """The kernel has a request that was in `Conn.unwritten`."""

    def asked_elsewhere(self, request: Request) -> bool:
        """Whether the nonce was also sent to another server, so that its grant may arrive twice."""
        return False


class Request:
    """A line that was sent and is not answered yet."""

    __slots__ = (
        "chain",
        "conn",
        "deadline",
        "key",
        "latest",
        "moved_from",
        "nonce",
        "op",
        "order",
        "owner",
        "sent",
        "token",
    )

    def __init__(
        self, conn: Conn, op: bytes, key: bytes, owner: Owner | None, now: float, order: int, token: int, nonce: bytes
    ) -> None:
        self.conn, self.op, self.key = conn, op, key
        self.owner, self.sent = owner, now
        self.order = order  # the sequence number on the connection
        self.token, self.nonce = token, nonce
        self.deadline = NEVER  # when the wait of an acquire ends
        self.latest = NEVER  # the latest deadline of this and all earlier acquires of the key
        self.chain: object = None  # shared by acquires of a key that were pending behind each other
        # The previous chain and sequence number of an acquire that moved with its nonce. Unset if an earlier
        # acquire of the key came from another chain.
        self.moved_from: tuple[object, int] | None = None


class Conn:
    """One established connection."""

    def __init__(self, machine: ConnHost, endpoint: Home, peer: Address | None, secure: bool, now: float) -> None:
        self.machine, self.endpoint, self.peer, self.secure = machine, endpoint, peer, secure
        self.address = endpoint.address
        self.live = False  # the hello was answered
        self.dead = False
        self.opened_at = now
        self.astray_until = -NEVER  # until then, a new connection to its address may lead to the active node
        self.node = b""  # the address that the server gives as its own, if it has the profile hello
        self.profiles: frozenset[bytes] = frozenset()
        self.keeps = self.resumes = False
        self.out = bytearray()
        # The lines of keeps and of other requests that wait for a place. Answers that come at once make room for them.
        self._held_keeps: deque[bytes] = deque()
        self._held_others: deque[bytes] = deque()
        self.unwritten: list[Request] = []  # their owners want to know when the kernel has them
        self.blocked = False  # the driver waits for the socket to become writable
        self._lines = wire.Lines()
        # Answers carry no number: each belongs to the oldest request with its op and key.
        self.queues: dict[tuple[bytes, bytes], list[Request]] = {}
        self.unanswered: dict[int, Request] = {}  # by their order
        self._orders = itertools.count(1)
        self.answered_sent = 0.0  # the send time of the newest answered request
        self.read_at = self._busy_since = now
        self.used = now  # the last request or answer, pings aside
        self.heard = False
        self.silent = False
        self._ping: Request | None = None
        self._check_at = now + PING_IDLE
        self._check = machine.timers.at(self._check_at, self._on_check)

    @property
    def usable(self) -> bool:
        return self.live and not self.silent

    @property
    def has_room(self) -> bool:
        """Whether there is a place for a request that may wait."""
        return len(self.unanswered) < MAX_WAITING

    @property
    def owes(self) -> bool:
        """Whether a request other than a ping is unanswered."""
        return len(self.unanswered) > (self._ping is not None)

    @property
    def idle(self) -> bool:
        """Whether no part of a line is under way, and no request but those of watches and candidates."""
        if not self.usable or self.out or self._lines.pending or len(self.unanswered) > MAX_STANDING_BY:
            return False
        return all(request.owner and request.owner.stands_by for request in self.unanswered.values())

    def send(
        self, op: bytes, key: bytes, line: bytes, owner: Owner | None, now: float, token: int = 0, nonce: bytes = b""
    ) -> Request:
        request = Request(self, op, key, owner, now, next(self._orders), token, nonce)
        if not self.unanswered:
            self._busy_since = now
        self.unanswered[request.order] = request
        self.queues.setdefault((op, key), []).append(request)
        is_ping = op == b"P"
        if not is_ping:
            self.used = now
        if not is_ping and (len(self.unanswered) > MAX_UNANSWERED or self._held_others or self._held_keeps):
            (self._held_keeps if op in b"KF" else self._held_others).append(line)
            self._fill()
        else:
            self.out += line
            self.machine.writes[self] = None
        if self._check_at > now + PING_AFTER:
            self._check_again(now + PING_AFTER)
        return request

    def flushed(self, now: float) -> None:
        """The driver has written all of `out`."""
        if not self._held_others:
            requests, self.unwritten = self.unwritten, []
            for request in requests:
                if request.owner:
                    request.owner.written(request, now)

    def greet(self, line: bytes, now: float) -> None:
        self.send(b"H", b"1", line, Hello(), now)

    def _fill(self) -> None:
        for lines, limit in ((self._held_keeps, MAX_WITH_KEEPS), (self._held_others, MAX_UNANSWERED)):
            while lines and len(self.unanswered) - len(self._held_keeps) - len(self._held_others) < limit:
                self.out += lines.popleft()
                self.machine.writes[self] = None

    def last_acquire(self, key: bytes) -> Request | None:
        queue = self.queues.get((b"A", key))
        return queue[-1] if queue else None

    def received(self, data: bytes, now: float) -> None:
        if self.dead:
            return
        self.read_at, self.heard = now, True
        if self.silent:
            self.silent = False
            self._check_again(self._due()[0])
            self.machine.wake(now)
        for line in self._lines.feed(data):
            answer = wire.parse_answer(line)
            if answer is None:
                self._malformed(line, now)
            else:
                self._answer(answer, now)
            if self.dead:
                return
        if self._lines.too_long:
            self.reset("the server sent a line of more than 1,024 bytes", now)
            return
        if self._held_keeps or self._held_others:
            self._fill()

    def _answer(self, answer: wire.Answer, now: float) -> None:
        if answer.key == b"?":
            # The error concerns the connection, or a line that the server could not parse.
            self.reset(f"the server answered {answer.code} {answer.text}".rstrip(), now)
            return
        asked = answer.request, answer.key
        queue = self.queues.get(asked)
        if not queue:
            self.reset("the server sent an answer that matches no request", now)
            return
        request = queue[0]
        op = answer.op
        if op == b"A":
            is_known = self.machine.knows(answer.token)
            is_foreign = is_known and not (request.owner and request.owner.asked_elsewhere(request))
        elif op in (b"R", b"K", b"F"):
            is_foreign = answer.token != request.token
        else:
            is_foreign = op == b"C" and answer.nonce != request.nonce
        if is_foreign:
            self.reset("the server sent an answer that belongs to another request", now)
            return
        del queue[0]
        if not queue:
            del self.queues[asked]
        del self.unanswered[request.order]
        if request.sent > self.answered_sent:
            self.answered_sent = request.sent
        if request is self._ping:
            self._ping = None  # even unknown-op shows that the server is alive
            return
        self.used = now
        if op == b"M":
            self.machine.troubles += 1
        if request.owner:
            request.owner.answered(request, answer, now)

    def _malformed(self, line: bytes, now: float) -> None:
        if not line.startswith(b"HTTP/"):
            self.reset("the server sent a malformed answer", now)
        elif self.endpoint.spoke_http:
            self.fail(SPEAKS_HTTP, now)
        else:
            self.endpoint.spoke_http = True
            self.reset(SPEAKS_HTTP, now)

    def reset(self, reason: str, now: float) -> None:
        """Resets the connection after a protocol error."""
        self.machine.log(logging.WARNING, "%s: connection reset: %s", self.address.text, reason)
        self.fail(reason, now)

    def fail(self, reason: str, now: float) -> None:
        """Ends the connection. Its requests move on, the oldest first."""
        if self.dead:
            return
        was_live, self.live, self.dead = self.live, False, True
        self.machine.troubles += was_live
        self.machine.timers.cancel(self._check)
        self.machine.resets.append(self)
        self.machine.writes.pop(self, None)
        self.out.clear()
        self.endpoint.lost(self, reason, was_live, now)
        left = list(self.unanswered.values())
        self.unanswered.clear()
        self.queues.clear()
        for request in left:
            if request.owner:
                request.owner.dropped(request, reason, now)
        self.endpoint.moved_on(now)

    def _check_again(self, when: float) -> None:
        self.machine.timers.cancel(self._check)
        self._check_at = when
        self._check = self.machine.timers.at(when, self._on_check)

    def _on_check(self, now: float) -> None:
        """Pings a quiet server, then marks it silent, then resets the connection."""
        if not self.live:  # the hello has the time limit of its dial
            self._check_again(now + PING_AFTER)
            return
        due, act = self._due()
        if now >= due:
            act(now)
            if self.dead:
                return
            due, _ = self._due()
        self._check_again(due)

    def _due(self) -> tuple[float, Callable[[float], None]]:
        if self._ping:
            # Any byte counts as a pong. Only one ping may be in flight, so the next silence is timed as if another had
            # been sent.
            asked = self._ping.sent if self.read_at <= self._ping.sent else self.read_at + PING_AFTER
            return (asked + RESET_AFTER, self._gives_up) if self.silent else (asked + SILENT_AFTER, self._falls_silent)
        if self.unanswered:
            return max(self.read_at, self._busy_since) + PING_AFTER, self._send_ping
        return self.read_at + PING_IDLE, self._send_ping

    def _send_ping(self, now: float) -> None:
        word = b"%d" % next(self.machine.words)
        self._ping = self.send(b"P", word, wire.ping(word), None, now)

    def _falls_silent(self, now: float) -> None:
        self.silent = True
        self.machine.troubles += 1
        for request in list(self.unanswered.values()):  # they try other servers, oldest first
            if request.owner:
                request.owner.silent(request, now)

    def _gives_up(self, now: float) -> None:
        self.fail("no answer, not even to a ping, for 2 seconds", now)


class Hello(Owner):
    """The first request of a connection."""

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        conn = request.conn
        if answer.op == b"H":
            conn.keeps, conn.resumes = b"keep" in answer.profiles, b"resume" in answer.profiles
            conn.profiles = frozenset(answer.profiles)
            conn.node = answer.address
        if answer.op == b"M":
            conn.reset("the server sent a redirect in answer to a hello", now)
            return
        if (
            answer.op == b"E" and answer.code != "unknown-op"
        ):  # unknown-op means that the server has only the profile core
            conn.reset(f"hello refused: {answer.code} {answer.text}".rstrip(), now)
            return
        conn.live = True
        conn.endpoint.serves(conn, now)
