"""The client for threads against a real server, and what goes wrong in other lock libraries."""

from __future__ import annotations

import gc
import logging
import os
import pickle
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

import stile_lock as stile
from stile_lock._base import LeadPauses
from stile_lock.testing import Server


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """A try that is given up after 200 ms may leave a grant for a moment, which would refuse the next try."""
    monkeypatch.setattr("stile_lock._machine.acquire.ANSWER_GRACE", 60.0)


@pytest.fixture
def locks(stile_node: str) -> Iterator[stile.Client]:
    with stile.Client(stile_node, retry_for=60) as client:
        yield client


def becomes_free(client: stile.Client, key: str) -> bool:
    """Waits for less than a lease, which would free the key anyway."""
    client.acquire(key, wait=15).release()
    return True


def served[T](call: Callable[[], T]) -> T:
    """Repeats a call with a short wait until a server has answered in time, which a busy machine may not do at once."""
    while True:
        try:
            return call()
        except stile.NotGranted as error:
            if not error.unserved:
                raise


def free(client: stile.Client, key: str) -> bool:
    lock = served(lambda: client.try_lock(key))
    if lock:
        lock.release()
    return lock is not None


def test_a_block_holds_the_lock(locks: stile.Client) -> None:
    with locks.lock("orders/42", wait=5) as lock:
        assert lock.held
        assert lock.key == "orders/42"
        assert not free(locks, "orders/42")
        first = lock.token
    assert not lock.held
    assert not lock.lost.is_set(), "it was released"
    with locks.lock("orders/42") as lock:
        assert lock.token > first


def test_a_block_never_runs_without_the_lock(locks: stile.Client) -> None:
    ran = False
    with locks.lock("busy"):
        with pytest.raises(stile.NotGranted), locks.lock("busy", wait=0.05):
            ran = True
        assert served(lambda: locks.try_lock("busy")) is None
    assert not ran


def test_as_a_decorator(locks: stile.Client) -> None:
    @locks.lock("report")
    def report() -> bool:
        return free(locks, "report")

    assert report() is False
    assert report() is False
    assert free(locks, "report")


def test_a_decorator_refuses_what_would_run_after_the_release(locks: stile.Client) -> None:
    async def coroutine() -> None: ...

    def generator() -> Iterator[int]:
        yield 1

    for function in (coroutine, generator):
        with pytest.raises(TypeError, match="after the release"):
            locks.lock("report")(function)


def test_the_error_of_the_block_wins(locks: stile.Client) -> None:
    with pytest.raises(ZeroDivisionError), locks.lock("error") as lock:
        lock._driver.post(lambda machine, now: lock._grant.end("in this test"))
        assert lock.lost.wait(5)
        raise ZeroDivisionError
    with pytest.raises(ZeroDivisionError), locks.lock("error"):
        raise ZeroDivisionError
    assert becomes_free(locks, "error")


def test_leaving_raises_if_the_lock_was_lost(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 60.0)
    with stile.Client(node.addresses) as locks:
        with pytest.raises(stile.LeaseLost), locks.lock("lost", lease=2) as lock:
            node.process.send_signal(signal.SIGSTOP)
            assert lock.lost.wait(30), "the holder is told"
            assert not lock.held
            started = time.monotonic()
        assert time.monotonic() - started < 30, "nobody waits for a lock that is lost"
        node.process.send_signal(signal.SIGCONT)


def test_leaving_does_not_stall_on_a_dead_server(node: Server) -> None:
    with stile.Client(node.addresses) as locks:
        with locks.lock("stalled"):
            node.process.send_signal(signal.SIGSTOP)
            started = time.monotonic()
        assert time.monotonic() - started < 4.5, "a release goes on for 5 s"
        node.process.send_signal(signal.SIGCONT)
        assert becomes_free(locks, "stalled"), "the release went on in the background"


def test_a_lock_outlives_its_lease_while_it_is_used(locks: stile.Client) -> None:
    with locks.lock("long", lease=3):
        time.sleep(3.1)
        assert not free(locks, "long")


def test_any_thread_may_release(locks: stile.Client) -> None:
    lock = locks.acquire("handed-on")
    thread = threading.Thread(target=lock.release)
    thread.start()
    thread.join()
    assert free(locks, "handed-on")
    lock.release()  # again does nothing


def test_a_dropped_lock_runs_out(locks: stile.Client, caplog: pytest.LogCaptureFixture) -> None:
    locks.acquire("dropped", lease=0.5)
    gc.collect()
    with caplog.at_level(logging.WARNING):
        assert becomes_free(locks, "dropped")
        end = time.monotonic() + 30  # the client's own thread logs the warning, perhaps after the next grant
        while "was dropped" not in caplog.text and time.monotonic() < end:
            time.sleep(0.01)
    assert "lock 'dropped' was dropped without a release" in caplog.text


