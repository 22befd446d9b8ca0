"""The connections of a client: rotation and redirects (SPEC.md 13.1, 13.4, 13.5, 13.8, 13.9)."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator

from .address import Address
from .astray import Astray
from .conn import NEEDS_TLS, SECRET_REFUSED, Conn, Home
from .endpoint import CONNECTED, Endpoint, EndpointHost
from .further import Annex
from .redirect import FORWARD_ADVICE, Redirect, target_of, why_unusable

MAX_UNLISTED = 16
RESTART_FOR = 10.0  # how long after the loss of its last connection a client expects the servers back (SPEC.md 13.7)

_NONE_FAILED: frozenset[Home] = frozenset()  # shared, since the first connection serves most requests


class Pool:
    def __init__(self, machine: EndpointHost, addresses: Iterable[Address], only_listed: bool, now: float) -> None:
        self._machine, self._only_listed = machine, only_listed
        self.cursor = 0
        self._redirect: Redirect | None = None  # the latest one
        self._annexes: dict[Address, Annex] = {}
        listed = list(dict.fromkeys(addresses))
        if len(listed) == 1:
            listed *= 2  # so that a call has somewhere to go when one connection ends
        self.endpoints = [Endpoint(machine, a, True, now) for a in listed]
        self.astray = Astray(machine.timers, self.endpoints, self._further)
        for endpoint in self.endpoints:
            endpoint.start(now)

    def reasons(self, own: dict[str, str]) -> str:
        """Lists the state of each address, for an error message."""
        all_of_them = {e.address.text: e.reason() for e in self.endpoints} | own
        last = self._redirect
        if last and all_of_them.get(last.sender, "").startswith(("redirects", "connected; redirects")):
            why = last.refusal or why_unusable(last, self.endpoints)
            if why:
                text = f"redirects to {last.to}, but the client can't use that redirect: {why}"
                all_of_them[last.sender] = f"{text}. {FORWARD_ADVICE}"
        return "; ".join(f"{address}: {reason}" for address, reason in all_of_them.items())

    def outage(self) -> str:
        """Ends the message for a lease that ran out: why addresses have no connection. Any thread may call it."""
        states = [(e.address.text, e.why) for e in self.endpoints.copy()]
        down = {address: why for address, why in states if (address, CONNECTED) not in states}
        reasons = "; ".join(f"{address}: {why}" for address, why in down.items())
        return f"; not connected ({reasons})" if reasons else ""

    def refuses_secret(self) -> bool:
        return any(SECRET_REFUSED in endpoint.why for endpoint in self.endpoints)

    def may_be_restarting(self, now: float) -> bool:
        """Whether the client has just lost its last connection, and no server has refused its secret since."""
        is_recent = any(e.lost_at is not None and now < e.lost_at + RESTART_FOR for e in self.endpoints)
        is_connected = any(e.conn and e.conn.live for e in self.endpoints)
        return is_recent and not is_connected and not self.refuses_secret()

    def is_unreachable(self) -> bool:
        """Whether the last dial of every address has failed."""
        return all(endpoint.failures > 0 for endpoint in self.endpoints)

    def needs_tls(self) -> bool:
        """Whether every address is refused, because the secret would leave this machine in clear text."""
        return all(endpoint.why == NEEDS_TLS for endpoint in self.endpoints)

    def why_unconnected(self) -> str:
        if self.needs_tls():
            return "every address is skipped"
        return "the secret is missing or wrong" if self.refuses_secret() else "no server could be reached"

    # The rotation

    def rotation(self) -> Iterator[tuple[Endpoint, Conn]]:
        """The usable connections from the cursor on, spares last."""
        order = self.endpoints[self.cursor :] + self.endpoints[: self.cursor]
        for spare in (False, True):
            for endpoint in order:
                if endpoint.spare == spare and endpoint.conn and endpoint.conn.usable:
                    yield endpoint, endpoint.conn

    def pass_cursor(self, conn: Conn) -> None:
        for place, endpoint in enumerate(self.endpoints):
            if endpoint.conn is conn:
                self.cursor = (place + 1) % len(self.endpoints)
                return

    def annex(self, conn: Conn) -> Annex:
        """The further connections to the address of conn."""
        annex = self._annexes.get(conn.address)
        if annex is None:
            homes = [e for e in self.endpoints if e.address == conn.address]
            home = homes[0] if homes else Endpoint(self._machine, conn.address, False, 0.0)
            annex = self._annexes[conn.address] = Annex(self._machine, home)
        return annex

    def _further(self) -> Iterator[Conn]:
        for annex in self._annexes.values():
            yield from annex.conns

    # Redirects

    def follow(self, conn: Conn, text: bytes, now: float) -> Endpoint | None:
        """Finds the endpoint that a redirect names, and dials it; None if it is refused. Its sender becomes a spare."""
        for endpoint in self.endpoints:
            if endpoint.address == conn.address:
                endpoint.spare = True
                endpoint.schedule_removal(now)
            other = endpoint.conn
            if other and other is not conn and other.node == text:
                endpoint.named()  # behind a load balancer, only its hello tells where it leads (SPEC.md 13.5)
        self.astray.mark(conn, text, now)
        redirect = Redirect(conn.address.text, text.decode("utf-8", "backslashreplace"), conn.secure)
        try:
            address = target_of(conn, text)
            target = self._named(address, now)
        except ValueError as why:
            self._machine.log(logging.WARNING, "%s: redirect to %r refused: %s", conn.address.text, text, why)
            self._redirect = redirect._replace(refusal=str(why))
            return None
        self._redirect = redirect._replace(target=address)
        if target.conn is None:
            target.demand(now)
        return target

    def _named(self, address: Address, now: float) -> Endpoint:
        same = [e for e in self.endpoints if e.address == address]
        for endpoint in same:
            endpoint.named()
        if same:
            return next((e for e in same if e.conn), same[0])
        if self._only_listed:
            raise ValueError("it is not among the addresses that the client was given")
        if sum(not e.listed for e in self.endpoints) >= MAX_UNLISTED:
            raise ValueError(f"{MAX_UNLISTED} addresses that the client was not given are in use already")
        endpoint = Endpoint(self._machine, address, False, now)
        self.endpoints.append(endpoint)
        endpoint.schedule_removal(now)
        return endpoint

    def remove(self, endpoint: Endpoint, now: float) -> None:
        place = self.endpoints.index(endpoint)
        del self.endpoints[place]
        if self.cursor > place:
            self.cursor -= 1
        self.cursor %= len(self.endpoints)
        annex = self._annexes.pop(endpoint.address, None)
        for conn in [endpoint.conn, *(annex.conns if annex else ())]:
            if conn:
                conn.fail("dropped: it has not served for 30 seconds", now)


class Turns:
    """Chooses connections for a release, keep or cancel, so that every node gets its turn (SPEC.md 13.4)."""

    def __init__(self, pool: Pool, needs: bytes = b"") -> None:
        """needs is a profile that the server must have."""
        self._pool, self._needs = pool, needs
        self._failed = _NONE_FAILED
        self.target: Endpoint | None = None  # where a redirect leads

    def failed(self, conn: Conn) -> None:
        self._failed |= {conn.endpoint}  # the two connections of a single address may lead to different nodes

    def redirected(self, conn: Conn, address: bytes, now: float) -> None:
        self.failed(conn)
        self.target = self._pool.follow(conn, address, now)

    def suits(self, conn: Conn) -> bool:
        return conn.usable and (not self._needs or self._needs in conn.profiles)

    def choose(self, origin: Conn | None, now: float) -> Conn | None:
        """Prefers the target of a redirect, then the origin of the grant, then the order of the rotation."""
        if origin and not self._failed and not self.target and self.suits(origin):
            return origin
        target = self.target.conn if self.target else None
        conns = [c for c in (target, origin, *(c for _, c in self._pool.rotation())) if c and self.suits(c)]
        conn = next((c for c in conns if c.endpoint not in self._failed), None)
        if conn is None:
            self._failed = _NONE_FAILED
            self._pool.astray.asked_in_vain(now)
            for endpoint in self._pool.endpoints:
                if endpoint.conn is None:
                    endpoint.demand(now)
            conn = conns[0] if conns else None
        if conn and conn is target:
            self.target = None
        return conn
