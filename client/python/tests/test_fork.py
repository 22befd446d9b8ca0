"""Forks: the child has connections and nonces of its own, and leaves the locks of its parent alone."""

from __future__ import annotations

import multiprocessing
import os
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import billiard
import pytest
from test_client import certificate
from test_hosts import run

import stile_lock as stile
from stile_lock._driver import dial as _dial
from stile_lock._driver.settings import Settings
from stile_lock.testing import Server

GEVENT = "from gevent import monkey; monkey.patch_all()"
# gevent starts to listen for SIGCHLD only after the first fork, so its waitpid hangs if that child ends at once.
FORKING_GEVENT = GEVENT + "; import gevent; gevent.get_hub().loop.install_sigchld()"
EVENTLET = "import eventlet; eventlet.monkey_patch()"

APPLICATION = """
import os, stile_lock

locks = stile_lock.Client(os.environ["STILE"], retry_for=60)
preloaded = locks.acquire("web-preloaded")

def application(environ, start_response):
    with locks.lock("web", wait=10) as lock:
        start_response("200 OK", [])
        return [f"{os.getpid()} {lock.token} {preloaded.held}".encode()]
"""


def in_child(work: Callable[[], None]) -> None:
    """Forks, and passes on what goes wrong in the child."""
    pid = os.fork()
    if pid == 0:
        try:
            work()
            os._exit(0)
        except BaseException as error:
            sys.__stderr__.write(f"in the child: {type(error).__name__}: {error}\n")  # type: ignore[union-attr]
            os._exit(1)
    _, status = os.waitpid(pid, 0)
    assert status == 0


