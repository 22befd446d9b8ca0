"""What the answers T and W say of a key's holder (SPEC.md 4.9, 13.27)."""

from __future__ import annotations

import re
from typing import NamedTuple

from . import wire

_COUNT = re.compile(rb"0|[1-9][0-9]{0,8}")


class Holding(NamedTuple):
    name: bytes  # empty if it is unknown
    held_ms: int
    waiting: int

    def facts(self) -> tuple[str | None, float, int]:
        """Returns by, held_for and waiting, as the user gets them."""
        return self.name.decode(errors="replace") or None, self.held_ms / 1000, self.waiting

    def __str__(self) -> str:
        by = f" by {self.name.decode('ascii', 'backslashreplace')}" if self.name else ""
        waiting = f", {self.waiting} waiting" if self.waiting else ""
        return f"held{by} for {self.held_ms // 1000} s{waiting}"


def parse_holding(line: bytes) -> Holding | None:
    """Returns None if the answer tells of no holder. A malformed field is ignored."""
    by, held_ms, waiting = b"", None, 0
    for field in line.split(b" ")[2:]:
        name, _, text = field.partition(b"=")
        if name == b"held" and (ms := wire.parse_ms(text)) is not None:
            held_ms = ms
        elif name == b"waiting" and _COUNT.fullmatch(text):
            waiting = int(text)
        elif name == b"by" and wire.valid_name(text):
            by = text
    return None if held_ms is None else Holding(by, held_ms, waiting)
