"""TLS where gevent, eventlet or truststore patches the module ssl, before or after the client is made."""

from __future__ import annotations

import socket
import ssl
import subprocess
import sys
import types
from collections.abc import Iterator
from pathlib import Path

import pytest
from test_client import certificate
from test_hosts import ENVIRONMENT

from stile_lock._driver import runtime, tls
from stile_lock.testing import Server

PATCHES = {
    "gevent": "import gevent.monkey; gevent.monkey.patch_all()",
    "eventlet": "import eventlet; eventlet.monkey_patch()",
    "truststore": "import truststore; truststore.inject_into_ssl()",
}

# As under gunicorn --preload, a child patches after its parent has made the clients.
PROGRAM = """
import os, ssl, sys, stile_lock

def client(**options):
    return stile_lock.Client.from_env(addresses=sys.argv[1], connect_timeout=20, **options)

def make():
    return ssl.create_default_context(cafile=os.environ["STILE_TLS_CA"])

class Checking(ssl.SSLSocket):
    pass

def clients(context):
    return {"True": client(tls=True), "context": client(tls=context), "function": client(tls=make), "env": client()}

old, own_sockets, without_ca = make(), make(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
own_sockets.sslsocket_class = Checking
before = clients(old) | {"own sockets": client(tls=own_sockets), "no CA": client(tls=without_ca)}
if os.fork():
    os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
exec(sys.argv[2])
after = clients(make()) | {"old context": client(tls=old)}
for when, made in (("before", before), ("after", after)):
    for name, locks in made.items():
        try:
            locks.acquire(str(os.getpid())).release()
        except stile_lock.NoConnection as error:
            print(f"{name} {when}: {error}", flush=True)
os._exit(0)
"""


@pytest.fixture(scope="module")
def tls_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, Path]]:
    cert, key = certificate(tmp_path_factory.mktemp("tls"))
    with Server(flags=[f"--tls-cert={cert}", f"--tls-key={key}"]) as server:
        yield server.addresses, cert


@pytest.mark.parametrize(
    ("library", "unfit"),
    [
        ("gevent", {"own sockets before"}),
        ("truststore", set()),
        ("eventlet", {"True before", "context before", "own sockets before", "no CA before", "old context after"}),
    ],
)
def test_tls_works_or_the_error_says_what_to_write(tls_node: tuple[str, Path], library: str, unfit: set[str]) -> None:
    address, cert = tls_node
    environment = ENVIRONMENT | {"STILE_TLS_CA": str(cert), "SSL_CERT_FILE": str(cert)}
    command = [sys.executable, "-c", PROGRAM, address, PATCHES[library]]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr
    errors = dict(line.split(": ", 1) for line in result.stdout.splitlines())
    assert errors.keys() == unfit | {"no CA before"}, errors
    for case, error in errors.items():
        expected = "tls=lambda: ssl.create_default_context(" if case in unfit else "CERTIFICATE_VERIFY_FAILED"
        assert expected in error


def test_another_thread_may_be_importing_gevent_or_eventlet(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("gevent.monkey", "gevent.hub", "eventlet.patcher"):
        monkeypatch.setitem(sys.modules, name, types.ModuleType(name))
    assert runtime.patched_gevent() is None
    assert runtime.may_poll()
    assert not runtime.in_hub()


STACKS = {"plain": "", **PATCHES}

# The healthy node is dialled only when the silent one has got the first bytes of a handshake.
SILENT_NODE = """
import asyncio, os, socket, ssl, sys, time, stile_lock
from stile_lock._driver import dial, fork

def until(condition):
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)

def look_up(host):
    until(lambda: stalled)
    return ["127.0.0.1"]

dial.look_up, stalled = look_up, []
silent = socket.create_server(("127.0.0.1", 0))
addresses = [f"127.0.0.1:{silent.getsockname()[1]}", sys.argv[1].replace("127.0.0.1", "node.test")]
context = ssl.create_default_context(cafile=os.environ["CA"])
locks = getattr(stile_lock, sys.argv[2])(addresses, tls=context, connect_timeout=600, free_after_exit=0)
connection = silent.accept()[0]
stalled.append(connection.recv(1))
driver = locks._drive()
until(lambda: any(link.armed for link in list(driver._lifeline_sockets.open)))

async def use():
    async with locks, locks.lock("door", wait=30):
        pass

if sys.argv[2] == "AsyncClient":
    asyncio.run(use())
else:
    with locks, locks.lock("door", wait=30):
        pass
if "gevent" in sys.modules:  # the hub of these dials has ended, so a fork would wait for them in vain
    until(lambda: not fork._steps)
"""


@pytest.fixture(scope="module")
def named_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, Path]]:
    cert, key = certificate(tmp_path_factory.mktemp("named"), "DNS:node.test")
    with Server(flags=[f"--tls-cert={cert}", f"--tls-key={key}"]) as server:
        yield server.addresses, cert


def run_with(patch: str, program: str, cert: Path, *arguments: str) -> str:
    command = [sys.executable, "-c", patch + program, *arguments]
    result = subprocess.run(command, env=ENVIRONMENT | {"CA": str(cert)}, capture_output=True, text=True, timeout=90)
    assert result.returncode == 0, result.stderr
    assert "Traceback" not in result.stderr, result.stderr
    return result.stdout


@pytest.mark.parametrize(("stack", "client"), [*((stack, "Client") for stack in STACKS), ("truststore", "AsyncClient")])
def test_a_silent_node_holds_up_no_other_handshake(named_node: tuple[str, Path], stack: str, client: str) -> None:
    address, cert = named_node
    run_with(STACKS[stack], SILENT_NODE, cert, address, client)


REFUSALS = """
import os, ssl, sys, stile_lock

def why(address, context):
    with stile_lock.Client(address, tls=context, connect_timeout=30) as locks:
        try:
            locks.acquire("door").release()
        except stile_lock.NoConnection as error:
            print(error)

def refuse(*_, **__):
    raise ssl.SSLCertVerificationError("the system does not trust it")

address, trusting = sys.argv[1], ssl.create_default_context(cafile=os.environ["CA"])
why(address, ssl.create_default_context())
why(address, trusting)
stile_lock._driver.dial.look_up = lambda host: ["127.0.0.1"]
sys.modules["truststore._api"]._verify_peercerts_impl = refuse  # the only check on macOS and Windows
why(address.replace("127.0.0.1", "node.test"), trusting)
"""


def test_truststore_still_checks_the_certificate(named_node: tuple[str, Path]) -> None:
    address, cert = named_node
    unknown, misnamed, refused = run_with(PATCHES["truststore"], REFUSALS, cert, address).splitlines()
    assert "self-signed certificate" in unknown
    assert "IP address mismatch" in misnamed
    assert "the system does not trust it" in refused


def test_a_handshake_ends_with_its_time() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        sock = tls.wrap(context, socket.create_connection(silent.getsockname()), "node.test")
        with sock, pytest.raises(TimeoutError, match="TLS handshake"):
            tls.shake_hands(sock, runtime.monotonic() + 0.01)
