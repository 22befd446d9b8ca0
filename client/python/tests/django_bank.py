"""The project of django_writes.py and django_limits.py, whose arguments are the address of a server and a database."""

from __future__ import annotations

import contextlib
import sqlite3
import sys
import types
import unittest
from collections.abc import Callable
from typing import Any

import django
from django.conf import settings
from django.db import connection, connections, transaction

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


def write(*_: object, using: str = "default") -> None:
    connections[using].cursor().execute("UPDATE account SET balance = balance + 1")


def read() -> None:
    with transaction.atomic():
        connection.cursor().execute("SELECT balance FROM account")


def block(work: Callable[[], object] = write, key: str = "a", **options: Any) -> stile.Lock:
    with locks.lock(key, wait=0, **options) as lock:
        work()
    return lock


class WithBank(unittest.TestCase):
    def setUp(self) -> None:
        connection.cursor().execute("UPDATE account SET balance = 0")
        at_release.clear()

    def tearDown(self) -> None:
        assert not is_held()


def run_tests(*classes: type[unittest.TestCase]) -> None:
    suite = unittest.TestSuite(map(unittest.defaultTestLoader.loadTestsFromTestCase, classes))
    assert unittest.TextTestRunner().run(suite).wasSuccessful()
