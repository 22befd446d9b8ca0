"""The parts that Client and AsyncClient have in common."""

from __future__ import annotations

import atexit
import functools
import inspect
import logging
import math
import os
import ssl
import sys
import threading
import time
import weakref
import zoneinfo
from collections.abc import Callable, Iterable, Sequence
from datetime import timedelta, tzinfo
from typing import Any, Generic, NamedTuple, NoReturn, Self, TypeVar

from . import _fork as fork
from . import _wire as wire
from ._acquire import ANSWER_GRACE
from ._address import parse_addresses
from ._driver import Driver
from ._endpoint import CONNECT_TIMEOUT, RECONNECT_EVERY
from ._environment import read_environment
from ._errors import Closed, Forbidden, LeaseLost, NotGranted, NotHeld, StileError, Undelivered, Unsupported, for_caller
from ._events import Event, Hook, Tenure
from ._held import DELIVER_FOR, Grant, Keep
from ._interrupt import Guarded, is_interrupt
from ._loan import Releasing
from ._machine import Machine
from ._once import OnceCall
from ._periods import NAMES, length_of, period_end
from ._reentry import Reentries, note, noted_lock
from ._runtime import Waiter, monotonic
from ._settings import Secret, Settings
from ._span import Span
from ._transaction import Transaction, transaction_of
from ._work import Unfinished, spans_of

log = logging.getLogger("stile_lock")


RELEASE_WAIT = 1.0  # how long the end of a block waits for the server to confirm the release
BACKSTOP = 10.0  # how long after its limit a caller still waits for the I/O thread
RELEASE_BACKSTOP = DELIVER_FOR + BACKSTOP  # a finalizer may interrupt code that the I/O thread waits for
LEAD_PAUSE_MIN, LEAD_PAUSE_MAX = 0.1, 30.0
MAX_KEYS = 1000
ONCE_WAIT = 5.0  # allows for machines that start a job at slightly different times

Seconds = float | timedelta
T = TypeVar("T")
H = TypeVar("H", bound="BaseHold")


def to_ms(value: Seconds, what: str) -> int:
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)):
        raise TypeError(f"{what} is {value!r}: it must be a number of seconds or a timedelta")
    if not 0 <= seconds <= wire.MAX_MS / 1000:
        raise ValueError(f"{what} is {value!r}: it must be between 0 and 999999999.999 seconds")
    return wire.milliseconds(seconds)


@functools.lru_cache(typed=True)
def wait_to_ms(wait: Seconds | None) -> int:
    return 0 if wait is None else to_ms(wait, "wait") or wire.NO_QUEUE


@functools.lru_cache(typed=True)
def lease_to_ms(lease: Seconds | None) -> int:
    if lease is None:
        return 0
    ms = to_ms(lease, "lease")
    if ms == 0:
        raise ValueError("lease is 0: leave it out for the server's default, usually 30 seconds")
    return ms


@functools.lru_cache(typed=True)
def to_share(share: int, shared: bool) -> int:
    """Returns the number of holders as on the wire, where 0 is any number."""
    if type(share) is not int or type(shared) is not bool:
        raise TypeError(f"share={share!r}, shared={shared!r}: share must be a number of permits, shared True or False")
    if not 1 <= share <= wire.MAX_SHARE:
        raise ValueError(f"share is {share!r}: it must be between 1 and {wire.MAX_SHARE}")
    if shared and share != 1:
        raise ValueError("share and shared exclude each other: shared lets any number of clients hold the key")
    return 0 if shared else share


def to_max_hold(max_hold: Seconds | None) -> float | None:
    """Returns the seconds, or None for no limit."""
    if max_hold is None or max_hold == math.inf:
        return None
    if not (ms := to_ms(max_hold, "max_hold")):
        raise ValueError("max_hold is 0: it must be above 0, or math.inf for no limit")
    return ms / 1000


