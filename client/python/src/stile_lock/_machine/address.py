"""The address of a server."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable

from . import wire

DEFAULT_PORT = 5625


class Address:
    """host:port or [v6]:port. Different spellings of one address are equal; names are not resolved."""

    def __init__(self, text: str) -> None:
        if not wire.valid_address(text.encode("utf-8", "surrogateescape")) or text.endswith(":0"):
            raise ValueError(f"{text!r} is not a valid address: it must be host:port or [v6]:port, like 10.0.0.1:5625")
        self.text = text
        host, _, port = text.rpartition(":")
        self.host = host.strip("[]")
        self.port = int(port)
        try:
            ip = ipaddress.ip_address(self.host)
            self.ip = getattr(ip, "ipv4_mapped", None) or ip
        except ValueError:
            self.ip = None
        self._identity = str(self.ip or self.host.lower().removesuffix(".")), self.port

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Address) and self._identity == other._identity

    def __hash__(self) -> int:
        return hash(self._identity)

    @property
    def loopback(self) -> bool:
        if self.ip:
            return self.ip.is_loopback
        host = self.host.lower().removesuffix(".")
        return host == "localhost" or host.endswith(".localhost")


def parse_addresses(addresses: str | Iterable[str]) -> tuple[Address, ...]:
    """Parses what a user gives, where a host may lack its port."""
    listed = addresses.split(",") if isinstance(addresses, str) else addresses
    parsed = tuple(Address(_with_port(a.strip())) for a in listed or () if a.strip())
    if not parsed:
        raise ValueError("no address was given: it must be one or more host:port, separated by commas")
    return parsed


def _with_port(text: str) -> str:
    for longer in (f"{text}:{DEFAULT_PORT}", f"[{text}]:{DEFAULT_PORT}"):
        if not text.isdigit() and wire.valid_address(longer.encode("utf-8", "surrogateescape")):
            return longer
    return text
