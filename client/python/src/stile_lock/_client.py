"""The client for threads."""

from __future__ import annotations

import contextlib
import inspect
import logging
import threading
from collections.abc import Callable
from types import TracebackType
from typing import Any, Self, TypeVar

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
from ._runtime import Waiter, for_this_thread, monotonic

log = logging.getLogger("stile_lock")

F = TypeVar("F", bound=Callable[..., Any])


def check_synchronous(func: Callable[..., object]) -> None:
    if inspect.iscoroutinefunction(func) or inspect.isgeneratorfunction(func) or inspect.isasyncgenfunction(func):
        raise TypeError(f"{func!r} would run after the release: use AsyncClient, or `with` inside the function")


def perform(driver: Driver, call: Call, within: float | None = None) -> None:
    """Starts a call, waits for its end, and raises its error."""
    waiter = Waiter()
    call.notify = waiter.notify
    try:
        driver.post(lambda machine, now: machine.begin(call, now))
        if not waiter.wait(within):
            raise stalled(within or 0)
    except BaseException:  # or an interrupt
        driver.post(lambda machine, now: call.give_up(Closed, "the caller gave up", now))
        raise
    if call.error:
        raise call.error


def run(work: Callable[[Lock], object], lock: Lock) -> None:
    if inspect.iscoroutine(result := work(lock)):
        result.close()
        raise TypeError(f"{work!r} returned a coroutine, which Client does not run: use AsyncClient")


class Loss:
    """Tells threads that a lock is lost. The event is created on demand: that is slow, and few callers use it."""

    def __init__(self) -> None:
        self._lost = False
        self._events: list[threading.Event] = []  # if two threads each create one, the first counts
        self._set: Callable[[], None] | None = None

    def notify(self) -> None:
        self._lost = True
        if self._set:
            self._set()

    def event(self) -> threading.Event:
        if not self._events:
            self._events.append(threading.Event())
            self._set = for_this_thread(self._events[0].set)
        if self._lost:
            self._events[0].set()
        return self._events[0]


class Lock(BaseLock):
    """A lock that this program holds. Any thread may use it. Leaving `with lock:` releases it."""

    def __init__(self, client: BaseClient, driver: Driver, grant: Grant, key: str | bytes, loss: Loss) -> None:
        super().__init__(client, driver, grant, key)
        self._loss = loss

    @property
    def lost(self) -> threading.Event:
        """An event that is set when the lock is lost. Check it during long work, or wait for it."""
        if self._driver.inherited:
            self._loss = Loss()  # a thread of the parent may have held the old event's mutex
            self._loss.notify()
        return self._loss.event()

    def keep(self, lease: Seconds | None = None) -> None:
        """Renews the lease now. A new duration also applies to later renewals (SPEC.md 13.11).

        Raises LeaseLost, NotHeld after a release, Unsupported, Refused or Closed.
        """
        self._keep(lease_to_ms(lease), self._grant.begin)

    def _keep(self, ms: int, begin: Callable[[Keep, float], None]) -> None:
        waiter = Waiter()
        keep = self._begin_keep(ms, begin, waiter.notify)
        waiter.wait()
        if keep.error:
            raise keep.error

    def _leave(self, lease: float) -> None:
        """Sets a final lease and gives up the handle. The key stays held even if the program exits."""
        try:
            self._keep(to_ms(lease, "lease"), self._grant.leave)
        finally:
            self._released = True

    def release(self) -> None:
        """Releases the lock and waits for the server to confirm. A second call does nothing (SPEC.md 13.12).

        If the caller stops waiting, the release continues in the background for up to 5 seconds.

        Raises LeaseLost if the lock was already lost; also Undelivered, Refused or Closed.
        """
        self._release(None)

    def _release(self, within: float | None) -> None:
        if self._released:
            return
        waiter = Waiter()
        delivery = self._begin_release(waiter.notify)
        if not waiter.wait(within):
            log.warning("no server has confirmed the release of %r yet; retrying in the background", self.key)
        elif delivery.error:
            raise delivery.error

    def __enter__(self) -> Self:
        self._enter()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        try:
            self._release(RELEASE_WAIT)
        except StileError as lost:
            if error is None:
                raise
            log.warning("release failed after the block raised an error: %s", lost)


class Block(contextlib.ContextDecorator):
    """The context manager and decorator that Client.lock returns."""

    def __init__(self, acquire: Callable[[], Lock]) -> None:
        self._acquire = acquire
        self._in_use = threading.Lock()
        self._lock: Lock | None = None

    def _recreate_cm(self) -> Block:
        return Block(self._acquire)

    def __call__(self, func: F) -> F:
        check_synchronous(func)
        return super().__call__(func)

    def __enter__(self) -> Lock:
        if not self._in_use.acquire(False):
            raise RuntimeError("another block is using this result of lock(): call lock() for each block")
        try:
            self._lock = self._acquire()
            return self._lock.__enter__()
        except BaseException:
            self._in_use.release()
            raise

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        lock, self._lock = self._lock, None
        if lock:
            self._in_use.release()
            lock.__exit__(kind, error, traceback)


