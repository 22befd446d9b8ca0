"""Under gevent, the client's threads work until the last exit handler has returned, and then never wake again."""

from __future__ import annotations

import sys

import pytest
from test_fork import FORKING_GEVENT
from test_hosts import run

from stile_lock.testing import Server

# The exit handlers that `before` registers run after that of the client. An error at the exit prints a traceback.
PROGRAM = """
{patch}
import atexit, gevent, logging, os, queue, sys, threading, time, types
sleep_in_place = monkey.get_original("time", "sleep")
{before}
import stile_lock
from stile_lock._driver import parking
parking.PARK_WITHIN = 600  # so that a needless wait fails the test, and a busy machine does not
locks = stile_lock.Client(sys.argv[1], retry_for=60)
locks.holder("door")

def in_log_thread(function):
    done = []
    locks._log.queue.put(lambda: done.append(function()))
    while not done:
        time.sleep(0.001)
{main}
"""


def run_with_gevent(address: str, main: str, before: str = "") -> None:
    run(PROGRAM.format(patch=FORKING_GEVENT, before=before, main=main), address)


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.parametrize(
    "start",
    [
        "in_log_thread(lambda: gevent.spawn(tick)); locks.close()",
        "in_log_thread(lambda: gevent.spawn(tick))",
        "locks._drive().post(lambda machine, now: gevent.spawn(tick))",
    ],
    ids=["closed", "open", "io"],
)
def test_under_gevent_the_exit_terminates_no_thread(stile_node: str, start: str) -> None:
    """Python terminates a thread that wakes during the last finalizers. The crash that may follow is up to chance."""
    main = f"""
ticking = []
def tick():
    ticking.append(threading.get_native_id())
    while True:
        sleep_in_place(0.02)  # the thread asks for the GIL after this, which a hub's own wait does only at times
        gevent.sleep(0)
{start}
while not ticking:
    time.sleep(0.001)

class Teardown:
    def __del__(self, sleep=sleep_in_place, stat=os.stat, thread=f"/proc/self/task/{{ticking[0]}}"):
        sleep(0.2)  # on a slow machine this can only miss a fault
        stat(thread)
sys.modules["application"] = types.SimpleNamespace(state=Teardown())
"""
    run_with_gevent(stile_node, main)


def test_under_gevent_a_later_exit_handler_can_use_the_threads(node: Server) -> None:
    before = """
@atexit.register
def flush():
    lock.release()
    records.put("last")
    while not shipped:
        time.sleep(0.001)
"""
    main = """
lock = locks.acquire("door", lease=600)
records, shipped = queue.SimpleQueue(), []
def ship():
    while records.empty():
        time.sleep(0.001)
    shipped.append(records.get())
in_log_thread(lambda: threading.Thread(target=ship, daemon=True).start())
"""
    run_with_gevent(node.addresses, main, before)
    assert not node.is_held("door")


def test_under_gevent_the_exit_gives_up_on_a_blocked_thread(stile_node: str) -> None:
    main = """
parking.PARK_WITHIN = 0.01
blocked = []
in_log_thread(lambda: gevent.spawn(lambda: (blocked.append(True), sleep_in_place(600))))
while not blocked:
    time.sleep(0.001)
"""
    run_with_gevent(stile_node, main)


@pytest.mark.parametrize(
    "main",
    [
        "locks.close()",
        "if child := os.fork(): assert os.waitpid(child, 0)[1] == 0",
    ],
    ids=["closed", "child"],
)
def test_under_gevent_the_exit_waits_for_no_thread_that_is_gone(stile_node: str, main: str) -> None:
    run_with_gevent(stile_node, main)
