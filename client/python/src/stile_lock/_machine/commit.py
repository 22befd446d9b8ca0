"""How long locks wait for a commit that the program has not asked them to wait for.

Neither the database nor the server can see a deadlock that involves a key and a transaction. So a transaction fails if
it keeps a rival waiting for too long, or if it does nothing. Any other transaction may last as long as it likes.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from typing import Protocol

from .._errors import LeaseLost, NoActive, NoConnection, NotGranted, StileError
from . import wire
from .grant import Grant
from .query import Look
from .script import ScriptHost
from .timers import NEVER, Timer

COMMIT_WITHIN = 60.0  # so long after its block, a lock may keep a rival waiting, or wait for an idle transaction
DEADLOCK_AFTER = 5.0  # so long, a transaction that keeps a rival waiting may itself wait out of key order
LOOK_EVERY = 1.0
MAX_LOOKS = 200  # for so many of its keys, a transaction asks at a time whether they have waiters

_LATE = f"its block has written in a transaction that was still open {COMMIT_WITHIN:g} s later"
_WAYS_OUT = (
    "To hold the lock until the commit without a limit, call lock.hold_until_commit(connection) in the block. "
    "To free the key earlier, move the transaction into the block, or call lock.release() if the writes need no lock"
)
WANTED = f"{_LATE}, when another caller waited for the key, perhaps in a deadlock. {_WAYS_OUT}"
IDLE = f"{_LATE}, and had sent no statement and taken no lock for that long. {_WAYS_OUT}"


class Wait(Protocol):
    """An acquire of the transaction that is under way. It may belong to another client."""

    since: float
    has_limit: bool

    @property
    def key(self) -> bytes: ...
    def fail(self, kind: type[StileError], text: str) -> None: ...


class Activity(Protocol):
    """What the transaction's thread and the machine tell each other."""

    active_at: float
    has_loss: bool

    def waits(self) -> Sequence[Wait]: ...


class CommitLimit:
    """Watches the locks of one client that wait for the commit of one transaction."""

    def __init__(self, machine: ScriptHost, activity: Activity) -> None:
        self._machine, self._activity = machine, activity
        self._due: dict[Grant, float] = {}  # NEVER while a block uses the lock
        self._unasked: list[Grant] = []
        self._looks: dict[bytes, Look] = {}
        self._timer: Timer | None = None

    def watch(self, grants: Iterable[Grant], due: float, now: float) -> None:
        for grant in grants:
            self._due[grant] = due
            grant.awaits_commit = due < NEVER
            grant.on_doom = grant.on_doom | {self._doom}
            if not (grant.held or grant.released):
                self._doom(grant)
        if self._timer is None:
            self._look_later(now)

    def lift(self, grants: Iterable[Grant]) -> None:
        for grant in grants:
            self._due.pop(grant, None)
            grant.awaits_commit = False
            grant.on_doom = grant.on_doom - {self._doom}

    def end(self) -> None:
        """The transaction has ended."""
        for grant in self._due:
            grant.on_doom = grant.on_doom - {self._doom}
        self._due.clear()
        self._unasked.clear()
        self._machine.timers.cancel(self._timer)

    def _doom(self, grant: Grant) -> None:
        """The commit would fail, so the transaction need not wait for further keys."""
        self._activity.has_loss = True
        for wait in self._activity.waits():
            wait.fail(LeaseLost, f"lock {wire.show(grant.key)} of this transaction was lost: {grant.why}")

    def _look_later(self, now: float) -> None:
        self._timer = self._machine.timers.at(now + LOOK_EVERY, self._look)

    def _look(self, now: float) -> None:
        self._due = {grant: due for grant, due in self._due.items() if grant.held}
        if not self._due:
            self._timer = None
            return
        self._look_later(now)
        if now >= self._activity.active_at + COMMIT_WITHIN:
            self._lose([grant for grant, due in self._due.items() if due <= now], IDLE)
        if not self._looks:
            self._ask(now)

    def _long_waits(self, now: float) -> list[Wait]:
        return [wait for wait in self._activity.waits() if not wait.has_limit and now >= wait.since + DEADLOCK_AFTER]

    def _ask(self, now: float) -> None:
        """Every cycle of waits has one whose transaction holds a later key, for which the next one waits."""
        awaited = sorted({wait.key for wait in self._long_waits(now)})[:MAX_LOOKS]
        if not self._unasked:
            later = (grant for grant in self._due if awaited and grant.key > awaited[0])
            overdue = (grant for grant, due in self._due.items() if due <= now)
            self._unasked = list(dict.fromkeys([*later, *overdue]))
        asked = [grant for grant in self._unasked[:MAX_LOOKS] if grant.held]
        del self._unasked[:MAX_LOOKS]
        if not asked:
            return
        keys = [*(grant.key for grant in asked), *awaited]
        self._looks = {key: Look(self._machine, key) for key in keys}
        unanswered = list(self._looks)

        def answered() -> None:
            unanswered.pop()
            if not unanswered:
                self._machine.timers.at(0.0, lambda now: self._judge(asked, now))

        for look in self._looks.values():
            look.notify = answered
            self._machine.begin(look, now)

    def _judge(self, asked: list[Grant], now: float) -> None:
        looks, self._looks = self._looks, {}
        wanted = [grant for grant in asked if grant in self._due and _is_wanted(looks[grant.key])]
        self._lose([grant for grant in wanted if self._due[grant] <= now], WANTED)
        last = max((grant.key for grant in wanted if grant.held), default=b"")
        for wait in self._long_waits(now):
            if wait.key < last and _stands_still(looks.get(wait.key)):
                wait.fail(NotGranted, _deadlock(wait.key, last))

    def _lose(self, grants: list[Grant], why: str) -> None:
        """The locks are not released, because a commit may have begun."""
        held = [grant for grant in grants if grant.held]
        if held:
            others = f" and {len(held) - 1} more" if len(held) > 1 else ""
            self._machine.log(logging.WARNING, "lock %s is no longer renewed: %s", wire.show(held[0].key) + others, why)
        for grant in held:
            grant.end(why)


def _is_wanted(look: Look) -> bool:
    """Nobody waits during an outage. If the servers never tell, a deadlock must end all the same."""
    if look.error:
        return not isinstance(look.error, (NoConnection, NoActive))
    return look.holder is not None and look.holder.waiting != 0


def _stands_still(look: Look | None) -> bool:
    """A key that passes from holder to holder is only busy."""
    held_for = look.holder.held_for if look and look.holder else None
    return held_for is not None and held_for >= DEADLOCK_AFTER


def _deadlock(awaited: bytes, held: bytes) -> str:
    return (
        f"probably a deadlock: this transaction waits for {wire.show(awaited)}, and holds {wire.show(held)} until its "
        "commit, for which another caller waits. Try the transaction again. To avoid this, lock the keys sorted "
        "as strings, or all at once with lock_all. A call with a wait has no such limit"
    )
