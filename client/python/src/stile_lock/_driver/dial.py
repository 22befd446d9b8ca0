"""Name lookups, secrets and new connections. Each has a thread of its own, since none can be interrupted."""

from __future__ import annotations

import contextlib
import socket
import ssl
import struct
import sys
from collections.abc import Callable
from typing import Any, Protocol

from .._machine.address import Address
from .._machine.conn import NEEDS_TLS
from .._machine.timers import Timers
from . import fork
from .interrupt import is_interrupt
from .plaintext import PlaintextRule
from .runtime import call_blocking, monotonic
from .settings import Settings
from .threads import start_helper
from .tls import shake_hands, wrap

PREPARE_WITHIN = 30.0  # for a name lookup, and for the secret (SPEC.md 13.2)

Then = Callable[[Any, float], None]  # receives a result or an exception, in the I/O thread


class Target(Protocol):
    """An endpoint, or the dial of a lifeline."""

    address: Address
    listed: bool

    def prepared(self, attempt: int, ips: list[str], secret: bytes, now: float) -> None: ...
    def failed(self, attempt: int, reason: str, now: float) -> None: ...


class Dialler:
    def __init__(
        self,
        settings: Settings,
        timers: Timers,
        post: Callable[[Callable[[float], None]], None],
        warn: Callable[..., None],
    ) -> None:
        self._settings, self._timers, self._post = settings, timers, post
        self.secure = settings.tls is not None
        is_exposed = settings.secret is not None and not self.secure
        self._rule = PlaintextRule(warn) if is_exposed and not settings.plaintext else None
        self.sockets: set[socket.socket] = set()  # until the driver takes them
        self._shared: dict[str, list[Then]] = {}
        self._aborted = False

    def abort(self) -> None:
        self._aborted = True
        for sock in list(self.sockets):
            reset(sock)

    def prepare(self, endpoint: Target, attempt: int, now: float) -> None:
        """Gives the endpoint its IP addresses and the secret."""
        address, settings = endpoint.address, self._settings

        def found(ips: list[str] | Exception, now: float) -> None:
            if isinstance(ips, Exception):
                endpoint.failed(attempt, explain(ips), now)
                return

            def read(secret: bytes | Exception, now: float) -> None:
                if isinstance(secret, Exception):
                    endpoint.failed(attempt, explain(secret), now)
                    return
                # The file of a URL may have no secret.
                # An address that the user has not given gets no secret in clear text anyway (SPEC.md 13.9).
                rule = self._rule if secret and endpoint.listed else None
                known = rule.allowed(address, ips) if rule else ips
                if ips and not known:
                    endpoint.failed(attempt, NEEDS_TLS, now)
                else:
                    endpoint.prepared(attempt, known, secret, now)

            if settings.secret is None or isinstance(settings.secret, str):
                read(settings.read_secret(), now)
            else:
                self._share("reading the secret", lambda: call_blocking(settings.read_secret), read, now)

        if address.ip:
            found([address.host], now)
        else:
            self._share(f"the lookup of {address.host}", lambda: look_up(address.host), found, now)

    def _share(self, what: str, work: Callable[[], object], then: Then, now: float) -> None:
        """Does the work once for all dials that need it meanwhile."""
        if what in self._shared:
            self._shared[what].append(then)
            return
        waiting = self._shared[what] = [then]

        def finish(result: object, now: float) -> None:
            if self._shared.get(what) is waiting:
                del self._shared[what]
                self._timers.cancel(timer)
                for then in waiting:
                    then(result, now)

        late = TimeoutError(f"{what} took more than {PREPARE_WITHIN:g} seconds")
        timer = self._timers.at(now + PREPARE_WITHIN, lambda now: finish(late, now))
        self._spawn(fork.not_during(what)(work), finish)

    def _spawn(self, work: Callable[[], object], then: Then) -> None:
        def run() -> None:
            try:
                result = work()
            except Exception as error:  # includes errors of a secret function
                result = error
            self._post(lambda now: then(result, now))

        try:
            if sys.is_finalizing():  # Python refuses a thread then, but gevent and eventlet would start a greenlet
                raise RuntimeError("the interpreter is shutting down")
            start_helper(run)
        except RuntimeError as error:  # too many threads, or the interpreter is about to end
            why = error
            self._post(lambda now: then(why, now))

    def dial(self, endpoint: Target, ip: str, limit: float, then: Then, bind: bool = False) -> None:
        self._spawn(lambda: self._connect(endpoint.address.host, ip, endpoint.address.port, limit, bind), then)

    def _connect(self, host: str, ip: str, port: int, limit: float, bind: bool = False) -> socket.socket:
        end = monotonic() + limit
        with fork.not_during(f"the dial of {host}"):  # the first use imports a codec
            family, kind, protocol, _, where = socket.getaddrinfo(
                ip, port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST
            )[0]
            sock = socket.socket(family, kind, protocol)
            self.sockets.add(sock)
        try:
            if self._aborted:
                raise ConnectionAbortedError
            sock.settimeout(limit)
            if bind:  # so that a proxy on this machine can't get the same port (SPEC.md 13.29)
                sock.bind(("", 0))
            sock.connect(where)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls := self._settings.tls:
                with fork.not_during(f"the TLS handshake with {host}"):
                    context = call_blocking(tls) if callable(tls) else tls
                    self.sockets.discard(sock)
                    sock = wrap(context, sock, host)
                    self.sockets.add(sock)
                    shake_hands(sock, end)
            sock.setblocking(False)
        except BaseException:
            self.sockets.discard(sock)
            reset(sock)
            raise
        return sock


def look_up(host: str) -> list[str]:
    found = (where for *_, where in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM))
    return list(dict.fromkeys(f"{w[0]}%{w[-1]}" if len(w) == 4 and w[-1] else str(w[0]) for w in found))


def explain(error: Exception) -> str:
    """Returns the error's text without its number."""
    text = (isinstance(error, OSError) and not error.filename and error.strerror) or str(error) or type(error).__name__
    return f"TLS: {text}" if isinstance(error, ssl.SSLError) else text


def clear_tls_error(secure: bool) -> None:
    """Must follow a failed read or write, in the same thread.

    Python can leave the error in OpenSSL's queue for the thread (CPython issue 148594). Every TLS connection then fails
    in that thread as soon as it would block, also a new one. Creating a TLS object empties the queue.
    """
    if not secure:
        return
    try:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="unused")
    except OSError as error:  # truststore's context reads files; the next failure tries again
        if is_interrupt(error):
            raise


def reset(sock: socket.socket) -> None:
    """Closes without delivering what is still in the send buffer."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()
