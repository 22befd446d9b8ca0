"""Connections that stay at a standby, while their address may lead to the active node by now (SPEC.md 13.9).

A load balancer, a virtual IP address or a DNS record may follow the active node, and a lookup may have been stale.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from .address import Address
from .conn import Conn
from .endpoint import RECONNECT_EVERY, Endpoint
from .timers import Timer, Timers

ASTRAY_FOR = 3.0  # how long the evidence of one redirect counts
ASTRAY = "reset, because the address has led to another node"


def _parse(text: bytes) -> Address | None:
    try:
        return Address(text.decode("utf-8", "surrogateescape"))
    except ValueError:
        return None


class Astray:
    """Resets such connections when no connection serves, because only a new dial can reach another node."""

    def __init__(self, timers: Timers, endpoints: list[Endpoint], further: Callable[[], Iterable[Conn]]) -> None:
        """endpoints is the pool's own list."""
        self._timers = timers
        self._endpoints = endpoints
        self._further = further
        self._redial: Timer | None = None

    def _live(self) -> list[Conn]:
        own = [endpoint.conn for endpoint in self._endpoints]
        return [conn for conn in (*own, *self._further()) if conn and conn.live]

    def mark(self, sender: Conn, to: bytes, now: float) -> None:
        """Marks the indirect connections that a redirect has come over, or whose address it names."""
        live = self._live()
        if any(conn is not sender and conn.node == to for conn in live):
            return  # the client has reached that node already
        named = _parse(to)
        for conn in live:
            is_sender = conn is sender
            is_named = conn.address == named
            is_young = now < conn.opened_at + RECONNECT_EVERY  # so that no address is dialled in a loop
            if is_young or not (is_sender or is_named):
                continue
            gave_another_address = bool(conn.node) and _parse(conn.node) != conn.address
            is_indirect = gave_another_address or (is_sender and is_named)
            if is_indirect:
                conn.astray_until = now + ASTRAY_FOR

    def asked_in_vain(self, now: float) -> None:
        """Notes that no live connection has served a call.

        The redial has a timer, because a reset moves other calls on, and these must come after this one.
        """
        if any(now < conn.astray_until for conn in self._live()):
            self._timers.cancel(self._redial)
            self._redial = self._timers.at(now, self._on_redial)

    def _on_redial(self, now: float) -> None:
        astray = [conn for conn in self._live() if now < conn.astray_until]
        endpoints = [endpoint for endpoint in self._endpoints if endpoint.conn in astray]
        for conn in astray:
            conn.fail(ASTRAY, now)
        for endpoint in endpoints:
            endpoint.forget_ip()
            if endpoint.conn is None:
                endpoint.demand(now)
