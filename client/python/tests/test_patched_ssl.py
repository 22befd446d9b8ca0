"""TLS where gevent, eventlet or truststore patches the module ssl, before or after the client is made."""

from __future__ import annotations

import subprocess
import sys
import types
from collections.abc import Iterator
from pathlib import Path

import pytest
from test_client import certificate
from test_hosts import ENVIRONMENT

from stile_lock._driver import runtime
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
