"""A program for test_transactions.py. Its arguments are the address of a server and the path of a database."""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
import sys
import unittest
from typing import Any

import django
import pytest
from django.conf import settings
from django.db import connection, connections, transaction
from django.test import RequestFactory, TestCase
from django.utils.decorators import method_decorator
from django.views import View
from django.views.decorators.csrf import csrf_exempt

import stile_lock as stile

address, path = sys.argv[1:]
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": path}})
django.setup()
at_release: list[int] = []


def balance() -> int:
    with contextlib.closing(sqlite3.connect(path)) as db:
        return int(db.execute("SELECT balance FROM account").fetchone()[0])


def hook(event: stile.Event) -> None:
    if event.kind == "hold":
        at_release.append(balance())


locks = stile.Client(address, retry_for=60, on_event=hook)


def add(key: str = "a") -> stile.Lock:
    with locks.lock(key, wait=10) as lock:
        lock.hold_until_commit(connection)
        connection.cursor().execute("UPDATE account SET balance = balance + 1")
    return lock


assert not add().held, "in autocommit mode there is nothing to wait for"

with transaction.atomic():
    transaction.on_commit(lambda: locks.acquire("a", wait=10).release())
    with transaction.atomic():
        first = add()
    with contextlib.suppress(ZeroDivisionError), transaction.atomic():
        second = add("b")
        raise ZeroDivisionError
    assert first.held
    assert second.held
assert at_release == [1, 2, 2, 2], at_release

with contextlib.suppress(ZeroDivisionError), transaction.atomic():
    with contextlib.suppress(ZeroDivisionError), transaction.atomic():
        first = add()
        raise ZeroDivisionError
    assert add().token == first.token, "a retry after a savepoint was rolled back"
    assert locks.run_if_free("a", lambda lock: None)
    raise ZeroDivisionError
assert not first.held

with locks.lock("a") as lock:
    lock.hold_until_commit(connection)
    assert not locks.run_if_free("a", lambda lock: None), "in autocommit mode there is no transaction"

with contextlib.suppress(ZeroDivisionError), transaction.atomic():
    lock = add()
    raise ZeroDivisionError
assert not lock.held

with transaction.atomic():
    lock = add()
    connection.close()
    assert not lock.held

with pytest.raises(stile.LeaseLost), transaction.atomic():
    transaction.on_commit(lambda: sys.exit("it has committed"))
    lock = add()
    lock._driver.post(lambda machine, now: lock._grant.end("in this test"))
    assert lock.lost.wait(30)
assert balance() == 2

transaction.set_autocommit(False)
lock = add("b")
assert lock.held
transaction.commit()
assert not lock.held
transaction.set_autocommit(True)
assert balance() == 3
assert "commit" not in vars(connections["default"]), "the connection is as it was"

with pytest.MonkeyPatch.context() as patch, locks.lock("b") as lock:
    patch.delattr(connections["default"], "atomic_blocks")
    with pytest.raises(RuntimeError, match="this version of Django, whose DatabaseWrapper lacks atomic_blocks"):
        lock.hold_until_commit(connection)


class Tests(TestCase):  # type: ignore[misc]
    def test_the_transaction_of_the_test_does_not_count(self) -> None:
        assert not add("b").held
        with transaction.atomic():
            with transaction.atomic():
                lock = add("b")
            assert lock.held
        assert not lock.held

    def test_a_view_under_method_decorator(self) -> None:
        def post(self: object, request: object, pk: int) -> object:
            return locks.current_lock().key

        order = locks.locked("order/{pk}")
        for method in (
            method_decorator(order)(post),
            method_decorator([order, csrf_exempt])(post),
            method_decorator(order)(method_decorator(csrf_exempt)(post)),
            method_decorator(order)(transaction.atomic(post)),
        ):
            assert post_to(view_with(method)) == "order/7"
        whole_view = method_decorator(locks.locked("{request.method}/{kwargs[pk]}"), name="dispatch")
        assert post_to(whole_view(view_with(post))) == "POST/7"
        with pytest.raises(ValueError, match="names none of the parameters: request, pk"):
            post_to(view_with(method_decorator(locks.locked("order/{id}"))(post)))
        with pytest.raises(ValueError, match="without spaces"):
            method_decorator(locks.locked("order {pk}"))(post)

    def test_an_asynchronous_view_under_method_decorator(self) -> None:
        async def post(self: object, request: object, pk: int) -> object:
            return tasks.current_lock().key

        async def is_free(self: object, request: object, pk: int) -> bool:
            return bool(await tasks.run_if_free("door", lambda lock: asyncio.sleep(0)))

        tasks = stile.AsyncClient(address, retry_for=60)
        order = tasks.locked("order/{pk}")
        assert asyncio.run(post_to(view_with(method_decorator(order)(post)))) == "order/7"
        assert not asyncio.run(post_to(view_with(method_decorator(tasks.lock("door"))(is_free))))
        with pytest.raises(TypeError, match="use AsyncClient"):
            post_to(method_decorator(locks.locked("door"), name="dispatch")(view_with(post)))
        asyncio.run(tasks.close())


def view_with(post: object) -> type:
    return type("Order", (View,), {"post": post})


def post_to(view: Any) -> Any:
    return view.as_view()(RequestFactory().post("/"), pk=7)


assert unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromTestCase(Tests)).wasSuccessful()
