"""What all calls have in common."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Protocol

from .._errors import Closed, Forbidden, OverQuota, Refused, StileError
from . import wire
from .conn import Owner
from .pool import Pool
from .timers import NEVER, Timers


class CallHost(Protocol):
    """What every call needs of the machine."""

    timers: Timers
    pool: Pool
    closed: bool
    why_closed: str
    failure: BaseException | None
    callbacks: list[Callable[[], None]]
    calls: dict[Call, None]

    def log(self, level: int, message: str, *values: object) -> None: ...


class Call(Owner):
    """An operation that a caller can wait for. notify is called when it ends."""

    max_hold: float | None = None  # for the locks that the call gets (SPEC.md 13.28)
    waits_since = NEVER  # the start of a wait that is to be logged if it gets long (SPEC.md 13.27)
    warnings: list[tuple[str, tuple[object, ...]]] | None = None  # a list while a caller waits, which writes them

    def __init__(self, machine: CallHost, notify: Callable[[], None] | None) -> None:
        self.machine, self.notify = machine, notify
        self.done = False
        self.error: Exception | None = None

    @property
    def awaited(self) -> bool:
        """Whether its caller still has to wait."""
        return not self.done

    def warn(self, message: str, *values: object) -> None:
        """Returns a warning with the call's result, or logs it if there is no caller (SPEC.md 13.34)."""
        if self.warnings is None:
            self.machine.log(logging.WARNING, message, *values)
        else:
            self.warnings.append((message, values))

    def caller_left(self) -> None:
        warnings, self.warnings = self.warnings, None
        for message, values in warnings or ():
            self.warn(message, *values)

    def abandon(self, now: float) -> None:
        self.caller_left()
        self.give_up(Closed, "the caller gave up", now)

    def start(self, now: float) -> None:
        raise NotImplementedError

    def give_up(self, kind: type[StileError], text: str, now: float) -> None:
        """Ends the call, or undoes it if its caller will never see the result."""
        self.end(kind(text))

    def end(self, error: Exception | None) -> bool:
        """Returns False if the call had ended before."""
        if self.done:
            return False
        if error and self.machine.failure:
            error.__cause__ = self.machine.failure
        if self.notify:  # first, so that a driver that fails here leaves no caller waiting (SPEC.md 13.34)
            self.machine.callbacks.append(self.notify)
        self.error, self.done = error, True
        self.machine.calls.pop(self, None)
        return True


class Pause(Call):
    """Ends after a time, or with the client."""

    def __init__(self, machine: CallHost, seconds: float, notify: Callable[[], None] | None) -> None:
        super().__init__(machine, notify)
        self._seconds = seconds

    @property
    def stands_by(self) -> bool:
        return True

    def start(self, now: float) -> None:
        self.machine.timers.at(now + self._seconds, self._over)

    def _over(self, now: float) -> None:
        self.end(None)


def refused(answer: wire.Answer, what: str) -> StileError:
    kind = {"forbidden": Forbidden, "over-quota": OverQuota}.get(answer.code, Refused)
    return kind(
        f"{what}: the server answered {answer.code} {answer.text!r}" if answer.text else f"{what}: {answer.code}",
        answer.code,
        may_have_happened=answer.code not in wire.NO_EFFECT,
    )
