"""The machine's sockets, clock and thread.

A dial has a thread of its own, because looking a name up can't be interrupted.
"""

from __future__ import annotations

import contextlib
import logging
import os
import selectors
import socket
import ssl
import struct
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from . import _wire as wire
from ._address import Address
from ._conn import Conn
from ._endpoint import Endpoint
from ._machine import Machine
from ._timers import NEVER

log = logging.getLogger("stile_lock")

LONGEST_SLEEP = 3600.0
RESIGN_WITHIN = 5.0  # how long close() waits for the work of a leader to return
CLOSE_WITHIN = 0.25  # how long close() waits for the last writes

Secret = str | os.PathLike[str] | Callable[[], str]
Act = Callable[[Machine, float], object]


@dataclass(frozen=True)
class Settings:
    addresses: tuple[Address, ...]
    name: bytes
    secret: Secret | None
    tls: ssl.SSLContext | None
    retry_for: float | None
    only_listed: bool

    def read_secret(self) -> bytes:
        """Reads the secret for each new connection, so that it can be rotated."""
        secret = self.secret
        if secret is None:
            return b""
        if isinstance(secret, os.PathLike):
            with open(secret, encoding="utf-8") as file:  # noqa: PTH123 - any PathLike
                secret = file.readline().strip()
        elif callable(secret):
            secret = secret().strip()
        if not wire.valid_secret(secret.encode()):
            raise ValueError("a secret is 1 to 255 bytes without spaces and control characters")
        return secret.encode()


