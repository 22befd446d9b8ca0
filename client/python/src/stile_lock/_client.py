"""The client for threads."""

from __future__ import annotations

import contextlib
import inspect
import logging
import threading
import time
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
    to_key,
    to_ms,
    to_share,
    wait_to_ms,
)
from ._driver import Driver
from ._errors import Closed, NotGranted, StileError
from ._held import Grant, Keep

log = logging.getLogger("stile_lock")

F = TypeVar("F", bound=Callable[..., Any])


def check_synchronous(func: Callable[..., object]) -> None:
    if inspect.iscoroutinefunction(func) or inspect.isgeneratorfunction(func) or inspect.isasyncgenfunction(func):
        raise TypeError(f"{func!r} would run after the release: use AsyncClient, or `with` inside the function")


def run(work: Callable[[Lock], object], lock: Lock) -> None:
    if inspect.iscoroutine(result := work(lock)):
        result.close()
        raise TypeError(f"{work!r} returned a coroutine, which Client does not run: use AsyncClient")


class Waiter:
    """Lets a thread wait for the end of a call."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()
        self.notify = self._lock.release

    def wait(self, within: float | None = None) -> bool:
        return self._lock.acquire(True, -1 if within is None else within)


class Loss:
    """Tells threads that a lock is lost. The event is created on demand: that is slow, and few callers use it."""

    def __init__(self) -> None:
        self._lost = False
        self._events: list[threading.Event] = []  # if two threads each create one, the first counts

    def notify(self) -> None:
        self._lost = True
        if self._events:
            self._events[0].set()

    def event(self) -> threading.Event:
        if not self._events:
            self._events.append(threading.Event())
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
        """Renews the lease now, perhaps with another duration, which further renewals then have, too.

        Raises LeaseLost, NotHeld after a release, Unsupported, Refused, or Closed.
        """
        self._keep(lease_to_ms(lease), self._grant.begin)

    def _keep(self, ms: int, begin: Callable[[Keep, float], None]) -> None:
        waiter = Waiter()
        keep = self._begin_keep(ms, begin, waiter.notify)
        waiter.wait()
        if keep.error:
            raise keep.error

    def _leave(self, lease: float) -> None:
        """Keeps the key held for so long, also when this program ends before. Nothing releases it any more."""
        try:
            self._keep(to_ms(lease, "lease"), self._grant.leave)
        finally:
            self._released = True

    def release(self) -> None:
        """Releases the lock, and returns when a server has confirmed that. Releasing again does nothing.

        Raises LeaseLost if the lock was not held any more, and Undelivered, Refused, or Closed. The release goes on in
        the background if the wait is interrupted.
        """
        self._release(None)

    def _release(self, within: float | None) -> None:
        if self._released:
            return
        waiter = Waiter()
        delivery = self._begin_release(waiter.notify)
        if not waiter.wait(within):
            log.warning("no server has confirmed the release of %r yet; it goes on in the background", self.key)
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
    """What Client.lock returns: `with` acquires the lock and releases it in the end."""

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
    """A client for threads. Make one for the program and share it.

    It may be made before a fork: the child process gets connections of its own. Locks stay with the parent. After a
    machine was restored from a snapshot, make a new client.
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
        """Returns the lock, which you release yourself.

        wait: how long to wait in the queue at most. Left out: no limit. 0: try once.
        lease: after how long a server takes the lock back if this program dies. Left out: the server's default.
        renew: False lets the lease run out unless you call keep.
        share: how many clients may hold the key at the same time, this one included, as with the permits of a
            semaphore: 1 to 9999. Where the numbers differ, the smallest one counts.
        shared: any number may, as readers. An acquire without it is the writer: it waits for all readers, and later
            readers wait behind it.

        Everybody waits in one line, in the order of the calls. A client that holds the key and acquires it again waits
        like others.

        Raises NotGranted when the wait is over, NoConnection and NoActive when no server serves, Unsupported for a
        share where the servers know only locks, Refused, Closed, and ValueError. After any of them you do not have the
        lock.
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
        driver, waiter, loss = self._drive(), Waiter(), Loss()
        call = Acquire(driver.machine, data, wait_ms, lease_ms, renew, waiter.notify, loss.notify, share, leads)
        try:
            driver.post(lambda machine, now: machine.begin(call, now))
            waiter.wait()
            if call.grant:
                return Lock(self, driver, call.grant, key, loss)
        except BaseException:  # an interrupt
            driver.post(lambda machine, now: call.give_up(Closed, "the caller gave up", now))
            raise
        assert call.error
        raise call.error

    def try_lock(
        self, key: str | bytes, *, lease: Seconds | None = None, share: int = 1, shared: bool = False
    ) -> Lock | None:
        """Returns the lock if it is free, None if another has it. It does not wait: 200 ms at most.

            if lock := locks.try_lock("report"):
                with lock: ...

        Raises like acquire, and NotGranted if no server answered in time.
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
        """Runs work(lock) whenever this client is the leader, the one that holds the key, and lock.token is its term.

        lock.lost is set when a third of the lease is left (10 seconds at most) and it could not be renewed: work has
        this time to return before another leader can begin. When work returns or raises, the next in the queue leads,
        and this client joins the queue again after a pause, which grows from 0.1 to 30 seconds while terms are shorter
        than that. Errors go to the logger.

        It returns when the client is closed, which work may do, too. Raises ValueError, and Unsupported for a share
        where the servers know only locks.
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
                    began = time.monotonic()
                    if not self._closed:
                        run(work, lock)
            except Exception as error:
                if not (self._closed and isinstance(error, StileError)):
                    log_term(key, began, error)
            if self._closed:
                return
            waiter = Waiter()
            self._pause(pauses.after(began), waiter.notify)
            waiter.wait()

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
        """Runs work(lock) on one machine per period, however many call this with the same key, as by cron on each.

        Returns whether work ran here; if not, another machine has done it in this period, or is doing it now.

        The key is held while work runs, and afterwards until the period is over, also when this program ends before.
        The period counts from the call. When work raises, or its machine dies, the next that calls once tries.

        wait: how long to wait for a machine that is at work, and to take over if it fails; half the period at most.
            The 5 seconds allow for jobs that do not start at the same moment each time.

        The servers limit how long a key can be held, by default to 24 hours (--max-lease): a longer period is a
        ValueError, and work does not run. If all servers restart at the same time, they forget, and the next call runs
        work again. What must not happen twice needs the token: let what work writes to refuse a lower one.

        Raises what acquire raises, and what work raises. A LeaseLost after work means that it is done, and that another
        machine may repeat it.
        """
        check_synchronous(work)
        asked = Period(period, wait)
        try:
            lock = self.acquire(key, wait=asked.wait, lease=lease, share=share)
        except NotGranted as error:
            if error.unserved:
                raise
            return False
        with lock:
            if asked.probe:
                began = time.monotonic()
                asked.check(self.acquire(asked.probe, lease=asked.lease, renew=False), began)
            run(work, lock)
            if left := asked.left():
                lock._leave(left)
        return True

    def close(self) -> None:
        """Ends all calls with Closed and closes the connections, within a second. Locks that are held are not released:
        their work may be going on. They count as lost, and their leases run out."""
        self._close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
