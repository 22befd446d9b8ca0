"""A log, a hook or a source of secrets that hangs or throws hides the loss of no lock (SPEC.md 13.34)."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import logging
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from test_direct import until
from test_fork import EVENTLET, GEVENT, in_child
from test_hosts import ENVIRONMENT, run

import stile_lock as stile
from stile_lock._machine.keep import Keep
from stile_lock._machine.warning import Repeats
from stile_lock.testing import Server

TOO_LONG = 300_000  # a lease that the node shortens, with a warning

logger = logging.getLogger("stile_lock.test")  # a client that another test has left behind does not write to it
request_id = contextvars.ContextVar("request_id", default="")


class Output(logging.Handler):
    """Runs `before` for each line, and blocks while `open` is not set."""

    def __init__(self) -> None:
        super().__init__()
        self.open, self.entered = threading.Event(), threading.Event()
        self.open.set()
        self.before: Callable[[], object] = lambda: None
        self.records: list[logging.LogRecord] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.entered.set()
        self.open.wait()
        self.before()
        record.request_id = request_id.get()
        record.writer = threading.current_thread().name
        self.records.append(record)

    @property
    def messages(self) -> list[str]:
        return [record.getMessage() for record in self.records]


def background_threads() -> set[threading.Thread]:
    return {thread for thread in threading.enumerate() if thread.name.startswith("stile_lock.")}


@pytest.fixture
def output(monkeypatch: pytest.MonkeyPatch) -> Iterator[Output]:
    monkeypatch.setattr("stile_lock._machine.warning.PERIOD", 600.0)
    monkeypatch.setattr("stile_lock._base.log", logger)
    monkeypatch.setattr("stile_lock._aio.RELEASE_WAIT", 60.0)  # a late answer would cause a warning of its own
    handler, earlier = Output(), background_threads()
    logger.addHandler(handler)
    yield handler
    handler.open.set()
    logger.removeHandler(handler)
    until(lambda: background_threads() <= earlier)


async def settle(result: Any) -> Any:
    return await result if asyncio.iscoroutine(result) else result


def break_and_check(node: Server, lock: stile.Lock) -> None:
    """Lets a renewal find that the node has lost the lock."""
    node.break_lock(str(lock.key))
    lock._driver.post(lambda machine, now: lock._grant.begin(Keep(lock._grant, 0, None), now))
    assert lock.lost.wait(60)


def test_only_the_caller_waits_for_its_warning(node: Server, output: Output) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        output.open.clear()
        caller = threading.Thread(target=lambda: locks.acquire("long", lease=TOO_LONG).release())
        caller.start()
        assert output.entered.wait(60)
        lock = locks.acquire("door", lease=600)
        lock.keep()
        break_and_check(node, lock)
        with pytest.raises(stile.LeaseLost):
            lock.release()
        assert caller.is_alive()
        output.open.set()
        caller.join()
        assert "shortened the lease of 'long'" in output.messages[0]


def test_a_task_writes_its_warning(node: Server, output: Output) -> None:
    async def fail(locks: stile.AsyncClient) -> list[str]:
        request_id.set("7")
        with contextlib.suppress(ZeroDivisionError):
            async with locks.lock("door"):
                node.break_lock("door")
                raise ZeroDivisionError
        return output.messages

    async def main() -> None:
        async with stile.AsyncClient(node.addresses, retry_for=60) as locks:
            (message,) = await asyncio.create_task(fail(locks))
            assert message.startswith("release failed after the block raised an error")

    asyncio.run(main())
    record = vars(output.records[0])
    assert (record["request_id"], record["writer"], record["funcName"]) == ("7", "MainThread", "_leave")


@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
@pytest.mark.parametrize("call", ["acquire", "holder"])
def test_the_reason_of_an_outage_is_in_a_slow_log_when_a_call_fails(output: Output, kind: type, call: str) -> None:
    def answer_in_http() -> None:
        with contextlib.suppress(OSError), web.accept()[0] as peer, web:
            peer.recv(1000)
            peer.sendall(b"HTTP/1.1 400 Bad Request\r\n")
            peer.recv(1000)

    async def main() -> None:
        locks = kind(f"127.0.0.1:{web.getsockname()[1]}", retry_for=0.05)
        with contextlib.suppress(stile.NoConnection):
            await settle(getattr(locks, call)("door"))
        assert any("HTTP" in message for message in output.messages)
        locks._close()

    web = socket.create_server(("127.0.0.1", 0))
    threading.Thread(target=answer_in_http, daemon=True).start()
    output.before = lambda: time.sleep(0.3)
    asyncio.run(main())


@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
def test_a_warning_is_in_a_slow_log_when_its_call_returns(node: Server, output: Output, kind: type) -> None:
    async def check(text: str, call: Callable[[], object]) -> None:
        output.records.clear()
        with contextlib.suppress(stile.NotGranted):
            results.append(await settle(call()))
        assert any(text in message for message in output.messages), text
        assert {vars(record)["writer"] for record in output.records} == {"MainThread"}

    async def main() -> None:
        locks = kind(node.addresses, retry_for=60)
        await check("shortened", lambda: locks.acquire("a", lease=TOO_LONG))
        await check("shortened", lambda: results[0].keep(TOO_LONG + 1))
        await check("shortened", lambda: locks.acquire_all(["b", "c"], lease=TOO_LONG + 2))
        await check("shortened", lambda: locks.resume(*results[0].detach(), lease=TOO_LONG + 3))
        await settle(locks.run_once("job", 86400, lambda lock: None))
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("stile_lock._machine.once.FAR_OFF", -1)
            await check("is off by", lambda: locks.run_once("job", 86400, lambda lock: None))
        output.records.clear()
        limited = await settle(locks.acquire("d", max_hold=0.001))
        await settle(limited.lost.wait())
        with pytest.raises(stile.LeaseLost):
            await settle(limited.release())
        assert "is no longer renewed" in output.messages[0]
        locks._close()
        locks = kind(node.addresses, retry_for=60, on_event=lambda event: 1 / 0)
        await check("failed for a wait", lambda: locks.acquire("e"))
        await check("failed for a wait", lambda: locks.acquire("e", wait=0))
        await check("failed for a hold", lambda: results[-1].release())
        locks._close()
        for lock in filter(None, results):  # a closed client stays for its locks
            with contextlib.suppress(stile.LeaseLost):
                await settle(lock.release())

    results: list[Any] = []
    output.before = lambda: time.sleep(0.02)
    asyncio.run(main())


@pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])
def test_the_warning_is_queued_if_nothing_renews_the_lock(stile_node: str, output: Output, kind: type) -> None:
    async def main() -> None:
        locks = kind(stile_node, retry_for=60)
        lock = await settle(locks.acquire("door", lease=TOO_LONG, renew=False))
        await settle(lock.keep(TOO_LONG + 1))
        await settle(lock.release())
        await settle(locks.close())

    asyncio.run(main())
    assert ["shortened the lease" in message for message in output.messages] == [True, True]
    assert {vars(record)["writer"] for record in output.records} == {"stile_lock.log"}


def test_a_blocked_log_holds_up_no_event_and_no_closing(
    node: Server, output: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stile_lock._driver.queue.WAIT", 0.01)
    output.open.clear()
    kinds: list[str] = []
    with stile.Client(node.addresses, retry_for=60, on_event=lambda event: kinds.append(event.kind)) as locks:
        lock = locks.acquire("door", max_hold=0.001)
        assert output.entered.wait(60)
        until(lambda: "loss" in kinds)
        with pytest.raises(stile.LeaseLost):
            lock.release()
    assert not output.records


@pytest.mark.parametrize("call", ["acquire", "acquire_all", "keep"])
def test_the_warning_of_a_cancelled_call_is_logged(stile_node: str, output: Output, call: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            lock = await locks.acquire("a")
            calls: dict[str, Any] = {
                "acquire": lambda: locks.acquire("b", lease=TOO_LONG),
                "acquire_all": lambda: locks.acquire_all(["b"], lease=TOO_LONG),
                "keep": lambda: lock.keep(TOO_LONG),
            }
            task = asyncio.create_task(calls[call]())
            await asyncio.sleep(0)
            until(lambda: bool(lock._driver.machine.shortened._warned))  # the task can't run meanwhile
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task

    asyncio.run(main())
    (message,) = output.messages
    assert "shortened" in message


def test_a_finalizer_in_the_thread_that_renews_queues_its_warning(stile_node: str, output: Output) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        locks._drive().post(lambda machine, now: locks._log.tell(logging.WARNING, "line"))
    assert vars(output.records[0])["writer"] == "stile_lock.log"


def test_lines_keep_their_order_and_time_and_dropped_ones_are_counted(
    stile_node: str, output: Output, caplog: pytest.LogCaptureFixture
) -> None:
    def flood(*_: object) -> None:
        for number in range(1500):
            driver.log.add(logging.INFO, "line %d", number)
            output.entered.wait(60)
            driver.log.add(logging.DEBUG, "a line that is not logged takes no place")
        flooded.append(time.time())

    caplog.set_level(logging.INFO, logger.name)
    flooded: list[float] = []
    with stile.Client(stile_node, retry_for=60) as locks:
        driver = locks._drive()
        output.open.clear()
        driver.post(flood)
        until(lambda: bool(flooded))
        output.open.set()
    *kept, warning = output.messages
    assert len(kept) == 1001, "the handler has taken the first line"
    assert kept == [f"line {number}" for number in range(len(kept))]
    assert warning.startswith(f"{1500 - len(kept)} log lines were dropped")
    last = output.records[-2]
    assert (last.levelno, last.name, last.threadName) == (logging.INFO, logger.name, "stile_lock")
    assert last.created <= flooded[0]


def test_a_handler_may_throw_or_call_the_client(
    stile_node: str, output: Output, capsys: pytest.CaptureFixture[str]
) -> None:
    def release_and_close() -> None:
        lock.release()
        locks.close()

    with stile.Client(stile_node, retry_for=60) as locks:
        output.before = mock.Mock(side_effect=OSError("the handler fails"))
        lock = locks.acquire("door", lease=TOO_LONG)
        assert "the handler fails" in capsys.readouterr().err
        output.before = release_and_close
        lock.keep(TOO_LONG + 1)
        assert len(output.records) == 1
        assert not lock.held


def test_a_signal_handler_that_interrupts_logging_may_close(
    stile_node: str, output: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    def on_signal(*_: object) -> None:
        output.before = lambda: None
        locks.acquire("door", lease=TOO_LONG).release()
        locks.close()

    monkeypatch.setattr("stile_lock._driver.queue.WAIT", 0.01)
    locks = stile.Client(stile_node, retry_for=60)
    output.before = lambda: signal.raise_signal(signal.SIGUSR1)
    earlier = signal.signal(signal.SIGUSR1, on_signal)
    try:
        logger.warning("interrupted")
    finally:
        signal.signal(signal.SIGUSR1, earlier)
    until(lambda: len(output.records) == 2)


def test_a_child_logs_its_own_lines_only(stile_node: str, output: Output, monkeypatch: pytest.MonkeyPatch) -> None:
    def child() -> None:
        output.open = threading.Event()
        output.open.set()
        output.entered = threading.Event()
        locks._drive().log.add(logging.WARNING, "child")
        locks.close()
        assert output.messages == ["child"]

    monkeypatch.setattr("stile_lock._driver.fork.WAIT", 0.01)
    output.open.clear()
    with stile.Client(stile_node, retry_for=60) as locks:
        for _ in range(2):
            locks._log.add(logging.WARNING, "parent")
        assert output.entered.wait(60)
        in_child(child)
        output.open.set()


@pytest.mark.parametrize("error", [None, RuntimeError], ids=["never runs", "cannot start"])
def test_a_loss_needs_no_new_thread(stile_node: str, output: Output, error: type | None) -> None:
    kinds: list[str] = []
    with stile.Client(stile_node, retry_for=60, on_event=lambda event: kinds.append(event.kind)) as locks:
        locks.holder("door")
        with (
            mock.patch("threading.Thread", side_effect=error),
            mock.patch("_thread.start_new_thread", side_effect=error),
        ):
            lock = locks.acquire("door", max_hold=0.001)
            until(lambda: "loss" in kinds and bool(output.records))
        assert not lock.held


def test_similar_warnings_are_counted() -> None:
    reports: list[tuple[str, int]] = []
    timers: list[float] = []
    repeats = Repeats(lambda text, count: reports.append((text, count)))
    repeats.set_timer = timers.append
    assert [repeats.admits("a", 100 + number / 10) for number in range(25)] == [True] * 10 + [False] * 15
    assert repeats.admits("b", 105)
    repeats.report(109.9)
    assert (timers, reports) == ([110], [])
    repeats.report(110)
    assert reports == [("a", 15)]
    assert sum(repeats.admits("a", 110) for _ in range(12)) == 10
    assert repeats.admits("a", 120), "also without the timer"
    repeats.report()
    assert reports == [("a", 15), ("a", 2)]


@pytest.mark.parametrize("end", ["close", "timer"])
def test_one_cause_gives_ten_warnings_and_a_count(
    stile_node: str, output: Output, monkeypatch: pytest.MonkeyPatch, end: str
) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        if end == "timer":
            monkeypatch.setattr("stile_lock._driver.log.monotonic", lambda: 0.0)
            monkeypatch.setattr("stile_lock._machine.warning.PERIOD", 0.001)
        held = [locks.acquire(f"door/{number}", max_hold=0.001) for number in range(30)]
        assert all(lock.lost.wait(60) for lock in held)
        if end == "close":
            locks.close()
        else:
            until(lambda: len(output.records) > 10)
    assert all("is no longer renewed" in message for message in output.messages)
    counts = [int(message.split()[0]) for message in output.messages[10:]]
    assert sum(counts) == 20
    assert end == "timer" or output.messages[10:] == [
        "20 similar warnings were left out: lock ... is no longer renewed: ..."
    ]


@pytest.mark.parametrize("fault", ["hangs", "exits"])
def test_a_hook_hides_no_loss(node: Server, output: Output, fault: str) -> None:
    def on_event(event: stile.Event) -> None:
        events.append(f"{event.kind} {event.key!s}")
        if event.kind == "loss" and fault == "exits":
            sys.exit()
        if event.kind == "loss":
            output.open.wait()

    events: list[str] = []
    with stile.Client(node.addresses, retry_for=60, on_event=on_event) as locks:
        first, second = locks.acquire("a", lease=600), locks.acquire("b", lease=600)
        output.open.clear()
        break_and_check(node, first)
        second.keep()
        break_and_check(node, second)
        output.open.set()
    assert events == ["wait a", "wait b", "loss a", "hold a", "loss b", "hold b"]


@pytest.mark.parametrize("error", [SystemExit, KeyboardInterrupt, TimeoutError])
@pytest.mark.parametrize("where", ["events", "log"])
def test_a_queue_outlives_the_error_of_a_signal_handler_that_it_calls(
    stile_node: str, output: Output, where: str, error: type[BaseException]
) -> None:
    def shut_down(*_: object) -> None:
        threads.append(threading.current_thread().name)
        raise error

    def on_event(event: stile.Event) -> None:
        if where == "events" and event.kind == "loss":
            shut_down()

    threads: list[str] = []
    if where == "log":
        output.before = shut_down
    earlier = signal.signal(signal.SIGUSR1, shut_down)
    try:
        with stile.Client(stile_node, retry_for=60, on_event=on_event) as locks:
            for key in "abc":
                assert locks.acquire(key, max_hold=0.001).lost.wait(60)
            until(lambda: len(threads) == 3)
    finally:
        signal.signal(signal.SIGUSR1, earlier)
    assert threads == [f"stile_lock.{where}"] * 3


def test_under_gevent_a_queue_outlives_a_greenlet_that_exits(stile_node: str) -> None:
    program = f"""
{GEVENT}
import gevent, logging, sys, time, stile_lock
locks, threads = stile_lock.Client(sys.argv[1]), []
def shut_down():
    threads.append(gevent.get_hub().thread_ident)
    sys.exit(3)
