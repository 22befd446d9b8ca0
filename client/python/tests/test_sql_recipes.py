"""The recipes that write to a database, with SQLite, PostgreSQL and MariaDB and their drivers' default settings."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import psycopg
import pytest
import sqlalchemy
from databases import DIALECTS, Connect, serve
from recipes import WorkFailed, execute, recipe
from test_direct import until
from test_hosts import run

import stile_lock as stile
from stile_lock.testing import Server

# The table doc refuses the body "invalid".
TABLES = """
DROP TABLE IF EXISTS doc
CREATE TABLE doc (id INT PRIMARY KEY, body TEXT CHECK (body <> 'invalid'), fence BIGINT NOT NULL, writes BIGINT)
INSERT INTO doc VALUES (7, 'old', 0, 0)
DROP TABLE IF EXISTS credentials
CREATE TABLE credentials (user_id TEXT, access TEXT, refresh TEXT, expires BIGINT)
INSERT INTO credentials VALUES ('alice', 'access-1', 'refresh-1', 0)
"""


@pytest.fixture(scope="module", params=DIALECTS)
def dialect(request: pytest.FixtureRequest) -> Any:
    return request.param


@pytest.fixture(scope="module")
def server(dialect: str) -> Iterator[Connect]:
    with serve(dialect) as connect:
        yield connect


@pytest.fixture
def connect(server: Connect) -> Connect:
    with contextlib.closing(server()) as db:
        for statement in TABLES.strip().splitlines():
            db.cursor().execute(statement)
        db.commit()
    return server


@pytest.fixture
def locks(node: Server) -> Iterator[stile.Client]:
    with stile.Client(node.addresses, retry_for=60) as client:
        yield client


def committed(connect: Connect, query: str) -> Any:
    with contextlib.closing(connect()) as db:
        cursor = db.cursor()
        cursor.execute(query)
        return cursor.fetchall()[0][0]


# A row that stays locked would block the next holder for good.
@pytest.mark.timeout(30)
def test_a_fenced_update_leaves_the_row_to_the_next_holder(
    node: Server, locks: stile.Client, connect: Connect, dialect: str
) -> None:
    def read(db: sqlalchemy.Connection, id: int) -> Any:
        return db.exec_driver_sql(f"SELECT body FROM doc WHERE id = {id}").scalar_one()

    def update(edit: Any) -> None:
        # Each holder has connections of its own, which outlive the block.
        engine = sqlalchemy.create_engine(f"{dialect}://", creator=connect)
        cleanup.callback(engine.dispose)
        execute(recipe("client/python/README.md", "fence.update"), locks=locks, engine=engine, read=read, edit=edit)

    def hang(body: str) -> str:
        node.break_lock("doc/7")
        with ThreadPoolExecutor() as pool:
            pool.submit(update, lambda body: body + " next").result()
        return "stale"

    with contextlib.ExitStack() as cleanup:
        with pytest.raises(WorkFailed):
            update(mock.Mock(side_effect=WorkFailed))
        with pytest.raises(sqlalchemy.exc.DBAPIError, match=r"(?i)constraint"):
            update(lambda body: "invalid")
        with pytest.raises(stile.fence.StaleToken):
            update(hang)
        update(lambda body: body + " last")
        assert committed(connect, "SELECT body FROM doc") == "old next last"
    assert not node.is_held("doc/7")


@pytest.mark.parametrize("dialect", ["postgresql+psycopg"], indirect=True)
def test_a_transaction_commits_before_the_release_after_an_earlier_query(node: Server, connect: Connect) -> None:
    def on_event(event: stile.Event) -> None:
        if event.kind == "hold":
            at_release.append(committed(connect, "SELECT body FROM doc"))

    def write(body: str) -> None:
        db.execute("UPDATE doc SET body = %s", [body])
        if body == "half":
            raise WorkFailed

    at_release: list[str] = []
    opening, _, block = recipe("docs/fencing.md", "db.transaction()").partition("with locks.lock")
    block = "with locks.lock" + block.replace("...", "work()")
    with contextlib.closing(connect()) as default:
        dsn = default.info.dsn
    db = execute(opening, psycopg=psycopg, dsn=dsn)["db"]
    with db, stile.Client(node.addresses, retry_for=60, on_event=on_event) as locks:
        db.execute("SELECT id FROM doc")
        with pytest.raises(WorkFailed):
            execute(block, locks=locks, db=db, work=functools.partial(write, "half"))
        execute(block, locks=locks, db=db, work=functools.partial(write, "new"))
        assert at_release == ["old", "new"]


class Provider:
    """Notes each refresh token that it gets, and answers with the next one."""

    def __init__(self) -> None:
        self.sent: list[str] = []

    def __call__(self, refresh: str) -> dict[str, object]:
        self.sent.append(refresh)
        return {"access_token": "access-2", "refresh_token": "refresh-2", "expires_in": 3600}


def replica(locks: stile.Client, connect: Connect, dialect: str, provider: Any) -> Any:
    """Runs access_token of the guide. As a reader would, it replaces only the connection and the placeholders."""
    code = recipe("docs/oauth-refresh.md", "# replica.py").partition("with stile_lock.Client")[0]
    code = code.replace('sqlite3.connect("oauth.db", timeout=60)', "connect()")
    names = execute(code if dialect == "sqlite" else code.replace("?", "%s"), connect=connect)
    names["call_provider"] = provider
    return names["access_token"](locks, "alice")


def test_replicas_that_wait_together_refresh_once(locks: stile.Client, connect: Connect, dialect: str) -> None:
    def all_wait() -> bool:
        holder = locks.holder("oauth/alice")
        return holder is not None and holder.waiting == 3

    provider = Provider()
    with ThreadPoolExecutor(3) as pool, locks.lock("oauth/alice"):
        replicas = [pool.submit(replica, locks, connect, dialect, provider) for _ in range(3)]
        until(lambda: all_wait() or any(one.done() for one in replicas))
    assert [one.result() for one in replicas] == ["access-2"] * 3
    assert provider.sent == ["refresh-1"]


def test_a_refresh_on_bad_days(node: Server, locks: stile.Client, connect: Connect, dialect: str) -> None:
    def lose_the_lock(refresh: str) -> dict[str, object]:
        node.break_lock("oauth/alice")
        return provider(refresh)

    provider = Provider()
    with stile.Client("127.0.0.1:1") as unreachable, pytest.raises(stile.NoConnection):
        replica(unreachable, connect, dialect, provider)
    with pytest.raises(WorkFailed):
        replica(locks, connect, dialect, mock.Mock(side_effect=WorkFailed))
    assert not node.is_held("oauth/alice")
    with pytest.raises(stile.LeaseLost):
        replica(locks, connect, dialect, lose_the_lock)
    assert committed(connect, "SELECT refresh FROM credentials") == "refresh-2"
    assert replica(locks, connect, dialect, provider) == "access-2"
    assert provider.sent == ["refresh-1"]


# Django can be set up only once in a process.
DJANGO = """
import sys, django, django.conf, pytest, stile_lock as stile
from django.db import IntegrityError, connection, models, transaction
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()

