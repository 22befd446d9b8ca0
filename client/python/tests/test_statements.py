"""What counts as a write, and as a change of existing rows."""

from __future__ import annotations

import contextlib
import random
import sqlite3

from stile_lock._frameworks.statements import changes_rows, control, is_write


def test_which_statements_count_as_writes() -> None:
    reads: list[object] = [
        "select 1",
        "SELECT * FROM account FOR UPDATE;\n",
        "/* UPDATE\n */ -- DELETE\r\n --it\n (SELECT 1) UNION (SELECT 2)",
        "WITH a AS (SELECT last_update FROM account FOR NO KEY UPDATE) SELECT replace(x, 'a', '') FROM a FOR\nUPDATE",
        "SELECT string_agg(\"into\", ';'), 'it''s; UPDATE' FROM account /* ; it's */",
        "EXPLAIN SELECT 1",
        "SET LOCAL lock_timeout = 5; SELECT tags[1] FROM account",
        'ROLLBACK TO SAVEPOINT "s1"',
    ]
    writes: list[object] = [
        "/* SELECT */ insert into account select 1",
        "WITH a AS (update account SET balance = 1 RETURNING 1) SELECT * FROM a",
        "EXPLAIN ANALYZE DELETE FROM account",
        "EXPLAIN ANALYZE EXECUTE deposit",
        "CALL deposit(7)",
        "SET LOCAL lock_timeout = 5; UPDATE account SET balance = 1",
        "SELECT * INTO archive FROM account",
        "/* /* */ SELECT */ UPDATE account SET balance = 1",
        "SELECT 1 -- so\r; UPDATE account SET balance = 1",
        "SELECT E'\\''; UPDATE account SET name = ''",
        "SELECT $$'$$; UPDATE account SET name = $$'$$",
        "SELECT 1 # it's\n; UPDATE account SET name = ''",
        "/*! UPDATE account SET balance = */ (SELECT 1)",
        "SET STATEMENT max_statement_time = 1 FOR UPDATE account SET balance = 1",
        "PRAGMA user_version = 2",
        "/*" * 100_000,
        "'' " * 100_000 + "x",
        b"UPDATE account SET balance = 1",
    ]
    assert list(filter(is_write, reads + writes)) == writes


def test_no_string_that_writes_in_sqlite_counts_as_a_read() -> None:
    rng = random.Random(1)
    parts = ["'", '"', "`", "[", "]", "--", "-- ", "/*", "*/", "\n", "\r", "\\", ";", " ", " x", "; SELECT 1 "]
    has_written = 0
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.executescript("CREATE TABLE t (n); INSERT INTO t VALUES (0)")
        for _ in range(20_000):
            before, after = ("".join(rng.choices(parts, k=rng.randrange(6))) for _ in range(2))
            sql = f"SELECT 1 {before};UPDATE t SET n = 1 {after}"
            changes = db.total_changes
            with contextlib.suppress(sqlite3.Error):
                db.executescript(sql)
            if db.total_changes > changes:
                has_written += 1
                assert is_write(sql), sql
    assert has_written > 1000


def test_which_statements_change_existing_rows() -> None:
    others = [
        "SELECT 'UPDATE' FROM t FOR UPDATE",
        "INSERT INTO t VALUES (1)",
        "CREATE TABLE u (t REFERENCES t ON DELETE)",
    ]
    changes = [
        "update t SET n = 1",
        "WITH a AS (DELETE FROM t) SELECT 1",
        "INSERT INTO t ON CONFLICT DO UPDATE SET n = 1",
    ]
    assert list(filter(changes_rows, others + changes)) == changes


def test_statements_that_control_a_transaction() -> None:
    assert control('SAVEPOINT "s1"') == ("savepoint", '"s1"')
    assert control('rollback to savepoint "s1";') == ("back_to", '"s1"')
    assert [control(sql)[0] for sql in ("COMMIT WORK", "ROLLBACK", "COMMIT PREPARED 'a'")] == [
        "commit",
        "rollback",
        None,
    ]
