"""SQLite, PostgreSQL and MariaDB for tests. The drivers have their default settings."""

from __future__ import annotations

import contextlib
import functools
import os
import shutil
import sqlite3
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psycopg
import pymysql
import pytest

DIALECTS = ["postgresql+psycopg", "sqlite", "mysql+pymysql"]

Connect = Callable[[], Any]


def find(program: str) -> str:
    path = [os.environ["PATH"], "/usr/sbin", *map(str, Path("/usr/lib/postgresql").glob("*/bin"))]
    if found := shutil.which(program, path=os.pathsep.join(path)):
        return found
    assert not os.environ.get("CI"), f"{program} is missing: run `make test-deps`"
    pytest.skip(f"{program} is missing: run `make test-deps`")


@contextlib.contextmanager
def database(init: str, serve: str, connect: Callable[[str], Any]) -> Iterator[Connect]:
    """Runs a server on a Unix socket in a temporary folder, for which {0} stands."""

    def start(command: str) -> subprocess.Popen[bytes]:
        program, *arguments = command.format(folder).split()
        return subprocess.Popen([find(program), *arguments], cwd=folder, user=user, env=os.environ | {"TMPDIR": folder})

    user = "nobody" if os.getuid() == 0 else None  # the servers refuse to run as root
    with tempfile.TemporaryDirectory(dir="/tmp") as folder, contextlib.ExitStack() as cleanup:
        if user:
            shutil.chown(folder, user)
        assert start(init).wait() == 0
        server = cleanup.enter_context(start(serve))
        cleanup.callback(server.terminate)
        while True:
            try:
                connect(folder).close()
                break
            except psycopg.OperationalError, pymysql.OperationalError:
                assert server.poll() is None
                time.sleep(0.05)
        yield functools.partial(connect, folder)


@contextlib.contextmanager
def serve(dialect: str) -> Iterator[Connect]:
    """Yields a function that opens a new connection to an empty database."""
    if dialect == "sqlite":
        with tempfile.TemporaryDirectory() as folder:
            yield functools.partial(sqlite3.connect, f"{folder}/db")
    elif dialect.startswith("postgresql"):
        init = "initdb -D {0}/data -U postgres -A trust -E UTF8 --no-locale --no-sync"
        command = "postgres -D {0}/data -k {0} -F --listen_addresses="
        with database(init, command, lambda folder: psycopg.connect(host=folder, user="postgres")) as connect:
            yield connect
    else:
        command = "mariadbd --no-defaults --datadir={0}/data --socket={0}/sock --skip-networking --skip-grant-tables"
        with database(
            "mkdir -p {0}/data/test",
            command,
            lambda folder: pymysql.connect(unix_socket=f"{folder}/sock", database="test"),
        ) as connect:
            yield connect
