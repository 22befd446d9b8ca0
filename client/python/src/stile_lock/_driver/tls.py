"""Starts TLS on a socket, also where gevent, eventlet or truststore has replaced the classes of the module ssl."""

from __future__ import annotations

import selectors
import socket
import ssl
from typing import Any

from .runtime import monotonic, patched_gevent

UNFIT_CONTEXT = (
    "the TLS context does not fit the module ssl, which a library such as gevent has patched: patch before any other "
    "import, or pass a function that makes a new context, as in tls=lambda: ssl.create_default_context(cafile=...)"
)


def is_context(tls: object) -> bool:
    """isinstance would refuse a context that is older than a patch of ssl.SSLContext."""
    return hasattr(tls, "wrap_socket")


def wrap(context: ssl.SSLContext, sock: socket.socket, host: str) -> ssl.SSLSocket:
    """Returns the socket for the handshake."""
    name = host.removesuffix(".")  # a server's name has no final dot in TLS (RFC 6066, section 3)
    if _predates_gevent(context):
        gevent_socket: Any = ssl.SSLSocket
        wrapped: ssl.SSLSocket = gevent_socket(
            sock, server_hostname=name, do_handshake_on_connect=False, _context=context
        )
        return wrapped
    try:
        return context.wrap_socket(sock, server_hostname=name, do_handshake_on_connect=False)
    except (TypeError, RecursionError) as why:
        raise ValueError(f"{UNFIT_CONTEXT} ({why})") from why


def shake_hands(sock: ssl.SSLSocket, end: float) -> None:
    """Waits outside of do_handshake, in which truststore holds a mutex that all sockets of the context share."""
    sock.setblocking(False)
    while event := _continue_handshake(sock):
        with selectors.DefaultSelector() as selector:
            selector.register(sock, event)
            left = end - monotonic()
            if left <= 0:
                raise TimeoutError("the TLS handshake has timed out")
            selector.select(left)


def _continue_handshake(sock: ssl.SSLSocket) -> int:
    """Returns the event that the handshake waits for, or 0 if it is complete."""
    try:
        sock.do_handshake()
    except ssl.SSLWantReadError:
        return selectors.EVENT_READ
    except ssl.SSLWantWriteError:
        return selectors.EVENT_WRITE
    return 0


def _predates_gevent(context: ssl.SSLContext) -> bool:
    """Whether it is a plain context from before gevent's patch, which has broken its wrap_socket.

    Any other context may add checks of its own to wrap_socket or to its sockets, and these must not be left out.
    """
    gevent = patched_gevent("ssl")
    if not gevent:
        return False
    plain_context, plain_socket = gevent.monkey.get_original("ssl", ["SSLContext", "SSLSocket"])
    is_plain = type(context) is plain_context and plain_context.__module__ == "ssl"
    return is_plain and context.sslsocket_class is plain_socket and "wrap_socket" not in vars(context)
