"""The testee of the client for threads: testee.py, with each blocking call in a thread.

The main thread takes an acquire or a release whenever it is free, because only there can a signal cancel it.
"""

import asyncio
import concurrent.futures
import contextlib
import os
import queue
import signal
import threading
from collections.abc import AsyncIterator, Callable
from typing import Any

import stile_lock as stile
import testee

PID = os.getpid()
jobs: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()  # for the main thread
ended = threading.Event()


class Threaded:
    """Gives a Client, Lock or LockSet the methods of its twin for asyncio."""

    in_main: asyncio.Task[Any] | None = None

    def __init__(self, real: Any) -> None:
        self.real = real

    def __getattr__(self, name: str) -> Any:
        found = getattr(self.real, name)
        if not callable(found) or name == "detach":
            return found
        main = name in ("acquire", "acquire_all", "release")
        return lambda *args, **options: call(lambda: found(*args, **options), main)

    async def watch(self, key: str) -> AsyncIterator[stile.Holder | None]:
        holders = self.real.watch(key)
        while (holder := await call(lambda: next(holders, False))) is not False:
            yield holder

    async def run_once(self, key: str, period: float | str, work: Any, **options: Any) -> Any:
        return await call(lambda: self.real.run_once(key, period, lambda lock: asyncio.run(work(lock)), **options))


async def call(work: Callable[[], Any], main: bool = False) -> Any:
    if os.getpid() != PID:  # a child has only the thread that forked
        return work()
    future: concurrent.futures.Future[Any] = concurrent.futures.Future()

    def job() -> None:
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    if main := main and not Threaded.in_main:
        Threaded.in_main = asyncio.current_task()
        jobs.put(job)
    else:
        threading.Thread(target=job, daemon=True).start()
    try:
        result = await asyncio.wrap_future(future)
    finally:
        if main:
            Threaded.in_main = None
    return Threaded(result) if isinstance(result, (stile.Lock, stile.LockSet)) else result


class Testee(testee.Testee):
    name = "stile-python-threads"

    def dial(self, *args: Any, **options: Any) -> Any:
        return Threaded(stile.Client(*args, **options))

    async def carry_out(self, request: dict[str, Any]) -> dict[str, object]:
        if request["do"] != "cancel":
            return await super().carry_out(request)
        task = self.calls[request["call"]]
        if task is Threaded.in_main:
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)
        elif not task.done():
            return {"unsupported": "only a call in the main thread can be interrupted"}
        return {"ok": True}

    async def block(self, request: dict[str, Any], wait: float | None, lease: float | None) -> dict[str, object]:
        number, loop = request["id"], asyncio.get_running_loop()
        leave: concurrent.futures.Future[dict[str, Any]] = concurrent.futures.Future()
        self.blocks[number] = loop.create_future()
        self.blocks[number].add_done_callback(lambda done: leave.set_result(done.result()))
        client: Any = self.client

        def stay() -> Any:
            try:
                with testee.block_of(client.real, request, wait, lease) as lock:
                    loop.call_soon_threadsafe(self.entered, number, lock)
                    request.update(leave.result())
                    if request.get("fail"):
                        raise testee.JobFailed
            finally:
                if request.get("exit"):
                    os._exit(0)
            return request.get("again") and client.real.acquire(request["key"], wait=0, lease=30, renew=False)

        lock = await call(stay)
        return self.acquired(request["id"], lock) if lock else {"ok": True}

    def entered(self, number: int, lock: Any) -> None:
        self.watchers.add(asyncio.create_task(self.watch(number, lock.lost)))
        super().entered(number, lock)

    async def watch(self, number: int, lost: Any) -> None:
        await call(lost.wait)
        self.say(event="lost", lock=number)


def interrupt(*_: object) -> None:
    raise asyncio.CancelledError


def serve() -> None:
    try:
        asyncio.new_event_loop().run_until_complete(Testee().run())
    finally:
        ended.set()
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)


if __name__ == "__main__":
    signal.signal(signal.SIGUSR1, interrupt)
    threading.Thread(target=serve, daemon=True).start()
    while not ended.is_set():
        with contextlib.suppress(asyncio.CancelledError):  # it came after its call
            jobs.get()()
