"""No secret in clear text beyond loopback (SPEC.md 13.35)."""

from __future__ import annotations

import select
import socket
import subprocess
from collections.abc import Iterator

import pytest

import stile_lock as stile
from stile_lock._driver.plaintext import PlaintextRule
from stile_lock._machine.address import Address


@pytest.fixture
def far() -> Iterator[socket.socket]:
    """A listener on an address of this machine that is not loopback."""
    ips = subprocess.run(["hostname", "-I"], capture_output=True, text=True, check=True).stdout.split()
    with socket.create_server((next(ip for ip in ips if "." in ip), 0)) as listener:
        listener.settimeout(30)
        yield listener


def address_of(listener: socket.socket) -> str:
    host, port = listener.getsockname()
    return f"{host}:{port}"


def was_dialled(listener: socket.socket) -> bool:
    return bool(select.select([listener], [], [], 0)[0])


def test_each_ip_address_of_a_name_is_judged() -> None:
    warnings: list[object] = []
    rule = PlaintextRule(lambda *line: warnings.append(line))
    local = ["127.0.1.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::"]
    assert rule.allowed(Address("locks:1"), local) == local
    assert not warnings
    assert rule.allowed(Address("localhost:1"), ["10.0.0.1", "::ffff:10.0.0.1", "fe80::1%2", "::1"]) == ["::1"]
    assert rule.allowed(Address("localhost:1"), ["10.0.0.1"]) == []
    assert len(warnings) == 1


def test_calls_fail_at_once_if_every_address_is_refused(far: socket.socket) -> None:
    both_ways = "every address is skipped.*use TLS, or .* the option plaintext"
    with stile.Client(address_of(far), secret="sesame", retry_for=3600) as client:
        with pytest.raises(stile.NoConnection, match=both_ways):
            client.acquire("door", wait=10)
        with pytest.raises(stile.NoConnection, match=both_ways):
            next(iter(client.watch("door")))
        with pytest.raises(stile.NoConnection, match=both_ways):
            client.lead("door", lambda _: None)
    assert not was_dialled(far)


def test_a_refused_address_is_skipped(far: socket.socket, stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client([address_of(far), stile_node], secret="sesame", free_after_exit=1) as client:
        client.acquire("door").release()
    assert caplog.text.count(f"{address_of(far)}: an address beyond loopback is skipped") == 1
    assert not was_dialled(far)


def test_plaintext_sends_the_secret(far: socket.socket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STILE_PLAINTEXT", "Yes")
    with stile.Client.from_env(addresses=address_of(far), secret="sesame", name="me"), far.accept()[0] as peer:
        assert peer.recv(100) == b"H 1 me sesame\n"


def test_a_text_does_not_count_as_the_option() -> None:
    options: dict[str, str] = {"plaintext": "false"}
    with pytest.raises(TypeError, match="True or False"):
        stile.Client.from_env(**options)
