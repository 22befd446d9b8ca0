"""A program for test_transactions.py: when a lock stops waiting for a commit. test_commit.py has the times."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from django.db import connection, transaction
from django_bank import WithBank, address, at_release, balance, block, locks, read, rival, run_tests, write

import stile_lock as stile
from stile_lock._machine import commit

commit.LOOK_EVERY = 0.02
commit.DEADLOCK_AFTER = 0.1


def commit_within(seconds: float) -> contextlib.AbstractContextManager[object]:
    """Shortens the 60 s for which a lock waits for the commit, for the blocks that end meanwhile."""
    return mock.patch("stile_lock._postponed.COMMIT_WITHIN", seconds)


def idle_for(seconds: float) -> contextlib.AbstractContextManager[object]:
    return mock.patch.object(commit, "COMMIT_WITHIN", seconds)


@contextlib.contextmanager
def rival_waits(key: str = "a", then: str | None = None) -> Iterator[None]:
    """The rival holds another key meanwhile, if one is given. Put it around the transaction, which it waits for."""

    def wait() -> None:
        while rival.holder(key) is None:
            time.sleep(0.005)
        rival.acquire(key, wait=60).release()
        if held:
            held.release()

    held = rival.acquire(then) if then else None
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(wait)
        yield
    waiting.result()


class Limits(WithBank):
    def test_a_long_transaction_without_a_rival_commits(self) -> None:
        with commit_within(0.01), transaction.atomic():
            assert not block().lost.wait(0.3)
        assert balance() == 1

    def test_a_rival_fails_the_next_acquire_and_the_commit(self) -> None:
        ways_out = r"lock 'a' was lost: .* 60 s later, when another caller waited.*hold_until_commit.*release\(\)"
        with rival_waits(), commit_within(0.05), pytest.raises(stile.LeaseLost, match=ways_out), transaction.atomic():
            assert block().lost.wait(30)
            with pytest.raises(stile.LeaseLost, match=ways_out):
                locks.acquire("b")
            with pytest.raises(stile.LeaseLost, match=ways_out):
                locks.acquire_all(["b", "c"])
        assert balance() == 0

    def test_a_rival_fails_an_acquire_that_waits(self) -> None:
        with rival_waits(then="b"), commit_within(0.3), pytest.raises(stile.LeaseLost), transaction.atomic():
            block()
            locks.acquire("b", wait=30)

    def test_statements_and_acquires_keep_a_transaction_from_being_idle(self) -> None:
        with pytest.raises(stile.LeaseLost, match="no statement"), commit_within(0.01), transaction.atomic():
            lock = block()
            assert lock._spans
            activity = lock._spans[0].uncommitted.activity  # type: ignore[attr-defined]
            for act in (read, lambda: locks.acquire("b").release()):
                before = activity.active_at
                act()
                assert activity.active_at > before
            with idle_for(0.05):
                assert lock.lost.wait(30)

    def test_a_later_block_suspends_the_limit_and_a_read_does_not_renew_it(self) -> None:
        with rival_waits(), pytest.raises(stile.LeaseLost, match="still open"), transaction.atomic():
            with commit_within(1):
                first = block()
            with locks.lock("a", wait=0):
                assert not first.lost.wait(1.2), "the limit has passed, but the block still runs"
                read()
            assert first.lost.wait(30), "a renewed limit would last 60 s"
        assert balance() == 0

    def test_a_later_write_renews_the_limit(self) -> None:
        with rival_waits(), transaction.atomic():
            with commit_within(1):
                first = block()
            block()
            assert not first.lost.wait(1.2)
        assert balance() == 2
        with rival_waits(), pytest.raises(stile.LeaseLost, match="still open"), transaction.atomic():
            first = block()
            with commit_within(0.05):
                block()
            assert first.lost.wait(30), "the renewed limit ends too"
        assert balance() == 2

    def test_hold_until_commit_has_no_limit(self) -> None:
        with transaction.atomic():
            block(key="b")
            with commit_within(0), idle_for(0):
                for key in "ba":
                    with locks.lock(key, wait=0) as lock:
                        lock.hold_until_commit(connection)
                        write()
                    block(key=key)
                assert not lock.lost.wait(0.2)
        assert at_release == [5, 5]

    def test_a_wait_out_of_key_order_ends_a_deadlock(self) -> None:
        for acquire in (lambda: locks.acquire("a"), lambda: locks.acquire_all(["0", "a"])):
            both_keys = "deadlock: .*'a'.*'b'"
            with rival_waits("b", then="a"), pytest.raises(stile.NotGranted, match=both_keys), transaction.atomic():
                block(key="b")
                acquire()
        assert balance() == 0

    def test_a_wait_of_the_caller_is_kept(self) -> None:
        with rival_waits("b", then="a"), transaction.atomic():
            block(key="b")
            with pytest.raises(stile.NotGranted) as raised:
                locks.acquire("a", wait=0.5)
            assert "deadlock" not in str(raised.value)
        assert balance() == 1

    def test_a_commit_waits_for_one_slow_release(self) -> None:
        waits = []

        def never_confirms(lock: object, attempt: object, within: float) -> bool:
            waits.append(within)
            time.sleep(0.06)
            return False

        with contextlib.ExitStack() as patches, stile.Client(address, retry_for=60) as own, transaction.atomic():
            for key in "abc":
                with own.lock_all([key, key * 2]):  # a set takes no shortcut past the client's thread
                    write()
            patches.enter_context(mock.patch("stile_lock._frameworks.transaction._SLOW_RELEASE", 0.05))
            patches.enter_context(mock.patch("stile_lock._client.Hold._wait_for", never_confirms))
        assert waits == [1]
        rival.acquire_all(list("abc"), wait=30).release()

    def test_an_exceeded_quota_names_the_transaction(self) -> None:
        refusal = mock.patch("stile_lock._driver.loan.Acquiring.result", side_effect=stile.OverQuota("over-quota"))
        with refusal, pytest.raises(stile.OverQuota, match=r"^over-quota$"):
            locks.acquire("c")
        with transaction.atomic():
            block()
            block(key="b")
            with refusal, pytest.raises(stile.OverQuota, match=r"transaction holds 2 keys.*smaller batches.*max-held"):
                locks.acquire("d")


run_tests(Limits)
