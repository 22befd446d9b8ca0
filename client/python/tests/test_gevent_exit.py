"""Under gevent, the client's threads work until the last exit handler has returned, and don't hold up the exit."""

from __future__ import annotations

from test_fork import FORKING_GEVENT
from test_hosts import run

from stile_lock.testing import Server

# The exit handlers that `before` registers run after that of the client. An error at the exit prints a traceback.
PROGRAM = """
{patch}
import atexit, gevent, logging, queue, sys, threading, time
sleep_in_place = monkey.get_original("time", "sleep")
{before}
import stile_lock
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
blocked = []
in_log_thread(lambda: gevent.spawn(lambda: (blocked.append(True), sleep_in_place(600))))
while not blocked:
    time.sleep(0.001)
"""
    run_with_gevent(stile_node, main)
