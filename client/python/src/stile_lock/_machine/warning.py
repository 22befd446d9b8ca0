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
    """Admits MAX_SIMILAR warnings with the same text in each PERIOD, and counts the warnings that it leaves out.

    Any thread may use this object. It has no mutex, because a signal handler could interrupt the mutex's holder
    and so block the I/O thread.
    """

    def __init__(self, log_left_out: Callable[[str, int], None]) -> None:
        """log_left_out is called with a text, and with the number of warnings of that text that were left out."""
        self._log_left_out = log_left_out
        self._counts: dict[str, Count] = {}
        # The driver replaces this with a function that sets a timer, which calls the method `report` at `when`.
        self.set_timer: Callable[[float], None] = lambda when: None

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
        """Logs how many warnings were left out in each period that has ended by `now`, or by default in all periods."""
        for text, count in self._counts.copy().items():
            if now >= count.ends:
                self._report_one(text, count)

    def clear(self) -> None:
        self._counts = {}

    def _report_one(self, text: str, count: Count) -> None:
        left_out, count.left_out = count.left_out, 0
        if left_out:
            self._log_left_out(text, left_out)
