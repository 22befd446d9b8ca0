"""The name of a server in TLS, and a failed write, which harms only its own connection.

Only OpenSSL 3.4 or later leaves an error behind, so run `make python-versions` after a change.
"""

from __future__ import annotations

import errno
import socket
import ssl
import threading
from concurrent.futures import Future
from pathlib import Path
from unittest import mock

import pytest
from test_client import certificate
from test_direct import until

import stile_lock as stile
from stile_lock._driver.dial import clear_tls_error
from stile_lock.testing import Server


def error_of_read(sock: ssl.SSLSocket) -> type[OSError] | None:
    try:
        sock.recv(1)
    except OSError as error:
        return type(error)
    return None


@pytest.mark.parametrize(("op", "in_caller"), [(b"A", True), (b"A", False), (b"X", False)])
def test_other_connections_of_the_thread_outlast_a_broken_pipe(tmp_path: Path, op: bytes, in_caller: bool) -> None:
    cert, key = certificate(tmp_path)
    context = ssl.create_default_context(cafile=cert)
    caller = threading.get_ident()
    broken = threading.Event()
    after_break: Future[type[OSError] | None] = Future()

    class Breaking(ssl.SSLSocket):
        def send(self, data: bytes, flags: int = 0) -> int:  # type: ignore[override]
            has_op = any(line.startswith(op) for line in data.splitlines())
            if has_op and (threading.get_ident() == caller) == in_caller and not broken.is_set():
                socket.socket.shutdown(self, socket.SHUT_WR)
                broken.set()
                self.is_broken = True
            return super().send(data, flags)

        def close(self) -> None:
            if hasattr(self, "is_broken"):  # the I/O thread has read no other connection since
                after_break.set_result(error_of_read(other))
            super().close()

    def lock_until_broken() -> bool:
        # Only the I/O thread asks for several keys.
        held = locks.acquire("door") if in_caller else locks.acquire_all(["door", "gate"])
        held.release()
        return broken.is_set()

    context.sslsocket_class = Breaking
    with Server(flags=[f"--tls-cert={cert}", f"--tls-key={key}"]) as server:
        host, port = server.addresses.split(":")
        with context.wrap_socket(socket.create_connection((host, int(port))), server_hostname=host) as other:
            other.setblocking(False)
            with stile.Client(server.addresses, tls=context, retry_for=20, free_after_exit=0) as locks:
                until(lock_until_broken)
                assert after_break.result(20) is ssl.SSLWantReadError
                assert error_of_read(other) is ssl.SSLWantReadError


def test_a_context_that_cannot_read_its_files_does_not_end_the_io_thread() -> None:
    with mock.patch.object(ssl.SSLContext, "wrap_bio", side_effect=OSError(errno.EMFILE, "Too many")) as wrap_bio:
        clear_tls_error(secure=True)
    wrap_bio.assert_called_once()


def test_a_name_may_have_a_final_dot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def look_up(host: str) -> list[str]:
        looked_up.add(host)
        return ["127.0.0.1"]

    def has_lifeline() -> bool:
        sockets = locks._drive()._lifeline_sockets
        return sockets is not None and any(link.armed for link in list(sockets.open))

    looked_up: set[str] = set()
    monkeypatch.setattr("stile_lock._driver.dial.look_up", look_up)
    cert, key = certificate(tmp_path, "DNS:lock1.test")
    context = ssl.create_default_context(cafile=cert)
    with Server(flags=[f"--tls-cert={cert}", f"--tls-key={key}"]) as server:
        _, port = server.addresses.split(":")
        with stile.Client(f"lock1.test.:{port}", tls=context, free_after_exit=0, connect_timeout=20) as locks:
            with locks.lock("door"):
                until(has_lifeline)
            assert looked_up == {"lock1.test."}, "the lookup needs the dot, or it would use the search list"
        other = stile.Client(f"lock2.test.:{port}", tls=context, connect_timeout=20)
        with other, pytest.raises(stile.NoConnection, match="Hostname mismatch"):
            other.acquire("door")