def to_key(key: str | bytes) -> bytes:
    try:
        data = key.encode() if isinstance(key, str) else key
    except UnicodeEncodeError:
        data = b""
    if not isinstance(data, bytes):
        raise TypeError(f"the key is {key!r}: it must be str or bytes")
    if not wire.valid_key(data):
        raise ValueError(
            f"{key!r} is not a valid key: a key is 1 to 255 bytes without spaces and control characters, and not '?'"
            "; stile_lock.key_of(text) makes a key of any text"
        )
    return data


def to_keys(keys: Iterable[str | bytes]) -> dict[bytes, str | bytes]:
    """Returns each key as the caller wrote it, in the order in which they are acquired."""
    if isinstance(keys, (str, bytes)):
        raise TypeError(f"keys is {keys!r}: it must be a list of keys")
    named = {to_key(key): key for key in keys}
    if not 1 <= len(named) <= MAX_KEYS:
        raise ValueError(f"{len(named)} keys were given: it must be 1 to {MAX_KEYS}")
    return dict(sorted(named.items()))


def to_value(value: str | bytes) -> bytes:
    data = value.encode() if isinstance(value, str) else value
    if not isinstance(data, bytes):
        raise TypeError(f"the value is {value!r}: it must be str or bytes")
    if len(data) > wire.MAX_VALUE:
        raise ValueError(f"the value has {len(data)} bytes: it may have {wire.MAX_VALUE} at most")
    return data


def check_arguments(wait: Seconds | None, lease: Seconds | None, share: int, shared: bool, value: str | bytes) -> None:
    wait_to_ms(wait)
    lease_to_ms(lease)
    to_share(share, shared)
    to_value(value)


def newer_options(value: str | bytes, max_hold: Seconds | None) -> dict[str, Any]:
    """Returns the options that one public method passes to another only if they are set.

    A subclass may override that method with the signature of a release that lacked them.
    """
    options: dict[str, Any] = {}
    if value != "":
        options["value"] = value
    if max_hold is not None:
        options["max_hold"] = max_hold
    return options


def to_token(token: int | str) -> int:
    if isinstance(token, str):
        if not (token.isascii() and token.isdigit()):
            raise ValueError(f"{token!r} is not a token: it must have decimal digits only")
        token = int(token)
    if type(token) is not int:
        raise TypeError(f"the token is {token!r}: it must be an int, or its digits as a str")
    if not 0 < token < 1 << 64:
        raise ValueError(f"{token} is not a token: pass the one that detach() returned")
    return token


def to_period(period: Seconds | str, zone: str | tzinfo | None) -> tuple[float | str, tzinfo | None]:
    if not isinstance(period, str):
        if zone is not None:
            raise ValueError(f"zone needs a period like {NAMES}: a duration is the same in every zone")
        if not (ms := to_ms(period, "period")):
            raise ValueError("period is 0: it must be a millisecond or more")
        return ms / 1000, None
    length_of(period)
    if zone is None:
        return period, None
    if isinstance(zone, tzinfo):
        try:
            period_end(period, zone, time.time())  # here, because such an error would end the I/O thread
        except (NotImplementedError, AttributeError, TypeError, ValueError) as why:
            raise ValueError(f"zone is {zone!r}, which can't convert a time: give a name like 'Europe/Madrid'") from why
        return period, zone
    try:
        return period, zoneinfo.ZoneInfo(zone)
    except (zoneinfo.ZoneInfoNotFoundError, OSError, ValueError):
        raise ValueError(f"zone is {zone!r}: give a name like 'Europe/Madrid'; on Windows, install tzdata") from None


def stalled(within: float) -> NotGranted:
    text = f"no result after {within:g} seconds: the client's thread does not run"
    return NotGranted(text, may_have_happened=True, unserved=True)


class LeadPauses:
    """The backoff before a candidate queues again. It grows while terms are short."""

    def __init__(self) -> None:
        self._next = LEAD_PAUSE_MIN

    def after(self, began: float | None) -> float:
        """Returns the next pause. began is the start of the term, or None if the acquire failed."""
        if began is not None and monotonic() - began > LEAD_PAUSE_MAX:
            self._next = LEAD_PAUSE_MIN
        pause = min(self._next, RECONNECT_EVERY if began is None else LEAD_PAUSE_MAX)
        self._next = pause * 2
        return pause


