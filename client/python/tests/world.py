"""A network with scripted servers for the machine, in virtual time: a test of minutes takes milliseconds."""

from __future__ import annotations

import functools
import heapq
import itertools
import random
from collections.abc import Callable

from stile_lock._machine import wire
from stile_lock._machine.acquire import Acquire
from stile_lock._machine.address import Address
from stile_lock._machine.call import Call
from stile_lock._machine.conn import Conn
from stile_lock._machine.delivery import Delivery
from stile_lock._machine.endpoint import Endpoint
from stile_lock._machine.grant import Grant
from stile_lock._machine.keep import Keep
from stile_lock._machine.machine import Machine

WAY = 0.001  # of a line, in one direction

Answer = str | None | Callable[["Server", list[str]], str | None]


class Server:
    """Grants every acquire, unless `on` has another answer for an op. None leaves a request unanswered."""

    def __init__(self, world: World, address: str) -> None:
        self.world, self.address = world, address
        self.up = True
        self.accepts = True  # else a dial hangs
        self.silent = False
        self.profiles = "core,keep,ping,hello,resume,share,value"
        self.on: dict[str, Answer] = {}
        self.received: list[str] = []  # without hellos and pings
        self.times: list[float] = []
        self.conns: list[Conn] = []
        self.most_conns = 1000
        self.asking: Conn  # the connection of the line that is being answered

    def answer(self, line: str) -> str | None:
        fields = line.split()
        op, key = fields[:2]
        if op not in "HP":
            self.received.append(line)
            self.times.append(self.world.now)
        if op in self.on:
            answer = self.on[op]
            if callable(answer):
                return answer(self, fields)
            return answer and answer.replace("KEY", key)
        return {
            "H": lambda: f"H 1 {self.address} {self.profiles}",
            "A": lambda: f"A {key} {next(self.world.tokens)} {fields[3]}",
            "K": lambda: f"K {key} {fields[2]} {fields[-1]}",
            "W": lambda: f"E W {key} not-held",
        }.get(op, lambda: line)()

    def says(self, line: str) -> None:
        """Sends a line on the latest connection."""
        self.world.sends(self, self.conns[-1], line)

    def hangs_up(self) -> None:
        for conn in self.conns:
            self.world.later(WAY, lambda conn=conn: conn.fail("closed by the server", self.world.now))  # type: ignore[misc]
        self.conns = []

    def goes_down(self) -> None:
        self.up = False
        self.hangs_up()


