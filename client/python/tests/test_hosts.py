"""The client inside of other people's programs: uWSGI, gevent, freezegun, generators, and the end of a process."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import http.client
import multiprocessing
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import AsyncGenerator, AsyncIterator
from pathlib import Path

import freezegun
import pytest

import stile_lock as stile

ENVIRONMENT = os.environ | {"PYTHONPATH": str(Path(stile.__file__).parents[1])}


def run(program: str, address: str) -> None:
    command = [sys.executable, "-c", program, address]
    result = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr
    assert "Traceback" not in result.stderr, result.stderr


def becomes_free(address: str, key: str) -> bool:
    """Waits for less than the default lease."""
    with stile.Client(address, retry_for=60) as locks, locks.lock(key, wait=15):
        return True


def lose(lock: stile.AsyncLock) -> None:
    lock._driver.post(lambda machine, now: lock._grant.end("in this test"))


@pytest.mark.parametrize("in_master", ["", "locks.acquire('master').release(); time.sleep(0.2)"])
def test_uwsgi_forks_without_hooks(stile_node: str, tmp_path: Path, in_master: str) -> None:
    (tmp_path / "web.py").write_text(f"""
import os, time, stile_lock
locks = stile_lock.Client("{stile_node}", retry_for=60)
{in_master}
def application(environ, start_response):
    with locks.lock("web", wait=20):
        start_response("200 OK", [])
        return [locks._drive().machine.name.split(b":")[-1], b" %d" % os.getpid()]
""")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        flags = f"--http-socket fd://{listener.fileno()} --wsgi-file web.py --master --processes 2 --enable-threads"
        command = [str(Path(sys.executable).with_name("pyuwsgi")), *flags.split()]
        server = subprocess.Popen(
            command, cwd=tmp_path, env=ENVIRONMENT, pass_fds=[listener.fileno()], start_new_session=True
        )
        try:
            with contextlib.closing(
                http.client.HTTPConnection("127.0.0.1", listener.getsockname()[1], timeout=60)
            ) as web:
                web.request("GET", "/")
                named, worker = web.getresponse().read().split()
        finally:
            os.killpg(server.pid, signal.SIGKILL)
            server.wait()
    assert int(named) == int(worker) != server.pid


def test_a_wait_ends_although_the_thread_is_stuck(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._base.BACKSTOP", 0.0)
    stuck = threading.Event()
    with stile.Client(stile_node, connect_timeout=0.1) as locks:
        locks._drive().post(lambda machine, now: stuck.wait(60))
        with pytest.raises(stile.NotGranted, match="thread does not run"):
            locks.acquire("door", wait=0.1)
        stuck.set()
        assert becomes_free(stile_node, "door")


def test_under_gevent_a_blocking_c_call_loses_no_lock(stile_node: str) -> None:
    program = """
from gevent import monkey; monkey.patch_all()
import gevent, sys, stile_lock
locks = stile_lock.Client(sys.argv[1].replace("127.0.0.1", "localhost"), retry_for=60)
with locks.lock("blocked", lease=3):
    monkey.get_original("time", "sleep")(3.1)
def work():
    with locks.lock("shared"):
        gevent.sleep(0.001)
gevent.joinall([gevent.spawn(work) for _ in range(50)], raise_error=True)
lock = locks.acquire("lost")
gevent.spawn_later(0.05, locks.close)
assert lock.lost.wait()
"""
    run(program, stile_node)


def test_under_gevent_the_monitor_is_imported_before_a_thread_needs_it(stile_node: str) -> None:
    program = """
import os; os.environ["GEVENT_MONITOR_THREAD_ENABLE"] = "1"; os.environ["GEVENT_MAX_BLOCKING_TIME"] = "60"
from gevent import monkey; monkey.patch_all()
import sys, threading, stile_lock
importers = []
sys.addaudithook(
    lambda event, details: event == "import" and details[0] == "gevent._monitor"
    and importers.append(threading.get_native_id())
)
with stile_lock.Client(sys.argv[1], retry_for=60, on_event=lambda event: None) as locks, locks.lock("door"):
    pass
assert importers == [threading.get_native_id()], importers
"""
    run(program, stile_node)


def test_under_freezegun(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks, freezegun.freeze_time("2024-01-01") as frozen:
        lock = locks.acquire("frozen", wait=20)
        frozen.tick(86_400)
        assert lock.held
        lock.release()
    program = """
import freezegun, sys
with freezegun.freeze_time("2024-01-01"):
    import stile_lock
    assert stile_lock.Client(sys.argv[1], retry_for=60).acquire("frozen", lease=1, renew=False).lost.wait(30)