class Client(BaseClient):
    """A thread-safe, blocking client. Create one per program.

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
    ) -> Block:
        """For `with`, or as a decorator: acquires the lock, renews its lease while the block runs, and releases it.

            with locks.lock("orders/42", wait=5) as lock:
                store.write(order, fence=lock.token)

        The arguments are those of acquire. Entering raises what acquire raises. Leaving raises LeaseLost if the lock
        was lost meanwhile, unless the block raised an error itself.
        """
        return Block(lambda: self.acquire(key, wait=wait, lease=lease, share=share, shared=shared))

    def acquire(
        self,
        key: str | bytes,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        renew: bool = True,
        share: int = 1,
        shared: bool = False,
    ) -> Lock:
        """Waits for the lock and returns it. You must release it (SPEC.md 13.6).

        The queue is first in, first out. Locks are not reentrant: a holder that acquires its key again waits.

        Args:
            key: 1 to 255 bytes without spaces or control characters.
            wait: The longest time in the queue, in seconds. None has no limit; 0 tries once.
            lease: Seconds until the server frees the key if this program dies. None is the server's default.
            renew: False lets the lease expire unless you call keep().
            share: The number of permits of a semaphore, 1 to 9999. If clients disagree, the smallest number counts.
            shared: True takes a read lock. A plain acquire is the write lock; later readers queue behind it.

        Raises:
            NotGranted: The wait timed out.
            NoConnection, NoActive: No server is reachable, or none is active. See retry_for of the client.
            Unsupported: The servers don't support shares.
            Refused, Closed: A server refused the request, or the client was closed.
        """
        return self._acquire(key, wait, lease, renew, to_share(share, shared))

    def _acquire(
        self,
        key: str | bytes,
        wait: Seconds | None,
        lease: Seconds | None,
        renew: bool,
        share: int,
        leads: bool = False,
    ) -> Lock:
        data, wait_ms, lease_ms = to_key(key), wait_to_ms(wait), lease_to_ms(lease)
        driver, loss = self._drive(), Loss()
        call = Acquire(driver.machine, data, wait_ms, lease_ms, renew, None, loss.notify, share, leads)
        perform(driver, call, self._backstop(wait_ms))
        assert call.grant
        return Lock(self, driver, call.grant, key, loss)

    def _pause(self, seconds: float) -> None:
        """Returns after that time, or when the client is closed."""
        with contextlib.suppress(Closed):
            driver = self._drive()
            perform(driver, Pause(driver.machine, seconds, None))

    def try_lock(
        self, key: str | bytes, *, lease: Seconds | None = None, share: int = 1, shared: bool = False
    ) -> Lock | None:
        """Returns the lock, or None if it is taken. Release it, or use it in a block.

        Raises the errors of acquire, and NotGranted if a connected server did not answer within 200 ms.
        """
        try:
            return self.acquire(key, wait=0, lease=lease, share=share, shared=shared)
        except NotGranted as error:
            if error.unserved:
                raise
            return None

    def lead(
        self, key: str | bytes, work: Callable[[Lock], object], *, lease: Seconds | None = None, share: int = 1
    ) -> None:
        """Runs work(lock) whenever this client is the leader, until the client is closed. lock.token is the term.

        work must return when lock.lost is set. That happens at close(), and when renewals fail and only a third of
        the lease is left (10 seconds at most), so that work can stop before another leader starts.

        When work returns or raises, the client releases the lock, logs any error, and queues again after a pause.
        The pause doubles from 0.1 to 30 seconds while terms are shorter than 30 seconds.

        Raises ValueError or TypeError for invalid arguments, and Unsupported if the servers don't support shares.
        """
        check_synchronous(work)
        self._leaders.append(threading.get_ident())
        try:
            self._lead(key, work, lease, to_share(share, False))
        finally:
            self._leaders.remove(threading.get_ident())

    def _lead(self, key: str | bytes, work: Callable[[Lock], object], lease: Seconds | None, permits: int) -> None:
        pauses = LeadPauses()
        while not self._closed:
            began = None
            try:
                with self._acquire(key, None, lease, True, permits, leads=True) as lock:
                    began = monotonic()
                    if not self._closed:
                        run(work, lock)
            except Exception as error:
                if not (self._closed and isinstance(error, StileError)):
                    log_term(key, began, error)
            if self._closed:
                return
            self._pause(pauses.after(began))

    def once(
        self,
        key: str | bytes,
        period: Seconds,
        work: Callable[[Lock], object],
        *,
        wait: Seconds | None = ONCE_WAIT,
        lease: Seconds | None = None,
        share: int = 1,
    ) -> bool:
        """Runs work(lock) on one machine per period, and returns whether it ran here.

        The key stays held until the period ends, even if this program exits. The period starts with the call. If the
        work fails, the next caller runs it. If its machine dies, the key is free when the lease ends.

        A call that finds the key held waits for `wait` (5 seconds by default, half the period at most).
        An outage of the servers extends the period, so 23 hours is the safer period for a daily job.

        The work can run twice after a restart of all servers, a failover or a partition. Use the token if it must not.

        Raises the errors of acquire and of work, and ValueError if the period exceeds the servers' --max-lease
        (24 hours by default). LeaseLost means that another machine may repeat the work.
        """
        check_synchronous(work)
        asked = Period(period, wait, self._settings.retry_for)
        while True:
            try:
                lock = self.acquire(key, wait=asked.wait, lease=lease, share=share)
                break
            except NotGranted as error:
                if not error.unserved:
                    return False
                if not asked.may_retry():
                    raise
        with lock:
            if asked.probe:
                began = monotonic()
                asked.check(self.acquire(asked.probe, lease=asked.lease, renew=False), began)
            run(work, lock)
            if left := asked.left():
                lock._leave(left)
        return True

    def close(self) -> None:
        """Closes the connections and fails pending calls with Closed.

        A leader first gets 5 seconds to stop and release its lock. Other locks are not released, because their work
        may still be running: they count as lost, and their leases expire.
        """
        self._close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
