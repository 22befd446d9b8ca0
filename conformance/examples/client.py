"""A Stile client with one connection, which passes the profiles safe and basic. Numbers are clauses of SPEC.md."""

import math
import re
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass

now = time.monotonic  # 7.4
MARGIN = 0.99  # 13.11
PATIENCE = 3  # A node answers a release or a keep within so many seconds (12.3).
KEY = re.compile(rb"[\x21-\x7e\x80-\xff]{1,255}")
GRANT = re.compile(rb"[1-9]\d{0,19} \d{1,9}(\.\d{1,3})?")


class StileError(Exception):
    def __init__(self, kind: str, maybe: bool = False, code: str = "") -> None:
        super().__init__(kind, code)
        self.kind = kind
        self.maybe = maybe  # The call may have had an effect (13.14).
        self.code = code


@dataclass
class Answer:
    kind: str  # An answer's letter, an error's code, or "lost" if there was no answer.
    sent: float = 0  # When the request was sent.
    token: int = 0
    lease: float = 0


ASK_AGAIN = ("lost", "M", "no-active", "stopping")


def seconds(duration: float) -> str:
    if not 0 <= duration < 1e9:
        raise StileError("bad_argument")
    return f"{math.ceil(round(duration * 1000, 3)) / 1000:.3f}"  # Rounded up, because 0 means no limit.


