"""Which redirects are followed (SPEC.md 13.8, 13.9). Pool.follow adds their endpoints."""

from __future__ import annotations

from typing import NamedTuple

from .address import Address
from .conn import SECRET_REFUSED, Conn
from .endpoint import Endpoint

FORWARD_ADVICE = "If clients can't reach each node directly, connect them to stiled --listen-forward"


class Redirect(NamedTuple):
    sender: str
    to: str
    secure: bool
    target: Address | None = None
    refusal: str = ""  # why it was not followed


def target_of(conn: Conn, text: bytes) -> Address:
    """Returns the address that a redirect names. Raises ValueError if no client may follow it."""
    address = Address(text.decode("utf-8", "surrogateescape"))
    if address.ip and address.ip.is_unspecified:
        raise ValueError("it is the unspecified address")
    if address in (conn.address, conn.peer):
        raise ValueError("it leads back to the server that sent it")
    if address.loopback and not (conn.peer and conn.peer.loopback):
        raise ValueError("it is a loopback address of another machine")
    return address


def why_unusable(redirect: Redirect, endpoints: list[Endpoint]) -> str:
    """Says why a redirect that was followed leads to no server, in the words of SPEC.md 13.9."""
    targets = [e for e in endpoints if e.address == redirect.target]
    if any(e.conn and e.conn.live for e in targets):
        return ""
    if not redirect.secure and any(not e.listed and SECRET_REFUSED in e.why for e in targets):
        return "without TLS, the secret is sent only to addresses that the client was given"
    return "there is no connection to that address"
