"""Counts the warnings that one cause repeats for many locks or calls (SPEC.md 13.34). There is no I/O here."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from .timers import NEVER

MAX_SIMILAR = 10
PERIOD = 10.0


@dataclass
class Count:
    ends: float = -NEVER
    logged: int = 0
    left_out: int = 0


class Repeats:
    """Any thread may use it. It has no mutex, since a signal handler could keep that from the I/O thread."""

    def __init__(self, report: Callable[[str, int], None]) -> None:
        """report gets a text, and the number of its warnings that were left out."""
        self._report = report
        self._counts: dict[str, Count] = {}
        self.set_timer: Callable[[float], None] = lambda when: None  # has `report` called at that time

    def admits(self, text: str, now: float) -> bool:
        """Counts a warning, and returns whether to log it. text is its format, without the values."""
        count = self._counts.setdefault(text, Count())
        if now >= count.ends:
            count.ends, count.logged = now + PERIOD, 0
            self._report_one(text, count)
        if count.logged < MAX_SIMILAR:
            count.logged += 1
            return True
        count.left_out += 1
        if count.left_out == 1:
            self.set_timer(count.ends)
        return False

    def report(self, now: float = NEVER) -> None:
        """Reports the periods that have ended by then; by default all."""
        for text, count in self._counts.copy().items():
            if now >= count.ends:
                self._report_one(text, count)

    def clear(self) -> None:
        self._counts = {}

    def _report_one(self, text: str, count: Count) -> None:
        left_out, count.left_out = count.left_out, 0
        if left_out:
            self._report(text, left_out)