def test_keep(locks: stile.Client) -> None:
    lock = locks.acquire("kept", lease=timedelta(seconds=5), renew=False)
    lock.keep(60)
    assert 30 < lock.expires - time.monotonic() <= 60
    lock.release()
    with pytest.raises(stile.NotHeld, match="was released"):
        lock.keep()


def test_lead(stile_node: str) -> None:
    terms: list[int] = []
    with stile.Client(stile_node) as one, stile.Client(stile_node) as other:

        def work(lock: stile.Lock) -> None:
            terms.append(lock.token)
            if len(terms) == 6:
                threading.Thread(target=one.close).start()
                threading.Thread(target=other.close).start()
            lock.lost.wait(0.01 if len(terms) < 6 else 10)

        threads = [threading.Thread(target=c.lead, args=("leader", work)) for c in (one, other)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(10)
            assert not thread.is_alive()
    assert terms == sorted(terms)
    assert len(terms) >= 6


def test_a_leader_that_fails_queues_again(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    terms: list[int] = []
    with stile.Client(stile_node) as locks:

        def work(lock: stile.Lock) -> None:
            terms.append(lock.token)
            if len(terms) == 3:
                locks.close()
            raise ZeroDivisionError

        locks.lead("fails", work)
    assert len(terms) == 3
    assert "ZeroDivisionError" in caplog.text


def test_the_pause_of_a_candidate_grows_while_terms_are_short() -> None:
    pauses = LeadPauses()
    short = [round(pauses.after(time.monotonic()), 1) for _ in range(11)]
    assert short == [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8, 25.6, 30, 30]
    assert pauses.after(None) == 3, "the pause after an acquire that has failed"
    assert pauses.after(time.monotonic() - 31) == 0.1


def test_lead_without_hope_raises(locks: stile.Client) -> None:
    for key, lease, share in (("no key", None, 1), ("leader", 0, 1), ("leader", None, 0)):
        with pytest.raises(ValueError, match=r"key|lease|share"):
            locks.lead(key, print, lease=lease, share=share)


def test_once_per_period(stile_node: str) -> None:
    ran: list[int] = []
    for _ in range(3):
        with stile.Client(stile_node) as locks:  # as a program that cron starts
            served(lambda: locks.run_once("nightly", 86_400, lambda lock: ran.append(lock.token), wait=0.1))
    assert len(ran) == 1, "the key stays held when the program that did the work has ended"


def test_once_ends_with_its_period(locks: stile.Client) -> None:
    assert locks.run_once("often", 3, lambda lock: None)
    with locks.lock("often", wait=20):
        pass


def test_once_is_tried_again_when_it_fails(locks: stile.Client) -> None:
    def fail(lock: stile.Lock) -> None:
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        locks.run_once("retried", timedelta(hours=1), fail)
    assert locks.run_once("retried", timedelta(hours=1), lambda lock: None)


def test_once_refuses_a_period_that_the_servers_can_not_keep(locks: stile.Client) -> None:
    ran: list[object] = []
    with pytest.raises(ValueError, match="a key be held for 32140800 s at most"):
        locks.run_once("rare", timedelta(days=373), ran.append)
    with pytest.raises(ValueError, match="a millisecond or more"):
        locks.run_once("rare", 0, ran.append)
    assert not ran
    assert becomes_free(locks, "rare")


def test_several_holders(locks: stile.Client) -> None:
    permits = [locks.acquire("pool", share=2) for _ in range(2)]
    assert all(lock.shared for lock in permits)
    assert served(lambda: locks.try_lock("pool", share=2)) is None
    with locks.lock("doc", shared=True), locks.lock("doc", shared=True):
        assert not free(locks, "doc")
    with locks.lock("doc") as writer:
        assert not writer.shared
        assert served(lambda: locks.try_lock("doc", shared=True)) is None


def test_bad_shares_are_refused(locks: stile.Client) -> None:
    for share, shared in ((0, False), (10_000, False), (2, True)):
        with pytest.raises(ValueError, match="share"):
            locks.acquire("pool", share=share, shared=shared)


def test_errors_say_what_and_where() -> None:
    with stile.Client("127.0.0.1:1") as locks:
        with pytest.raises(
            stile.NoConnection, match=r"acquire 'door': no server could be reached \(127.0.0.1:1: .*refused"
        ):
            locks.acquire("door")
        with pytest.raises(stile.NoConnection):
            locks.try_lock("door")  # it does not say that another has the lock


@pytest.mark.parametrize("key", ["", "?", "a b", "a\nb", "k" * 256])
def test_bad_keys_are_refused(locks: stile.Client, key: str) -> None:
    with pytest.raises(ValueError, match="not a valid key"):
        locks.acquire(key)


def test_bad_arguments_are_refused(locks: stile.Client) -> None:
    for bad in (-1, 1e10, float("nan"), float("inf")):
        with pytest.raises(ValueError, match="wait"):
            locks.acquire("door", wait=bad)
    with pytest.raises(ValueError, match="leave it out"):
        locks.acquire("door", lease=0)
    for addresses in ("", "5625", "host:0", "host:port", "a b:1"):
        with pytest.raises(ValueError, match="address"):
            stile.Client(addresses)
    with pytest.raises(ValueError, match="secret"):
        stile.Client("host:1", secret="two words")


def test_pickling_is_refused_with_a_reason(locks: stile.Client) -> None:
    with pytest.raises(TypeError, match="make one in each process"):
        pickle.dumps(locks)
    with locks.lock("pickle") as lock, pytest.raises(TypeError, match="key and token"):
        pickle.dumps(lock)


def test_a_closed_client() -> None:
    locks = stile.Client("127.0.0.1:1", retry_for=60)
    ended: list[BaseException] = []

    def acquire() -> None:
        try:
            locks.acquire("door")
        except stile.StileError as error:
            ended.append(error)

    thread = threading.Thread(target=acquire)
    thread.start()
    time.sleep(0.1)
    locks.close()
    thread.join(5)
    assert isinstance(ended[0], stile.Closed)
    with pytest.raises(stile.Closed):
        locks.acquire("door")
    locks.close()


def test_threads_go_with_the_client(stile_node: str) -> None:
    def ours() -> list[threading.Thread]:
        return [t for t in threading.enumerate() if t.name == "stile_lock"]

    before = len(ours())
    locks = stile.Client(stile_node)
    held = [locks.acquire(f"thread{i}") for i in range(50)]
    assert len(ours()) <= before + 1
    del locks, held
    gc.collect()
    end = time.monotonic() + 5
    while len(ours()) > before and time.monotonic() < end:
        time.sleep(0.01)
    assert len(ours()) <= before


@pytest.mark.parametrize("given", ["string", "file", "function"])
def test_secrets(tmp_path: Path, given: str) -> None:
    file = tmp_path / "secret"
    file.write_text("open-sesame\n")
    secret = {"string": "open-sesame", "file": file, "function": lambda: "open-sesame"}[given]
    with Server(flags=["--secret-file", str(file)]) as node:
        with stile.Client(node.addresses, secret=secret) as locks:  # type: ignore[arg-type]
            assert free(locks, "door")
        with (
            stile.Client(node.addresses, secret="wrong") as locks,
            pytest.raises(stile.NoConnection, match=r"the secret is missing or wrong \(.*unauthorized wrong secret\)"),
        ):
            locks.acquire("door")
        with (
            stile.Client(node.addresses) as locks,
            pytest.raises(stile.NoConnection, match=r"the secret is missing or wrong \(.*the client has sent none\)"),
        ):
            locks.acquire("door")


def test_a_secret_that_changes_is_read_again(tmp_path: Path) -> None:
    ours, theirs = tmp_path / "ours", tmp_path / "theirs"
    ours.write_text("old\n")
    theirs.write_text("old\n")
    with (
        Server(flags=["--secret-file", str(theirs)]) as node,
        stile.Client(node.addresses, secret=ours, retry_for=10) as locks,
    ):
        assert free(locks, "door")
        node.stop()
        ours.write_text("new\n")
        theirs.write_text("new\n")
        node.start()
        assert locks.acquire("door")


def certificate(folder: Path, name: str = "IP:127.0.0.1") -> tuple[Path, Path]:
    cert, key = folder / "cert", folder / "key"
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=node"
    subprocess.run(
        [*command.split(), "-addext", f"subjectAltName={name}", "-keyout", str(key), "-out", str(cert)],
        check=True,
        capture_output=True,
    )
    return cert, key


def test_tls(tmp_path: Path) -> None:
    import ssl

    cert, key = certificate(tmp_path)
    with Server(flags=["--tls-cert", str(cert), "--tls-key", str(key)]) as node:
        with stile.Client(node.addresses, tls=ssl.create_default_context(cafile=str(cert)), retry_for=60) as locks:
            held = [locks.acquire(f"{'k' * 200}{i}") for i in range(100)]
            for lock in held:
                lock.release()
        with stile.Client(node.addresses, tls=True) as locks, pytest.raises(stile.NoConnection, match="certificate"):
            locks.acquire("door")


def script(text: str, *arguments: str) -> subprocess.Popen[str]:
    """Runs a program of its own, as signals and exits need one."""
    environment = os.environ | {"PYTHONPATH": str(Path(stile.__file__).parents[1])}
    return subprocess.Popen(
        [sys.executable, "-c", text, *arguments],
        env=environment,
        text=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )


def test_an_interrupt_ends_the_wait_and_leaves_nothing_behind(locks: stile.Client, stile_node: str) -> None:
    lock = locks.acquire("interrupted")
    # A shell ignores the signal for programs in the background, and they inherit that.
    program = """
import signal, sys, stile_lock
signal.signal(signal.SIGINT, signal.default_int_handler)
locks = stile_lock.Client(sys.argv[1])
locks.acquire("ready").release()
try:
    print("waits", flush=True)
    locks.acquire("interrupted")
except KeyboardInterrupt:
    print("interrupted", flush=True)
    sys.stdin.read()
"""
    waiter = script(program, stile_node)
    assert waiter.stdout
    assert waiter.stdout.readline() == "waits\n"
    time.sleep(0.3)
    waiter.send_signal(signal.SIGINT)
    assert waiter.stdout.readline() == "interrupted\n"
    lock.release()
    assert becomes_free(locks, "interrupted")
    waiter.kill()
    waiter.communicate()


def test_a_release_leaves_before_the_program_ends(locks: stile.Client, stile_node: str) -> None:
    program = """
import asyncio, sys, stile_lock

async def main():
    async with stile_lock.AsyncClient(sys.argv[1]).lock("ends"):
        sys.exit("the error of the block")

asyncio.run(main())
"""
    for _ in range(5):
        script(program, stile_node).communicate(timeout=60)
        assert becomes_free(locks, "ends")


def test_nothing_keeps_the_process_alive(stile_node: str) -> None:
    program = (
        "import sys, stile_lock; lock = stile_lock.Client(sys.argv[1]).acquire('exits', lease=1); print(lock.token)"
    )
    process = script(program, stile_node)
    out, _ = process.communicate(timeout=60)
    assert int(out) > 0
    assert process.returncode == 0


def test_a_block_refuses_a_lock_that_is_not_its_own(locks: stile.Client) -> None:
    lock = locks.acquire("door")
    with lock, pytest.raises(RuntimeError, match="another block"), lock:
        pytest.fail("entered twice")
    with pytest.raises(stile.NotHeld, match="was released"), lock:
        pytest.fail("ran without the lock")


def test_coroutines_are_refused_as_work(locks: stile.Client) -> None:
    async def work(lock: stile.Lock) -> None: ...

    with pytest.raises(TypeError, match="AsyncClient"):
        locks.lead("job", work)
    with pytest.raises(TypeError, match="AsyncClient"):
        locks.run_once("job", 3600, lambda lock: work(lock))
    assert becomes_free(locks, "job")


@pytest.mark.parametrize(
    "wrong", [{"key": bytearray(b"x")}, {"shared": 3}, {"share": True}, {"share": 2.5}, {"wait": "5"}, {"wait": True}]
)
def test_wrong_types_are_refused_in_the_caller(locks: stile.Client, wrong: dict[str, Any]) -> None:
    arguments: dict[str, Any] = {"key": "door"} | wrong
    with pytest.raises(TypeError, match=next(iter(wrong))):
        locks.acquire(**arguments)
    assert becomes_free(locks, "door")


@pytest.mark.parametrize("wrong", [{"tls": "ca.pem"}, {"secret": b"x"}])
def test_wrong_types_of_options_are_refused(wrong: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match=next(iter(wrong))):
        stile.Client("127.0.0.1:1", **wrong)


def test_errors_cross_processes() -> None:
    for error in (stile.Refused("no", "queue-full", may_have_happened=True), stile.NotGranted("no", unserved=True)):
        copy = pickle.loads(pickle.dumps(error))
        assert (repr(copy), vars(copy)) == (repr(error), vars(error))


@pytest.mark.parametrize("in_its_thread", [True, False])
def test_closing_a_leader_releases_its_lock(locks: stile.Client, stile_node: str, in_its_thread: bool) -> None:
    def work(lock: stile.Lock) -> None:
        if in_its_thread:
            leader.close()  # as a signal handler does
        else:
            threading.Thread(target=leader.close).start()
        lock.lost.wait()

    leader = stile.Client(stile_node)
    leader.lead("leader", work)
    assert becomes_free(locks, "leader")


def test_once_looks_for_a_server_for_longer_than_it_waits(node: Server) -> None:
    node.stop()
    restart = threading.Timer(0.5, node.start)
    restart.start()
    try:
        with stile.Client(node.addresses, retry_for=60) as locks:
            assert locks.run_once("job", 3600, lambda lock: None, wait=0.1)
    finally:
        restart.join()
