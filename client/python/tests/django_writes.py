"""A program for test_transactions.py: blocks inside `atomic` that don't call hold_until_commit.

Its arguments are the address of a server and the path of a database.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import math
import sqlite3
import sys
import threading
import time
import types
import unittest
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from unittest import mock

import django
import pytest
from asgiref.sync import sync_to_async
from django import urls
from django.conf import settings
from django.db import connection, connections, transaction
from django.http import HttpResponse
from django.test import AsyncClient, Client, TestCase

import stile_lock as stile

address, path = sys.argv[1:]
ENGINE = "django.db.backends.sqlite3"
routes: Any = types.ModuleType("routes")
settings.configure(
    DATABASES={
        "default": {"ENGINE": ENGINE, "NAME": path, "ATOMIC_REQUESTS": True},
        "other": {"ENGINE": ENGINE, "NAME": f"{path}-other"},
    },
    ROOT_URLCONF=routes,
    ALLOWED_HOSTS=["testserver"],
)
django.setup()
connections["other"].cursor().execute("CREATE TABLE account (balance INT)")
at_release: list[int] = []


def balance() -> int:
    with contextlib.closing(sqlite3.connect(path)) as db:
        return int(db.execute("SELECT balance FROM account").fetchone()[0])


def hook(event: stile.Event) -> None:
    if event.kind == "hold":
        at_release.append(balance())


locks = stile.Client(address, retry_for=60, on_event=hook)
rival = stile.Client(address, retry_for=60)


def is_held(key: str = "a") -> bool:
    """Waits for a release that is on its way."""
    locks.holder(key)
    return rival.holder(key) is not None


def limit_of(lock: stile.Lock) -> float:
    """The question makes the client's thread catch up. test_max_hold.py lets the limit pass in virtual time."""
    locks.holder(lock.key)
    return lock._grant._hold_until


def commit_within(seconds: float) -> contextlib.AbstractContextManager[object]:
    """Shortens the 60 s for which a lock waits for the commit, for the blocks that end meanwhile."""
    return mock.patch("stile_lock._handle.COMMIT_WITHIN", seconds)


def write(*_: object, using: str = "default") -> None:
    connections[using].cursor().execute("UPDATE account SET balance = balance + 1")


def read() -> None:
    with transaction.atomic():
        connection.cursor().execute("SELECT balance FROM account")


def block(work: Callable[[], object] = write, key: str = "a", **options: Any) -> stile.Lock:
    with locks.lock(key, wait=0, **options) as lock:
        work()
    return lock


def view(request: object) -> Any:
    block()
    return HttpResponse(str(is_held()))


@transaction.non_atomic_requests  # type: ignore[untyped-decorator]
async def asynchronous_view(request: object) -> Any:
    async with stile.AsyncClient(address, retry_for=60) as tasks:
        async with tasks.lock("a", wait=10) as lock:
            await sync_to_async(transaction.atomic(write))()
        return HttpResponse(str(lock.held))


routes.urlpatterns = [urls.path("view", view), urls.path("asynchronous", asynchronous_view)]


class WithCommits(unittest.TestCase):
    def setUp(self) -> None:
        connection.cursor().execute("UPDATE account SET balance = 0")
        at_release.clear()

    def tearDown(self) -> None:
        assert not is_held()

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

    def test_a_late_commit_fails(self) -> None:
        ways_out = r"lock 'a' was lost: .* 60 s later.*hold_until_commit.*release\(\)"
        with commit_within(0.05), pytest.raises(stile.LeaseLost, match=ways_out), transaction.atomic():
            assert block().lost.wait(30)
        assert balance() == 0

    def test_max_hold_counts_until_the_commit(self) -> None:
        with pytest.raises(stile.LeaseLost, match="max_hold"), transaction.atomic():
            assert block(max_hold=0.3).lost.wait(30)
        assert balance() == 0

    def test_a_later_block_suspends_the_limit_and_a_read_does_not_renew_it(self) -> None:
        with pytest.raises(stile.LeaseLost, match="still open"), transaction.atomic():
            with commit_within(1):
                first = block()
            with locks.lock("a", wait=0):
                assert not first.lost.wait(1.2), "the limit has passed, but the block still runs"
                read()
            assert first.lost.wait(30), "a renewed limit would last 60 s"
        assert balance() == 0

    def test_a_later_write_renews_the_limit(self) -> None:
        with transaction.atomic():
            with commit_within(1):
                first = block()
            block()
            assert not first.lost.wait(1.2)
        assert balance() == 2
        with pytest.raises(stile.LeaseLost, match="still open"), transaction.atomic():
            first = block()
            with commit_within(0.05):
                block()
            assert first.lost.wait(30), "the renewed limit ends too"
        assert balance() == 2

    def test_hold_until_commit_has_no_limit(self) -> None:
        with transaction.atomic():
            block(key="b")
            for key in "ab":
                with locks.lock(key, wait=0) as lock:
                    lock.hold_until_commit(connection)
                    write()
                block(key=key)
                assert limit_of(lock) == math.inf
        assert at_release == [5, 5]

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
        with pytest.raises(stile.LeaseLost), transaction.atomic():
            with stile.Client(address, retry_for=60) as own, own.lock("b", lease=0.5):
                write()
            rival.acquire("b", wait=30).release()
        assert balance() == 1

    def test_a_wrapper_of_the_program_is_removed_as_usual(self) -> None:
        def passes(execute: Callable[..., object], *arguments: object) -> object:
            return execute(*arguments)

        connection.execute_wrappers.clear()
        with connection.execute_wrapper(passes), transaction.atomic():
            assert block().held
        assert passes not in connection.execute_wrappers

    def test_atomic_requests(self) -> None:
        assert Client().get("/view").content == b"True"
        assert asyncio.run(AsyncClient().get("/view")).content == b"True"
        assert at_release == [1, 2]
        assert asyncio.run(AsyncClient().get("/asynchronous")).content == b"False"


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

    def test_each_request_releases_its_lock(self) -> None:
        for _ in range(2):
            assert self.client.get("/view").content == b"True"
            assert not is_held()


suite = unittest.TestSuite(map(unittest.defaultTestLoader.loadTestsFromTestCase, (WithCommits, WithoutCommits)))
assert unittest.TextTestRunner().run(suite).wasSuccessful()
with transaction.atomic():  # as in a fixture of pytest-django that prepares the data of several tests
    assert (
        unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromTestCase(WithoutCommits)).wasSuccessful()
    )
