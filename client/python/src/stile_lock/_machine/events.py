"""What the machine tells the hook. The driver calls these methods after the step."""

from __future__ import annotations

from typing import Protocol


class Hook(Protocol):
    def reconnected(self, address: str, outage: float) -> None: ...


class Tenure(Protocol):
    """Reports the end of one lock."""

    def lost(self, error: BaseException) -> None: ...
    def ended(self) -> None: ...
    def ended_later(self) -> None: ...
