"""The I/O thread keeps a loan for a crowd of threads."""

from __future__ import annotations

import contextlib
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from test_direct import by_machine, lent, until  # noqa: F401
from test_shared_loan import Crowd, flags_and_options

import stile_lock as stile
from stile_lock._driver.loan import Attempt, Loan
from stile_lock._driver.runtime import may_poll
from stile_lock._machine.timers import NEVER
from stile_lock.testing import Server

pytestmark = pytest.mark.skipif(not may_poll(), reason="a loan needs poll")


def crowded(locks: stile.Client) -> None:
    """Makes the client behave as after a crowd, so that its next attempt begins a relay."""
    lent(locks)
    driver = locks._drive()
    driver.post(lambda machine, now: setattr(driver, "_lend_from", NEVER))
    until(lambda: driver._lend_from == NEVER and driver._asleep)


def is_relayed(locks: stile.Client, key: bytes) -> bool:
    relay = locks._drive()._relay
    return bool(relay and key in relay.loan.awaited)


def pair(locks: stile.Client, key: str) -> int:
    with locks.lock(key, wait=20) as lock:
        return lock.token


@pytest.mark.parametrize(("secure", "fast"), [(False, False), (False, True), (True, False)])
def test_a_crowd_needs_no_machine(by_machine: list[bytes], tmp_path: Path, secure: bool, fast: bool) -> None:  # noqa: F811
    flags, options = flags_and_options(tmp_path, secure, fast)
    keys = [f"door/{number}" for number in range(16)]
    with Server(flags=flags) as server, stile.Client(server.addresses, **options) as locks:
        crowded(locks)
        with ThreadPoolExecutor(len(keys)) as pool:
            tokens = list(pool.map(lambda key: [pair(locks, key) for _ in range(20)], keys))
        assert by_machine == []
        assert all(own == sorted(set(own)) for own in tokens)
        until(lambda: not any(map(server.is_held, keys)))


@contextlib.contextmanager
def busy_threads(locks: stile.Client) -> Iterator[None]:
    """Keeps threads busy with keys of their own. The block begins when they have a relay."""
    is_over = threading.Event()

    def repeat(key: str) -> None:
        while not is_over.is_set():
            pair(locks, key)

    with ThreadPoolExecutor(4) as pool:
        callers = [pool.submit(repeat, f"busy/{number}") for number in range(4)]
        try:
            until(lambda: locks._drive()._relay)
            yield
        finally:
            is_over.set()
        for caller in callers:
            caller.result()


