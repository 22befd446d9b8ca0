"""A call for several keys (SPEC.md 13.21)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeVar

from .._errors import LeaseLost, NotGranted, StileError
from . import wire
from .acquire import Acquire, needs_of
from .call import Call
from .conn import MAX_WAITING, Conn, Request
from .script import Script, ScriptHost, Steps

A = TypeVar("A", bound=Acquire)


class Verdict(Call):
    """Ends when a try is granted, or is not."""

    def start(self, now: float) -> None:
        pass


class Try(Acquire):
    """An acquire whose first request does not queue. If that is not granted, it does nothing until go_on.

    It keeps its nonce if the answer is missing, and later calls for its key stay behind it (SPEC.md 13.17).
    """

    trying = True
    verdict: Verdict
    _try: Request | None = None

    def start(self, now: float) -> None:
        self.verdict = Verdict(self.machine, None)
        super().start(now)

    def _sent(self, request: Request, now: float) -> None:
        if self.trying:
            self._try = request
            self._line.has_turn(self._place)
        else:
            super()._sent(request, now)

    def route(self, now: float) -> None:
        if self.trying:
            self.verdict.end(None)
        else:
            super().route(now)

    def go_on(self, now: float) -> None:
        self.trying = False
        if self._request and not self._unconfirmed:
            self._sent(self._request, now)
        elif not (self._request or self._second_try):
            self.route(now)

    def answered(self, request: Request, answer: wire.Answer, now: float) -> None:
        if request is not self._try or answer.op != b"T" or self.done or now >= self._deadline:
            super().answered(request, answer, now)
        elif request is self._request:
            self._request, self._lost = None, False
            self._fresh_nonce()
            self._new_round()
            self.route(now)
        elif request in self._asked:
            self._asked.remove(request)

    def _finish(self, error: Exception | None, now: float) -> None:
        super()._finish(error, now)
        self.verdict.end(None)


class AcquireAll(Script):
    """Acquires keys in the order that all clients use, all or none."""

    def __init__(
        self,
        machine: ScriptHost,
        keys: Iterable[bytes],
        wait_ms: int,
        lease_ms: int,
        share: int,
        value: bytes,
        on_lost: Callable[[], None],
    ) -> None:
        super().__init__(machine)
        self._keys, self._wait_ms, self._lease_ms = sorted(set(keys)), wait_ms, lease_ms
        self._share, self._value, self._on_lost = share, value, on_lost
        self._tries: list[Try] = []  # those that are not dealt with, the last key first
        self.key = self._keys[0]  # the one that it is at

    def _run(self) -> Steps:
        deadline, wait_ms = self._now + self._wait_ms / 1000, self._wait_ms
        self.waits_since = self._now
        if conn := self._connection_for_all():
            yield from self._try_all(conn)
        for key in self._keys[len(self.grants) :]:
            self.key = key
            if wait_ms > 0:
                wait_ms = max(wire.milliseconds(deadline - self._now), 0) or wire.NO_QUEUE
            call = self._acquire(Acquire, key, wait_ms, self._lost)
            if wait_ms != self._wait_ms:
                call.is_brief = True
            yield from self._hold(call)
        self._check(self._now)

    def _acquire(self, kind: type[A], key: bytes, wait_ms: int, on_lost: Callable[[], None] | None) -> A:
        call = kind(self.machine, key, wait_ms, self._lease_ms, True, None, on_lost, self._share, False, self._value)
        return call.serve(self)

    def _connection_for_all(self) -> Conn | None:
        machine, keys = self.machine, self._keys
        if len(keys) < 2 or any(key in machine.lines for key in keys):
            return None
        followed = {conn for key in keys if (conn := machine.released_on(key))}
        conn = next(iter(followed), None) or next((c for e, c in machine.pool.rotation() if not e.spare), None)
        if conn is None or len(followed) > 1 or len(conn.unanswered) + len(keys) > MAX_WAITING:
            return None
        if not (conn.resumes and needs_of(self._share, self._value) <= conn.profiles):
            return None
        if any(conn.last_acquire(key) for key in keys):  # of a call that was given up: it would delay the answer
            return None
        if not followed:
            machine.pool.pass_cursor(conn)
        return conn

    def _try_all(self, conn: Conn) -> Steps:
        """Ends with all keys, or with those up to the first one that it had to wait for."""
        tries = [self._acquire(Try, key, self._wait_ms, None) for key in self._keys]
        self._tries = tries[::-1]
        for call in tries:
            call.begin_on(conn)
            self.machine.begin(call, self._now)
        while self._tries:
            call = self._tries[-1]
            self.key = call.key
            if not (call.done or call.verdict.done):
                yield call.verdict
            if not call.grant:
                self._give_back(1, self._now)
                if call.error and not isinstance(call.error, NotGranted):
                    return  # an ordinary acquire tells whether the refusal lasts
                if not call.done:
                    call.go_on(self._now)
                if not call.done:
                    yield call
                if call.error:
                    raise call.error
            assert call.grant
            self.grants.append(call.grant)
            self._tries.pop()
            call.grant.on_lost = self._lost
            if not call.grant.held:
                self._check(self._now)

    def _give_back(self, keep: int, now: float) -> None:
        """Releases or cancels the tries, except for so many of the first."""
        count = len(self._tries) - keep
        later, self._tries = self._tries[:count], self._tries[count:]
        for call in reversed(later):
            call.give_up(StileError, "an earlier key was not granted", now)

    def _fail(self, error: Exception, now: float) -> None:
        if self._tries and self._current is self._tries[-1]:
            self._current = None
        self._give_back(0, now)
        super()._fail(error, now)

    def _lost(self) -> None:
        self._soon(self._check)
        self._on_lost()

    def _check(self, now: float) -> None:
        lost = None if self.done else next((grant for grant in self.grants if not grant.check(now)), None)
        if lost:
            self.key = lost.key
            error = LeaseLost(f"lock {wire.show(lost.key)} was lost before all keys were granted: {lost.why}")
            if self._current is None:
                raise error
            self._fail(error, now)
