"""A lock table for the servers of a World: queues, nonces, leases, values and records, in virtual time."""

from __future__ import annotations

from collections import defaultdict, deque
from dataclasses import dataclass

from world import Server, World

from stile_lock._machine.conn import Conn


@dataclass(eq=False)
class Answer:
    """A place in the order of a connection's answers for one op and key (SPEC.md 3.3)."""

    server: Server
    conn: Conn
    queue: deque[Answer]
    line: str = ""

    def give(self, line: str) -> None:
        self.line = self.line or line
        while self.queue and self.queue[0].line:
            self.server.world.sends(self.server, self.conn, self.queue.popleft().line)


@dataclass(eq=False)
class Entry:
    """An acquire that waits or holds."""

    answer: Answer
    nonce: str
    lease: float
    value: str
    token: int = 0
    ends: float = 0.0
    record: bool = False


class Table:
    """Serves for the given servers, as one active node. Every lock is exclusive."""

    def __init__(self, world: World, *servers: Server) -> None:
        self.world = world
        self.holders: dict[str, Entry] = {}
        self.queues: dict[str, list[Entry]] = defaultdict(list)
        self._watchers: dict[str, list[Answer]] = defaultdict(list)
        self._answers: dict[tuple[Conn, str, str], deque[Answer]] = defaultdict(deque)
        self._spent: set[str] = set()
        for server in servers or world.servers.values():
            self.serve(server)

    def serve(self, server: Server) -> None:
        server.on.update(dict.fromkeys("ARKCWF", self._request))

    def _request(self, server: Server, fields: list[str]) -> None:
        op, key, *rest = fields
        queue = self._answers[server.asking, op, key]
        queue.append(answer := Answer(server, server.asking, queue))
        holder = self.holders.get(key)
        if op == "A":
            self._acquire(key, answer, *rest)
        elif op == "C":
            self._spent.add(rest[0])
            for entry in [e for e in self.queues[key] if e.nonce == rest[0]]:
                self._time_out(key, entry)
            if holder and holder.nonce == rest[0] and not holder.record:
                self.free(key)
            answer.give(" ".join(fields))
        elif op == "W":
            for older in [*queue][:-1]:
                older.give(self._holder(key))
            if rest and int(rest[0]) == (holder.token if holder else 0):
                self._watchers[key].append(answer)
                self.world.later(float(rest[1]), lambda: answer.give(self._holder(key)))
            else:
                answer.give(self._holder(key))
        elif not holder or holder.token != int(rest[0]) or (op == "K" and holder.record):
            answer.give(f"E {op} {key} not-held")
        else:
            if op == "R":
                self.free(key)
            else:
                self.set_lease(key, float(rest[1]) or 30)
            if op == "F":
                holder.record, holder.value = True, rest[2]
            answer.give(" ".join(fields[:4]))

    def _holder(self, key: str) -> str:
        h = self.holders.get(key)
        return f"W {key} {h.token} {h.ends - self.world.now:.3f} 1 {h.value}".strip() if h else f"E W {key} not-held"

    def _acquire(self, key: str, answer: Answer, wait: str, lease: str, nonce: str, *rest: str) -> None:
        holder, queue = self.holders.get(key), self.queues[key]
        if nonce in self._spent:
            answer.give(f"E A {key} spent")
            return
        if holder and holder.nonce == nonce:
            answer.give(f"A {key} {holder.token} {holder.ends - self.world.now:.3f}")
            return
        entry = Entry(answer, nonce, float(lease) or 30, "".join(f for f in rest if f[0] == "="))
        place = next((i for i, e in enumerate(queue) if e.nonce == nonce), len(queue))
        for older in queue[place : place + 1]:
            older.answer.give(f"E A {key} superseded")
        queue[place : place + 1] = [entry]
        if not holder:
            self.free(key)
        elif wait == "-1":
            self._time_out(key, entry)
        elif wait != "0":
            self.world.later(float(wait), lambda: self._time_out(key, entry))

    def _time_out(self, key: str, entry: Entry) -> None:
        if entry in self.queues[key]:
            self.queues[key].remove(entry)
            self._spent.add(entry.nonce)
            entry.answer.give(f"T {key}")

    def set_lease(self, key: str, lease: float) -> None:
        def expire() -> None:
            if self.holders.get(key) is holder and holder.ends == ends:
                self.free(key)

        holder = self.holders[key]
        ends = holder.ends = self.world.now + lease
        self.world.later(lease, expire)

    def free(self, key: str) -> None:
        """Passes the key to the first waiter that is still connected."""
        if holder := self.holders.pop(key, None):
            self._spent.add(holder.nonce)
        if entry := next((e for e in self.queues[key] if e.answer.conn in e.answer.server.conns), None):
            self.queues[key].remove(entry)
            self.holders[key], entry.token = entry, next(self.world.tokens)
            self.set_lease(key, entry.lease)
            entry.answer.give(f"A {key} {entry.token} {entry.lease:.3f}")
        for answer in self._watchers.pop(key, ()):
            answer.give(self._holder(key))