logging.getLogger("stile_lock").addFilter(lambda record: gevent.spawn(shut_down) and False)
for count in (1, 2, 3):
    locks._log.add(logging.WARNING, "line")
    while len(threads) < count:
        time.sleep(0.01)
    time.sleep(0.01)
assert len(set(threads)) == 1
"""
    run(program, stile_node)


@pytest.mark.parametrize("patch", ["", GEVENT, EVENTLET], ids=["threads", "gevent", "eventlet"])
def test_a_short_program_prints_its_last_lines(stile_node: str, patch: str) -> None:
    program = f"""
{patch}
import logging, os, sys, time, stile_lock
stile_lock._driver.queue.WAIT, stile_lock._machine.warning.PERIOD = 60, 600
logging.getLogger("stile_lock").addFilter(lambda record: time.sleep(0.005) or True)
locks = stile_lock.Client(sys.argv[1], retry_for=60)
held = [locks.acquire(f"{{os.getpid()}}/{{number}}", max_hold=0.001) for number in range(12)]
assert all(lock.lost.wait(30) for lock in held)
"""
    command = [sys.executable, "-c", program, stile_node]
    result = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=60, check=True)
    assert result.stderr.count("is no longer renewed") == 11
    assert "2 similar warnings were left out" in result.stderr


def test_a_blocked_log_does_not_hang_the_exit_hook(stile_node: str) -> None:
    program = """
