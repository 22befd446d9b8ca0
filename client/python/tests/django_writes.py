"""A program for test_transactions.py: blocks inside `atomic` that don't call hold_until_commit.

Its arguments are the address of a server and the path of a database.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import threading
import time
import warnings
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from unittest import mock

import pytest
from asgiref.sync import ThreadSensitiveContext, async_to_sync, sync_to_async
from django import urls
from django.db import connection, connections, transaction
from django.http import HttpResponse
from django.test import AsyncClient, Client, TestCase
from django_bank import (
    WithBank,
    address,
    at_release,
    balance,
    block,
    is_held,
    locks,
    read,
    rival,
    routes,
    run_tests,
    write,
)

import stile_lock as stile

tasks = stile.AsyncClient(address, retry_for=60)


async def deposit(key: str = "a", work: Callable[[], object] = write) -> stile.AsyncLock:
    async with tasks.lock(key) as lock:
        await sync_to_async(work)()
    return lock


def is_soon_free(key: str = "a") -> bool:
    """A lock of AsyncClient is released in the background."""
    rival.acquire(key, wait=30).release()
    return True


def view(request: object) -> Any:
    block()
    return HttpResponse(str(is_held()))


@transaction.non_atomic_requests  # type: ignore[untyped-decorator]
async def asynchronous_view(request: object) -> Any:
    lock = await deposit(work=transaction.atomic(write))
    return HttpResponse(str(lock.held))


routes.urlpatterns = [urls.path("view", view), urls.path("asynchronous", asynchronous_view)]


class WithCommits(WithBank):
    def test_each_kind_of_block_lasts_until_the_commit(self) -> None:
        with transaction.atomic():
            transaction.on_commit(lambda: rival.acquire("a", wait=10).release())
            block()
            locks.locked("b")(write)()
            locks.lock("c")(write)()
            locks.run_if_free("d", write)
            with locks.acquire("e"), locks.lock_all(["f", "g"]):
                write()
            assert all(map(is_held, "abcdefg"))
        assert at_release == [5] * 7

    def test_what_is_released_at_once(self) -> None:
        assert not block().held, "there is no transaction"
        assert not block(transaction.atomic(write)).held
        with transaction.atomic():
            write()
            assert not block(read).held
            assert not block(functools.partial(write, using="other")).held
            assert not block(share=2).held
            assert not block(shared=True).held
            with locks.lock("a") as lock:
                write()
                lock.release()
            assert not is_held()
            block().release()
            assert not is_held()
            with pytest.raises(ZeroDivisionError):
                locks.run_once("a", 3600, lambda lock: (write(), 1 / 0))  # type: ignore[func-returns-value]
            assert not is_held()

    def test_savepoints_and_rollbacks(self) -> None:
        with pytest.raises(ZeroDivisionError), transaction.atomic():
            with transaction.atomic():
                block()
            with contextlib.suppress(LookupError), locks.lock("b"):
                write()
                raise LookupError
            with contextlib.suppress(LookupError), transaction.atomic():
                raise LookupError
            assert all(map(is_held, "ab"))
            raise ZeroDivisionError
        assert at_release == [0, 0]
        with transaction.atomic():
            block()
            connection.close()

    def test_only_the_databases_with_writes_count(self) -> None:
        with transaction.atomic(using="other"):
            with transaction.atomic():
                block(key="b")
                block()
                block(functools.partial(write, using="other"))
            assert (is_held("a"), is_held("b")) == (True, False)

    def test_the_same_key_again(self) -> None:
        with transaction.atomic():
            first = contextvars.copy_context().run(block)
            assert block().token == block(read).token == first.token
            with locks.lock_all(["a", "b"], wait=0):
                write()
            with locks.lock("a", wait=0) as lock:
                lock.hold_until_commit(connections["other"])
            locks.acquire("a", wait=0).release()
            assert all(map(is_held, "ab"))
            tries: list[object] = []
            thread = threading.Thread(target=lambda: tries.append(locks.try_lock("a")))
            thread.start()
            thread.join()
            assert tries == [None]
        assert at_release == [3, 3]

    def test_a_key_that_is_in_use_is_not_given_again(self) -> None:
        @locks.locked("a", skip_if_busy=True)
        def saves() -> bool:
            write()
            assert saves() is None, "as in a handler of post_save"
            return True

        @locks.locked("b", wait=30)
        def starts(previous: Future[None] | None) -> Future[None]:
            assert previous is None or previous.done()
            write()
            return pool.submit(time.sleep, 0.05)

        with ThreadPoolExecutor() as pool, transaction.atomic():
            assert saves()
            assert saves()
            starts(starts(starts(None))).result()
            with locks.lock_all(["c", "d"]):
                write()
            with locks.lock("c", wait=0), locks.lock("d", wait=0), pytest.raises(stile.NotGranted, match="in use"):
                locks.acquire_all(["c"], wait=0.02)
            assert all(map(is_held, "abcd"))
        assert at_release == [6] * 4

    def test_max_hold_counts_until_the_commit(self) -> None:
        with pytest.raises(stile.LeaseLost, match="max_hold"), transaction.atomic():
            assert block(max_hold=0.3).lost.wait(30)
        assert balance() == 0

    def test_a_block_that_has_told_of_its_loss_leaves_the_commit_to_the_program(self) -> None:
        with transaction.atomic():
            with pytest.raises(stile.LeaseLost), transaction.atomic(), locks.lock("a", max_hold=0.3) as lock:
                write()
                assert lock.lost.wait(30)
            block()
        assert balance() == 1

    def test_a_client_that_is_closed_before_the_commit(self) -> None:
        with transaction.atomic():
            with stile.Client(address, retry_for=60) as own, own.lock("a"):
                write()
            assert is_held()
        with transaction.atomic():
            with stile.Client(address, retry_for=60) as own, own.lock("a", lease=1.5):
                write()
            assert rival.try_lock("a") is None
            with pytest.raises(stile.NotGranted):
                rival.acquire("a", wait=1.7)
        assert balance() == 2

    def test_the_wrappers_of_the_program_stay_as_they_are(self) -> None:
        def passes(execute: Callable[..., object], *arguments: object) -> object:
            return execute(*arguments)

        with connection.execute_wrapper(passes), transaction.atomic():
            assert block().held
        assert connection.execute_wrappers == []

    def test_a_connection_without_autocommit(self) -> None:
        transaction.set_autocommit(False)
        try:
            assert not block(read).held
            for commit in (transaction.commit, lambda: connection.cursor().execute("COMMIT")):
                with locks.lock("a"):
                    write()
                    commit()
                    read()
                assert not is_held()
            for end in (transaction.commit, transaction.rollback):
                assert block().token == block(transaction.atomic(write)).token
                assert is_held()
                end()
                assert not is_held()
        finally:
            transaction.rollback()
            transaction.set_autocommit(True)
        assert at_release == [0, 1, 2, 4, 4]

    def test_a_write_after_a_read_in_one_string(self) -> None:
        with transaction.atomic():
            sql = "SELECT 1; UPDATE account SET balance = 1"
            with locks.lock("a"), contextlib.suppress(Exception):  # SQLite refuses what PostgreSQL runs
                connection.cursor().execute(sql)
            assert is_held()

    def test_a_write_in_another_context_of_the_thread(self) -> None:
        with transaction.atomic():
            assert block(lambda: contextvars.Context().run(write)).held

    def test_each_of_many_nested_blocks_counts(self) -> None:
        keys = [f"k{number}" for number in range(40)]
        with transaction.atomic():
            with contextlib.ExitStack() as blocks:
                held = [blocks.enter_context(locks.lock(key)) for key in keys]
                write()
            assert all(lock.held for lock in held)

    def test_a_lock_from_acquire_warns_once_for_each_place(self) -> None:
        def use(key: str, work: Callable[[], object]) -> None:
            lock = locks.acquire(key)
            work()
            lock.release()

        async def in_task() -> None:
            lock = await tasks.acquire("c")
            await sync_to_async(write)()
            await lock.release()

        with warnings.catch_warnings(record=True, action="always") as caught:
            use("a", write)
            use("a", transaction.atomic(write))
            with transaction.atomic():
                write()
                use("a", read)
                with locks.lock("a") as lock:
                    write()
                    lock.release()
                lock = locks.acquire("d")
                lock.hold_until_commit(connection)
                write()
                lock.release()
                assert caught == []
                use("a", write)
                assert not is_held()
                use("b", write)
                async_to_sync(in_task)()
        assert [(each.category, each.filename) for each in caught] == [(stile.LateCommitWarning, __file__)] * 2
        assert "lock 'a' was released before the commit" in str(caught[0].message)
        assert "`with` block" in str(caught[0].message)
        assert "lock 'c'" in str(caught[1].message)

    def test_atomic_requests(self) -> None:
        assert Client().get("/view").content == b"True"
        assert asyncio.run(AsyncClient().get("/view")).content == b"True"
        assert at_release == [1, 2]
        assert asyncio.run(AsyncClient().get("/asynchronous")).content == b"False"


class InTasks(WithBank):
    def tearDown(self) -> None:
        assert is_soon_free()

    def test_a_block_lasts_until_the_commit(self) -> None:
        assert not async_to_sync(deposit)().held
        with transaction.atomic():
            write()
            assert not async_to_sync(deposit)(work=read).held
            first = async_to_sync(deposit)()
            assert async_to_sync(deposit)().token == first.token
            with locks.lock("a", wait=30) as lock:
                assert lock.token == first.token, "another client would wait for its own commit"
            assert rival.try_lock("a") is None

    def test_the_tasks_of_one_transaction_take_turns(self) -> None:
        steps: list[int] = []

        async def alone(number: int, block: Any) -> None:
            async with block:
                steps.append(number)
                await sync_to_async(write)()
                await asyncio.sleep(0.01)
                steps.append(number)

        async def crowd() -> None:
            blocks = [tasks.lock("a") for _ in range(4)] + [tasks.lock_all(["a", key]) for key in "bbc"]
            await asyncio.wait_for(asyncio.gather(*map(alone, range(7), blocks, strict=True)), 30)

        with transaction.atomic():
            async_to_sync(crowd)()
            assert all(map(is_held, "abc"))
        assert balance() == 7
        assert steps[::2] == steps[1::2]
        assert [number for number in steps[::2] if number < 4] == [0, 1, 2, 3]
        assert all(map(is_soon_free, "abc"))

    def test_a_client_for_each_call(self) -> None:
        async def call() -> None:
            async with stile.AsyncClient(address, retry_for=60) as own, own.lock("a", wait=0):
                await sync_to_async(write)()

        with transaction.atomic():
            async_to_sync(call)()
            async_to_sync(call)()
        assert balance() == 2

    def test_a_task_that_begins_and_ends_the_transaction(self) -> None:
        async def request() -> None:
            atomic = transaction.atomic()
            async with ThreadSensitiveContext():
                await sync_to_async(atomic.__enter__)()
                first, second = await asyncio.wait_for(asyncio.gather(deposit(), deposit()), 30)
                assert first.held
                assert first.token == second.token
                await sync_to_async(atomic.__exit__)(None, None, None)

        asyncio.run(request())
        assert balance() == 2

    def test_work_that_a_block_only_starts_is_not_waited_for(self) -> None:
        has_written, may_end = threading.Event(), threading.Event()

        def work() -> None:
            with transaction.atomic():
                write()
                has_written.set()
                may_end.wait(30)

        async def start() -> None:
            async with tasks.lock("a") as lock:
                started = asyncio.create_task(sync_to_async(work)())
                await asyncio.to_thread(has_written.wait, 30)
            is_still_held = lock.held
            may_end.set()
            await started
            assert not is_still_held

        async_to_sync(start)()


class OncePerPeriod(WithBank):
    def tearDown(self) -> None:
        if record := rival.holder("a"):
            rival.release("a", record.token)

    def run_once(self, work: Callable[..., object] = write, period: float = 3600, **options: Any) -> str:
        return locks.run_once("a", period, work, wait=0, **options).status

    def test_the_record_waits_for_the_commit(self) -> None:
        with transaction.atomic():
            assert self.run_once(max_hold=60) == "ran"
            with contextlib.suppress(LookupError), transaction.atomic():
                raise LookupError
            assert self.run_once() == "skipped"
            with ThreadPoolExecutor() as pool:
                assert pool.submit(self.run_once).result() == "busy"
        assert rival.run_once("a", 3600, write, wait=0).status == "skipped"
        assert balance() == 1

    def test_a_rollback_leaves_no_record(self) -> None:
        with contextlib.suppress(LookupError), transaction.atomic():
            assert self.run_once() == "ran"
            raise LookupError
        assert not is_held()
        with transaction.atomic():
            with contextlib.suppress(LookupError), transaction.atomic():
                assert self.run_once() == "ran"
                raise LookupError
            assert not is_held()
            assert self.run_once() == "ran"
        assert (self.run_once(), balance()) == ("skipped", 1)

    def test_a_commit_that_postgresql_takes_for_a_rollback_leaves_no_record(self) -> None:
        real = connection.connection
        aborted = mock.Mock(info=mock.Mock(transaction_status=3), commit=real.rollback)
        try:
            with transaction.atomic():
                self.run_once()
                connection.connection = aborted
        finally:
            connection.connection = real
        assert (self.run_once(), balance()) == ("ran", 1)

    def test_a_job_that_wrote_nothing_there_keeps_its_record(self) -> None:
        with contextlib.suppress(LookupError), transaction.atomic():
            write()
            assert self.run_once(lambda lock: write(using="other")) == "ran"
            raise LookupError
        assert self.run_once() == "skipped"

    def test_the_lock_ends_with_the_period(self) -> None:
        with transaction.atomic():
            assert self.run_once(period=1) == "ran"
            assert is_soon_free()
            assert self.run_once() == "ran"
        assert (self.run_once(), balance()) == ("skipped", 2)

    def test_a_lost_lock_fails_the_commit(self) -> None:
        jobs: list[stile.Lock] = []
        with pytest.raises(stile.LeaseLost), transaction.atomic():
            self.run_once(lambda lock: (jobs.append(lock), write()))  # type: ignore[func-returns-value]
            locks.release("a", jobs[0].token)
        assert balance() == 0

    def test_a_task_with_a_client_that_is_closed_before_the_commit(self) -> None:
        async def call() -> str:
            async with stile.AsyncClient(address, retry_for=60) as own:
                result = await own.run_once("a", 3600, sync_to_async(write), wait=30)
            return result.status

        with contextlib.suppress(LookupError), transaction.atomic():
            assert async_to_sync(call)() == "ran"
            raise LookupError
        with transaction.atomic():
            assert async_to_sync(call)() == "ran"
        assert (self.run_once(), balance()) == ("skipped", 1)


class WithoutCommits(TestCase):  # type: ignore[misc]
    """pytest-django's fixture db uses a TestCase too."""

    def test_the_transaction_of_the_test_does_not_count(self) -> None:
        assert not block().held
        with transaction.atomic():
            with transaction.atomic(savepoint=False):
                block()
            assert is_held()
        assert not is_held()
        with contextlib.suppress(LookupError), transaction.atomic():
            block()
            raise LookupError
        assert not is_held()

    def test_an_atomic_without_a_savepoint_leaves_no_lock_behind(self) -> None:
        with transaction.atomic(savepoint=False):
            block()
            with transaction.atomic():
                block()
        assert not is_held()

    def test_a_job_is_recorded_when_its_atomic_ends(self) -> None:
        with contextlib.suppress(LookupError), transaction.atomic():
            assert locks.run_once("job", 3600, write)
            raise LookupError
        with transaction.atomic():
            assert locks.run_once("job", 3600, write)
        record = rival.holder("job")
        assert record
        assert record.value.startswith(b"once ")
        rival.release("job", record.token)

    def test_each_request_releases_its_lock(self) -> None:
        for _ in range(2):
            assert self.client.get("/view").content == b"True"
            assert not is_held()


run_tests(WithCommits, InTasks, OncePerPeriod, WithoutCommits)
with transaction.atomic():  # as in a fixture of pytest-django that prepares the data of several tests
    run_tests(WithoutCommits)
