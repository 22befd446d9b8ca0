"""The hook for metrics and traces."""

from __future__ import annotations

import functools
import logging
import threading
from collections.abc import Callable

from .._events import Event
from .interrupt import is_interrupt
from .log import Log
from .queue import BackgroundQueue
from .runtime import monotonic


class Hook:
    def __init__(self, on_event: Callable[[Event], object], log: Log) -> None:
        self._on_event, self._log = on_event, log
        self.queue = BackgroundQueue()  # the driver sets its own

    def emit(self, event: Event) -> None:
        try:
            self._on_event(event)
        except Exception as error:
            if is_interrupt(error):
                raise
            self._log.tell(logging.ERROR, "on_event failed for a %s", event.kind, error=error)

    def emit_later(self, event: Event) -> None:
        """Keeps a hook that hangs from delaying a renewal or the notice of a loss (SPEC.md 13.34)."""
        self.queue.put(functools.partial(self.emit, event))

    def failed(self, key: str | bytes, began: float, error: BaseException) -> None:
        self.emit(Event("wait", key, None, monotonic() - began, error))

    def reconnected(self, address: str, outage: float) -> None:
        self.emit_later(Event("reconnect", duration=outage, address=address))


class Tenure:
    """Reports the end of one lock. Its holder and the I/O thread may both learn of it, and the first one reports."""

    def __init__(self, hook: Hook, key: str | bytes, token: int, now: float) -> None:
        self._hook, self._key, self._token, self._began = hook, key, token, now
        self._lost, self._ended = threading.Lock(), threading.Lock()  # flags that are taken once

    def lost(self, error: BaseException) -> None:
        if self._lost.acquire(False):
            try:
                self._hook.emit_later(Event("loss", self._key, self._token, error=error))
            finally:
                self.ended_later()

    def ended(self) -> None:
        if self._ended.acquire(False):
            self._hook.emit(Event("hold", self._key, self._token, monotonic() - self._began))

    def ended_later(self) -> None:
        """Is for a hold that its holder has not ended."""
        if self._ended.acquire(False):
            self._hook.emit_later(Event("hold", self._key, self._token, monotonic() - self._began))
