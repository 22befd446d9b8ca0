"""An acquire that has timed out during a release of its own client that no caller awaits (SPEC.md 13.24)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from .._errors import NotGranted, StileError, Undelivered
from .conn import Request
from .delivery import DELIVER_FOR, Delivery
from .grant import Grant, GrantHost
from .timers import Timer

OWN_RELEASE = "no server has confirmed this client's own release of the key: try again later"


class Trying(Protocol):
    """The acquire of the second try."""

    grant: Grant | None
    error: Exception | None

    def give_up(self, kind: type[StileError], text: str, now: float) -> None: ...


class SecondTry:
    """Waits for the releases. Then it tries the key once more, if the released lock may have refused the acquire."""

    def __init__(
        self,
        machine: GrantHost,
        releases: Sequence[Delivery],
        request: Request | None,
        error: NotGranted,
        try_again: Callable[[Callable[[], None], float], Trying],
        finish: Callable[[Grant | None, Exception | None, float], None],
    ) -> None:
        """request is the last one of the acquire, and error is how the acquire would end.

        try_again starts an acquire that does not queue, with a function to notify. finish gets the outcome.
        """
        self._machine, self._releases, self._request, self._error = machine, releases, request, error
        self._try_again, self._finish = try_again, finish
        self._limit: Timer | None = None
        self._ends = 0.0
        self._unended = list(releases)  # only the last one is watched, so that the end of each costs no visit
        self._watched: Delivery | None = None
        self._waits = True  # for the releases or the cancel
        self._cancel: Delivery | None = None
        self._call: Trying | None = None

    def start(self, cancel: Delivery | None, now: float) -> None:
        """cancel takes back the acquire, whose grant would refuse the second try."""
        self._cancel = cancel
        if cancel:
            cancel.notify = self._decide_soon
        self._ends = now + DELIVER_FOR
        self._limit = self._machine.timers.at(self._ends, self._decide)
        self._decide(now)

    def _decide_soon(self) -> None:
        self._machine.timers.at(0.0, self._decide)

    def _watch_next(self) -> bool:
        """Returns whether a release is still under way."""
        while self._unended and self._unended[-1].done:
            self._unended.pop()
        if self._unended and self._watched is not self._unended[-1]:
            self._watched = self._unended[-1]
            self._watched.watchers += (self._decide,)
        return bool(self._unended)

    def _decide(self, now: float) -> None:
        if not self._waits:
            return
        releasing = self._watch_next()
        if releasing and now < self._ends:
            return
        came_first = self._request and all(release.preceded(self._request) for release in self._releases)
        cancel = None if came_first else self._cancel
        pending = releasing or (cancel and not cancel.done)
        if pending and now < self._ends:
            return
        self._stop_waiting()
        undelivered = any(isinstance(release.error, Undelivered) for release in self._releases)
        if pending or undelivered or (cancel and cancel.error):
            text = f"{self._error}, and {OWN_RELEASE}"
            error = NotGranted(text, may_have_happened=self._error.may_have_happened, unserved=True)
            error.by, error.held_for, error.waiting = self._error.by, self._error.held_for, self._error.waiting
            self._finish(None, error, now)
        elif came_first:
            self._finish(None, self._error, now)
        else:
            self._call = self._try_again(self._tried_soon, now)

    def _stop_waiting(self) -> None:
        self._waits = False
        self._machine.timers.cancel(self._limit)
        if self._cancel:
            self._cancel.notify = None

    def _tried_soon(self) -> None:
        self._machine.timers.at(0.0, self._tried)

    def _tried(self, now: float) -> None:
        call, self._call = self._call, None
        if call:
            self._finish(call.grant, call.error, now)

    def give_up(self, now: float) -> None:
        self._stop_waiting()
        call, self._call = self._call, None
        if call:
            call.give_up(StileError, "its caller has ended", now)