class World:
    def __init__(self, *addresses: str, retry_for: float | None = None, connect_timeout: float = 1.0) -> None:
        self.now = 1000.0
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._order = itertools.count()
        self.tokens = itertools.count(101)
        self.servers = {a: Server(self, a) for a in addresses}
        self.dialled: list[str] = []
        self.logs: list[str] = []
        self.ips: dict[str, list[str]] = {}  # of the names that stand for other servers
        self.lookup_takes = 0.0
        self.delay: Callable[[Conn], float] = lambda conn: WAY  # of requests
        self.most_owed = 0
        self.delivers_late = False  # a request may arrive after its connection has ended
        self._peers: dict[Conn, Server] = {}
        self.machine = Machine(
            [Address(a) for a in addresses],
            self.now,
            retry_for=retry_for,
            rng=random.Random(1),
            name=b"test",
            connect_timeout=connect_timeout,
        )
        self._drain()

    def later(self, after: float, act: Callable[[], None]) -> None:
        heapq.heappush(self._events, (self.now + after, next(self._order), act))

    def sends(self, server: Server, conn: Conn, line: str) -> None:
        if not server.silent:
            self.later(WAY, lambda: conn.received(line.encode() + b"\n", self.now))

    def run(self, seconds: float) -> None:
        """Lets time pass, and everything happen at its moment."""
        end = self.now + seconds
        while True:
            self._drain()
            event = self._events[0][0] if self._events else float("inf")
            when = min(event, self.machine.timers.next())
            if when > end:
                break
            self.now = max(self.now, when)
            if event <= when:
                heapq.heappop(self._events)[2]()
            else:
                self.machine.tick(self.now)
        self.now = end

    def _drain(self) -> None:
        machine = self.machine
        while machine.lookups:
            endpoint, attempt = machine.lookups.pop(0)
            if self.lookup_takes:
                self.later(self.lookup_takes, functools.partial(self._look_up, endpoint, attempt))
            else:
                self._look_up(endpoint, attempt)
        while machine.dials:
            endpoint, attempt, ip, _ = machine.dials.pop(0)
            self.dialled.append(f"{ip}:{endpoint.address.port}")
            self.later(WAY, functools.partial(self._dial, endpoint, attempt, self.dialled[-1]))
        while machine.writes:
            conn, _ = machine.writes.popitem()
            lines, conn.out = bytes(conn.out).decode().splitlines(), bytearray()
            self.most_owed = max(self.most_owed, len(conn.unanswered) - len(conn._held_others) - len(conn._held_keeps))
            self.later(self.delay(conn), lambda c=conn, ls=lines: self._arrive(c, ls))  # type: ignore[misc]
        while machine.resets:
            conn = machine.resets.pop()
            server = self._peers[conn]
            if conn in server.conns:
                server.conns.remove(conn)
        self.logs += [message % values for _, message, values in machine.logs]
        machine.logs.clear()
        callbacks, machine.callbacks = machine.callbacks, []
        for notify in callbacks:
            notify()
        if callbacks:
            self._drain()

    def _look_up(self, endpoint: Endpoint, attempt: int) -> None:
        host = endpoint.address.host
        endpoint.prepared(attempt, self.ips.get(host, [host]), b"", self.now)

    def _dial(self, endpoint: Endpoint, attempt: int, address: str) -> None:
        server = self.servers.get(address)
        if server is None or not server.up or len(server.conns) >= server.most_conns:
            endpoint.failed(attempt, "connection refused", self.now)
        elif server.accepts:
            conn = self.machine.connected(endpoint, attempt, endpoint.address, False, self.now)
            if conn:
                server.conns.append(conn)
                self._peers[conn] = server

    def _arrive(self, conn: Conn, lines: list[str]) -> None:
        server = self._peers[conn]
        for line in lines:
            if (conn in server.conns or (self.delivers_late and server.up)) and not server.silent:
                server.asking = conn
                answer = server.answer(line)
                if answer:
                    self.sends(server, conn, answer)

    # Calls

    def acquire(
        self,
        key: str = "door",
        wait: float | None = None,
        lease: float = 30,
        renews: bool = False,
        on_lost: Callable[[], None] | None = None,
        share: int = 1,
        leads: bool = False,
    ) -> Acquire:
        wait_ms = 0 if wait is None else wire.milliseconds(wait) or wire.NO_QUEUE
        lease_ms = wire.milliseconds(lease)
        call = Acquire(self.machine, key.encode(), wait_ms, lease_ms, renews, None, on_lost, share, leads)
        self.machine.begin(call, self.now)
        return call

    def hold(self, key: str = "door", lease: float = 30, renews: bool = False) -> Grant:
        call = self.acquire(key, lease=lease, renews=renews)
        self.run(0.01)
        assert call.grant
        return call.grant

    def release(self, grant: Grant) -> Delivery:
        delivery = grant.delivery()
        grant.release(delivery, self.now)
        return delivery

    def keep(self, grant: Grant, lease: float) -> Keep:
        keep = Keep(grant, wire.milliseconds(lease), lambda: None)
        grant.begin(keep, self.now)
        return keep

    def ends(self, call: Call, within: float) -> float:
        """Lets time pass until the call ends, and returns how long that took."""
        start = self.now
        while not call.done:
            assert self.now < start + within, f"not done within {within} s"
            self.run(0.001)
        return self.now - start
