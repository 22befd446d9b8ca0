"""Measures pairs of acquire and release with this client and with redis-py's Lock. Each caller has its own key.

    python speed.py 127.0.0.1:5625 127.0.0.1:6379

It prints one JSON object per line, for client/tables.py.
"""

import asyncio
import json
import statistics
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, AbstractContextManager

import redis
import redis.asyncio

import stile_lock as stile

SECONDS = 0.5

Spans = list[tuple[float, float]]  # the start and the end of each pair


def with_threads(callers: int, lock: Callable[[str], AbstractContextManager[object]]) -> Spans:
    spans: Spans = []
    ends: list[float] = []
    ready = threading.Barrier(callers, lambda: ends.append(time.perf_counter() + SECONDS), timeout=30)

    def call(key: str) -> None:
        with lock(key):
            pass  # the first pair connects
        ready.wait()
        while (start := time.perf_counter()) < ends[0]:
            with lock(key):
                pass
            spans.append((start, time.perf_counter()))

    with ThreadPoolExecutor(callers) as pool:
        list(pool.map(call, (f"speed/{i}" for i in range(callers))))
    return spans


async def with_tasks(callers: int, lock: Callable[[str], AbstractAsyncContextManager[object]]) -> Spans:
    spans: Spans = []
    ready = asyncio.Barrier(callers)

    async def call(key: str) -> None:
        async with lock(key):
            pass
        await ready.wait()
        end = time.perf_counter() + SECONDS
        while (start := time.perf_counter()) < end:
            async with lock(key):
                pass
            spans.append((start, time.perf_counter()))

    await asyncio.gather(*(call(f"speed/{i}") for i in range(callers)))
    return spans


def report(style: str, name: str, callers: int, spans: Spans) -> None:
    rate = len(spans) / (spans[-1][1] - min(spans)[0])
    median = statistics.median(end - start for start, end in spans) * 1000
    line = {"style": style, "with": name, "callers": callers, "pairs_per_s": rate, "median_ms": median}
    sys.stdout.write(json.dumps(line) + "\n")


def measure_threads(address: str, url: str) -> None:
    with stile.Client(address) as ours, redis.from_url(url) as theirs:
        for n in (1, 64):
            report("threads", "stile-lock", n, with_threads(n, lambda key: ours.lock(key, lease=30)))
            report("threads", "redis-py", n, with_threads(n, lambda key: theirs.lock(key, timeout=30)))


async def measure_tasks(address: str, url: str) -> None:
    async with stile.AsyncClient(address) as ours, redis.asyncio.from_url(url) as theirs:
        for n in (1, 64):
            report("asyncio", "stile-lock", n, await with_tasks(n, lambda key: ours.lock(key, lease=30)))
            report("asyncio", "redis-py", n, await with_tasks(n, lambda key: theirs.lock(key, timeout=30)))


if __name__ == "__main__":
    measure_threads(sys.argv[1], f"redis://{sys.argv[2]}")
    asyncio.run(measure_tasks(sys.argv[1], f"redis://{sys.argv[2]}"))
