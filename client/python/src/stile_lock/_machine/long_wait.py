"""The warning that tells who is in the way of a long wait (SPEC.md 13.27)."""

from __future__ import annotations

import logging

from . import wire
from .acquire import Acquire, AcquireHost
from .conn import Owner, Request
from .holding import parse_holding
from .timers import NEVER, Timer

LONG_WAIT = 10.0
MAX_ASKED = 10  # within LONG_WAIT
LOOK_EVERY = 0.25  # at most, since a look visits every call


class LongWaits:
    """Has one timer for all calls, so that a short wait costs none."""

    def __init__(self, machine: AcquireHost) -> None:
        self._machine = machine
        self._timer: Timer | None = None
        self._oldest = NEVER  # the start of the wait for which the timer is set
        self._asked: dict[bytes, float] = {}

    def began(self, since: float) -> None:
        if since < self._oldest:
            self._oldest = since
            self._machine.timers.cancel(self._timer)
            self._timer = self._machine.timers.at(since + LONG_WAIT, self._look)

    def _look(self, now: float) -> None:
        self._oldest = oldest = NEVER
        self._asked = {key: at for key, at in self._asked.items() if now < at + LONG_WAIT}
        for call in self._machine.routed:
            if isinstance(call, Acquire):
                whole = call.part_of or call
                if now >= whole.waits_since + LONG_WAIT:
                    whole.waits_since = NEVER
                    self._ask(call, now)
                oldest = min(oldest, whole.waits_since)
        self.began(max(oldest, now + LOOK_EVERY - LONG_WAIT))

    def _ask(self, call: Acquire, now: float) -> None:
        if call.key in self._asked or len(self._asked) >= MAX_ASKED:
            return
        for conn in (call.queued_on, *(conn for _, conn in self._machine.pool.rotation())):
            if conn and conn.usable and b"value" in conn.profiles:
                self._asked[call.key] = now
                conn.send(b"W", call.key, wire.who(call.key, 0, wire.NO_QUEUE), Inquiry(call), now)
                return


class Inquiry(Owner):
    """Logs the answer to the W. A failure is ignored."""

    def __init__(self, call: Acquire) -> None:
        self._call = call

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        call, holding = self._call, parse_holding(answer.line)
        if holding is None or call.grant or (call.part_of or call).done:
            return
        grant, hint = call.machine.grants.get(answer.token), ""
        if grant and grant.key == call.key:
            hint = "; the holder is this process"
        elif holding.name == call.machine.default_name:  # containers may repeat a host's name and a process id
            hint = "; the holder has the name of this process"
        call.machine.log(logging.WARNING, "still waiting for %s: %s%s", wire.show(call.key), holding, hint)