class Driver:
    """Runs a machine in an I/O thread. Other threads only post actions.

    That costs two thread switches per call. In return, an exception from a signal handler, as on Ctrl+C, can never
    leave the machine half updated.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.inherited = False  # from the parent process, after a fork
        self._posted: deque[Act] = deque()
        self._asleep = False
        self._ended = False
        self._close_by = NEVER
        self._sockets: dict[Conn, socket.socket] = {}
        self._dialling: set[socket.socket] = set()
        self._selector = selectors.DefaultSelector()
        self._waker, self._woken = socket.socketpair()
        self._waker.setblocking(False)
        self._woken.setblocking(False)
        self._selector.register(self._woken, selectors.EVENT_READ)
        self.machine = Machine(
            settings.addresses, time.monotonic(), settings.name, settings.only_listed, settings.retry_for
        )
        self._thread = threading.Thread(target=self._run, name="stile_lock", daemon=True)
        self._thread.start()

    def post(self, act: Act) -> None:
        """Schedules act(machine, now) on the I/O thread. It is safe in any thread and in signal handlers."""
        self._posted.append(act)
        if self._asleep:
            self._asleep = False
            try:  # noqa: SIM105 - suppress() costs as much as the system call
                self._waker.send(b"\0")
            except OSError:
                pass  # the socket is full, which also wakes the thread, or closed
        if self._ended:
            self._take_posted()  # the closed machine fails every call

    def close(self, wait: bool) -> None:
        """Closes the connections, and waits for that if asked to."""
        self.post(self._start_close)
        if wait and threading.current_thread() is not self._thread:
            self._thread.join(RESIGN_WITHIN + 1)

    def retire(self) -> None:
        """Closes in the background, after the client was garbage-collected."""
        if not self.inherited:
            self.post(self._start_close)

    def abandon(self) -> None:
        """Closes a child process's copies of the parent's sockets, without sending anything."""
        self.inherited = True
        for sock in [*self._sockets.values(), *self._dialling, self._waker, self._woken]:
            fd = sock.detach()
            if fd >= 0:
                os.close(fd)
        self._selector.close()

    # The thread

    def _run(self) -> None:
        try:
            while not self.inherited:  # under gevent this is a greenlet, which survives a fork
                self._apply_effects()
                if self._close_by < NEVER and self._continue_close(time.monotonic()):
                    break
                self._poll()
        except Exception:
            if not self.inherited:
                log.exception("internal error, closing the client; please report this")
        finally:
            if self.inherited:
                threading.Event().wait()  # the child's threading module fails if a thread that it forgot ends
            self._shut_down()

    def _poll(self) -> None:
        """Reads before it runs the timers, so that a server that answered during a pause does not look silent."""
        self._asleep = True
        due = min(self.machine.timers.next(), self._close_by)
        events = self._selector.select(0.0 if self._posted else min(due - time.monotonic(), LONGEST_SLEEP))
        self._asleep = False
        for key, _ in events:
            if key.data:
                self._read(key.data)
            else:
                self._woken.recv(256)
        self._take_posted()
        if (now := time.monotonic()) >= due:
            self.machine.tick(now)

    def _shut_down(self) -> None:
        self.machine.close(time.monotonic())
        self._ended = True
        self._take_posted()
        for conn in list(self._sockets):
            self._reset(conn)
        self._selector.close()
        self._waker.close()
        self._woken.close()

    def _take_posted(self) -> None:
        for _ in range(len(self._posted)):  # busy callers must not keep the thread from reading and renewing
            try:
                act = self._posted.popleft()
            except IndexError:  # another caller of a closed client took it
                break
            act(self.machine, time.monotonic())
        if self._ended:
            self._deliver()

    def _apply_effects(self) -> None:
        """Applies the machine's effects."""
        machine = self.machine
        while machine.writes or machine.resets:
            while machine.writes:
                conn, _ = machine.writes.popitem()
                self._write(conn)
            while machine.resets:
                self._reset(machine.resets.pop())
        while machine.dials:
            self._start_dial(*machine.dials.pop())
        self._deliver()

    def _deliver(self) -> None:
        if self.machine.logs:
            logs, self.machine.logs = self.machine.logs, []
            for level, message, values in logs:
                log.log(level, message, *values)
        callbacks, self.machine.callbacks = self.machine.callbacks, []
        for notify in callbacks:
            try:
                notify()
            except RuntimeError as why:  # the event loop of the caller is closed
                log.debug("the caller of a call that ended is gone: %s", why)

    def _read(self, conn: Conn) -> None:
        while not conn.dead:
            now = time.monotonic()
            try:
                data = self._sockets[conn].recv(65536)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
                break
            except OSError as why:
                conn.fail(explain(why), now)
                break
            if not data:
                conn.fail("closed by the server", now)
                break
            conn.received(data, now)
            if not conn.secure:
                break  # only TLS buffers bytes that the selector can't see
        if conn.out:
            self.machine.writes[conn] = None  # there may be room now

    def _write(self, conn: Conn) -> None:
        sock = self._sockets[conn]
        try:
            while conn.out:
                del conn.out[: sock.send(conn.out)]
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            pass
        except OSError as why:
            conn.fail(explain(why), time.monotonic())
            return
        if conn.blocked != bool(conn.out):
            conn.blocked = bool(conn.out)
            self._selector.modify(sock, selectors.EVENT_READ | (selectors.EVENT_WRITE if conn.out else 0), conn)

    def _reset(self, conn: Conn) -> None:
        sock = self._sockets.pop(conn)
        self._selector.unregister(sock)
        reset(sock)

    def _start_close(self, machine: Machine, now: float) -> None:
        if self._close_by == NEVER:
            self._close_by = now + RESIGN_WITHIN
            for grant in machine.grants.values():
                if grant.leads:
                    grant.notify_lost()

    def _continue_close(self, now: float) -> bool:
        """Waits for leaders to release their locks, then for the servers to hang up. Returns True when it is done."""
        machine = self.machine
        if not machine.closed:
            if now < self._close_by and any(grant.leads for grant in machine.grants.values()):
                return False
            machine.close(now)
            self._close_by = now + CLOSE_WITHIN
            self._apply_effects()
            for sock in self._sockets.values():
                with contextlib.suppress(OSError):
                    sock.shutdown(socket.SHUT_WR)  # the server reads what was sent, and closes
        return not self._sockets or now >= self._close_by

    # Dials

    def _start_dial(self, endpoint: Endpoint, attempt: int, limit: float) -> None:
        thread = threading.Thread(
            target=self._dial, args=(endpoint, attempt, limit), name="stile_lock dial", daemon=True
        )
        try:
            thread.start()
        except RuntimeError as error:  # too many threads, or the interpreter is about to end
            why = str(error)
            self.post(lambda machine, now: endpoint.failed(attempt, why, now))

    def _dial(self, endpoint: Endpoint, attempt: int, limit: float) -> None:
        try:
            secret = self._settings.read_secret()
            sock = self._connect(endpoint.address, time.monotonic() + limit)
        except Exception as error:  # includes errors of a secret function
            why = explain(error)
            self.post(lambda machine, now: endpoint.failed(attempt, why, now))
        else:
            self.post(lambda machine, now: self._connected(endpoint, attempt, sock, secret, now))

    def _connect(self, address: Address, end: float) -> socket.socket:
        error = OSError("the name has no address")
        for family, kind, protocol, _, where in socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM):
            sock = socket.socket(family, kind, protocol)
            self._dialling.add(sock)
            try:
                sock.settimeout(max(0.001, end - time.monotonic()))
                sock.connect(where)
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if self._settings.tls:
                    self._dialling.discard(sock)
                    sock = self._settings.tls.wrap_socket(
                        sock, server_hostname=address.host, do_handshake_on_connect=False
                    )
                    self._dialling.add(sock)
                    sock.do_handshake()
                sock.setblocking(False)
                return sock
            except OSError as why:
                error = why
                self._dialling.discard(sock)
                reset(sock)
        raise error

    def _connected(self, endpoint: Endpoint, attempt: int, sock: socket.socket, secret: bytes, now: float) -> None:
        self._dialling.discard(sock)
        try:
            host, port = sock.getpeername()[:2]
            peer = Address(f"[{host.partition('%')[0]}]:{port}" if ":" in host else f"{host}:{port}")
        except (OSError, ValueError):
            peer = None
        conn = self.machine.connected(endpoint, attempt, peer, self._settings.tls is not None, secret, now)
        if conn is None:
            reset(sock)
        else:
            self._sockets[conn] = sock
            self._selector.register(sock, selectors.EVENT_READ, conn)


def explain(error: Exception) -> str:
    """Returns the error's text without its number."""
    text = (isinstance(error, OSError) and not error.filename and error.strerror) or str(error) or type(error).__name__
    return f"TLS: {text}" if isinstance(error, ssl.SSLError) else text


def reset(sock: socket.socket) -> None:
    """Closes without delivering what is still in the send buffer."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()