class LeadLog:
    """Tells why a candidate does not lead. A cluster that lacks values is reported once (SPEC.md 13.20)."""

    def __init__(self, key: str | bytes) -> None:
        self._key, self._awaits_values = key, False

    def failed(self, began: float | None, error: Exception) -> None:
        """Logs the error. Raises it if no later attempt can avoid it."""
        awaits_values = began is None and isinstance(error, Unsupported) and error._may_pass
        if not awaits_values:
            try:
                log_term(self._key, began, error)
            finally:
                del error  # its traceback has this frame
        elif not self._awaits_values:
            log.warning("lead %r: cannot lead, and keeps trying: %s", self._key, error)
            self._awaits_values = True


def log_term(key: str | bytes, began: float | None, error: Exception) -> None:
    """Logs why a term ended or could not begin. Raises an interrupt of the wait, and an error that no retry avoids."""
    lasting = (TypeError, ValueError, Unsupported, Forbidden) if began is None else Unfinished
    if isinstance(error, lasting) or (began is None and is_interrupt(error)):
        try:
            raise error
        finally:
            del error  # its traceback has this frame
    ours = isinstance(error, StileError)
    what = "cannot lead" if began is None else "the term has ended"
    log.warning("lead %r: %s: %s", key, what, str(error) or type(error).__name__, exc_info=None if ours else error)


