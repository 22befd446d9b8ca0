"""The speed program of Python: this client, a lock on Valkey 9, redis-py's Lock, and PostgreSQL's advisory locks.

`make bench-peers` runs it. docs/internals/benchmarks.md describes its input and output.
"""

import asyncio
import functools
import importlib.metadata
import itertools
import multiprocessing
import os
import platform
import sys
import threading
import time
import urllib.parse
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from multiprocessing.connection import Connection
from typing import Any

import glide
import glide_sync
import psycopg
import redis
import redis.asyncio

import stile_lock as stile

LEASE = 30
PATIENCE_MS = 30_000  # by default, GLIDE gives up a command after 250 ms
HOLD = 20e-6  # of the hot key: in an empty block two holders would hardly meet
LONG_HOLD = 1e-3  # of the variant "hold"
NEW_KEYS = itertools.count()

FORK = multiprocessing.get_context("fork")
HOLDER = FORK.RawValue("i")  # the process that entered the hot key's block last

Blocks = Callable[[str], AbstractContextManager[object]]
AsyncBlocks = Callable[[str], AbstractAsyncContextManager[object]]
Command = list[glide.TEncodable]


class AdvisoryLock:
    def __init__(self, cursor: psycopg.Cursor, key: str) -> None:
        self.cursor, self.key = cursor, key

    def __enter__(self) -> None:
        self.cursor.execute("select pg_advisory_lock(hashtext(%s))", [self.key], prepare=True)

    def __exit__(self, *_: object) -> None:
        self.cursor.execute("select pg_advisory_unlock(hashtext(%s))", [self.key], prepare=True)


class ValkeyLock:
    """The fastest correct lock on Valkey 9: SET with NX and PX, and DELIFEQ."""

    def __init__(self, send: Callable[[Command], object], key: str) -> None:
        self.send = send
        self.acquire, self.release = valkey_commands(key)

    def __enter__(self) -> None:
        check(self.send(self.acquire))

    def __exit__(self, *_: object) -> None:
        check(self.send(self.release))


class AsyncValkeyLock:
    def __init__(self, send: Callable[[Command], Awaitable[object]], key: str) -> None:
        self.send = send
        self.acquire, self.release = valkey_commands(key)

    async def __aenter__(self) -> None:
        check(await self.send(self.acquire))

    async def __aexit__(self, *_: object) -> None:
        check(await self.send(self.release))


def valkey_commands(key: str) -> tuple[Command, Command]:
    value = os.urandom(16).hex()
    return ["SET", key, value, "NX", "PX", str(LEASE * 1000)], ["DELIFEQ", key, value]


def check(succeeded: object) -> None:
    if not succeeded:
        raise RuntimeError("another program holds the key")


def glide_options(address: str) -> dict[str, Any]:
    url = urllib.parse.urlsplit(address if "://" in address else f"redis://{address}")
    return {
        "addresses": [glide.NodeAddress(str(url.hostname), url.port or 0)],
        "use_tls": url.scheme == "rediss",
        "credentials": url.password and glide.ServerCredentials(url.password, url.username),
        "request_timeout": PATIENCE_MS,
    }


@functools.cache
def valkey_blocks(address: str, callers: int) -> Blocks:
    """redis-py lets a lone caller read its own answers. GLIDE pipelines the commands of many callers."""
    if callers == 1:
        host, port = address.rsplit(":", 1)
        direct = redis.Redis(host, int(port), single_connection_client=True)
        execute: Callable[..., object] = direct.execute_command
        return functools.partial(ValkeyLock, lambda command: execute(*command))
    options = glide_sync.GlideClientConfiguration(**glide_options(address))
    return functools.partial(ValkeyLock, glide_sync.GlideClient.create(options).custom_command)


glide_clients: dict[str, glide.GlideClient] = {}
direct_clients: dict[str, redis.asyncio.Redis] = {}


async def async_valkey_blocks(address: str, callers: int) -> AsyncBlocks:
    """Chooses the library as valkey_blocks does."""
    if callers == 1:
        host, port = address.rsplit(":", 1)
        if address not in direct_clients:
            direct_clients[address] = redis.asyncio.Redis(host=host, port=int(port), single_connection_client=True)
        execute: Callable[..., Awaitable[object]] = direct_clients[address].execute_command
        return functools.partial(AsyncValkeyLock, lambda command: execute(*command))
    if address not in glide_clients:
        options = glide.GlideClientConfiguration(**glide_options(address))
        glide_clients[address] = await glide.GlideClient.create(options)
    return functools.partial(AsyncValkeyLock, glide_clients[address].custom_command)


