"""Calls that consist of other calls."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Protocol

from .._errors import StileError
from .acquire import Acquire, AcquireHost
from .call import Call
from .grant import Grant

Steps = Generator[Call]


class ScriptHost(AcquireHost, Protocol):
    """What a script needs of the machine."""

    name: bytes


class Script(Call):
    """A call that is written as a generator. It yields a call, and goes on when that has ended, or gets its error."""

    machine: ScriptHost

    def __init__(self, machine: ScriptHost) -> None:
        super().__init__(machine, None)
        self.grants: list[Grant] = []  # they are released if the script fails
        self._now = 0.0
        self._current: Call | None = None
        self._steps = self._run()

    def _run(self) -> Steps:
        raise NotImplementedError

    def start(self, now: float) -> None:
        if self.done:
            return
        self._now, ended, self._current = now, self._current, None
        try:
            self._current = self._steps.throw(ended.error) if ended and ended.error else next(self._steps)
        except StopIteration:
            self.end(None)
        except (StileError, ValueError) as error:
            self._fail(error, now)
        else:
            self._current.notify = lambda: self._soon(self.start)
            if self._current not in self.machine.calls:
                self.machine.begin(self._current, now)

    def _soon(self, run: Callable[[float], None]) -> None:
        self.machine.timers.at(0.0, run)

    def _hold(self, acquire: Acquire) -> Steps:
        yield acquire
        assert acquire.grant
        self.grants.append(acquire.grant)

    def give_up(self, kind: type[StileError], text: str, now: float) -> None:
        self._fail(kind(text, may_have_happened=bool(self.grants)), now)

    def _fail(self, error: Exception, now: float) -> None:
        self._steps.close()
        if self._current:
            self._current.give_up(StileError, "its caller has ended", now)
        while self.grants:
            grant = self.grants.pop()
            grant.give_back(now)
        self._current = None
        self.end(error)