class BaseClient:
    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        secret: Secret | None = None,
        tls: ssl.SSLContext | Callable[[], ssl.SSLContext] | bool = False,
        name: str | None = None,
        retry_for: Seconds | None = None,
        only_listed: bool = False,
        connect_timeout: Seconds = CONNECT_TIMEOUT,
        fast_release: bool = False,
        on_event: Callable[[Event], object] | None = None,
        max_hold: Seconds | None = None,
        free_after_exit: Seconds | None = None,
    ) -> None:
        """Connects to the servers of one cluster in the background. A server that is down is not an error.

        Args:
            addresses: host:port of each server, as a list or separated by commas. The default port is 5625.
            secret: The secret as a str, the pathlib.Path of a secret file, or a function that returns it. The
                last two are read for each new connection. Without tls the secret is sent in clear text.
            tls: An SSLContext, a function that returns one for each new connection, or True for the system's
                certificate authorities.
            name: The client's name in the servers' logs and pages. The default is program@host:pid.
            retry_for: Seconds for which an acquire retries, within its wait, while no server is active. By default
                it retries for 10 seconds during a failover, and fails at once if no server is reachable (SPEC.md
                13.7).
            only_listed: Follow redirects only to the given addresses.
            connect_timeout: Seconds for TCP, TLS and the hello with one IP address. The name lookup and the secret have
                30 seconds each besides.
            fast_release: The end of a block writes the release and does not wait for the answer, which saves a round
                trip. A lock that the server had ended is then logged, not raised, and another client's immediate try
                may come too early. The block waits after all if the server's last answer for the lock is more than 1
                second old, and release() always waits. close() waits 1 second for the answers (SPEC.md 13.24).
            on_event: A function that gets each Event, for metrics and traces. A wait, and a hold that its holder ends,
                come in the caller's thread or task; the others in the client's thread, which also renews leases. So it
                must be quick, and can't make calls that wait. An error in it is logged.
            max_hold: The default of the option of acquire. It does not apply to lead.
            free_after_exit: Seconds after the death of this process until the servers free its keys, without waiting
                for their leases. It needs a connection without a proxy. Work that outlives the process, such as a child
                process or a running SQL statement, is protected only for this delay (SPEC.md 13.29).

        Raises:
            ValueError, TypeError: An argument is invalid.
        """
        parsed = parse_addresses(addresses)
        if name is not None and not wire.valid_name(name.encode()):
            raise ValueError(f"{name!r} is not a valid name: it is 1 to 64 bytes without spaces and control characters")
        if not (isinstance(tls, (ssl.SSLContext, bool)) or callable(tls)):
            raise TypeError(f"tls is {tls!r}: pass True, or ssl.create_default_context(cafile=...)")
        if not (secret is None or isinstance(secret, (str, os.PathLike)) or callable(secret)):
            raise TypeError(f"the secret is {type(secret).__name__}: it must be a str, a pathlib.Path or a function")
        if on_event is not None and (not callable(on_event) or inspect.iscoroutinefunction(on_event)):
            raise TypeError(f"on_event is {on_event!r}: it must be a plain function that takes an Event")
        context = ssl.create_default_context() if tls is True else tls or None
        retry = None if retry_for is None else to_ms(retry_for, "retry_for") / 1000
        connect = to_ms(connect_timeout, "connect_timeout") / 1000
        if connect == 0:
            raise ValueError("connect_timeout is 0: leave it out for 1 second")
        delay_ms = None if free_after_exit is None else to_ms(free_after_exit, "free_after_exit")
        self._max_hold = to_max_hold(max_hold)
        self._settings = Settings(
            parsed, name.encode() if name else None, secret, context, retry, only_listed, connect, delay_ms
        )
        if isinstance(secret, str):
            self._settings.read_secret()
        self._fast_release = fast_release
        self._hook = None if on_event is None else Hook(on_event)
        self._closed = False
        self._leaders: list[int] = []  # the threads that are inside Client.lead
        self._mutexes: dict[int, threading.RLock] = {}  # by process id: a thread of the parent may hold its one
        self._driver: Driver | None = None
        _clients.add(self)
        if "uwsgi" not in sys.modules:  # uWSGI forks without care for other threads, so its master had better have none
            self._drive()

    @classmethod
    def from_env(cls, **options: Any) -> Self:
        """Makes a client from the variables of the program stile. The constructor's options win over them.

        They are STILE_ADDRS (127.0.0.1:5625 by default), STILE_SECRET_FILE, STILE_NAME, STILE_RETRY_FOR (like 30s),
        STILE_TLS, and the PEM files STILE_TLS_CA, STILE_TLS_CERT and STILE_TLS_KEY, which imply TLS. The files are read
        again for each connection. Raises a ValueError that names a variable that can't be used. Logs a warning for a
        STILE_ variable that looks misspelt.
        """
        return cls(**read_environment(os.environ, options))

    def _mutex(self) -> threading.RLock:
        """It is reentrant, because a finalizer or a signal handler may call the client at any moment."""
        return self._mutexes.setdefault(os.getpid(), threading.RLock())

    def _drive(self) -> Driver:
        """Returns the driver for a call that waits. A child process makes a new one when it first uses the client."""
        driver = self._driver
        if driver is None or driver.inherited:
            with self._mutex():
                self._disown()
                if self._driver is None and not self._closed:
                    self._start_driver()
                driver = self._driver
                if driver is None:
                    raise Closed("the client is closed")
        if driver.ident == threading.get_ident():  # every lock passes here, so the rare case alone pays for a call
            driver.check_may_wait()
        return driver

    def _start_driver(self) -> None:
        driver = Driver(self._settings, self._hook)
        _drivers.add(driver)
        weakref.finalize(self, driver.retire).atexit = False
        if self._driver or self._closed:  # by a finalizer or a signal handler in the meantime
            driver.retire()
        else:
            self._driver = driver

    def _disown(self) -> None:
        """Drops the driver if it is the parent's."""
        driver = self._driver
        if driver and driver.inherited:
            self._driver = None
            driver.abandon()

    def _limit(self, max_hold: Seconds | None) -> float | None:
        return self._max_hold if max_hold is None else to_max_hold(max_hold)

    def _backstop(self, wait_ms: int, keys: int = 1) -> float | None:
        """Returns when a caller stops waiting, even if the I/O thread never tells it to."""
        if wait_ms == 0:
            return None
        return max(0, wait_ms) / 1000 + keys * ANSWER_GRACE + self._settings.connect_timeout + BACKSTOP

    def _once_call(
        self,
        driver: Driver,
        key: str | bytes,
        period: Seconds | str,
        zone: str | tzinfo | None,
        wait: Seconds | None,
        lease: Seconds | None,
        share: int,
        on_lost: Callable[[], None],
    ) -> OnceCall:
        within = math.inf if wait is None else to_ms(wait, "wait") / 1000
        every, place = to_period(period, zone)
        lease_ms, permits, offset = lease_to_ms(lease), to_share(share, False), time.time() - monotonic()
        return OnceCall(driver.machine, to_key(key), every, place, within, lease_ms, permits, offset, on_lost)

    def _reported(self, lock: H, began: float | None) -> H:
        """Tells the hook of a new lock. Call it where an interrupt in the hook still undoes the call."""
        if self._hook:
            lock._report(self._hook, began)
        return lock

    def _not_run(self, key: str | bytes, began: float, call: OnceCall) -> None:
        if self._hook:
            self._hook.failed(key, began, NotGranted(f"once {key!r}: {call.result.status}"))

    def _stop(self) -> Driver | None:
        with self._mutex():
            self._closed = True
            self._disown()
            return self._driver

    def _close(self) -> None:
        if driver := self._stop():
            driver.close(wait=threading.get_ident() not in self._leaders)  # a leader would wait for itself

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"a {type(self).__name__} has connections and can't be pickled: make one in each process")

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of {','.join(a.text for a in self._settings.addresses)}>"


