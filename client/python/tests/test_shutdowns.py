"""The usual ends of a program: its key stays held while the work runs, and passes on soon after (SPEC.md 13.31)."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest
from test_hosts import ENVIRONMENT

import stile_lock as stile
from stile_lock.testing import Server

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only a server on Linux offers the profile exit")

# A program says "working" under the lock and gets SIGTERM. It says "closed" after closing its client, and its work goes
# on until its input ends. The lease is far longer than the test waits.
PRELUDE = """
import asyncio, atexit, contextlib, logging, os, signal, sys, threading, time, stile_lock
address, delay = sys.argv[1:]
options = {"retry_for": 60, "connect_timeout": 30, "free_after_exit": float(delay) if delay else None}
lifeline, log = threading.Event(), logging.getLogger("stile_lock")
log.setLevel(logging.DEBUG)
log.addFilter(lambda record: "the lifeline is open" in record.getMessage() and lifeline.set())
def say(text): os.write(1, text.encode() + b"\\n")
def begin():
    assert not delay or lifeline.wait(60)
    say("working")
def finish(): os.read(0, 1)
def sleep():
    while True: time.sleep(0.01)
def in_thread(locks, work, daemon):
    def run():
        with contextlib.suppress(stile_lock.LeaseLost), locks.lock("door", lease=600):
            begin()
            work()
    threading.Thread(target=run, daemon=daemon).start()
"""

RELEASING = {
    "a signal handler closes": """
locks = stile_lock.Client(address, **options)
signal.signal(signal.SIGTERM, lambda *_: (locks.close(), say("closed")))
try:
    with locks.lock("door", lease=600) as lock:
        begin()
        while not lock.lost.wait(0.01): pass
        finish()
except stile_lock.LeaseLost:
    os._exit(0)  # runs no exit handler
""",
    "a thread is still in its block": """
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
try:
    with stile_lock.Client(address, **options) as locks:
        in_thread(locks, finish, daemon=False)
        sleep()
finally:
    say("closed")
""",
    "asyncio.run cancels the tasks": """
async def job(locks, main_task):
    async with locks.lock("door", lease=600):
        try:
            begin()
            await asyncio.sleep(600)
        finally:
            while not main_task.done():  # the cancellations by close and by asyncio.run may come as one
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.sleep(0.01)
            say("closed")
            finish()
async def main():
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with stile_lock.AsyncClient(address, **options) as locks:
        task = asyncio.create_task(job(locks, asyncio.current_task()))
        await stop.wait()
asyncio.run(main())
""",
    "exit handlers close and release": """
def release():
    say("closed")
    finish()
    with contextlib.suppress(stile_lock.LeaseLost):
        lock.release()
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
locks = stile_lock.Client(address, **options)
atexit.register(release)
atexit.register(locks.close)
lock = locks.acquire("door", lease=600)
begin()
sleep()
""",
}

NEVER_RELEASING = """
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
locks = stile_lock.Client(address, **options)
atexit.register(lambda: (locks.close(), say("closed"), finish()))
in_thread(locks, sleep, daemon=True)
sleep()
"""

RESUMING = """
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
locks = stile_lock.Client(address, **options)
other = locks.acquire("gate", lease=600)  # keeps the lifelines open
lock = locks.resume(*locks.acquire("door", lease=600).detach(), lease=600)
try:
    begin()
    sleep()
finally:
    DETACH
    locks.close()
    while not all(link.armed for link in locks._driver._lifeline_sockets.open): time.sleep(0.01)
    say("closed")
    finish()
"""


@pytest.fixture
def other(node: Server) -> Iterator[stile.Client]:
    with stile.Client(node.addresses, retry_for=60) as locks:
        yield locks


def shut_down(node: Server, program: str, delay: str) -> None:
    command = [sys.executable, "-c", PRELUDE + program, node.addresses, delay]
    with subprocess.Popen(command, env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin
        assert process.stdout
        try:
            assert process.stdout.readline() == b"working\n"
            process.send_signal(signal.SIGTERM)
            assert process.stdout.readline() == b"closed\n"
            time.sleep(0.1)  # on a slow machine this can only miss a fault
            assert node.is_held("door")
            process.stdin.close()
            assert process.wait(60) == 0
        finally:
            process.kill()


@pytest.mark.parametrize("delay", ["", "0"], ids=["plain", "free_after_exit"])
@pytest.mark.parametrize("how", RELEASING)
def test_the_end_of_the_work_frees_the_key(node: Server, other: stile.Client, how: str, delay: str) -> None:
    shut_down(node, RELEASING[how], delay)
    assert other.acquire("door", wait=30).held


def test_the_end_of_the_process_frees_the_key_of_a_daemon_thread(node: Server, other: stile.Client) -> None:
    shut_down(node, NEVER_RELEASING, "0")
    assert other.acquire("door", wait=30).held


def test_without_the_option_the_lease_decides_for_a_daemon_thread(node: Server) -> None:
    shut_down(node, NEVER_RELEASING, "")
    assert node.is_held("door")


@pytest.mark.parametrize("detach", ["lock.detach()", "pass"], ids=["by its user", "by close"])
def test_a_resumed_lock_that_was_detached_outlives_the_process(node: Server, other: stile.Client, detach: str) -> None:
    shut_down(node, RESUMING.replace("DETACH", detach), "0")
    assert other.acquire("gate", wait=30).held
    holder = other.holder("door")
    assert holder
    other.resume("door", holder.token).release()