@functools.cache
def blocks(library: str, address: str) -> Blocks:
    if library == "redis":
        theirs = redis.from_url(f"redis://{address}")
        return lambda key: theirs.lock(key, timeout=LEASE)
    if library == "postgres":
        cursor = psycopg.connect(f"postgres://postgres@{address}/postgres?sslmode=disable", autocommit=True).cursor()
        return lambda key: AdvisoryLock(cursor, key)
    ours = stile.Client(address, fast_release=library == "stile-fast")
    return lambda key: ours.lock(key, lease=LEASE)


@functools.cache
def async_blocks(library: str, address: str) -> AsyncBlocks:
    if library == "redis":
        theirs = redis.asyncio.from_url(f"redis://{address}")
        return lambda key: theirs.lock(key, timeout=LEASE)
    ours = stile.AsyncClient(address, fast_release=library == "stile-fast")
    return lambda key: ours.lock(key, lease=LEASE)


def keys_of(caller: int, variant: str) -> Iterator[str]:
    if variant == "new-key":
        return map("speed/new/{}".format, NEW_KEYS)
    return itertools.repeat(f"speed/{caller}")


def with_threads(lock: Blocks, variant: str, callers: int, seconds: float) -> float:
    starts: list[float] = []
    ready = threading.Barrier(callers, lambda: starts.append(time.monotonic()), timeout=30)

    def call(caller: int) -> int:
        keys = keys_of(caller, variant)
        ready.wait()
        count, end = 0, starts[0] + seconds
        while count == 0 or time.monotonic() < end:
            with lock(next(keys)):
                count += 1
                if variant == "hold":
                    time.sleep(LONG_HOLD)
        return count

    with ThreadPoolExecutor(callers) as pool:
        return sum(pool.map(call, range(callers))) / (time.monotonic() - starts[0])


async def with_tasks(library: str, address: str, variant: str, callers: int, seconds: float) -> float:
    lock = await async_valkey_blocks(address, callers) if library == "valkey" else async_blocks(library, address)
    start = time.monotonic()

    async def call(caller: int) -> int:
        keys = keys_of(caller, variant)
        count, end = 0, start + seconds
        while count == 0 or time.monotonic() < end:
            async with lock(next(keys)):
                count += 1
                if variant == "hold":
                    await asyncio.sleep(LONG_HOLD)
        return count

    return sum(await asyncio.gather(*map(call, range(callers)))) / (time.monotonic() - start)


def contend(library: str, address: str, end: float) -> tuple[int, float]:
    """Returns the number of grants of the hot key, and the longest wait."""
    lock, me = blocks(library, address), os.getpid()
    count, worst = 0, 0.0
    while (asked := time.monotonic()) < end or count == 0:
        with lock("speed/hot"):
            HOLDER.value, granted = me, time.monotonic()
            while time.monotonic() < granted + HOLD:
                pass
            if HOLDER.value != me:
                sys.exit("two callers held the key at the same time")
        count, worst = count + 1, max(worst, granted - asked)
    return count, worst


# The callers of the hot key stand for several machines, so each is a process. They stay connected between turns.
contenders: list[Connection] = []


def serve_contender(pipe: Connection) -> None:
    for parents in contenders:
        parents.close()  # so that the pipes end with the parent
    while True:
        try:
            turn = pipe.recv()
        except EOFError:
            return
        pipe.send(contend(*turn))


def with_processes(library: str, address: str, callers: int, seconds: float) -> tuple[float, float]:
    while len(contenders) < callers:
        ours, theirs = FORK.Pipe()
        contenders.append(ours)
        FORK.Process(target=serve_contender, args=[theirs], daemon=True).start()
        theirs.close()
    start = time.monotonic()
    for pipe in contenders[:callers]:
        pipe.send((library, address, start + seconds))
    counts, waits = zip(*(pipe.recv() for pipe in contenders[:callers]), strict=True)
    return sum(counts) / (time.monotonic() - start), max(waits)


def answer(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def main() -> None:
    libraries = f"redis-py {redis.__version__}, GLIDE {importlib.metadata.version('valkey-glide')}"
    answer(f"Python {platform.python_version()}, {libraries}, psycopg {psycopg.__version__}")
    with asyncio.Runner() as loop:
        for line in sys.stdin:
            full_style, library, address, count, ms = line.split()
            style, _, variant = full_style.partition("/")
            callers, seconds, worst = int(count), int(ms) / 1000, 0.0
            if style == "hot":
                rate, worst = with_processes(library, address, callers, seconds)
            elif style == "tasks":
                rate = loop.run(with_tasks(library, address, variant, callers, seconds))
            elif library == "valkey":
                rate = with_threads(valkey_blocks(address, callers), variant, callers, seconds)
            else:
                rate = with_threads(blocks(library, address), variant, callers, seconds)
            answer(f"{rate} {worst * 1000}")
        for client in direct_clients.values():
            loop.run(client.aclose())


if __name__ == "__main__":
    main()