_clients: weakref.WeakSet[BaseClient] = weakref.WeakSet()
_drivers: weakref.WeakSet[Driver] = weakref.WeakSet()  # a driver outlives its client while a lock is outstanding


def _before_fork() -> None:
    fork.prepare(driver.hand_over for driver in list(_drivers))


def _after_fork() -> None:
    fork.end_in_child()
    for client in list(_clients):
        client._mutexes.clear()
        client._disown()
    for driver in list(_drivers):
        driver.abandon()
    _drivers.clear()


def _at_exit() -> None:
    """Sends pending releases and cancels before the program exits."""
    for client in list(_clients):
        client._stop()
    for driver in list(_drivers):
        if not driver.inherited:
            driver.wind_down()


atexit.register(_at_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=fork.end_in_parent, after_in_child=_after_fork)


class BaseHold(Guarded):
    """What one lock and a set of locks have in common."""

    _released = _entered = False
    _grants: Sequence[Grant] = ()
    _spans: tuple[Span, ...] = ()
    _transactions: tuple[Transaction, ...] = ()  # those that may acquire its keys again, one for each database
    _reentries: Reentries | None = None
    _outers: tuple[BaseHold, ...] = ()  # if a transaction has acquired its keys again: the locks that own the grants

    def __init__(
        self, client: BaseClient, driver: Driver, grants: Sequence[Grant], keys: Sequence[str | bytes], loss: Any
    ) -> None:
        self._client = client  # keeps the client from being garbage-collected
        self._driver, self._grants, self._keys, self._loss = driver, grants, keys, loss
        self._leases = grants  # those that must last: a resumed lock adds its claim
        self.shared = grants[0].share != 1
        """Whether this is a permit or a read lock. Pass it to fence.update."""
        self._fast = client._fast_release

    @property
    def _name(self) -> str:
        return f"lock {self._keys[0]!r}" + (f" and {len(self._keys) - 1} more" if len(self._keys) > 1 else "")

    @property
    def expires(self) -> float:
        """When the lease ends, by time.monotonic(). It is never later than the server's own end."""
        return min(grant.expires for grant in self._leases)

    @property
    def held(self) -> bool:
        """Whether the lock is held: neither released nor lost."""
        return not self._released and self._lasts()

    def _lasts(self) -> bool:
        now = monotonic()
        for grant in self._leases:
            if not grant.held or grant.released or now >= grant.expires:
                return False
        return not self._driver.inherited

    def hold_until_commit(self, database: Any) -> None:
        """Postpones the release until the database's transaction has committed or rolled back.

            with transaction.atomic():
                with locks.lock("account/7") as lock:
                    lock.hold_until_commit(django.db.connection)
                    withdraw(7)
                send_receipt(7)  # the lock is still held

        The transaction that counts is the one that is open when the block ends, or when release() is called. If there
        is none, the lock is released as usual. If the lock is lost before the transaction's commit, that commit raises
        LeaseLost and commits nothing.

        Until the transaction ends, this thread or task can acquire the same keys again, and gets them at once.

        Args:
            database: A connection of Django; or a Session, scoped_session or Connection of SQLAlchemy, also an
                asynchronous one.

        Raises:
            TypeError: The database is something else.
            NotHeld, LeaseLost: The lock was released or lost.
            NotGranted: This thread or task has got the lock only because it holds the key for another transaction.
            RuntimeError: The client does not support this version of Django or SQLAlchemy.
        """
        span = transaction_of(database)
        self._grants[0].in_block = True
        self._check_held()
        if not self._spans:
            self._check_same_transaction(span)
        self._spans += (span,)
        for lock in self._outers or (self,):
            lock._allow_reentry(span)

    def _belongs_to(self, transaction: Transaction) -> bool:
        return any(known.database is transaction.database for known in self._transactions)

    def _check_same_transaction(self, transaction: Transaction) -> None:
        for outer in self._outers:
            if outer._transactions and not outer._belongs_to(transaction):
                raise NotGranted(
                    f"{outer._name} is held until the commit of another session or connection, which this thread or "
                    "task has left open: end that transaction first"
                )

    def _allow_reentry(self, transaction: Transaction) -> None:
        if not self._belongs_to(transaction):
            self._transactions += (transaction,)
        for grant in self._grants:
            note(self._driver, grant.key, self)

    def _in_transaction(self) -> bool:
        if self._released:
            return False
        postponed = any(span.watched for span in self._spans)
        return any(t.is_open() or (t.begins_by_itself and not postponed) for t in self._transactions)

    @classmethod
    def _reenter(cls, keys: dict[bytes, str | bytes], outers: dict[bytes, BaseHold], loss: Any) -> Self:
        """Returns a lock that uses the grants of the outer locks, and keeps these from being released."""
        owners = tuple(dict.fromkeys(outers.values()))
        grants = {grant.key: grant for outer in owners for grant in outer._grants}
        lock = cls(owners[0]._client, owners[0]._driver, [grants[key] for key in keys], tuple(keys.values()), loss)
        lock._outers = owners
        lock._leases = [grant for outer in owners for grant in outer._leases]
        try:
            for outer in owners:
                outer._add_reentry(loss.notify)
            lock._check_held()
        except BaseException:
            lock._leave_outers()
            raise
        return lock

    def _add_reentry(self, on_lost: Callable[[], None]) -> None:
        if self._reentries is None:
            self._reentries = Reentries()
            self._spans += (self._reentries,)
            self._loss.also = self._reentries.notify_lost
        self._reentries.over = False
        self._reentries.losses[on_lost] = None

    def _end_reentry(self, on_lost: Callable[[], None]) -> None:
        if reentries := self._reentries:
            reentries.losses.pop(on_lost, None)
            if reentries.watched and not reentries.is_open():
                self._span_ended(reentries)

    def _leave_outers(self) -> None:
        """Releases a lock that a transaction has acquired again. Only the outer locks send anything."""
        self._released = True
        for outer in self._outers:
            outer._end_reentry(self._loss.notify)

    def _release_reentered(self) -> None:
        try:
            self._check_not_lost()
        finally:
            self._leave_outers()

    def _lost_error(self) -> LeaseLost:
        for outer in self._outers:
            if not outer._lasts():
                return outer._lost_error()
        pairs = list(zip(self._keys, self._grants, strict=True))
        key, grant = next((pair for pair in pairs if not pair[1].held or monotonic() >= pair[1].expires), pairs[0])
        why = "it belongs to the parent process" if self._driver.inherited else grant.why_not_held()
        return LeaseLost(f"lock {key!r} was lost: {why}")

    def _check_held(self) -> None:
        if self._released:
            raise NotHeld(f"{self._name} was released: acquire it again")
        if not self.held:
            raise self._lost_error()

    def _enter(self) -> None:
        """Refuses a block that would run, or continue, without the lock."""
        self._grants[0].in_block = True  # only a resumed lock needs it, which has one grant
        if self._released or not self._lasts():
            self._check_held()
        if self._entered:
            raise RuntimeError(f"{self._name} is already used by another block, which will release it")
        self._entered = True

    def _outlast(self, func: Callable[..., object], result: T, awaited: bool) -> T:
        """Returns the result of a decorated function, unless its work would run without the lock."""
        self._spans += spans_of(func, result, awaited)
        return result

    def _postpone(self) -> bool:
        """Leaves the release to the end of the spans that are open. Returns False if there are none."""
        spans = [span for span in self._spans if not span.over and (span.watched or span.is_open())]
        for span in spans:
            if not span.watched:
                span.watch(self._check_not_lost, functools.partial(self._span_ended, span))
                span.watched = True
        return bool(spans)

    def _check_not_lost(self) -> None:
        if not (self._released or self.held):
            raise self._lost_error()

    def _span_ended(self, span: Span) -> None:
        span.over = True
        try:
            self._release_after_span()
        except StileError as lost:  # the work is done, so an exception would mislead
            log.warning("after the end of its block: %s", lost)

    def _release_after_span(self) -> None:
        self._release_later()

    def _begin_release(self) -> None:
        """Raises if the lock is lost."""
        held = self._lasts()
        if self._client._hook:
            self._report_end()
        if not held:
            raise self._lost_error()

    def _report(self, hook: Hook, began: float | None) -> None:
        """Reports the waits, if there were any, and begins the holds."""
        now = monotonic()
        for key, grant in zip(self._keys, self._grants, strict=True):
            try:
                if began is not None:
                    hook.emit(Event("wait", key, grant.token, now - began))
            finally:
                grant.tenure = Tenure(hook, key, grant.token, now)
            if not grant.held:  # the I/O thread may have found no tenure
                grant.tenure.lost(self._lost_error())

    def _report_end(self) -> None:
        for grant in () if self._driver.inherited else self._grants:
            if grant.tenure and not (grant.held and monotonic() < grant.expires):
                grant.tenure.lost(self._lost_error())
            elif grant.tenure:
                grant.tenure.ended()

    def _go_on(self, attempt: Releasing) -> None:
        """Leaves the release to the I/O thread."""
        if not self._driver.inherited:
            self._driver.post(attempt.go_on)

    def _waits_despite(self, error: BaseException) -> bool:
        """Whether a release waits for its answer before it reports the loss.

        It does after close(), because the process is probably about to end (SPEC.md 13.31).
        """
        if not (self._client._closed and isinstance(error, LeaseLost)):
            return False
        return not (self._driver.inherited or self._driver.needs_this_thread())

    def _leave_behind(self, attempt: Releasing) -> None:
        """Leaves the release to the I/O thread, which logs its failure."""
        attempt.left = True
        self._go_on(attempt)

    def _end_release(self, attempt: Releasing, in_time: bool, must_confirm: bool) -> None:
        """Raises the first error of the releases, with the others as its notes."""
        if must_confirm and not in_time:
            raise Undelivered(f"release of {self._name}: the client's thread does not run", may_have_happened=True)
        if not in_time:
            log.warning("no server has confirmed the release of %s yet; retrying in the background", self._name)
        if errors := [delivery.error for delivery in attempt.calls if delivery.error and not delivery.left]:
            for other in errors[1:]:
                errors[0].add_note(str(other))
            raise for_caller(errors[0])

    def _release_later(self) -> None:
        """Releases the lock in the background, unless its release has begun. A failure is logged."""
        if self._released or (self._spans and self._postpone()):
            return
        if self._outers:
            self._leave_outers()
            return
        attempt = Releasing(self._grants, False)
        try:
            self._released = True
            self._begin_release()
            attempt.left = True
        except LeaseLost as lost:
            log.warning("after the end of its block: %s", lost)
        finally:
            self._go_on(attempt)

    def _cut_short(self, _: object = None) -> None:
        """Ends the block of the lock, whose beginning or end an exception has interrupted."""
        self._release_later()

    def __del__(self) -> None:
        for grant in () if self._outers else self._grants:
            grant.dropped = True

    def __reduce__(self) -> NoReturn:
        raise TypeError("a lock can't be pickled: pass its key and token instead, as detach() returns them")


