"""The tasks of one event loop share the direct path, each for another key."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import itertools
import os
import random
import signal
import socket
import ssl
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import uvloop
from test_client import certificate
from test_direct import at_line, by_machine, lent, until  # noqa: F401
from test_hosts import run

import stile_lock as stile
from stile_lock._driver.loan import Loan
from stile_lock._machine.conn import MAX_UNANSWERED, MAX_WAITING
from stile_lock.testing import Server

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="tasks have a direct path only on Linux")

SEEDS = int(os.environ.get("FAILURE_SEEDS", "4"))  # more of them search for further failures
LOOPS = [asyncio.new_event_loop, uvloop.new_event_loop]


@pytest.fixture
def gathering(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine too, the requests of tasks that are woken together wait for one write."""
    monkeypatch.setattr("stile_lock._driver.loan.LOOK_AFTER", 60.0)
    monkeypatch.setattr("stile_lock._driver.loan.GATHER_FOR", 60.0)
    monkeypatch.setattr("stile_lock._driver.loan.PATIENCE", 60.0)


@pytest.fixture
def short_loans(monkeypatch: pytest.MonkeyPatch) -> None:
    """Many loans begin and end, and all of them are shared."""
    monkeypatch.setattr("stile_lock._driver.driver.TERM", 0.005)
    monkeypatch.setattr("stile_lock._driver.loan.LEAST_ANSWERS", 0)


async def pair(locks: stile.AsyncClient, key: str) -> int:
    async with locks.lock(key, wait=20) as lock:
        return lock.token


def nothing_is_owed(locks: stile.AsyncClient) -> bool:
    return not any(conn.owes for conn in list(locks._drive()._sockets))


async def after_one_read(locks: stile.AsyncClient, *steps: Callable[[stile.AsyncLock], Any]) -> list[Any]:
    """Gives each step a task and a lock. One read has all grants, so the steps run in one turn of the loop."""

    async def take(step: Callable[[stile.AsyncLock], Any], key: str) -> Any:
        return await step(await locks.acquire(key, wait=20, lease=600))

    lent(locks)
    tasks = [asyncio.create_task(take(step, f"step/{number}")) for number, step in enumerate(steps)]
    await asyncio.sleep(0)
    time.sleep(0.02)  # noqa: ASYNC251
    return await asyncio.gather(*tasks)


def gathered(locks: stile.AsyncClient) -> int:
    loan = locks._drive().loan
    return len(loan._gathered) if loan else 0


def flags_and_options(tmp_path: Path, secure: bool, fast: bool) -> tuple[list[str], dict[str, Any]]:
    flags: list[str] = []
    options: dict[str, Any] = {"connect_timeout": 60, "fast_release": fast}
    if secure:
        cert, key = certificate(tmp_path)
        flags = [f"--tls-cert={cert}", f"--tls-key={key}"]
        options["tls"] = ssl.create_default_context(cafile=cert)
    return flags, options


@pytest.mark.usefixtures("gathering")
@pytest.mark.parametrize(("loop", "secure", "fast"), list(itertools.product(LOOPS, [False, True], [False, True])))
def test_tasks_use_their_own_loop(
    by_machine: list[bytes],  # noqa: F811
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    loop: Any,
    secure: bool,
    fast: bool,
) -> None:
    flags, options = flags_and_options(tmp_path, secure, fast)
    writes, write = itertools.count(), Loan._write
    monkeypatch.setattr(Loan, "_write", lambda loan, link: (next(writes), write(loan, link)))

    async def repeat(locks: stile.AsyncClient, key: str) -> list[int]:
        return [await pair(locks, key) for _ in range(20)]

    async def main() -> list[list[int]]:
        async with stile.AsyncClient(server.addresses, **options) as locks:
            lent(locks)
            tokens = await asyncio.gather(*(repeat(locks, f"door/{number}") for number in range(50)))
            assert by_machine == []
            return tokens

    with Server(flags=flags) as server, asyncio.Runner(loop_factory=loop) as runner:
        tokens = runner.run(main())
        assert all(own == sorted(own) for own in tokens)
        assert len(set(itertools.chain(*tokens))) == 1000
        assert not any(server.is_held(f"door/{number}") for number in range(50))
    assert next(writes) < 1000, "most of the 2,000 requests share a write"