def test_a_child_has_connections_and_nonces_of_its_own(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        held = locks.acquire("fork-held", lease=3)

        def child() -> None:
            assert not held.held
            assert held.lost.is_set()
            with pytest.raises(stile.LeaseLost, match="parent"):
                held.keep()
            with pytest.raises(stile.LeaseLost, match="parent"):
                held.release()
            with pytest.raises(stile.NotGranted):
                locks.acquire("fork-held", wait=0.1)
            with locks.lock("fork-own"):
                time.sleep(3.1)
            locks.close()

        assert locks._driver
        base = locks._driver.machine.nonce()[:16]
        in_child(child)
        in_child(lambda: check(locks._drive().machine.nonce()[:16] != base))
        assert held.held, "it was renewed meanwhile"
        held.release()
        with locks.lock("fork-own"):
            pass


def check(condition: bool) -> None:
    assert condition


def test_a_fork_while_threads_are_busy(stile_node: str) -> None:
    """A thread of the parent may be anywhere at that moment; the child has only the one that forked."""
    with stile.Client(stile_node, retry_for=60) as locks:
        stop = threading.Event()

        def busy(key: str) -> None:
            while not stop.is_set():
                with locks.lock(key):
                    pass

        threads = [threading.Thread(target=busy, args=(f"fork-busy{i}",)) for i in range(3)]
        for thread in threads:
            thread.start()

        def child() -> None:
            signal.alarm(20)
            for i in range(3):
                with locks.lock(f"fork-busy{i}", wait=10):
                    pass

        try:
            for _ in range(10):
                in_child(child)
        finally:
            stop.set()
            for thread in threads:
                thread.join()


@pytest.mark.parametrize("step", ["lookup", "dial", "secret", "handshake", "read"])
def test_a_fork_waits_for_a_step_that_holds_a_mutex(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    """The mutex stands for one of the import system, the resolver or OpenSSL."""
    monkeypatch.setattr("stile_lock._driver.fork.WAIT", 60.0)
    mutex, inside = threading.Lock(), threading.Event()

    def slowly(real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **named: Any) -> Any:
            with mutex:
                if not inside.is_set():
                    inside.set()
                    time.sleep(0.05)
            return real(*arguments, **named)

        return call

    owner, name = {
        "lookup": (_dial, "look_up"),
        "dial": (socket, "getaddrinfo"),
        "secret": (Settings, "read_secret"),
        "handshake": (ssl.SSLSocket, "do_handshake"),
        "read": (ssl.SSLSocket, "recv"),
    }[step]
    cert, key = certificate(tmp_path)
    (secret := tmp_path / "secret").write_text("open-sesame\n")
    context = ssl.create_default_context(cafile=cert)
    context.check_hostname = False

    def child() -> None:
        assert not mutex.locked()
        locks.acquire("door", wait=20).release()

    with Server(flags=[f"--tls-cert={cert}", f"--tls-key={key}", f"--secret-file={secret}"]) as server:
        monkeypatch.setattr(owner, name, slowly(getattr(owner, name)))
        address = server.addresses.replace("127.0.0.1", "localhost") if step == "lookup" else server.addresses
        with stile.Client(address, tls=context, secret=secret, retry_for=60) as locks:
            assert inside.wait(20)
            in_child(child)
            locks.acquire("door", wait=20).release()


# As with OpenSSL, the C library takes a mutex in a marked thread after Python has left that thread.
ENDING_THREADS = """
import ctypes, os, sys, threading, time
just_before_fork = []
os.register_at_fork(before=lambda: [step() for step in just_before_fork])  # runs after the client's own hook
import stile_lock
stile_lock._driver.fork.WAIT = 600
libc = ctypes.CDLL(None)
mutex = (ctypes.c_long * 16)()
taken_at = (ctypes.c_long * 2)()
values = []
for destructor, value in [
    (libc.pthread_mutex_lock, mutex),
    (libc.time, taken_at),
    (libc.usleep, ctypes.c_void_p(300_000)),
    (libc.pthread_mutex_unlock, mutex),
]:
    key = ctypes.c_uint()
    assert libc.pthread_key_create(ctypes.byref(key), destructor) == 0
    values.append((key, value))

def mark(*arguments):
    for key, value in values:
        libc.pthread_setspecific(key, value)

def await_mutex():
    while not taken_at[0]:
        time.sleep(0.001)

def fork():
    child = os.fork() or os._exit(libc.pthread_mutex_trylock(mutex))
    assert os.waitpid(child, 0)[1] == 0, "the child has inherited the mutex"
"""
DIAL_ENDS = """
sys.addaudithook(lambda event, arguments: event == "socket.connect" and mark())
locks = stile_lock.Client(sys.argv[1])
"""
CLIENT_ENDS = """
with stile_lock.Client(sys.argv[1], retry_for=60) as locks:
    locks.acquire("fork-end").release()
    locks._drive().post(mark)
"""
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells whether a thread is gone")


@on_linux
@pytest.mark.parametrize(
    ("patch", "end"),
    [("", DIAL_ENDS), ("", CLIENT_ENDS), (FORKING_GEVENT, CLIENT_ENDS)],
    ids=["dial", "close", "gevent"],
)
def test_a_fork_waits_for_a_thread_that_ends(stile_node: str, patch: str, end: str) -> None:
    run(patch + ENDING_THREADS + end + "await_mutex(); fork()", stile_node)


@on_linux
def test_no_thread_ends_during_a_fork() -> None:
    program = """
may_end = threading.Event()
stile_lock._driver.threads.start_helper(lambda: mark(may_end.wait()))
just_before_fork += [may_end.set, lambda: time.sleep(0.1)]
fork()
await_mutex()
libc.pthread_mutex_lock(mutex)  # the exit frees the mutex, so the thread must have let go of it
"""
    run(ENDING_THREADS + program, "")


@on_linux
@pytest.mark.parametrize("patch", [FORKING_GEVENT, EVENTLET])
def test_a_fork_does_not_wait_for_the_thread_of_an_ended_greenlet(stile_node: str, patch: str) -> None:
    program = """
locks = stile_lock.Client(sys.argv[1], retry_for=60)
locks.acquire("fork-greenlet").release()
fork()
"""
    run(patch + ENDING_THREADS + program, stile_node)


def test_a_fork_while_many_steps_wait_for_it() -> None:
    """In a free-threaded Python, the waiting threads compete for the mutex of what they poll."""
    program = """
import os, signal, threading, time
os.register_at_fork(before=lambda: time.sleep(0.005), after_in_child=lambda: signal.alarm(20))
from stile_lock._driver import fork as _fork
_fork.POLL = 0

def step():
    with _fork.not_during("a step"):
        pass

def steps():
    while True:
        step()
        time.sleep(0.0001)

for _ in range(16):
    threading.Thread(target=steps, daemon=True).start()
for _ in range(100):
    child = os.fork() or step() or os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
os._exit(0)
"""
    run(program, "")


def test_a_system_without_native_thread_ids(stile_node: str) -> None:
    program = """
import os, sys, threading
threading._HAVE_THREAD_NATIVE_ID = False
del threading.get_native_id
import stile_lock
with stile_lock.Client(sys.argv[1], retry_for=60) as locks:
    locks.acquire("fork-native").release()
    child = os.fork() or os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
"""
    run(program, stile_node)


def test_forks_in_a_row_do_not_wait_for_each_other(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.fork.WAIT", 30.0)
    monkeypatch.setattr("stile_lock._driver.fork.POLL", 0.02)
    with stile.Client(stile_node):
        began = time.monotonic()
        for child in [os.fork() or os._exit(0) for _ in range(4)]:
            os.waitpid(child, 0)
        assert time.monotonic() - began < 30


def test_a_fork_does_not_wait_long_for_a_step(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("stile_lock._driver.fork.WAIT", 0.05)
    inside, forked = threading.Event(), threading.Event()

    def secret() -> str:
        inside.set()
        forked.wait(60)
        return "open-sesame"

    with stile.Client("127.0.0.1:1", secret=secret):
        assert inside.wait(20)
        in_child(lambda: None)
        forked.set()
    assert "the process forks during reading the secret" in caplog.text


counted: stile.Client


def count(path: str) -> int:
    """Adds one to a number in a file, which goes wrong without a lock."""
    with counted.lock("fork-count", wait=20):
        number = int(Path(path).read_text()) + 1
        time.sleep(0.001)
        Path(path).write_text(str(number))
    return os.getpid()


@pytest.mark.parametrize(
    "context", [multiprocessing.get_context("fork"), billiard.get_context("fork")], ids=["python", "celery"]
)
def test_a_pool_of_processes(stile_node: str, tmp_path: Path, context: Any) -> None:
    global counted
    path = tmp_path / "count"
    path.write_text("0")
    with stile.Client(stile_node, retry_for=60) as counted:
        with counted.lock("fork-warm"):
            pass
        pool = context.Pool(3)
        try:
            pids = pool.map(count, [str(path)] * 60, chunksize=1)
        finally:
            pool.terminate()
            pool.join()
    assert os.getpid() not in pids
    assert path.read_text() == "60"


def test_gunicorn_with_a_preloaded_application(stile_node: str, tmp_path: Path) -> None:
    (tmp_path / "web.py").write_text(APPLICATION)
    socket = tmp_path / "address"
    environment = os.environ | {"STILE": stile_node, "PYTHONPATH": str(Path(stile.__file__).parents[1])}
    command = [sys.executable, "-m", "gunicorn", "--preload", "--workers=3", "--threads=2", "--bind=127.0.0.1:0"]
    log = socket.open("w")
    server = subprocess.Popen([*command, "web:application"], cwd=tmp_path, env=environment, stderr=log)
    try:
        end = time.monotonic() + 60
        while "Listening at: " not in (text := socket.read_text()) or text.count("Booting worker") < 3:
            assert server.poll() is None, text
            assert time.monotonic() < end, text
            time.sleep(0.02)
        url = text.split("Listening at: ")[1].split()[0]
        answers = [urllib.request.urlopen(url, timeout=20).read().split() for _ in range(40)]
    finally:
        server.terminate()
        server.wait(20)
        log.close()
    tokens = [int(token) for _, token, _ in answers]
    assert tokens == sorted(set(tokens))
    assert all(held == b"False" for *_, held in answers)


def test_a_fork_under_gevent(stile_node: str) -> None:
    program = """
from gevent import monkey; monkey.patch_all()
import os, sys, time, stile_lock
locks = stile_lock.Client(sys.argv[1], retry_for=60)
with locks.lock("parent"):
    if (child := os.fork()) == 0:
        with locks.lock("child"): time.sleep(1.5)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
"""
    result = subprocess.run([sys.executable, "-c", program, stile_node], capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr
    assert "Traceback" not in result.stderr


@pytest.mark.parametrize("patch", [GEVENT, EVENTLET])
def test_the_parent_keeps_its_client_under_green_threads(stile_node: str, patch: str) -> None:
    """Parent and child share the epoll instance of eventlet, so each is told of the other's descriptors."""
    program = """
import os, sys, time, stile_lock
locks = stile_lock.Client(sys.argv[1], retry_for=60, free_after_exit=0)
with locks.lock("parent") as lock:
    for _ in range(5):
        if (child := os.fork()) == 0:
            for _ in range(20):
                locks.acquire("child").release()
            os._exit(0)
        while not (ended := os.waitpid(child, os.WNOHANG))[0]:
            time.sleep(0.02)
        assert ended[1] == 0
        lock.keep()
"""
    run(patch + program, stile_node)
