"""The result of holder and watch."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Holder:
    """Who held a key a moment ago; of several holders, the oldest."""

    token: int
    value: bytes
    """What the holder passed as value, or b"" for none."""
    expires_in: float
    """The seconds that were left of its lease."""
    holders: int
    by: str | None = field(default=None, compare=False)
    """The name that the holder's client gave itself. Like the next two, it is None if the server did not tell."""
    held_for: float | None = field(default=None, compare=False)
    """The seconds for which it has held the key."""
    waiting: int | None = field(default=None, compare=False)
    """How many acquires wait for the key."""

    @property
    def text(self) -> str:
        """The value as UTF-8, with U+FFFD for what is not valid."""
        return self.value.decode(errors="replace")