def is_lent_beside(locks: stile.AsyncClient, op: bytes, key: bytes) -> bool:
    driver = locks._drive()
    is_asked = any((op, key) in conn.queues for conn in list(driver._sockets))
    return is_asked and bool(driver.loan and driver.loan.open) and not driver._posted


def test_tasks_share_a_loan_beside_a_watch(by_machine: list[bytes], stile_node: str) -> None:  # noqa: F811
    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            holders = locks.watch("leader")
            assert await anext(holders) is None
            change = asyncio.ensure_future(anext(holders))
            await asyncio.to_thread(until, lambda: is_lent_beside(locks, b"W", b"leader"))
            await asyncio.gather(*(pair(locks, f"door/{number}") for number in range(50)))
            assert set(by_machine) == {b"W"}
            async with locks.lock("leader") as lock:
                holder = await asyncio.wait_for(change, 20)  # long before the term of the loan ends
                assert holder
                assert holder.token == lock.token

    asyncio.run(main())


def test_tasks_share_a_loan_beside_a_candidate(by_machine: list[bytes], stile_node: str) -> None:  # noqa: F811
    terms: list[int] = []

    async def work(lock: stile.AsyncLock) -> None:
        terms.append(lock.token)

    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            candidate = asyncio.create_task(locks.lead("leader", work))
            await asyncio.sleep(0)
            await locks.holder("leader")  # which ends the loan that the candidate has asked on
            await asyncio.to_thread(until, lambda: is_lent_beside(locks, b"A", b"leader"))
            by_machine.clear()
            await asyncio.gather(*(pair(locks, f"door/{number}") for number in range(50)))
            assert by_machine == []

            follower = asyncio.create_task(pair(locks, "leader"))
            await asyncio.sleep(0)
            await asyncio.to_thread(until, lambda: by_machine)
            leader.release()
            assert await follower > terms[0]
            candidate.cancel()

    with stile.Client(stile_node, retry_for=60) as other:
        leader = other.acquire("leader", lease=600)
        asyncio.run(main())


def test_tasks_get_no_loan_beside_a_candidate_with_a_short_lease(stile_node: str) -> None:
    async def work(_: stile.AsyncLock) -> None:
        raise AssertionError("another client leads")

    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            driver = locks._drive()
            candidate = asyncio.create_task(locks.lead("leader", work, lease=0.05))
            await asyncio.sleep(0)
            await locks.holder("leader")
            await asyncio.to_thread(until, lambda: len(driver.machine.routed) == 1 and driver._asleep)
            assert not driver.machine.idle
            assert driver.loan is None
            candidate.cancel()

    with stile.Client(stile_node, retry_for=60) as other, other.lock("leader", lease=600):
        asyncio.run(main())


def test_a_thread_gets_no_loan_beside_a_watch(stile_node: str) -> None:
    with ThreadPoolExecutor(1) as pool, stile.Client(stile_node, connect_timeout=60) as locks:
        lent(locks)
        holders, driver = locks.watch("leader"), locks._drive()
        assert next(holders) is None
        pool.submit(list, holders)
        until(lambda: driver.machine.routed and driver._asleep)
        assert driver.loan is None


