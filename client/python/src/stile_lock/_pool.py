"""The connections of a client: rotation and redirects (SPEC.md 13.1, 13.4, 13.5, 13.8, 13.9)."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator

from ._address import Address
from ._conn import Conn
from ._endpoint import Endpoint, EndpointHost

# A server may close a connection with more than 1,024 unanswered requests. Acquires stop earlier, so that there is
# room for the releases that they wait for.
MAX_UNANSWERED = 1000
MAX_WITH_KEEPS = 1020  # a flood of releases or cancels must not delay a renewal
MAX_ACQUIRES = 900
MAX_SAME_KEY = 800  # the waiters of one key must not keep its holder from a second key
MAX_UNLISTED = 16


class Pool:
    def __init__(self, machine: EndpointHost, addresses: Iterable[Address], only_listed: bool, now: float) -> None:
        self._machine, self._only_listed = machine, only_listed
        self.cursor = 0
        listed = list(dict.fromkeys(addresses))
        if len(listed) == 1:
            listed *= 2  # so that a call has somewhere to go when one connection ends
        self.endpoints = [Endpoint(machine, a, True, now) for a in listed]
        for endpoint in self.endpoints:
            endpoint.start(now)

    def reasons(self, own: dict[str, str]) -> str:
        """Lists the state of each address, for an error message."""
        all_of_them = {e.address.text: e.reason() for e in self.endpoints} | own
        return "; ".join(f"{address}: {reason}" for address, reason in all_of_them.items())

    # The rotation

    def rotation(self) -> Iterator[tuple[Endpoint, Conn]]:
        """The usable connections from the cursor on, spares last."""
        order = self.endpoints[self.cursor :] + self.endpoints[: self.cursor]
        for spare in (False, True):
            for endpoint in order:
                if endpoint.spare == spare and endpoint.conn and endpoint.conn.usable:
                    yield endpoint, endpoint.conn

    def pass_cursor(self, conn: Conn) -> None:
        self.cursor = ([e.conn for e in self.endpoints].index(conn) + 1) % len(self.endpoints)

    def pick(
        self, origin: Conn | None, avoid: Conn | None, suits: Callable[[Conn], bool], limit: int = MAX_UNANSWERED
    ) -> Conn | None:
        """Chooses the connection for a release, keep or cancel: the origin of the grant, else the next in the rotation.
        `avoid` has just refused, and is the last resort.
        """
        if origin and origin is not avoid and origin.usable and suits(origin) and len(origin.unanswered) < limit:
            return origin
        found = [c for _, c in self.rotation() if suits(c) and len(c.unanswered) < limit]
        return next((c for c in found if c is not avoid), found[0] if found else None)

    def demand_next(self, turn: int, now: float) -> None:
        """Dials one address that is down, a different one at each turn."""
        count = len(self.endpoints)
        for i in range(count):
            endpoint = self.endpoints[(self.cursor + turn + i) % count]
            if endpoint.conn is None and not endpoint.trying:
                endpoint.demand(now)
                return

    # Redirects

    def follow(self, conn: Conn, text: bytes, now: float) -> Endpoint | None:
        """Finds the endpoint that a redirect names, None if it is refused. Its sender becomes a spare."""
        for endpoint in self.endpoints:
            if endpoint is conn.endpoint:
                endpoint.spare = True
                endpoint.schedule_removal(now)
        try:
            address = Address(text.decode("utf-8", "surrogateescape"))
            if address.ip and address.ip.is_unspecified:
                raise ValueError("it is the unspecified address")
            if address in (conn.endpoint.address, conn.peer):
                raise ValueError("it leads back to the server that sent it")
            if address.loopback and not (conn.peer and conn.peer.loopback):
                raise ValueError("it is a loopback address of another machine")
            return self._named(address, now)
        except ValueError as why:
            self._machine.log(logging.WARNING, "%s: redirect to %r refused: %s", conn.endpoint.address.text, text, why)
            return None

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
        if endpoint.conn:
            endpoint.conn.fail("dropped: it has not served for 30 seconds", now)
