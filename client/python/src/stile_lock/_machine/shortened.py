"""Names the length of a lease, so that a user finds a wrong unit (SPEC.md 13.33)."""

from __future__ import annotations

from . import wire
from .call import Call

MAX_WARNINGS = 10  # a program may compute another lease for each call


def show_seconds(seconds: float) -> str:
    return f"{seconds:.3f}".rstrip("0").rstrip(".") + " s"


def with_length(why: str, lease: float) -> str:
    return f"{why} (the lease was {show_seconds(lease)})"


def is_shortened(asked_ms: int, granted_ms: int, elapsed: float) -> bool:
    """An answer tells only what is left of a lease, so all the time since the call may be missing from it."""
    return granted_ms + 1000 * elapsed + 1 < 0.99 * asked_ms


class ShortenedLeases:
    """Warns once of each length that a user has asked for and a server has not granted."""

    def __init__(self) -> None:
        self._warned: set[int] = set()

    def needs_warning(self, asked_ms: int, granted_ms: int, elapsed: float) -> bool:
        if not is_shortened(asked_ms, granted_ms, elapsed):
            return False
        return asked_ms not in self._warned and len(self._warned) < MAX_WARNINGS

    def check(self, call: Call, key: bytes, asked_ms: int, granted_ms: int, elapsed: float) -> None:
        if not self.needs_warning(asked_ms, granted_ms, elapsed):
            return
        self._warned.add(asked_ms)
        call.warn(
            "the node has shortened the lease of %s from %s to %s: "
            "check its unit, the node's max-lease and the account's limits",
            wire.show(key),
            show_seconds(asked_ms / 1000),
            show_seconds(granted_ms / 1000),
        )
