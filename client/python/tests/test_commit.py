"""How long locks wait for the commit of a transaction, in virtual time."""

from __future__ import annotations

import math
import random
from dataclasses import dataclass

import pytest
from world import Server, World

import stile_lock as stile
from stile_lock._machine.commit import MAX_LOOKS, CommitLimit
from stile_lock._machine.grant import Grant


@dataclass
class Wait:
    key: bytes
    since: float
    has_limit: bool = False
    failure: stile.StileError | None = None

    def fail(self, kind: type[stile.StileError], text: str) -> None:
        self.failure = kind(text)


class Transaction:
    """Holds keys until its commit. It is busy unless a test says otherwise, and so is no other holder."""

    has_loss = False

    def __init__(self, *keys: str) -> None:
        self.world = World("s1:1")
        self.server = self.world.servers["s1:1"]
        self.server.on["W"] = self._who
        self.wanted: set[str] = set()
        self.held_for = 100.0
        self.active_at = math.inf
        self.wait: Wait | None = None
        calls = [self.world.acquire(key, renews=True) for key in keys]
        self.world.run(1)
        self.grants: list[Grant] = [call.grant for call in calls if call.grant]
        assert len(self.grants) == len(keys)
        self.limit = CommitLimit(self.world.machine, self)
        self.limit.watch(self.grants, self.world.now + 60, self.world.now)

    def _who(self, server: Server, fields: list[str]) -> str:
        return f"W {fields[1]} 7 30 1 held={self.held_for} waiting={int(fields[1] in self.wanted)}"

    def waits(self) -> list[Wait]:
        return [self.wait] if self.wait and not self.wait.failure else []

    def waits_for(self, key: str, has_limit: bool = False) -> Wait:
        self.wait = Wait(key.encode(), self.world.now, has_limit)
        return self.wait

    def held_after(self, seconds: float) -> list[bool]:
        self.world.run(seconds)
        return [grant.held for grant in self.grants]

    def looks(self) -> int:
        return sum(line.startswith("W") for line in self.server.received)


def test_only_a_rival_ends_the_hold_and_only_after_a_minute() -> None:
    transaction = Transaction("a", "b")
    transaction.wanted = {"a"}
    assert transaction.held_after(59.5) == [True, True]
    assert transaction.looks() == 0
    transaction.wanted = set()
    assert transaction.held_after(600) == [True, True]
    wait = transaction.waits_for("z", has_limit=True)
    transaction.wanted = {"b"}
    assert transaction.held_after(1.1) == [True, False]
    assert "another caller waited" in transaction.grants[1].why
    assert transaction.has_loss
    assert isinstance(wait.failure, stile.LeaseLost)
    assert not any(line.startswith("R") for line in transaction.server.received), "a commit may have begun"


def test_an_idle_transaction_loses_its_locks_with_one_warning() -> None:
    transaction = Transaction("a", "b", "c")
    transaction.limit.watch(transaction.grants[2:], math.inf, transaction.world.now)  # a block uses it
    transaction.active_at = transaction.world.now + 100
    assert transaction.held_after(159.5) == [True] * 3
    assert transaction.held_after(1.5) == [False, False, True]
    assert "no statement" in transaction.grants[0].why
    assert len([line for line in transaction.world.logs if "no longer renewed" in line]) == 1


@pytest.mark.parametrize("how", ["lift", "end"])
def test_a_limit_that_is_gone_asks_and_ends_nothing(how: str) -> None:
    transaction = Transaction("a")
    transaction.wanted, transaction.active_at = {"a"}, 0
    if how == "lift":
        transaction.limit.lift(transaction.grants)
    else:
        transaction.limit.end()
    assert transaction.held_after(200) == [True]
    assert transaction.looks() == 0


@pytest.mark.parametrize(("answer", "is_held"), [("E W KEY forbidden", False), ("E W KEY unknown-op", False)])
def test_servers_that_never_tell_of_waiters_end_the_hold(answer: str, is_held: bool) -> None:
    transaction = Transaction("a")
    transaction.server.on["W"] = answer
    assert transaction.held_after(61.5) == [is_held]


def test_an_outage_is_no_rival() -> None:
    transaction = Transaction("a")
    transaction.world.run(70)
    transaction.server.goes_down()
    transaction.world.run(12)
    transaction.server.up = True
    assert transaction.held_after(60) == [True]


def test_many_keys_are_asked_about_in_turn() -> None:
    transaction = Transaction(*(f"k{number}" for number in range(3 * MAX_LOOKS)))
    transaction.world.run(65.5)
    assert transaction.looks() == 6 * MAX_LOOKS
    transaction.wanted = {f"k{3 * MAX_LOOKS - 1}"}
    assert transaction.held_after(3).count(False) == 1


@pytest.mark.parametrize(
    ("awaited", "has_limit", "wanted", "held_for", "fails"),
    [
        ("b", False, "c", 100, True),
        ("b", True, "c", 100, False),
        ("b", False, "", 100, False),
        ("b", False, "a", 100, False),
        ("d", False, "ac", 100, False),
        ("b", False, "c", 2, False),
    ],
)
def test_which_wait_is_taken_for_a_deadlock(
    awaited: str, has_limit: bool, wanted: str, held_for: float, fails: bool
) -> None:
    transaction = Transaction("a", "c")
    transaction.wanted, transaction.held_for = set(wanted), held_for
    wait = transaction.waits_for(awaited, has_limit)
    transaction.world.run(4.9)
    assert wait.failure is None
    assert transaction.held_after(1.2 if fails else 50) == [True, True]
    assert (wait.failure is not None) == fails


@pytest.mark.parametrize("seed", range(20))
def test_every_cycle_has_a_wait_that_fails_and_one_that_does_not(seed: int) -> None:
    rng = random.Random(seed)
    keys = rng.sample("abcdefghijkl", rng.choice([4, 6, 8]))
    cycle, others = keys[::2], keys[1::2]
    waits = []
    for key, other, awaited in zip(cycle, others, [*cycle[1:], cycle[0]], strict=True):
        transaction = Transaction(key, other)
        transaction.wanted = {key}
        waits.append(transaction.waits_for(awaited))
        transaction.world.run(10)
    assert {wait.failure is None for wait in waits} == {True, False}
