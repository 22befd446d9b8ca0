"""The client for threads."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import logging
import threading
from collections.abc import Callable, Generator, Iterable, Sequence
from datetime import tzinfo
from types import TracebackType
from typing import Any, Literal, ParamSpec, Self, TypeVar, cast, overload

from ._acquisition import Acquisition, may_be_in_transaction
from ._base import (
    ONCE_WAIT,
    RELEASE_BACKSTOP,
    RELEASE_WAIT,
    SHORT_TERM,
    UNSERVED,
    BaseClient,
    LeadLog,
    LeadPauses,
    Seconds,
    check_arguments,
    lease_to_ms,
    stalled,
    to_key,
    to_keys,
    to_max_hold,
    to_share,
    to_token,
    to_value,
    wait_to_ms,
)
from ._driver.driver import Driver
from ._driver.interrupt import guarded
from ._driver.loan import Acquiring, Releasing
from ._driver.runtime import for_this_thread, monotonic
from ._driver.waiter import Waiter
from ._errors import LeaseLost, NotGranted, StileError, for_caller
from ._frameworks import template
from ._frameworks.current import current, holding
from ._frameworks.registration import check_order
from ._handle import BaseBlock, BaseHold, BaseLock, BaseLockSet
from ._holder import Holder
from ._job import Job
from ._machine.call import Call, Pause
from ._machine.grant import Grant
from ._machine.keep import Keep
from ._machine.query import Change, Look
from ._machine.resume import Resume
from ._machine.several import AcquireAll
from ._once import OnceResult
from ._overrun import Overrun
from ._postponed import AFTER_ACQUIRE
from ._skip import SkipIfBusy, SkippingWait, skipping_wait
from ._unused import Unused
from ._work import Unfinished, check_items, check_result, check_synchronous

F = TypeVar("F", bound=Callable[..., Any])
P = ParamSpec("P")
T = TypeVar("T")
H = TypeVar("H", bound="Hold")


def perform[T](driver: Driver, call: Call, result: Callable[[], T], within: float | None = None) -> T:
    """Starts a call, waits for its end, and returns the result or raises its error."""
    waiter = Waiter()
    call.notify, call.warnings = waiter.notify, []
    try:
        driver.post(lambda machine, now: machine.begin(call, now))
        if not waiter.wait(within):
            raise stalled(within or 0)
        driver.log.tell_warnings(call)
        if not call.error:
            return result()
    except BaseException:  # or an interrupt
        driver.post(lambda machine, now: call.abandon(now))
        raise
    if isinstance(call.error, UNSERVED):
        driver.wait_for_reports()
    raise for_caller(call.error)


def run(work: Callable[[Lock], object], lock: Lock) -> object:
    """Runs the work of once, lead or run_if_free to its end, and returns its result."""
    result = work(lock)
    while isinstance(result, concurrent.futures.Future):
        result = result.result()
    if asyncio.isfuture(result):
        raise Unfinished(f"{work!r} returned a task of asyncio, for which Client can't wait: use AsyncClient")
    check_result(work, result, awaited=False)
    return result


class Loss(Overrun):
    """Tells threads that a lock is lost. The event is created on demand: that is slow, and few callers use it."""

    advice = "let the work check lock.lost between its steps, and return when that is set"

    def __init__(self) -> None:
        self._events: list[threading.Event] = []  # if two threads each create one, the first counts
        self._set: Callable[[], None] | None = None
        self.also: Callable[[], None] | None = None

    def notify(self) -> None:
        self.lost = True
        if self.also:
            self.also()
        self._schedule_warning()
        if self._set:
            self._set()

    def event(self) -> threading.Event:
        if not self._events:
            self._events.append(threading.Event())
            self._set = for_this_thread(self._events[0].set)
        if self.lost:
            self._events[0].set()
        return self._events[0]


class Hold(BaseHold):
    _loss: Loss
    _is_async = False

    @property
    def lost(self) -> threading.Event:
        """An event that is set when the lock is lost. Check it during long work, or wait for it."""
        if self._driver.inherited:
            self._loss = Loss()  # a thread of the parent may have held the old event's mutex
            self._loss.notify()
        return self._loss.event()

    def release(self) -> None:
        """Releases the lock and waits for the server to confirm. A second call does nothing (SPEC.md 13.12).

        The client keeps sending the release until a server answers or the lease ends, even if the caller stops waiting.
        In the client's own thread, where the garbage collector may run a finalizer, the call does not wait, and a
        failure is logged.

        Raises LeaseLost if the lock was already lost, as after close(), and Undelivered if no server has confirmed the
        release within 5 seconds. Also raises Refused or Closed.
        """
        too_early = self._begin_explicit_release() if self._scope else None
        self._release(None, False)
        if too_early:
            too_early.warn(AFTER_ACQUIRE)

    def _release(self, within: float | None, fast: bool) -> None:
        self._end_work()
        if self._released:
            return
        if self._spans and self._postpone():
            self._check_not_lost()
            return
        if self._outers:
            self._release_reentered()
            return
        attempt = Releasing(self._grants, fast)
        try:
            self._released = True
            self._begin_release()
            if self._driver.needs_this_thread():
                self._leave_behind(attempt)
                return
            loan = self._driver.loan
            if loan and loan.send(attempt) and (attempt.left or loan.wait(attempt)):
                return
            in_time = self._wait_for(attempt, within)
            self._end_release(attempt, in_time, must_confirm=within is None)
        except BaseException as error:  # the lock is lost, or an interrupt
            self._go_on(attempt)
            if self._waits_despite(error):
                self._wait_for(attempt, within)
            if isinstance(error, LeaseLost):  # a test may look for the event and the warning next
                self._driver.wait_for_reports()
            raise

    def _wait_for(self, attempt: Releasing, within: float | None) -> bool:
        waiter = Waiter()
        self._driver.join(attempt, waiter)
        return waiter.wait(within or RELEASE_BACKSTOP)

    def _release_after_span(self) -> None:
        self._release(RELEASE_WAIT, self._fast)

    def __enter__(self) -> Self:
        is_first = not self._entered
        try:
            self._enter()
            self._guard(self._cut_short)
            return self
        except BaseException:
            if is_first:  # otherwise the lock belongs to another block
                self._cut_short()
            raise

    @guarded
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._leave(error)

    def _leave(self, error: BaseException | None) -> None:
        if self._scope:
            self._hold_for_writes()
        try:
            self._release(RELEASE_WAIT, self._fast)
        except StileError as lost:
            if error is None:
                raise
            self._driver.log.tell(logging.WARNING, "release failed after the block raised an error: %s", lost)


class Lock(Hold, BaseLock):
    """A lock that this program holds. Any thread may use it. Leaving `with lock:` releases it."""

    _may_block = True

    def keep(self, lease: Seconds | None = None) -> None:
        """Renews the lease now. A new duration also applies to later renewals (SPEC.md 13.11).

        Raises LeaseLost if the lock is lost, as after close(), or if no server answers before the lease ends. Also
        raises NotHeld after a release, Unsupported or Refused.
        """
        self._keep(Keep(self._grant, lease_to_ms(lease), None))

    def _keep(self, keep: Keep, last: bool = False) -> None:
        waiter = Waiter()
        self._begin_keep(keep, last, waiter.notify)
        try:
            waiter.wait()
        except BaseException:
            self._driver.post(lambda machine, now: keep.caller_left())
            raise
        self._driver.log.tell_warnings(keep)
        if keep.error:
            raise for_caller(keep.error)


class LockSet(Hold, BaseLockSet):
    """The locks of several keys, used like one. It is lost when any of them is, and one release frees all."""


class Block(BaseBlock[H], contextlib.ContextDecorator):
    """The context manager and decorator that Client.lock returns."""

    def __init__(self, acquire: Callable[[], H], keys: Sequence[str | bytes] = ()) -> None:
        self._acquire, self._keys = acquire, keys
        self._in_use = threading.Lock()
        self._unused = Unused(self, Unused.warn)
        self._unused.keys = keys

    def __call__(self, func: F) -> F:
        self._unused = None
        check_order(func)
        check_synchronous(func)
        template.warn_of_fields(self._keys, func)

        @functools.wraps(func)
        def call(*args: Any, **kwargs: Any) -> Any:
            with Block(self._acquire) as lock:
                return lock._outlast(func, func(*args, **kwargs), awaited=False)

        return cast(F, call)

    def __enter__(self) -> H:
        lock = None
        self._begin()
        try:
            lock = self._lock = self._acquire()
            self._guard(functools.partial(self._cut_short, lock))
            lock._enter()
            return lock
        except BaseException:
            self._cut_short(lock)
            raise

    @guarded
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        lock, self._lock = self._lock, None
        if lock:
            self._in_use.release()
            lock._leave(error)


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
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> Block[Lock]:
        """For `with`, or as a decorator: acquires the lock, renews its lease while the block runs, and releases it.

            with locks.lock("orders/42", wait=5) as lock:
                store.write(order, fence=lock.token)

        The call alone takes no lock. The arguments are those of Client.acquire, except renew. Entering raises what
        acquire raises. Leaving raises LeaseLost if the lock was lost meanwhile, unless the block raised an error
        itself. Call lock() for each block: a second block that enters the same result meanwhile raises RuntimeError.

        If an exclusive block has written in a transaction of Django, the lock is held until that transaction has ended.
        From 60 seconds after the block, the lock is lost if another caller waits for it, or if the transaction has been
        idle for that long. The commit and the next acquire then raise LeaseLost. Lock.hold_until_commit has no such
        limit, and Lock.release does not wait for the commit.
        """
        return Block(
            lambda: self.acquire(
                key, wait=wait, lease=lease, share=share, shared=shared, value=value, max_hold=max_hold
            ),
            (key,),
        )

    @overload
    def locked(
        self,
        key: str,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        skip_if_busy: Literal[False] = False,
        max_hold: Seconds | None = None,
    ) -> Callable[[F], F]: ...

    @overload
    def locked(
        self,
        key: str,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        skip_if_busy: bool,
        max_hold: Seconds | None = None,
    ) -> Callable[[Callable[P, T]], Callable[P, T | None]]: ...

    def locked(
        self,
        key: str,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        skip_if_busy: bool = False,
        max_hold: Seconds | None = None,
    ) -> Callable[[Any], Any]:
        """A decorator: each call of the function holds the key that this template makes of its arguments.

            @locks.locked("order/{id}", wait=5)
            def ship(id):
                store.write(id, fence=locks.current_lock().token)

        The fields are those of str.format, such as {order.id}. The key is key_of() of the formatted text, so any text
        is allowed; calls whose texts are equal share a lock. lock() takes its key as it is, so the same lock is
        lock(key_of(f"order/{id}")). A mistake in the template raises ValueError at the decoration. A call raises what
        lock raises, and TypeError if a field is None or an object whose text shows its memory address. Put this
        decorator below one that registers the function, such as Flask's @app.route. Above the decorator of a task of
        Celery or huey, it raises TypeError.

        With skip_if_busy, a call returns None without running the function if the key is busy, as in run_if_free. Such
        a call queues only if wait is given.

        If the function returns a future, the lock is held until the future is done; to avoid that, use `with` inside
        the function instead. If it returns a coroutine, a generator or the result of @contextmanager, whose work would
        begin after the release, the call raises TypeError. So it does for a Deferred of Twisted that has not fired.
        """
        template.check_template(key)
        check_arguments(wait, lease, share, shared, value)
        to_max_hold(max_hold)
        if skip_if_busy:
            wait = skipping_wait(wait or 0)

        def decorate(func: F) -> F:
            check_order(func)
            check_synchronous(func)
            keys = template.Template(key, func, self._log)

            def block(args: Sequence[Any], kwargs: dict[str, Any]) -> Block[Lock]:
                key = keys.key(args, kwargs)
                return self.lock(
                    key, wait=wait, lease=lease, share=share, shared=shared, value=value, max_hold=max_hold
                )

            @functools.wraps(func)
            def call(*args: Any, **kwargs: Any) -> Any:
                with block(args, kwargs) as lock, holding(lock):
                    return lock._outlast(func, func(*args, **kwargs), awaited=False)

            @functools.wraps(func)
            def call_if_free(*args: Any, **kwargs: Any) -> Any:
                with SkipIfBusy() as skip, block(args, kwargs) as lock, holding(lock):
                    skip.granted = True
                    return lock._outlast(func, func(*args, **kwargs), awaited=False)
                return None

            return cast(F, call_if_free if skip_if_busy else call)

        return decorate

    def current_lock(self) -> Lock:
        """Returns the lock of the innermost running function that locked() decorates, or raises RuntimeError."""
        return cast(Lock, current(self))

    def acquire(
        self,
        key: str | bytes,
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        renew: bool = True,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> Lock:
        """Waits for the lock and returns it. You must release it (SPEC.md 13.6).

        The queue is first in, first out. Locks are not reentrant: a holder that acquires its key again waits. The
        exception is a key that the caller's transaction holds: see lock, and Lock.hold_until_commit.

        Args:
            key: 1 to 255 bytes without spaces or control characters.
            wait: The longest time in the queue, in seconds. None has no limit; 0 tries once.
            lease: Seconds until the server frees the key if this program dies. None is the server's default.
            renew: False lets the lease expire unless you call keep().
            share: The number of permits of a semaphore, 1 to 9999. If clients disagree, the smallest number counts.
            shared: True takes a read lock. A plain acquire is the write lock; later readers queue behind it.
            value: Up to 255 bytes that holder() and watch() tell to anybody, such as this program's address.
            max_hold: Seconds after the grant at which the lock counts as lost and is no longer renewed. The key is free
                when you release it or its lease ends. None is the client's default, and math.inf is no limit.

        Raises:
            NotGranted: The wait timed out, or the caller's transaction is probably in a deadlock.
            NoConnection, NoActive: No server is reachable, or none is active. See retry_for of the client.
            Unsupported: The servers don't support shares, or values.
            Refused, Closed: A server refused the request, or the client was closed.
        """
        return self._acquire(key, wait, lease, renew, to_share(share, shared), value, max_hold)

    def _acquire(
        self,
        key: str | bytes,
        wait: Seconds | None,
        lease: Seconds | None,
        renew: bool,
        share: int,
        value: str | bytes,
        max_hold: Seconds | None,
        leads: bool = False,
    ) -> Lock:
        data, wait_ms, lease_ms = to_key(key), wait_to_ms(wait), lease_to_ms(lease)
        driver, loss = self._drive(), Loss()
        limit = self._max_hold if max_hold is None and not leads else to_max_hold(max_hold)
        attempt = Acquiring(data, wait_ms, lease_ms, renew, loss.notify, share, leads, to_value(value), limit)
        attempt.until_served = isinstance(wait, SkippingWait)
        acquisition = None
        if may_be_in_transaction() and not leads:
            acquisition = Acquisition(driver, (data,), share, wait_ms, is_async=False)
            if outers := acquisition.outers():
                return Lock._reenter({data: key}, outers, loss)
        hook = self._hook
        began = monotonic() if hook else 0.0
        try:
            loan = driver.loan
            if not (loan and loan.send(attempt) and loan.wait(attempt)):
                waiter = Waiter()
                within = self._skipping_backstop(wait_ms) if attempt.until_served else self._backstop(wait_ms)
                driver.join(attempt, waiter)
                if acquisition:
                    acquisition.waits_in(lambda: attempt.calls, (data,))
                if not waiter.wait(within):
                    raise stalled(within or 0)
                if attempt.calls and attempt.calls[0].warnings:
                    driver.log.tell_warnings(attempt.calls[0])
            lock = Lock(self, driver, (attempt.result(),), (key,), loss)
            if hook:
                lock._report(hook, began)
            return lock
        except BaseException as error:  # also an interrupt
            if not attempt.failed:
                driver.post(attempt.give_up)
            if acquisition:
                acquisition.explain(error)
            if hook:
                hook.failed(key, began, error)
            if isinstance(error, UNSERVED):
                driver.wait_for_reports()
            raise

    def _lock(self, driver: Driver, grant: Grant | None, key: str | bytes, loss: Loss, began: float | None) -> Lock:
        assert grant
        return Lock(self, driver, (grant,), (key,), loss)._reported(began)

    def _pause(self, seconds: float) -> None:
        """Returns after that time, or when the client is closed. Raises Closed if its thread has failed."""
        with self._until_closed():
            driver = self._drive()
            perform(driver, Pause(driver.machine, seconds, None), lambda: None)

    def try_lock(
        self,
        key: str | bytes,
        *,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> Lock | None:
        """Returns the lock, or None if it is taken. Release it, or use it in a block.

        Raises the errors of acquire, and NotGranted if no active server answers, as during a failover. The call waits
        up to 2 seconds for a slow answer, but does not retry through an outage, whatever the client's retry_for is.
        """
        try:
            return self.acquire(key, wait=0, lease=lease, share=share, shared=shared, value=value, max_hold=max_hold)
        except NotGranted as error:
            if error.unserved:
                raise
            return None

    def run_if_free(
        self,
        key: str | bytes,
        work: Callable[[Lock], object],
        *,
        wait: Seconds = 0,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> bool:
        """Runs work(lock) under the lock, unless the key is busy. Returns whether the work ran (SPEC.md 13.25).

        The call queues only if wait is given. It waits for a slow answer, also after the end of its wait. Without wait,
        it rides out a failover, but a restart only with retry_for of the client. A busy key is no error. Raises what
        lock and the work raise, and NotGranted if no server has served the call, since the key may then be free.
        """
        check_synchronous(work)
        block = self.lock(
            key, wait=skipping_wait(wait), lease=lease, share=share, shared=shared, value=value, max_hold=max_hold
        )
        with SkipIfBusy() as skip, block as lock:
            skip.granted = True
            run(work, lock)
        return skip.granted

    def lock_all(
        self,
        keys: Iterable[str | bytes],
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> Block[LockSet]:
        """Is lock for several keys: see acquire_all."""
        listed = list(to_keys(keys).values())
        return Block(
            lambda: self.acquire_all(
                listed, wait=wait, lease=lease, share=share, shared=shared, value=value, max_hold=max_hold
            ),
            listed,
        )

    def acquire_all(
        self,
        keys: Iterable[str | bytes],
        *,
        wait: Seconds | None = None,
        lease: Seconds | None = None,
        share: int = 1,
        shared: bool = False,
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> LockSet:
        """Acquires 1 to 1,000 keys, all or none, within one wait. You must release them (SPEC.md 13.21).

        Every Stile client takes them in the same order, so two such calls can't deadlock. Raises the errors of acquire,
        and LeaseLost if a key is lost while it waits for another.
        """
        named, wait_ms, lease_ms = to_keys(keys), wait_to_ms(wait), lease_to_ms(lease)
        permits, data, limit = to_share(share, shared), to_value(value), self._limit(max_hold)
        driver = self._drive()
        acquisition = Acquisition(driver, named, permits, wait_ms, is_async=False)
        outers = acquisition.outers()
        missing = {key: name for key, name in named.items() if key not in outers}
        if not missing:
            return LockSet._reenter(named, outers, Loss())
        acquired = self._acquire_all(driver, acquisition, missing, wait_ms, lease_ms, permits, data, limit)
        if not outers:
            return acquired
        whole = None
        try:
            whole = LockSet._reenter(named, outers | dict.fromkeys(missing, acquired), Loss())
            acquired._release_later()  # that waits for the release of the whole set
            return whole
        except BaseException:
            if whole:
                whole._release_later()
            acquired._release_later()
            raise

    def _acquire_all(
        self,
        driver: Driver,
        acquisition: Acquisition,
        named: dict[bytes, str | bytes],
        wait_ms: int,
        lease_ms: int,
        share: int,
        value: bytes,
        max_hold: float | None,
    ) -> LockSet:
        loss = Loss()
        call = AcquireAll(driver.machine, named, wait_ms, lease_ms, share, value, loss.notify)
        call.max_hold = max_hold
        acquisition.waits_in(lambda: (call,), named)
        began = monotonic() if self._hook else 0.0
        try:
            return perform(
                driver,
                call,
                lambda: LockSet(self, driver, tuple(call.grants), tuple(named.values()), loss)._reported(began),
                self._backstop(wait_ms, len(named)),
            )
        except BaseException as error:
            acquisition.explain(error)
            if self._hook:
                self._hook.failed(named[call.key], began, error)
            raise

    def resume(
        self,
        key: str | bytes,
        token: int | str,
        *,
        lease: Seconds | None = None,
        shared: bool = False,
        max_hold: Seconds | None = None,
    ) -> Lock:
        """Takes over a lock that was detached, and renews it. You must release it (SPEC.md 13.22).

        Without a lease it gets the servers' default, whatever it had. Ask for no longer a lease than it had: a renewal
        of its last owner may still be on its way. The token may be a decimal string. shared only sets
        lock.shared.

        Only one caller at a time can resume a lock. The client ensures that with a second lock, the claim, on the key
        KEY#resumed-TOKEN. If a process dies with the lock, its claim stays until the lease ends, or until
        free_after_exit frees both.

        Raises AlreadyResumed, after 1 second, if another caller has the lock; NotHeld if the lock is gone, or if
        this client still holds it and has not detached it; and the errors of acquire.
        """
        driver, loss = self._drive(), Loss()
        call = Resume(driver.machine, to_key(key), to_token(token), lease_to_ms(lease), shared, loss.notify)
        call.max_hold = self._limit(max_hold)
        return perform(driver, call, lambda: self._lock(driver, call.grant, key, loss, None)._count_claim())

    def release(self, key: str | bytes, token: int | str) -> None:
        """Releases a lock of which you have only the key and the token, such as a detached one (SPEC.md 13.12).

        A holder in another process is not asked, and goes on until it hears of the loss. If this client holds the
        lock, its holder is told first, as of any other loss: lock.lost is set, and its block raises LeaseLost.

        The token may be a decimal string. The call waits as Lock.release does, so it does not wait in the client's own
        threads, and a failure is then logged.

        Raises NotHeld if the token does not hold the key. If may_have_happened is set, an earlier copy of this release
        may have ended the lock. Also raises Undelivered, Refused or Closed. A closed client sends the release only
        while it keeps its connections for a lock of its own: see close.
        """
        waiter = Waiter()
        release = self._begin_token_release(key, token, waiter.notify)
        if release:
            in_time = waiter.wait(RELEASE_BACKSTOP)
            self._end_token_release(key, release, in_time)

    def holder(self, key: str | bytes) -> Holder | None:
        """Returns who holds the key, or None. That was true a moment ago: it is no substitute for holding the lock.

        Raises Unsupported if the servers have no values, NoConnection, NoActive, Refused or Closed.
        """
        driver = self._drive()
        call = Look(driver.machine, to_key(key))
        return perform(driver, call, lambda: call.holder)

    def watch(self, key: str | bytes) -> Generator[Holder | None]:
        """Yields the holder of the key, or None, and then each change. It may miss holders that came and went.

        It goes on through outages, and ends when the client is closed. Raises Unsupported if the servers have no
        values, NoConnection if the secret is refused or needs TLS, Forbidden, and Closed if the client's own thread has
        failed.
        """
        return self._watch(to_key(key))

    def _watch(self, key: bytes) -> Generator[Holder | None]:
        token = None
        with self._until_closed():
            while True:
                driver = self._drive()
                call = Change(driver.machine, key, token)
                perform(driver, call, lambda: None)
                token = call.token
                yield call.holder

    def lead(
        self,
        key: str | bytes,
        work: Callable[[Lock], object],
        *,
        lease: Seconds | None = None,
        share: int = 1,
        value: str | bytes = "",
        max_hold: Seconds | None = None,
    ) -> None:
        """Runs work(lock) whenever this client is the leader, until the client is closed. lock.token is the term.

        The term ends when work returns, so work must not just start a thread or a service. It must run until lock.lost
        is set, and then return. That happens when the lock is lost, and at close(). If renewals fail, it happens when
        a third of the lease is left (10 seconds at most), so that work can stop before another leader starts.

        When work returns or raises, the client releases the lock, logs any error, and queues again after a pause.
        The pause doubles from 0.1 to 30 seconds while terms are shorter than 30 seconds.

        Raises ValueError or TypeError for invalid arguments, TypeError if work returns a coroutine or a generator,
        Unsupported if the servers lack shares or values, Forbidden, NoConnection if the secret needs TLS, and Closed if
        the client's own thread has failed.
        """
        check_synchronous(work)
        self._leaders.append(threading.get_ident())
        try:
            self._lead(key, work, lease, to_share(share, False), value, max_hold)
        finally:
            self._leaders.remove(threading.get_ident())

    def _lead(
        self,
        key: str | bytes,
        work: Callable[[Lock], object],
        lease: Seconds | None,
        permits: int,
        value: str | bytes,
        max_hold: Seconds | None,
    ) -> None:
        pauses, report = LeadPauses(), LeadLog(key, self._log)
        while not self._closed:
            began = None
            is_short = False
            try:
                term = Block(lambda: self._acquire(key, None, lease, True, permits, value, max_hold, leads=True))
                with term as lock:
                    began, lock._fast = monotonic(), False
                    lock._waits_for_commit = False  # the next term would wait for its own transaction
                    if not self._closed:
                        run(work, lock)
                    is_short = monotonic() - began < SHORT_TERM and not lock.lost.is_set()
            except Exception as error:
                if not (self._closed and isinstance(error, StileError)):
                    report.failed(began, error)
            if self._closed:
                return
            self._pause(pauses.after(began))
            if is_short and not self._closed:  # only now is it clear that the program is not stopping
                report.returned_at_once("lock.lost is set")

    def run_once(
        self,
        key: str | bytes,
        period: Seconds | str,
        work: Callable[[Lock], object],
        *,
        wait: Seconds | None = ONCE_WAIT,
        lease: Seconds | None = None,
        share: int = 1,
        zone: str | tzinfo | None = None,
        max_hold: Seconds | None = None,
    ) -> OnceResult:
        """Runs work(lock) on one machine per period, and tells whether it ran, was skipped, or the key is busy.

        After the work a record stays on the key until the period ends (SPEC.md 13.23). If the work fails, the next
        caller runs it. If its machine dies, the key is free when the lease ends. The machines' clocks must agree within
        5 seconds. The work can run twice in split brain, and in async mode also after a restart or a failover.

        Args:
            period: "minute", "hour", "day", "week" (from Monday), "month", or minutes that divide an hour, such as
                "15 minutes". These are aligned to the clock, which is what a scheduled job needs. A call in the last 5
                seconds of such a period counts for the next one. A duration is the minimum time between two starts of
                the work. A call that is early by no more than its wait sleeps until then, and runs the work. An earlier
                call is skipped.
            wait: How long to wait while another machine runs the work: half of the rest of the period at most. A slow
                answer does not make the key busy: the call waits for that answer, as run_if_free does. The default is 5
                seconds, and goes on for up to 60 seconds until the holder shows that it is alive.
            share: How many machines run the work. With more than one, and with servers that have no values, there is no
                record: the key just stays held, the others are told "busy", and an outage extends the period.
            zone: The time zone of an aligned period, as a name or any tzinfo. The default is this machine's.

        Raises the errors of acquire and of work. Raises ValueError if the rest of the period exceeds 372 days or
        the account's max-lease, or if the key has the record of a longer period. With a share, and below cluster
        version 5, the servers' --max-lease limits the period too.

        The record is sent until it is confirmed or the lease ends. If that fails, or the lock is lost, the error is
        usually LeaseLost, and says "the job ran, but that is not recorded": another machine may repeat the work. Work
        that releases its own lock is not recorded either, which is logged. If the work has written in a transaction of
        Django that is still open, the key stays held, and the record is sent only if that transaction commits.

        Work that returns counts as done. So work that stops early because of a signal must raise an exception.
        The call raises TypeError if the work returns a list, tuple or set with a future that has not finished, and
        RuntimeError if it calls sys.exit(0). So call a command of click with standalone_mode=False, and raise an
        exception if that returns a status other than 0.
        """
        check_synchronous(work)
        driver, loss = self._drive(), Loss()
        call = self._once_call(driver, key, period, zone, wait, lease, share, loss.notify)
        call.max_hold = self._limit(max_hold)
        call.unrecorded = Acquisition(driver, (), 1, 0, is_async=False).unrecorded_job(to_key(key))
        began = monotonic() if self._hook else 0.0
        try:
            lock = perform(
                driver, call, lambda: self._lock(driver, call.grants[0], key, loss, began) if call.grants else None
            )
        except BaseException as error:
            if self._hook:
                self._hook.failed(key, began, error)
            raise
        if lock is None:
            self._not_run(key, began, call)
            return call.result
        try:
            lock._fast = False
            with Job(key, call, lock) as job, lock:
                check_items(work, run(work, lock), awaited=False)
                if last := job.succeeded():
                    lock._keep(last, last=True)
        except BaseException:
            lock._release_later()  # an interrupt may have come before the block
            raise
        return call.result

    def close(self) -> None:
        """Fails pending and later calls with Closed, and reports the locks as lost (SPEC.md 13.31).

        Stop the work first. Work that goes on for longer than the rest of its lease runs beside the next holder.

        A leader first gets 5 seconds to stop and release its lock. Other locks are not released, because their work
        may still be running. They are no longer renewed, but the end of a block and release() still free the key, and
        then raise LeaseLost. The client keeps its connections until no such lock is left. That does not keep the
        process from exiting. A resumed lock that is not in a block is detached instead, so another caller can resume it
        at once. The calls lead and watch end without an error.

        The call waits up to 1 second for the releases under way, except in the hub of gevent or eventlet. It then
        waits up to 1 second for on_event and the log.
        """
        self._close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
