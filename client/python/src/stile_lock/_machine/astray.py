"""Connections whose address has come to mean another node, as after a stale lookup (SPEC.md 13.9)."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from .address import Address
from .conn import Conn
from .endpoint import RECONNECT_EVERY, Endpoint
from .timers import Timer, Timers

ASTRAY_FOR = 3.0  # how long the evidence of one redirect counts
ASTRAY = "reset, because the address has led to another node"


class Astray:
    """Redirects to such an address lead to the wrong node until the client dials it again."""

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
        """Marks the connections to a redirect's address that don't lead to the node which it names."""
        if any(conn is not sender and conn.node == to for conn in self._live()):
            return  # the client has reached that node already
        try:
            address = Address(to.decode("utf-8", "surrogateescape"))
        except ValueError:
            return
        for conn in self._live():
            if conn.address != address or now < conn.opened_at + RECONNECT_EVERY:
                continue
            is_another_node = conn.node not in (b"", to)
            if conn is sender or is_another_node:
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
