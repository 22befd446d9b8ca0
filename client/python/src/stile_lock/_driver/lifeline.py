"""The sockets of lifelines. A living process must never close one in order (SPEC.md 13.29)."""

from __future__ import annotations

import contextlib
import os
import selectors
import socket
import ssl
import struct

from .._machine.lifeline import Lifeline
from .dial import Dialler, clear_tls_error, explain, reset
from .interrupt import is_interrupt
from .runtime import monotonic


class LifelineSockets:
    def __init__(self, dialler: Dialler, selector: selectors.BaseSelector) -> None:
        self.dialler, self.selector = dialler, selector
        self.open: set[LifelineSocket] = set()

    def dial(self, line: Lifeline, now: float) -> None:
        self.dialler.prepare(Dial(self, line), 0, now)

    def abandon(self) -> None:
        """Closes a child's copies, which the parent's connections don't notice."""
        for link in self.open:
            for fd in (link.sock.detach(), link.anchor):
                with contextlib.suppress(OSError):
                    os.close(fd)
        self.open.clear()


class Dial:
    """The dial of a probe, which tries each IP address of the name, or of a lifeline, which follows its probe."""

    def __init__(self, sockets: LifelineSockets, line: Lifeline) -> None:
        self._sockets, self._line, self.address = sockets, line, line.address
        self.listed = line.listed
        self._ips: list[str] = []
        self._ip = ""
        self._secret = b""

    def prepared(self, attempt: int, ips: list[str], secret: bytes, now: float) -> None:
        if self._line.probed_ip:
            ips = [self._line.probed_ip]
        first = self._line.failures % len(ips)  # an IP address may accept connections, and yet not serve
        self._ips, self._secret = ips[first:] + ips[:first], secret
        self._connect()

    def _connect(self) -> None:
        self._ip = self._ips.pop(0)
        self._sockets.dialler.dial(self, self._ip, self._line.within, self._dialled, bind=True)

    def failed(self, attempt: int, reason: str, now: float) -> None:
        if self._ips and not self._line.closed:
            self._connect()
        else:
            self._line.lost(reason, now)

    def _dialled(self, sock: socket.socket | Exception, now: float) -> None:
        if isinstance(sock, Exception):
            self.failed(0, explain(sock), now)
            return
        self._sockets.dialler.sockets.discard(sock)
        if self._line.closed:
            reset(sock)
            return
        try:
            link = LifelineSocket(self._sockets, self._line, sock, self._ip)
        except OSError as why:
            reset(sock)
            self.failed(0, explain(why), now)
            return
        trusted = self._line.listed or self._sockets.dialler.secure  # no secret in clear text after a redirect
        self._line.connected(link, self._secret if trusted else b"", now)


class LifelineSocket:
    def __init__(self, sockets: LifelineSockets, line: Lifeline, sock: socket.socket, ip: str) -> None:
        self._sockets, self._line, self.sock = sockets, line, sock
        self.ip = ip
        self._pid = os.getpid()
        self._out = bytearray()
        host, port = sock.getsockname()[:2]
        self.local = (f"[{host.partition('%')[0]}]:{port}" if ":" in host else f"{host}:{port}").encode()
        self.armed = False
        self.arm(False)
        # An interpreter that shuts down closes its socket objects, while finalizers or an embedding program may still
        # work under a lock. It leaves a bare descriptor to the kernel.
        self.anchor = socket.dup(sock.fileno())
        sockets.selector.register(sock, selectors.EVENT_READ, self)
        sockets.open.add(self)

    def arm(self, armed: bool) -> None:
        if self._pid != os.getpid():
            return
        try:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", not armed, 0))
        except OSError as error:  # the connection has ended
            if is_interrupt(error):
                raise
        self.armed = armed

    def write(self, data: bytes) -> None:
        if self._pid != os.getpid():  # under eventlet, the I/O thread finishes its step in a child
            return
        self._out += data
        try:
            while self._out:
                del self._out[: self.sock.send(self._out)]
        except BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError:
            pass  # the next answer makes room
        except OSError as why:
            clear_tls_error(self._sockets.dialler.secure)
            self._line.lost(explain(why), monotonic())

    def read(self) -> None:
        """Reads everything, since the kernel resets a connection with unread bytes when the process ends."""
        while self._line.link is self and self._pid == os.getpid():
            try:
                data = self.sock.recv(65536)
            except BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError:
                self.write(b"")
                return
            except OSError as why:
                clear_tls_error(self._sockets.dialler.secure)
                self._line.lost(explain(why), monotonic())
                return
            if data:
                self._line.received(data, monotonic())
            else:
                self._line.lost("closed by the server", monotonic())

    def reset(self) -> None:
        if self._pid != os.getpid():
            return
        self._sockets.open.discard(self)
        self._sockets.selector.unregister(self.sock)
        reset(self.sock)
        with contextlib.suppress(OSError):
            socket.close(self.anchor)
