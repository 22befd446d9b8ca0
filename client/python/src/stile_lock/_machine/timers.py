"""The machine's timers, in a heap."""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Callable

NEVER = float("inf")


class Timer:
    __slots__ = ("run",)

    def __init__(self, run: Callable[[float], None] | None) -> None:
        self.run = run


class Timers:
    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Timer]] = []
        self._order = itertools.count()
        self._cancelled = 0

    def at(self, when: float, run: Callable[[float], None]) -> Timer:
        timer = Timer(run)
        heapq.heappush(self._heap, (when, next(self._order), timer))
        return timer

    def cancel(self, timer: Timer | None) -> None:
        if timer is None or timer.run is None:
            return
        timer.run = None
        self._cancelled += 1
        if self._cancelled > 100 and self._cancelled > len(self._heap) // 2:
            self._heap = [entry for entry in self._heap if entry[2].run]
            heapq.heapify(self._heap)
            self._cancelled = 0

    def next(self) -> float:
        while self._heap and self._heap[0][2].run is None:
            heapq.heappop(self._heap)
            self._cancelled -= 1
        return self._heap[0][0] if self._heap else NEVER

    def run(self, until: float, now: float) -> None:
        while self.next() <= until:
            _, _, timer = heapq.heappop(self._heap)
            run, timer.run = timer.run, None
            if run:
                run(now)