def test_the_calls_for_one_key_keep_their_order(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            tokens = await asyncio.gather(*(pair(locks, key) for key in ["door", "gate", "hatch"] * 5))
            for first in range(3):
                assert tokens[first::3] == sorted(set(tokens[first::3]))

    asyncio.run(main())


@pytest.mark.usefixtures("gathering")
def test_a_loan_has_all_the_room_of_its_connections(by_machine: list[bytes], stile_node: str) -> None:  # noqa: F811
    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            await asyncio.gather(*(pair(locks, f"door/{number}") for number in range(2 * MAX_WAITING)))
            assert by_machine == []

    asyncio.run(main())


@pytest.mark.usefixtures("gathering", "by_machine")
def test_the_machine_takes_over_more_tasks_than_a_connection_has_room_for(stile_node: str) -> None:
    count = 2 * MAX_UNANSWERED + 200

    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            pairs = [pair(locks, f"door/{number}") for number in range(count)]
            *tokens, _ = await asyncio.gather(*pairs, locks.holder("door"))  # which ends the loan
            assert len(set(tokens)) == count
            assert locks._drive().machine.troubles == 0

    asyncio.run(main())


@pytest.mark.usefixtures("gathering")
def test_a_task_that_blocks_the_loop_holds_up_no_release_and_no_renewal(node: Server) -> None:
    async def main() -> bool:
        async def block(lock: stile.AsyncLock) -> bool:
            if has_gathered := gathered(locks) == 1:
                other.acquire("step/0", wait=20).release()
                time.sleep(2.1)  # noqa: ASYNC251
                assert renewed.held
            await lock.release()
            return has_gathered

        async with stile.AsyncClient(node.addresses, retry_for=60) as locks, locks.lock("renewed", lease=2) as renewed:
            _, has_gathered = await after_one_read(locks, stile.AsyncLock.release, block)
        return bool(has_gathered)

    with stile.Client(node.addresses, retry_for=60) as other:
        until(lambda: asyncio.run(main()))  # a busy machine may end the loan before its use


@pytest.mark.usefixtures("gathering", "by_machine")
@pytest.mark.parametrize("is_taken_back", [False, True])
def test_a_fast_release_waits_for_the_shared_write_and_not_for_the_answer(
    node: Server, monkeypatch: pytest.MonkeyPatch, is_taken_back: bool
) -> None:
    monkeypatch.setattr("stile_lock._machine.grant.FAST_AGE", 60.0)
    monkeypatch.setattr("stile_lock._aio.RELEASE_WAIT", 600.0)

    async def main() -> bool:
        async def leave(lock: stile.AsyncLock) -> None:
            async with lock:
                node.process.send_signal(signal.SIGSTOP)
            loan = driver.loan
            assert not (loan and any(link.unsent for link in loan.rotation))
            assert not lock._grant.conn.out

        async def look(lock: stile.AsyncLock) -> bool:
            async with lock:
                has_gathered = gathered(locks) == 1
                if is_taken_back:
                    driver.post(lambda machine, now: None)
                    until(lambda: not (driver.loan and driver.loan.used))
            return has_gathered

        async with stile.AsyncClient(node.addresses, retry_for=60, fast_release=True) as locks:
            driver = locks._drive()
            try:
                _, has_gathered = await after_one_read(locks, leave, look)
            finally:
                node.process.send_signal(signal.SIGCONT)
        return bool(has_gathered)

    until(lambda: asyncio.run(main()))
    until(lambda: not node.is_held("step/0"))


@pytest.mark.usefixtures("gathering")
def test_a_try_outlasts_a_task_that_keeps_the_gil(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._machine.acquire.ANSWER_GRACE", 1.0)  # for a busy machine

    async def main() -> bool:
        async def try_another(lock: stile.AsyncLock) -> None:
            async with lock:
                free = await locks.try_lock("free")
                assert free
                await free.release()

        async def stall(lock: stile.AsyncLock) -> bool:
            if has_gathered := gathered(locks) == 1:
                ctypes.PyDLL(None).usleep(1_100_000)  # like a long garbage collection
            await lock.release()
            return has_gathered

        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            _, has_gathered = await after_one_read(locks, try_another, stall)
        return bool(has_gathered)

    until(lambda: asyncio.run(main()))


@pytest.mark.usefixtures("by_machine")
def test_the_grant_of_a_short_lease_waits_for_no_loop(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60) as locks:
            lent(locks)
            loan = locks._drive().loan
            assert loan
            task = asyncio.create_task(locks.acquire("door", lease=0.4))
            await asyncio.sleep(0)
            assert not loan.awaited
            with contextlib.suppress(stile.LeaseLost):  # on a busy machine
                await (await task).release()

    asyncio.run(main())


def test_the_tasks_of_a_slow_loop_share_no_loan_for_a_while(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def shares() -> bool:
        until(lambda: (loan := driver.loan) and not loan.used)
        return bool(driver.loan and driver.loan.is_shared)

    async def slow_turn() -> None:
        tasks = [asyncio.create_task(pair(locks, key)) for key in ("door", "gate")]
        await asyncio.sleep(0)
        until(lambda: not (driver.loan and driver.loan.used))
        await asyncio.gather(*tasks)

    async def main() -> None:
        async with locks:
            lent(locks)
            assert shares()
            await slow_turn()
            assert not shares()
            await slow_turn()
            driver._share_from -= 60
            await locks.holder("door")
            assert shares()

    monkeypatch.setattr("stile_lock._driver.driver.SHARE_AGAIN_AFTER", 60.0)
    locks = stile.AsyncClient(stile_node, connect_timeout=60)
    driver = locks._drive()
    asyncio.run(main())


@pytest.mark.usefixtures("by_machine")
def test_busy_tasks_notice_a_closed_lifeline(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, connect_timeout=60, free_after_exit=60) as locks:
            sockets = locks._drive()._lifeline_sockets
            assert sockets
            until(lambda: any(link.armed for link in list(sockets.open)))
            lent(locks)
            await pair(locks, "door")
            (closed,) = sockets.open
            closed.sock.shutdown(socket.SHUT_RD)
            await asyncio.gather(pair(locks, "door"), pair(locks, "gate"))
            assert closed not in sockets.open

    asyncio.run(main())


def test_a_child_writes_none_of_the_requests_that_its_parent_has_gathered(node: Server) -> None:
    program = """
import asyncio, os, sys, time, stile_lock
stile_lock._driver.loan.GATHER_FOR = stile_lock._driver.loan.PATIENCE = 60
locks = stile_lock.AsyncClient(sys.argv[1], retry_for=60, connect_timeout=60)
children = []

async def pair(key):
    async with locks.lock(key):
        loan = locks._drive().loan
        if loan and loan._gathered:
            if os.fork() == 0:
                loan.flush()
                os._exit(0)
            children.append(os.wait()[1])

async def main():
    while not children:
        await asyncio.sleep(0.02)
        tasks = [asyncio.create_task(pair(key)) for key in ("first", "last")]
        await asyncio.sleep(0)
        time.sleep(0.02)
        await asyncio.gather(*tasks)
    await locks.holder("first")
    assert children == [0]
    assert locks._drive().machine.troubles == 0

asyncio.run(main())
"""
    run(program, node.addresses)
    assert not node.is_held("first")


def sweep(*functions: str) -> Iterator[tuple[int, list[str]]]:
    """Yields each line's number, and a list for the place that it hits. Timing shifts the lines, so it may repeat."""
    missed = set(functions)
    for _ in range(10):
        last_hit = 0
        for number in itertools.count():
            hits: list[str] = []
            yield number, hits
            if hits:
                last_hit = number
                missed.discard(hits[0].split(":")[0])
            elif number > last_hit + 3:  # a round with a late answer leaves the loan early, and so has fewer lines
                break
        if not missed:
            return
    pytest.fail(f"no signal came in {missed}")


class TimeLimitError(Exception):
    """Asyncio logs it in a callback, and goes on. A KeyboardInterrupt stops the loop, which may be run again."""


@pytest.mark.usefixtures("gathering", "short_loans", "no_collector")
@pytest.mark.parametrize(("error", "fast"), [(TimeLimitError, False), (KeyboardInterrupt, True)])
def test_a_signal_at_any_line_fails_one_task_at_most(
    stile_node: str, monkeypatch: pytest.MonkeyPatch, error: type[BaseException], fast: bool
) -> None:
    monkeypatch.setattr("stile_lock._driver.loan.GRACE", 0.001)
    monkeypatch.setattr("stile_lock._machine.delivery.RESEND", 0.005)
    keys = ["door", "gate"]

    def act() -> None:
        raise error

    async def use(key: str) -> bool:
        try:
            await pair(locks, key)
        except error:
            return False
        return True

    async def use_all() -> list[bool]:
        tasks = [asyncio.create_task(use(key)) for key in keys]
        await asyncio.sleep(0)
        time.sleep(0.001)  # noqa: ASYNC251 (so that one read has all grants)
        return await asyncio.wait_for(asyncio.gather(*tasks), 20)

    with stile.Client(stile_node, retry_for=60) as other, contextlib.closing(asyncio.new_event_loop()) as loop:
        loop.set_exception_handler(lambda loop, context: None)
        for number, hits in sweep("send", "prepare", "flush", "_write", "_expected", "wake_answered", "_wake"):
            locks = stile.AsyncClient(stile_node, retry_for=60, fast_release=fast)
            lent(locks)
            first = loop.create_task(use_all())
            with contextlib.suppress(KeyboardInterrupt), at_line(number, act) as hit:
                loop.run_until_complete(first)
            assert loop.run_until_complete(first).count(False) <= len(hit), hit
            other.acquire_all(keys, wait=20).release()
            assert all(loop.run_until_complete(use_all())), hit
            until(lambda: nothing_is_owed(locks))  # noqa: B023
            loop.run_until_complete(locks.close())
            hits += hit


class Crowd:
    """Callers that mostly want keys of their own. They check that no key has two holders, and that its tokens rise."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.holders: dict[str, int] = {}
        self.tokens: dict[str, int] = {}
        self.grants = 0
        self.is_over = False

    def enter(self, key: str, token: int) -> None:
        assert self.holders.setdefault(key, token) == token, self.seed
        assert token > self.tokens.get(key, 0), self.seed
        self.tokens[key] = token
        self.grants += 1

    async def hold(self, locks: stile.AsyncClient, key: str, seconds: float) -> None:
        async with locks.lock(key, wait=20, lease=600) as lock:
            self.enter(key, lock.token)
            try:
                await asyncio.sleep(seconds)
            finally:
                del self.holders[key]

    async def call(self, locks: stile.AsyncClient, name: str) -> None:
        rng = random.Random(f"{self.seed}/{name}")
        while not self.is_over:
            key = "shared" if rng.random() < 0.01 else name
            holding = self.hold(locks, key, rng.choice([0, 0, 0, 0.001]))
            chance = rng.random()
            if chance < 0.01:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(rng.random() / 1000):
                        await holding
            elif chance < 0.02:
                await cancel_after(rng.randrange(1, 8), asyncio.create_task(holding))
            else:
                await holding

    async def tasks(self, locks: stile.AsyncClient, name: str, count: int) -> None:
        await asyncio.gather(*(self.call(locks, f"{name}/{number}") for number in range(count)))

    def thread(self, locks: stile.Client) -> None:
        while not self.is_over:
            with locks.lock("shared", wait=20) as lock:
                self.enter("shared", lock.token)
                del self.holders["shared"]
            time.sleep(0.005)

    def goes_on(self, grants: int) -> None:
        goal = self.grants + grants
        until(lambda: self.grants >= goal)


async def cancel_after(turns: int, task: asyncio.Task[None]) -> None:
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


def check_crowd(server: Server, seed: int, trouble: Callable[[Crowd], None]) -> None:
    crowd = Crowd(seed)
    locks = stile.AsyncClient(server.addresses, retry_for=60, fast_release=seed % 4 >= 2)

    def run_loop(name: str, count: int) -> None:
        with asyncio.Runner(loop_factory=LOOPS[seed % 2]) as runner:
            runner.run(crowd.tasks(locks, name, count))

    with stile.Client(server.addresses, retry_for=60) as other, ThreadPoolExecutor(3) as pool:
        callers = [pool.submit(run_loop, "first", 8), pool.submit(crowd.thread, other)]
        try:
            crowd.goes_on(500)
            trouble(crowd)
            callers.append(pool.submit(run_loop, "second", 2))
            crowd.goes_on(300)
        finally:
            crowd.is_over = True
            for caller in callers:
                caller.result()
        other.acquire_all(list(crowd.tokens), wait=20).release()
    until(lambda: nothing_is_owed(locks))
    asyncio.run(locks.close())


@pytest.mark.usefixtures("short_loans")
def test_tasks_give_up_beside_a_thread_and_a_second_loop(node: Server) -> None:
    for seed in range(SEEDS):
        check_crowd(node, seed, lambda crowd: None)


@pytest.mark.usefixtures("short_loans")
def test_tasks_go_on_while_the_active_role_moves() -> None:
    def fail_over(crowd: Crowd) -> None:
        cluster.failover()
        crowd.goes_on(200)

    for seed in range(max(1, SEEDS // 4)):
        with Server(nodes=3, flags=["--replication=quorum"]) as cluster:
            check_crowd(cluster, seed, fail_over)