"""
    run(program, stile_node)


def test_a_try_is_served_although_another_thread_keeps_the_gil(
    stile_node: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The thread of the client is held up between the start of the call and its write."""
    monkeypatch.setattr("stile_lock._driver.driver.may_poll", lambda: False)
    with stile.Client(stile_node, retry_for=60) as locks:
        locks.acquire("warm").release()
        driver = locks._drive()
        write = driver._write
        driver._write = lambda conn: (time.sleep(0.3), write(conn))[1]  # type: ignore[method-assign, func-returns-value]
        for number in range(10):  # a busy machine may take longer than the moment that the answer gets
            with contextlib.suppress(stile.NotGranted):
                assert locks.try_lock(f"free{number}")
                return
        pytest.fail("each try timed out")


@pytest.mark.parametrize(
    "program",
    [
        "atexit.register(lambda: lock.release()); import stile_lock; lock = CLIENT.acquire('ends')",
        "import stile_lock\ndef rows():\n with CLIENT.lock('ends'): yield\nleft = rows(); next(left)",
    ],
    ids=["exit handler", "finalizer"],
)
def test_a_release_at_the_end_of_the_program(stile_node: str, program: str) -> None:
    run("import atexit, sys\n" + program.replace("CLIENT", "stile_lock.Client(sys.argv[1], retry_for=60)"), stile_node)
    assert becomes_free(stile_node, "ends")


def test_the_lock_of_a_dead_thread_runs_out_without_a_garbage_collection(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        gc.disable()
        try:
            thread = threading.Thread(target=lambda: locks.acquire("dead", lease=0.5))
            thread.start()
            thread.join()
            assert becomes_free(stile_node, "dead")
        finally:
            gc.enable()


def test_a_child_whose_block_fails_leaves_no_lock(stile_node: str) -> None:
    async def fail(key: str) -> None:
        with contextlib.suppress(ZeroDivisionError):
            async with stile.AsyncClient(stile_node, retry_for=60).lock(key):
                raise ZeroDivisionError
        os._exit(0)

    for key in "abcde":
        child = multiprocessing.get_context("fork").Process(target=lambda key=key: asyncio.run(fail(key)))
        child.start()
        child.join()
        assert becomes_free(stile_node, key)


def test_a_loss_reaches_a_block_in_another_loop(stile_node: str) -> None:
    async def use() -> None:
        async with lock:
            lose(lock)
            await asyncio.sleep(60)

    lock = asyncio.run(stile.AsyncClient(stile_node, retry_for=60).acquire("door"))
    with pytest.raises(stile.LeaseLost) as caught:
        asyncio.run(use())
    assert isinstance(caught.value.__cause__, asyncio.CancelledError)
    assert asyncio.run(asyncio.wait_for(lock.lost.wait(), 60))


@pytest.mark.parametrize("consumer", ["loop", "tasks", "context manager"])
def test_a_loss_reaches_a_block_in_a_generator(stile_node: str, consumer: str) -> None:
    async def rows() -> AsyncIterator[stile.AsyncLock]:
        async with stile.AsyncClient(stile_node, retry_for=60).lock("rows") as lock:
            yield lock
            await asyncio.sleep(60)

    async def consume() -> None:
        if consumer == "context manager":
            async with contextlib.asynccontextmanager(rows)() as lock:
                lose(lock)
                await asyncio.sleep(60)
        stream = rows()
        lock = await (asyncio.ensure_future(anext(stream)) if consumer == "tasks" else anext(stream))
        lose(lock)
        await lock.lost.wait()
        await asyncio.sleep(0.05)  # this is not in the block
        await (asyncio.ensure_future(anext(stream)) if consumer == "tasks" else anext(stream, None))

    with pytest.raises(stile.LeaseLost) as caught:
        asyncio.run(consume())
    assert isinstance(caught.value.__cause__, asyncio.CancelledError), "the block did not run to its end"


def test_a_generator_that_is_closed_waits_for_its_release(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.driver.may_poll", lambda: False)  # so that the machine knows the grant

    async def rows(locks: stile.AsyncClient) -> AsyncGenerator[None]:
        async with locks.lock("rows"):
            yield

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            stream = rows(locks)
            await anext(stream)
            await stream.aclose()
            assert not locks._drive().machine.grants

    asyncio.run(main())


def test_slow_lookups_do_not_keep_a_program_from_exiting(stile_node: str) -> None:
    program = """
import sys, threading, stile_lock, stile_lock._driver.dial
began = threading.Semaphore(0)
def look_up(host):
    began.release()
    threading.Event().wait()
stile_lock._driver.dial.look_up = look_up
stile_lock._driver.dial.PREPARE_WITHIN = 600
locks = stile_lock.Client("a.invalid,b.invalid,c.invalid," + sys.argv[1], retry_for=60)
with locks.lock("door"):
    for _ in range(3):
        began.acquire()
"""
    run(program, stile_node)
    run(program + "locks.close()", stile_node)
