"""What the hook for metrics and traces gets."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True)
class Event:
    """What the option on_event gets. Fields that don't apply are None.

    wait: A call for a lock has ended, with a token or an error. A call for several keys has one for each key, or one
        for the key that it failed at. A run of once that is skipped or busy has the error NotGranted. A call
        of resume has no wait, and a lock that a transaction acquires again has no events.
    hold: A lock has ended, in whatever way. Each lock has exactly one.
    loss: A lock was lost, or its fast release has failed. It comes before its hold, unless only the release tells.
    reconnect: A lost connection to address is back.
    """

    kind: Literal["wait", "hold", "loss", "reconnect"]
    key: str | bytes | None = None
    token: int | None = None
    duration: float | None = None
    """The seconds of the wait, the hold or the outage."""
    error: BaseException | None = None
    address: str | None = None
