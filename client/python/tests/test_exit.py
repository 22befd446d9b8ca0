"""free_after_exit with real processes: only the end of its process frees a holder's key (SPEC.md 13.29)."""

from __future__ import annotations

import contextlib
import select
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from test_client import certificate

import stile_lock as stile
from stile_lock.testing import Server

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only a server on Linux offers the profile exit")

HOLDER = """
import gc, logging, os, signal, socket, ssl, sys, threading, time, stile_lock
address, cert, awaited = sys.argv[1:]
seen, log = threading.Event(), logging.getLogger("stile_lock")
log.setLevel(logging.DEBUG)
log.addFilter(lambda record: awaited in record.getMessage() and seen.set())
tls = bool(cert) and ssl.create_default_context(cafile=cert)
locks = stile_lock.Client(address, tls=tls, free_after_exit=0, retry_for=60, connect_timeout=30)
lock = locks.acquire("door", lease=600)
assert seen.wait(60)
def done(): print("done", flush=True)
"""


class Scene:
    def __init__(self, server: Server, cert: str, other: stile.Client) -> None:
        self.server, self.cert, self.other = server, cert, other

    @contextlib.contextmanager
    def holder(self, code: str, proxy: str = "") -> Iterator[subprocess.Popen[bytes]]:
        command = [sys.executable, "-c", f"{HOLDER}{code}\nsys.stdin.read()", proxy or self.server.addresses, self.cert]
        command.append("a proxy" if proxy else "the lifeline is open")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            try:
                assert process.stdout
                assert process.stdout.readline() == b"done\n"
                yield process
            finally:
                process.kill()

    def stays_held(self, key: str = "door") -> bool:
        time.sleep(0.15)  # on a slow machine this can only miss a fault
        return self.server.is_held(key)


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    return certificate(tmp_path_factory.mktemp("tls"))


@pytest.fixture(params=["plain", "tls"])
def scene(request: pytest.FixtureRequest, pair: tuple[Path, Path]) -> Iterator[Scene]:
    cert = str(pair[0]) if request.param == "tls" else ""
    tls = bool(cert) and ssl.create_default_context(cafile=cert)
    server = Server(flags=[f"--tls-cert={cert}", f"--tls-key={pair[1]}"] if cert else [])
    with server, stile.Client(server.addresses, tls=tls, retry_for=60) as other:
        yield Scene(server, cert, other)


@pytest.mark.parametrize("end", [signal.SIGTERM, 9])
def test_a_signal_frees_the_key(scene: Scene, end: int) -> None:
    with scene.holder("done()") as holder:
        holder.send_signal(end)
        assert scene.other.acquire("door", wait=30).held


@pytest.mark.parametrize(
    "code",
    [
        "locks.close(); done()",
        "del lock, locks; gc.collect(); done()",
        "done(); os.kill(os.getpid(), signal.SIGSTOP)",
        "done(); lock.detach(); os._exit(0)",
        # As an interpreter does when it shuts down. A dial that is still under way would reuse the descriptor.
        "while len(locks._driver._sockets) < 2: time.sleep(0.01)\n"
        "[link.sock.close() for link in locks._driver._lifeline_sockets.open]; done()",
        # The same before the next loan.
        "while len(locks._driver._sockets) < 2: time.sleep(0.01)\n"
        "[link.sock.close() for link in locks._driver._lifeline_sockets.open]; locks.holder('door'); done()",
    ],
)
def test_the_key_stays_held(scene: Scene, code: str) -> None:
    with scene.holder(code):
        assert scene.stays_held()


def test_a_child_has_its_own_lifeline(scene: Scene) -> None:
    code = """
seen.clear()
if os.fork() == 0:
    gate = locks.acquire("gate", lease=600)
    seen.wait(60)
    os._exit(0)
os.wait()
if os.fork() == 0:
    done()  # this child outlives its parent
"""
    with scene.holder(code) as holder:
        assert scene.other.acquire("gate", wait=30).held
        assert scene.stays_held()
        holder.kill()
        assert scene.other.acquire("door", wait=30).held


def test_only_untied_keys_outlive_the_process(scene: Scene) -> None:
    code = """
locks.acquire("passed", lease=600).detach()
locks.run_once("job", 600, lambda lock: None, share=2)
driver = locks._driver
while driver.machine.lifelines.expect_answers or not all(link.armed for link in driver._lifeline_sockets.open):
    time.sleep(0.01)
done()
sys.exit()
"""
    with scene.holder(code):
        assert scene.other.acquire("door", wait=30).held
        assert scene.server.is_held("passed")
        assert scene.server.is_held("job")


def test_a_proxy_that_closes_frees_nothing(scene: Scene) -> None:
    stop = threading.Event()

    def forward() -> None:
        peers: dict[socket.socket, socket.socket] = {}
        with contextlib.ExitStack() as sockets:
            while not stop.is_set():
                for sock in select.select([front, *peers], [], [], 0.02)[0]:
                    if sock is front:
                        back = socket.create_connection(("127.0.0.1", int(scene.server.addresses.split(":")[1])))
                        a, b = map(sockets.enter_context, (front.accept()[0], back))
                        peers |= {a: b, b: a}
                        continue
                    with contextlib.suppress(OSError):
                        if data := sock.recv(65536):
                            peers[sock].sendall(data)
                            continue
                    del peers[sock]

    with socket.create_server(("127.0.0.1", 0)) as front:
        proxy = threading.Thread(target=forward, daemon=True)
        proxy.start()
        with scene.holder("done()", f"127.0.0.1:{front.getsockname()[1]}"):
            stop.set()
            proxy.join()
            assert scene.stays_held()