class Connection:
    """Writes requests, and gives each answer to the oldest request with its op and key (3.2)."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host.strip("[]"), int(port)), timeout=1)
        self.socket.settimeout(None)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # 11.3
        self.mutex = threading.Lock()
        self.pending: dict[tuple[bytes, bytes], deque[tuple[float, Future[Answer]]]] = {}
        self.moved_to = ""
        self.ended = threading.Event()
        threading.Thread(target=self.read, daemon=True).start()

    def send(self, op: bytes, key: bytes, rest: str) -> Future[Answer]:
        answer: Future[Answer] = Future()
        with self.mutex:
            if self.ended.is_set():
                answer.set_result(Answer("lost"))
                return answer
            self.pending.setdefault((op, key), deque()).append((now(), answer))
            with suppress(OSError):  # The reader sees the end of the connection, too.
                self.socket.sendall(b" ".join([op, key, rest.encode()]) + b"\n")
        return answer

    def give_up(self) -> None:
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RD)

    def read(self) -> None:
        # An answer that fits nothing ends the connection (13.13).
        with suppress(OSError, LookupError, ValueError), self.socket.makefile("rb") as lines:
            while (line := lines.readline(1024)).endswith(b"\n"):
                line = line.removesuffix(b"\n").removesuffix(b"\r")
                if line and self.take(line.split(b" ")).kind in ASK_AGAIN:
                    break
        with self.mutex:
            self.ended.set()
            self.socket.close()
        for requests in self.pending.values():
            for _, answer in requests:
                answer.set_result(Answer("lost"))

    def take(self, fields: list[bytes]) -> Answer:
        answer = Answer(fields[0].decode())
        op, key = fields[:2]
        match answer.kind:
            case "A" | "K" if GRANT.fullmatch(b" ".join(fields[2:4])):
                answer.token = int(fields[2])
                answer.lease = float(fields[3])
            case "R":
                answer.token = int(fields[2])
            case "T":
                op = b"A"
            case "E":
                op, key = fields[1:3]
                answer.kind = fields[3].decode()
            case "M":
                op, key = fields[1:3]
                self.moved_to = fields[3].decode()
            case _:
                raise ValueError(fields)
        with self.mutex:
            answer.sent, request = self.pending[op, key].popleft()
            if not self.pending[op, key]:
                del self.pending[op, key]
        request.set_result(answer)
        return answer


class Client:
    def __init__(self, addresses: list[str]) -> None:
        self.addresses = deque(addresses)
        self.connection: Connection | None = None
        self.dialling = threading.Lock()
        self.changed = threading.Condition()  # Guards closed, and the state of each lock.
        self.closed = False
        threading.Thread(target=self.stay_connected, daemon=True).start()

    def stay_connected(self) -> None:
        while not self.closed:
            if connection := self.connect():
                connection.ended.wait()
            time.sleep(3)  # 13.2

    def connect(self) -> Connection | None:
        with self.dialling:
            if self.connection and not self.connection.ended.is_set():
                return self.connection
            moved_to = self.connection.moved_to if self.connection else ""
            self.connection = None
            for address in filter(None, [moved_to, *self.addresses]):
                self.addresses.rotate(-1)
                with suppress(OSError, ValueError):
                    self.connection = Connection(address)
                    break
            return self.connection

    def ask(self, op: bytes, key: bytes, rest: str, patience: float = PATIENCE) -> Answer:
        connection = self.connect()
        if not connection:
            return Answer("lost")
        request = connection.send(op, key, rest)
        with suppress(TimeoutError):
            return request.result(min(patience, threading.TIMEOUT_MAX))
        if op == b"A":  # Its grant may still come (13.6).
            request.add_done_callback(lambda late: self.give_back(key, late.result()))
            raise StileError("timeout", maybe=True)
        connection.give_up()
        return Answer("lost")

    def give_back(self, key: bytes, grant: Answer) -> None:
        if grant.kind == "A":
            threading.Thread(target=self.deliver, args=[key, grant.token], daemon=True).start()

    def deliver(self, key: bytes, token: int) -> tuple[Answer, bool]:
        """Sends a release for up to 5 s (13.12). Also returns whether an earlier copy may have arrived."""
        end = now() + 5
        repeated = False
        while (answer := self.ask(b"R", key, str(token))).kind in ASK_AGAIN and now() < end:
            repeated = repeated or answer.kind == "lost"
            time.sleep(0.2)
        return answer, repeated

    def acquire(self, name: str, wait: float = 0, lease: float = 30, renew: bool = False) -> "Lock":
        """Waits for the key for up to wait seconds. As on the wire, 0 means no limit, and -1 means not at all."""
        key = name.encode()
        if not KEY.fullmatch(key) or key == b"?":  # 13.15
            raise StileError("bad_argument")
        limit = now() + wait if wait > 0 else math.inf
        unserved_since = now()
        unsure = False
        while not self.closed:
            asked = now()
            request = f"{'-1' if wait == -1 else seconds(wait)} {seconds(lease)}"
            answer = self.ask(b"A", key, request, limit - asked + 0.2)
            if answer.kind == "A" and (grant := self.confirm(key, answer, lease)):
                return Lock(self, key, grant, renew)
            if answer.kind not in ("A", "T", *ASK_AGAIN):
                raise StileError("refused", True, answer.kind)
            unsure = unsure or answer.kind == "lost"
            if now() - asked > PATIENCE:  # It stood in the queue (13.7).
                unserved_since = now()
            if now() - unserved_since > 10:
                raise StileError("no_active", unsure)
            if answer.kind != "T":
                time.sleep(0.05)
            left = limit - now()
            if answer.kind == "T" or left <= 0:
                raise StileError("timeout", unsure)
            wait = min(wait, left)
        raise StileError("closed", unsure)

    def confirm(self, key: bytes, grant: Answer, lease: float) -> Answer | None:
        """Renews a grant of which less than half is left by the count, as after a long wait (13.11)."""
        latest = grant
        if now() > grant.sent + grant.lease / 2:
            latest = self.ask(b"K", key, f"{grant.token} {seconds(lease)}")
        if latest.token == grant.token and now() < latest.sent + MARGIN * latest.lease:
            return latest
        self.give_back(key, grant)
        return None

    @contextmanager
    def lock(self, name: str, wait: float = 0, lease: float = 30) -> Iterator["Lock"]:
        """Holds and renews the lock during a block, whose work must stop when the event lost is set (13.32)."""
        lock = self.acquire(name, wait, lease, renew=True)
        try:
            yield lock
        finally:
            lock.release()

    def close(self) -> None:
        """Reports each lock as lost, and releases none: its work may still run (13.31)."""
        with self.changed:
            self.closed = True
            self.changed.notify_all()
        if connection := self.connection:
            connection.give_up()


class Lock:
    def __init__(self, client: Client, key: bytes, grant: Answer, renew: bool) -> None:
        self.client = client
        self.key = key
        self.token = grant.token
        self.lease = grant.lease
        self.count = grant.sent + MARGIN * grant.lease  # Until when the lock is held (13.11).
        self.cap = math.inf  # The shortest lease that an unanswered keep has asked for.
        self.keeping = threading.Lock()
        self.released = False
        self.lost = threading.Event()
        threading.Thread(target=self.watch, daemon=True).start()
        if renew:
            threading.Thread(target=self.renew, daemon=True).start()

    def left(self) -> float:
        """Returns for how many seconds the lock is still held."""
        if self.released or self.client.closed:
            return 0
        return max(self.count - now(), 0)

    def count_until(self, end: float) -> None:
        with self.client.changed:
            if self.left():  # A lost lock stays lost.
                self.count = end
            self.client.changed.notify_all()

    def watch(self) -> None:
        with self.client.changed:
            while left := self.left():
                self.client.changed.wait(left)
            if not self.released:
                self.lost.set()

    def renew(self) -> None:
        while self.left():
            time.sleep(self.left() / 3)
            with suppress(StileError):
                self.keep(self.lease)

    def keep(self, lease: float) -> None:
        if lease <= 0:  # The client would not know how long the server's default is.
            raise StileError("bad_argument")
        request = f"{self.token} {seconds(lease)}"
        with self.keeping:
            while self.left():
                self.count_until(min(self.count, now() + MARGIN * lease))
                answer = self.client.ask(b"K", self.key, request)
                if answer.kind == "K":
                    self.lease = answer.lease
                    self.count_until(answer.sent + MARGIN * min(answer.lease, self.cap))
                    break
                if answer.kind == "lost":
                    self.cap = min(self.cap, lease)
                if answer.kind == "not-held":
                    self.count_until(now())
                elif answer.kind not in ASK_AGAIN:
                    raise StileError("refused", True, answer.kind)
                else:
                    time.sleep(0.05)
        if not self.left():
            raise StileError("not_held")

    def release(self) -> None:
        with self.client.changed:
            was_held = self.left() > 0
            self.released = True
            self.client.changed.notify_all()
        answer, repeated = self.client.deliver(self.key, self.token)
        if not was_held:
            raise StileError("not_held")
        if answer.kind == "not-held" and not (repeated and now() < self.count):
            raise StileError("not_held")
        if answer.kind not in ("R", "not-held"):
            raise StileError("undelivered", maybe=True)