import logging, sys, threading, stile_lock
stile_lock._driver.queue.WAIT = 0.01
logging.getLogger("stile_lock").addFilter(lambda record: threading.Event().wait())
stile_lock.Client(sys.argv[1], retry_for=60).acquire("door", max_hold=0.001).lost.wait()
"""
    run(program, stile_node)


def test_under_gevent_blocking_calls_stop_no_renewal(stile_node: str, tmp_path: Path) -> None:
    os.mkfifo(secret := tmp_path / "secret")  # opening it blocks
    program = f"""
{GEVENT}
import os, pathlib, sys, time, stile_lock
from stile_lock._driver.waiter import Waiter
reading = []
def read():
    reading.append(True)
    return pathlib.Path({str(secret)!r}).read_text()
locks, waiter = stile_lock.Client(sys.argv[1], secret=read), Waiter()
while not reading: time.sleep(0.001)
locks._drive().post(lambda machine, now: waiter.notify())
assert waiter.wait(30)
os._exit(0)
"""
    run(program, stile_node)


def test_under_gevent_a_closed_client_leaves_no_descriptor(stile_node: str) -> None:
    program = f"""
{GEVENT}
import gc, logging, os, socket, ssl, sys, time, stile_lock
gc.disable()
logging.getLogger("stile_lock").addFilter(lambda record: time.sleep(0.001))
silent = socket.create_server(("127.0.0.1", 0))
time.sleep(0.001)
descriptors = len(os.listdir("/dev/fd"))
with stile_lock.Client(sys.argv[1], retry_for=60, on_event=lambda event: time.sleep(0.001)) as locks:
    lock = locks.acquire("door", max_hold=0.001, lease=1)
    assert lock.lost.wait(30)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
