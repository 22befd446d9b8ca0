"""A transaction of Django in which a lock has written, and what waits for its commit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from .._driver.driver import Driver
from .._driver.runtime import monotonic
from .._machine.commit import CommitLimit
from .._machine.grant import Grant
from .home import Home, home_of_caller
from .span import Span
from .statements import control
from .transaction import Django, Holders, Transaction

_UNCOMMITTED = "_stile_lock_uncommitted"  # the attribute of its connection


class Activity:
    """What the client's thread knows of the transaction. It must not keep the connection of a dead thread open."""

    has_loss = False

    def __init__(self) -> None:
        self.active_at = monotonic()
        self.homes: tuple[Home, ...] = ()

    def waits(self) -> list[Any]:
        return [each for home in self.homes for each in list(home.acquisitions) if each.is_waiting]


class Uncommitted(Django):
    def __init__(self, connection: Any, began: float) -> None:
        super().__init__(connection)
        # A fixture may have put an `atomic` of its own around those of the test. None of them ever commits.
        blocks = enumerate(connection.atomic_blocks, start=1)
        self._blocks_of_test = max((count for count, block in blocks if block._from_testcase), default=0)
        self.began = began
        self.home = home_of_caller(is_async=False)
        self.activity = Activity()
        self.holders = Holders()
        self.locks: dict[tuple[object, bytes], Any] = {}  # by driver or cluster, and key
        self.jobs: list[Any] = []  # of run_once, whose records wait for the commit
        self._jobs_before: dict[str, int] = {}  # for each savepoint
        self._limits: dict[Driver, CommitLimit] = {}

    @property
    def is_over(self) -> bool:
        return self.holders.is_over

    def is_open(self) -> bool:
        is_back_in_test = 0 < len(self.database.atomic_blocks) <= self._blocks_of_test
        return not is_back_in_test and super().is_open()

    def has_visible_end(self) -> bool:
        """In a TestCase, the program's outermost `atomic` stands for the transaction, and ends with its savepoint.

        Without a savepoint, as in Django's own delete(), that end calls no method of the connection.
        """
        if self._blocks_of_test == 0:
            return True
        own = len(self.database.atomic_blocks) - self._blocks_of_test
        return own > 0 and self.database.savepoint_ids[-own] is not None

    def executed(self, sql: object) -> None:
        kind, savepoint = control(sql)
        if kind == "savepoint" and self.jobs:
            self._jobs_before[savepoint] = len(self.jobs)
        elif kind == "back_to":
            self._undo_jobs(self._jobs_before.get(savepoint, 0))
        elif kind in ("commit", "rollback"):
            self.stop(committed=kind == "commit")

    def _undo_jobs(self, kept: int) -> None:
        while len(self.jobs) > kept:
            self.jobs.pop().discard()

    def lives_at(self, home: Home) -> None:
        """Lets the acquires of that home, and of the connection's thread, find this transaction."""
        self.activity.active_at = monotonic()
        for each in {home, self.home}.difference(self.activity.homes):
            self.activity.homes += (each,)
            each.transactions.add(self)

    def limit(self, driver: Driver, grants: Sequence[Grant], due: float | None) -> None:
        """Sets the time from which the locks may be lost. None lifts all limits."""
        if driver.inherited or self.is_over:
            return
        limit = self._limits.get(driver) or self._limits.setdefault(driver, CommitLimit(driver.machine, self.activity))
        if due is None:
            driver.post(lambda machine, now: limit.lift(grants))
        else:
            driver.post(lambda machine, now: limit.watch(grants, due, now))

    def forget(self) -> None:
        for home in self.activity.homes:
            home.transactions.discard(self)
        if vars(self.database).get(_UNCOMMITTED) is self:
            del vars(self.database)[_UNCOMMITTED]
        self.locks.clear()
        self.jobs.clear()
        for driver, limit in list(self._limits.items()):
            _end_limit(driver, limit)
        self._limits.clear()


def _end_limit(driver: Driver, limit: CommitLimit) -> None:
    if not driver.inherited:
        driver.post(lambda machine, now: limit.end())


def uncommitted_of(connection: Any) -> Uncommitted | None:
    transaction: Uncommitted | None = vars(connection).get(_UNCOMMITTED)
    return None if transaction is None or transaction.is_over else transaction


def begin_uncommitted(connection: Any, began: float) -> Uncommitted | None:
    """Call it in the connection's thread. Returns None if the transaction is a test's."""
    transaction = Uncommitted(connection, began)
    if not transaction.has_visible_end():
        return None
    transaction.holders = transaction.listen()
    transaction.holders.add(Span(), lambda: None, transaction.forget)
    vars(connection)[_UNCOMMITTED] = transaction
    return transaction


class Enclosing(Transaction):
    """That transaction, as the span of one lock for which the program has not called hold_until_commit."""

    is_implicit = True
    begins_by_itself = False

    def __init__(self, uncommitted: Uncommitted) -> None:
        super().__init__(uncommitted.database)
        self.uncommitted = uncommitted

    def is_open(self) -> bool:
        return not self.uncommitted.is_over

    def watch(self, check: Callable[[], None], ended: Callable[[], None]) -> None:
        self.uncommitted.holders.add(self, check, ended)
