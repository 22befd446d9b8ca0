"""The result of run_once."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Literal


@dataclass(frozen=True)
class OnceResult:
    """What became of a call of run_once. It is true if the work ran here."""

    status: Literal["ran", "skipped", "busy"]
    """skipped: a record says that the period is done. busy: the key is held, and there is no such record."""
    by: str | None = None
    """If skipped: the name of the client that did the work, when it was done, and the end of its period."""
    at: datetime | None = None
    until: datetime | None = None

    def __bool__(self) -> bool:
        return self.status == "ran"
