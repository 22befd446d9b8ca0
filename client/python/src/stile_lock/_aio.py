"""The client for asyncio. Its connections and renewals are in a thread, so a blocked event loop loses no lock."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import threading
from collections.abc import Awaitable, Callable
from types import TracebackType
from typing import Any, Self, TypeVar, cast

from ._acquire import Acquire
from ._base import (
    ONCE_WAIT,
    RELEASE_WAIT,
    BaseClient,
    BaseLock,
    LeadPauses,
    Period,
    Seconds,
    lease_to_ms,
    log_term,
    stalled,
    to_key,
    to_ms,
    to_share,
    wait_to_ms,
)
from ._call import Call, Pause
from ._driver import Driver
from ._errors import Closed, NotGranted, StileError
from ._held import Grant, Keep
from ._loss import Loss
from ._runtime import monotonic

log = logging.getLogger("stile_lock")

F = TypeVar("F", bound=Callable[..., Awaitable[Any]])


async def run(work: Callable[[AsyncLock], object], lock: AsyncLock) -> None:
    """Also accepts a plain function: its work is done when it returns, and must not count as failed."""
    if inspect.isawaitable(result := work(lock)):
        await result


class Waiter:
    """Lets a task wait for the end of a call."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._ended: asyncio.Future[bool] = self._loop.create_future()

    def notify(self) -> None:
        self._loop.call_soon_threadsafe(self._end)

    def _end(self, in_time: bool = True) -> None:
        if not self._ended.done():
            self._ended.set_result(in_time)

    async def wait(self, within: float | None = None) -> bool:
        if within is None:
            return await self._ended
        timer = self._loop.call_later(within, self._end, False)
        try:
            return await self._ended
        finally:
            timer.cancel()


async def perform(driver: Driver, call: Call, within: float | None = None) -> None:
    """Starts a call, waits for its end, and raises its error."""
    waiter = Waiter()
    call.notify = waiter.notify
    try:
        driver.post(lambda machine, now: machine.begin(call, now))
        if not await waiter.wait(within):
            raise stalled(within or 0)
    except BaseException:  # or a cancellation
        driver.post(lambda machine, now: call.give_up(Closed, "the caller gave up", now))
        raise
    if call.error:
        raise call.error


class AsyncLock(BaseLock):
    """A lock that this program holds. In `async with lock:` the block is cancelled when the lock is lost."""

    def __init__(self, client: BaseClient, driver: Driver, grant: Grant, key: str | bytes, loss: Loss) -> None:
        super().__init__(client, driver, grant, key)
        self._loss = loss

    @property
    def lost(self) -> asyncio.Event:
        """An event that is set when the lock is lost."""
        if self._driver.inherited:
            self._loss.lost = True
        return self._loss.event()

    async def keep(self, lease: Seconds | None = None) -> None:
        """Renews the lease now. A new duration also applies to later renewals (SPEC.md 13.11).

        Raises LeaseLost, NotHeld after a release, Unsupported, Refused or Closed.
        """
        await self._keep(lease_to_ms(lease), self._grant.begin)

    async def _keep(self, ms: int, begin: Callable[[Keep, float], None]) -> None:
        waiter = Waiter()
        keep = self._begin_keep(ms, begin, waiter.notify)
        await waiter.wait()
        if keep.error:
            raise keep.error

    async def _leave(self, lease: float) -> None:
        """Sets a final lease and gives up the handle. The key stays held even if the program exits."""
        try:
            await self._keep(to_ms(lease, "lease"), self._grant.leave)
        finally:
            self._released = True

    async def release(self) -> None:
        """Releases the lock and waits for the server to confirm. A second call does nothing (SPEC.md 13.12).

        If the caller stops waiting, the release continues in the background for up to 5 seconds.

        Raises LeaseLost if the lock was already lost; also Undelivered, Refused or Closed.
        """
        await self._release(None)

    async def _release(self, within: float | None) -> None:
        if self._released:
            return
        waiter = Waiter()
        delivery = self._begin_release(waiter.notify)
        if not await waiter.wait(within):
            log.warning("no server has confirmed the release of %r yet; retrying in the background", self.key)
        elif delivery.error:
            raise delivery.error

    async def __aenter__(self) -> Self:
        self._enter()
        if not self._loss.enter():  # a leader is notified while it still holds the lock
            self._release_later()
            raise self._lost_error()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        may_await = not isinstance(error, GeneratorExit) or self._loss.may_await()
        only_ours = self._loss.leave()
        if error is None:
            await self._release(RELEASE_WAIT)
            return
        if not may_await:
            if not self._released:
                self._released = True
                self._release_later()
            return
        try:
            await self._release(RELEASE_WAIT)
        except StileError as lost:
            if not only_ours:
                log.warning("release failed after the block raised an error: %s", lost)
        if only_ours and isinstance(error, asyncio.CancelledError):
            raise self._lost_error() from error