def test_the_requests_of_a_relay_are_written_before_the_next_read(
    stile_node: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Their time limits have begun, and a read gives up the GIL, which another thread may keep for long."""
    with stile.Client(stile_node, connect_timeout=60) as locks:
        crowded(locks)
        driver = locks._drive()
        select = driver._selector.select
        unwritten: list[bytes] = []

        def noting_select(timeout: float) -> object:
            unwritten.extend(bytes(conn.out) for conn in driver._sockets if conn.out)
            return select(timeout)

        def send_and_end(loan: Loan, attempt: Attempt) -> bool:
            loan._looked = NEVER  # so that the request waits for the flush
            driver.post(lambda machine, now: None)
            return send(loan, attempt)

        send = Loan.send
        monkeypatch.setattr(driver._selector, "select", noting_select)
        monkeypatch.setattr(Loan, "send", send_and_end)
        pair(locks, "door")
        assert unwritten == []


def test_the_last_thread_of_a_crowd_gets_its_own_loan_again(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        with busy_threads(locks):
            pass
        until(lambda: pair(locks, "door") and (loan := locks._drive().loan) and loan.used)


def test_a_lock_that_is_held_beside_a_crowd_is_renewed_and_its_loss_is_told(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks, busy_threads(locks):
        lock = locks.acquire("door", lease=1)
        first = lock.expires
        until(lambda: lock.expires > first)
        node.break_lock("door")
        assert lock.lost.wait(20)


def test_a_watch_beside_a_crowd_gets_its_answer(stile_node: str) -> None:
    with ThreadPoolExecutor(1) as pool, stile.Client(stile_node, retry_for=60) as locks:
        holders = locks.watch("leader")
        assert next(holders) is None
        change = pool.submit(next, holders)
        until(lambda: locks._drive().machine.routed)
        with busy_threads(locks), locks.lock("leader") as lock:
            holder = change.result(20)
            assert holder
            assert holder.token == lock.token


def test_the_machine_takes_over_a_wait_and_keeps_the_order(by_machine: list[bytes], stile_node: str) -> None:  # noqa: F811
    with ThreadPoolExecutor(2) as pool, stile.Client(stile_node, connect_timeout=60) as locks:
        crowded(locks)
        held = locks.acquire("door")
        first = pool.submit(pair, locks, "door")
        until(lambda: is_relayed(locks, b"door"))
        pair(locks, "gate")
        assert by_machine == []
        second = pool.submit(pair, locks, "door")
        until(lambda: by_machine.count(b"A") == 2)
        held.release()
        assert first.result(20) < second.result(20)


@pytest.mark.usefixtures("by_machine")
def test_closing_ends_a_wait(stile_node: str) -> None:
    with ThreadPoolExecutor(1) as pool, stile.Client(stile_node) as other, other.lock("door"):
        with stile.Client(stile_node, connect_timeout=60) as locks:
            crowded(locks)
            waiting = pool.submit(pair, locks, "door")
            until(lambda: is_relayed(locks, b"door"))
        assert isinstance(waiting.exception(20), stile.Closed)


@pytest.mark.usefixtures("by_machine")
def test_an_interrupted_wait_is_cancelled(stile_node: str) -> None:
    def handle(*_: object) -> None:
        if not interrupts:
            interrupts.append(KeyboardInterrupt())
            raise interrupts[0]

    def interrupt() -> None:
        until(lambda: is_relayed(locks, b"door"))
        while not interrupts:  # a signal just before the wait does not end it
            signal.pthread_kill(main, signal.SIGUSR1)
            time.sleep(0.005)

    interrupts: list[KeyboardInterrupt] = []
    main = threading.get_ident()
    previous = signal.signal(signal.SIGUSR1, handle)
    try:
        with stile.Client(stile_node) as other, stile.Client(stile_node, connect_timeout=60) as locks:
            crowded(locks)
            with other.lock("door"), ThreadPoolExecutor(1) as pool, pytest.raises(KeyboardInterrupt):
                pool.submit(interrupt)
                locks.acquire("door", wait=20, lease=600)
            pair(other, "door")
    finally:
        signal.signal(signal.SIGUSR1, previous)


def test_a_fast_release_does_not_wait(by_machine: list[bytes], node: Server, monkeypatch: pytest.MonkeyPatch) -> None:  # noqa: F811
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 600.0)
    monkeypatch.setattr("stile_lock._machine.grant.FAST_AGE", 60.0)
    with stile.Client(node.addresses, connect_timeout=60, fast_release=True) as locks:
        crowded(locks)
        with locks.lock("door"):
            node.process.send_signal(signal.SIGSTOP)
        node.process.send_signal(signal.SIGCONT)
        until(lambda: not node.is_held("door"))
        assert by_machine == []


def call(crowd: Crowd, locks: stile.Client, name: str) -> None:
    rng = random.Random(f"{crowd.seed}/{name}")
    while not crowd.is_over:
        key = "shared" if rng.random() < 0.01 else name
        with locks.lock(key, wait=20, lease=600) as lock:
            crowd.enter(key, lock.token)
            time.sleep(rng.choice([0, 0, 0, 0.001]))
            del crowd.holders[key]


def check_crowd(server: Server, seed: int, trouble: Callable[[], object]) -> None:
    crowd = Crowd(seed)
    with stile.Client(server.addresses, retry_for=60, fast_release=seed % 2 == 1) as locks:
        with ThreadPoolExecutor(8) as pool:
            callers = [pool.submit(call, crowd, locks, f"door/{number}") for number in range(8)]
            try:
                crowd.goes_on(300)
                until(lambda: locks._drive()._relay)
                trouble()
                crowd.goes_on(300)
            finally:
                crowd.is_over = True
                for caller in callers:
                    caller.result()
        locks.acquire_all(list(crowd.tokens), wait=20).release()


def test_threads_go_on_while_the_active_role_moves(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.driver.TERM", 0.005)  # many loans begin and end
    with Server(nodes=3, flags=["--replication=quorum"]) as cluster:
        check_crowd(cluster, 0, cluster.failover)
        check_crowd(cluster, 1, lambda: None)