class Account(models.Model):
    balance = models.PositiveIntegerField()
    class Meta:
        app_label = "bank"

class Receipt(models.Model):
    account = models.ForeignKey(Account, models.CASCADE)
    class Meta:
        app_label = "bank"
    def save(self, **options):
        holder = locks.holder("account/7")
        assert holder, "the lock has ended before the transaction"
        if self.account.balance == 87:
            locks.release("account/7", holder.token)
        super().save(**options)

with connection.schema_editor() as schema:
    schema.create_model(Account)
    schema.create_model(Receipt)
Account.objects.create(id=7, balance=100)

RECIPE

with stile.Client("127.0.0.1:1") as locks, pytest.raises(stile.NoConnection):
    withdraw(7, 1)
with stile.Client(sys.argv[1], retry_for=60) as locks:
    with pytest.raises(IntegrityError):
        withdraw(7, 500)
    with pytest.raises(stile.LeaseLost):
        withdraw(7, 13)
    withdraw(7, 10)
    assert locks.holder("account/7") is None
assert (Account.objects.get().balance, Receipt.objects.count()) == (90, 1)
"""


def test_a_withdrawal_with_django_on_bad_days(stile_node: str) -> None:
    run(DJANGO.replace("RECIPE", recipe("client/python/README.md", "@transaction.atomic")), stile_node)