class AsyncBlock(contextlib.AsyncContextDecorator):
    """The context manager and decorator that AsyncClient.lock returns."""

    def __init__(self, acquire: Callable[[], Awaitable[AsyncLock]]) -> None:
        self._acquire = acquire
        self._in_use = threading.Lock()
        self._lock: AsyncLock | None = None

    def _recreate_cm(self) -> AsyncBlock:
        return AsyncBlock(self._acquire)

    def __call__(self, func: F) -> F:
        if not inspect.iscoroutinefunction(func):
            raise TypeError(f"{func.__name__} is not a coroutine function: use Client, or `async with` inside of it")
        return cast(F, super().__call__(func))

    async def __aenter__(self) -> AsyncLock:
        if not self._in_use.acquire(False):
            raise RuntimeError("another block is using this result of lock(): call lock() for each block")
        try:
            self._lock = await self._acquire()
            return await self._lock.__aenter__()
        except BaseException:
            self._in_use.release()
            raise

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        lock, self._lock = self._lock, None
        if lock:
            self._in_use.release()
            await lock.__aexit__(kind, error, traceback)


class AsyncClient(BaseClient):
    """A client for asyncio and uvloop. Create one per program; event loops may share it.

    After a fork the child opens its own connections, and locks stay with the parent. Create a new client after a VM
    was restored from a snapshot (SPEC.md 9.8).
    """

    def lock(
        self,
        key: str | bytes,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
    ) -> AsyncBlock:
        """For `async with`, or as a decorator: acquires the lock, renews it while the block runs, and releases it.

            async with locks.lock("orders/42", wait=5) as lock:
                await store.write(order, fence=lock.token)

        The arguments are those of acquire. Entering raises what acquire raises. When the lock is lost, the block is
        cancelled, and LeaseLost raised.
        """
        return AsyncBlock(lambda: self.acquire(key, wait=wait, lease=lease, share=share, shared=shared))

    async def acquire(
        self,
        key: str | bytes,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        renew: bool = True,
        share: int = 1,
        shared: bool = False,
    ) -> AsyncLock:
        """Waits for the lock and returns it. See Client.acquire for the arguments and errors.

        Cancelling the task ends the wait and leaves no lock behind.
        """
        return await self._acquire(key, wait, lease, renew, to_share(share, shared))

    async def _acquire(
        self,
        key: str | bytes,
        wait: Seconds | None,
        lease: Seconds | None,
        renew: bool,
        share: int,
        leads: bool = False,
    ) -> AsyncLock:
        data, wait_ms, lease_ms = to_key(key), wait_to_ms(wait), lease_to_ms(lease)
        driver, loss = self._drive(), Loss()
        call = Acquire(driver.machine, data, wait_ms, lease_ms, renew, None, loss.notify, share, leads)
        await perform(driver, call, self._backstop(wait_ms))
        assert call.grant
        return AsyncLock(self, driver, call.grant, key, loss)

    async def _pause(self, seconds: float) -> None:
        """Returns after that time, or when the client is closed."""
        with contextlib.suppress(Closed):
            driver = self._drive()
            await perform(driver, Pause(driver.machine, seconds, None))

    async def try_lock(
        self, key: str | bytes, *, lease: Seconds | None = None, share: int = 1, shared: bool = False
    ) -> AsyncLock | None:
        """Returns the lock, or None if it is taken. Release it, or use it in a block.

        Raises the errors of acquire, and NotGranted if a connected server did not answer within 200 ms.
        """
        try:
            return await self.acquire(key, wait=0, lease=lease, share=share, shared=shared)
        except NotGranted as error:
            if error.unserved:
                raise
            return None

    async def lead(
        self,
        key: str | bytes,
        work: Callable[[AsyncLock], Awaitable[object]],
        *,
        lease: Seconds | None = None,
        share: int = 1,
    ) -> None:
        """Runs work(lock) whenever this client is the leader, until the task is cancelled or the client is closed.

        See Client.lead. Where that sets lock.lost, this also cancels work.
        """
        permits, pauses = to_share(share, False), LeadPauses()
        while not self._closed:
            began = None
            try:
                async with await self._acquire(key, None, lease, True, permits, leads=True) as lock:
                    began = monotonic()
                    if not self._closed:
                        await run(work, lock)
            except Exception as error:
                if not (self._closed and isinstance(error, StileError)):
                    log_term(key, began, error)
            if self._closed:
                return
            await self._pause(pauses.after(began))

    async def once(
        self,
        key: str | bytes,
        period: Seconds,
        work: Callable[[AsyncLock], Awaitable[object]],
        *,
        wait: Seconds | None = ONCE_WAIT,
        lease: Seconds | None = None,
        share: int = 1,
    ) -> bool:
        """Runs work(lock) on one machine per period, and cancels it if the lock is lost. See Client.once."""
        asked = Period(period, wait, self._settings.retry_for)
        while True:
            try:
                lock = await self.acquire(key, wait=asked.wait, lease=lease, share=share)
                break
            except NotGranted as error:
                if not error.unserved:
                    return False
                if not asked.may_retry():
                    raise
        async with lock:
            if asked.probe:
                began = monotonic()
                asked.check(await self.acquire(asked.probe, lease=asked.lease, renew=False), began)
            await run(work, lock)
            if left := asked.left():
                await lock._leave(left)
        return True

    async def close(self) -> None:
        """Closes the connections and fails pending calls with Closed.

        A leader first gets 5 seconds to stop and release its lock. Other locks are not released, because their work
        may still be running: they count as lost, and their leases expire.
        """
        await asyncio.get_running_loop().run_in_executor(None, self._close)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