def held_by_transaction(driver: Driver, key: bytes, share: int) -> BaseHold | None:
    """Returns the lock with which the caller's open transaction holds the key. share is as on the wire."""
    outer: BaseHold | None = noted_lock(driver, key)
    if outer is None or not outer._in_transaction():
        return None
    if (share or math.inf) < (outer._grants[0].share or math.inf):
        raise RuntimeError(
            f"this transaction shares {wire.show(key)} with more holders than it now asks for, and would wait for its "
            "own commit: acquire the stricter lock first"
        )
    return outer


class BaseBlock(Guarded, Generic[H]):
    """What the results of lock() have in common. One block at a time may use such a result."""

    _in_use: threading.Lock
    _lock: H | None = None

    def _begin(self) -> None:
        if not self._in_use.acquire(False):
            raise RuntimeError("another block is using this result of lock(): call lock() for each block")

    def _cut_short(self, lock: H | None, _: object = None) -> None:
        """Ends a block that has failed to begin or to end. The next block may have begun meanwhile."""
        if self._lock is lock:
            self._lock = None
            self._in_use.release()
        if lock:
            lock._cut_short()


class Detached(NamedTuple):
    """What resume needs."""

    key: str | bytes
    token: int


class BaseLockSet(BaseHold):
    @property
    def tokens(self) -> dict[str | bytes, int]:
        """The fencing token of each key."""
        return {key: grant.token for key, grant in zip(self._keys, self._grants, strict=True)}

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.tokens} {'held' if self.held else 'not held'}>"