with stile_lock.Client("127.0.0.1:%d" % silent.getsockname()[1], tls=tls, connect_timeout=600) as dialling:
    peer, _ = silent.accept()
    peer.recv(1)
end = time.monotonic() + 30
while len(os.listdir("/dev/fd")) > descriptors + 1:
    assert time.monotonic() < end
    time.sleep(0.01)
"""
    run(program, stile_node)


def test_under_gevent_what_a_handler_starts_goes_on(stile_node: str) -> None:
    program = f"""
{GEVENT}
import gevent, logging, queue, sys, threading, time, stile_lock
locks = stile_lock.Client(sys.argv[1])
logger, sent = logging.getLogger("stile_lock"), []
def send():
    while True:
        sent.append(records.get())
def handle(record):
    global records
    if record.msg == "later":
        gevent.spawn_later(0.05, sent.append, "later")
        return
    if record.msg == "first":
        records = queue.Queue()
        threading.Thread(target=send, daemon=True).start()
    records.put(record.msg)
logger.addFilter(handle)
end = time.monotonic() + 30
for message in ["later", "first", "second", "closed"]:
    if message == "closed":
        locks.close()
    locks._log.add(logging.WARNING, message)
    while message not in sent:
        assert time.monotonic() < end, message
        time.sleep(0.01)
"""
    run(program, stile_node)
