"""Keeps a secret on this machine unless the connection has TLS (SPEC.md 13.35)."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable

from .._machine.address import Address
from .._machine.conn import NEEDS_TLS


class PlaintextRule:
    """The rule of a client that has a secret, and neither TLS nor the option plaintext."""

    def __init__(self, warn: Callable[..., None]) -> None:
        self._warn = warn
        self._warned_of: set[Address] = set()  # addresses that the user has given

    def allowed(self, address: Address, ips: list[str]) -> list[str]:
        """Returns the IP addresses that may get the secret in clear text."""
        local = [ip for ip in ips if is_local(ip)]
        if len(local) < len(ips) and address not in self._warned_of:
            self._warned_of.add(address)
            self._warn("%s: an address beyond loopback is skipped: %s", address.text, NEEDS_TLS)
        return local


def is_local(text: str) -> bool:
    """A connection to the unspecified address leads to this machine, too."""
    parsed = ipaddress.ip_address(text)
    ip = getattr(parsed, "ipv4_mapped", None) or parsed
    return ip.is_loopback or ip.is_unspecified