class BaseLock(BaseHold):
    _may_block = False  # whether a method may make its thread wait for a server

    def __init__(
        self, client: BaseClient, driver: Driver, grants: Sequence[Grant], keys: Sequence[str | bytes], loss: Any
    ) -> None:
        BaseHold.__init__(self, client, driver, grants, keys, loss)
        self._grant = grants[0]
        self.key = keys[0]
        self.token = self._grant.token
        """The fencing token: greater than that of every earlier grant (SPEC.md 8)."""

    def _count_claim(self) -> Self:
        assert self._grant.claim
        self._leases = (self._grant, self._grant.claim)
        return self

    def detach(self) -> Detached:
        """Gives the lock up without a release, so that another process can resume it before its lease ends.

        The client stops renewing it. The end of its block and close() do nothing to it. A resumed lock can be detached
        again: the call then sends the release of its claim before it returns, so the process may end at once. Raises
        NotHeld or LeaseLost, and RuntimeError for a lock that a transaction has acquired again.
        """
        self._check_held()
        if self._outers:
            raise RuntimeError(f"{self._name} can't be detached: a transaction holds its key until the commit")
        self._driver.untie(self._grant.key, self.token)
        waits = self._grant.claim is not None and not self._driver.needs_this_thread()
        waiter = Waiter() if waits else None
        try:
            self._released = True
            self._report_end()
        finally:
            self._driver.post(functools.partial(self._pass_on, waiter))
        if waiter:
            waiter.wait(RELEASE_WAIT)  # at worst the claim ends with its lease
        return Detached(self.key, self.token)

    def _pass_on(self, waiter: Waiter | None, machine: Machine, now: float) -> None:
        release = self._grant.pass_on(now)
        if waiter is None:
            return
        if release and self._may_block and not release.done:
            release.notify = waiter.notify
        else:
            machine.callbacks.append(waiter.notify)  # callbacks come after the writes

    def _begin_keep(self, keep: Keep, last: bool, notify: Callable[[], None]) -> None:
        """Sends a renewal, or raises. After the last one the key stays held, even if the program exits."""
        self._check_held()
        self._driver.check_may_wait()
        if last and keep.op == b"K":  # a record needs no untie
            self._driver.untie(self._grant.key, self.token)
        keep.notify, send = notify, self._grant.leave if last else self._grant.begin
        try:
            if last:
                self._released = True
                self._report_end()
        finally:
            self._driver.post(lambda machine, now: send(keep, now))

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.key!r} token={self.token} {'held' if self.held else 'not held'}>"
