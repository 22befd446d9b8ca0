"""No secret in clear text beyond loopback (SPEC.md 13.35)."""

from __future__ import annotations

import pytest

import stile_lock as stile
from stile_lock._driver.plaintext import PlaintextRule
from stile_lock._machine.address import Address

# The system refuses a TCP connection to a multicast address, so no packet leaves.
FAR = "224.0.0.1:5625"


def test_each_ip_address_of_a_name_is_judged() -> None:
    warnings: list[object] = []
    rule = PlaintextRule(lambda *line: warnings.append(line))
    local = ["127.0.1.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::"]
    assert rule.allowed(Address("locks:1"), local) == local
    assert not warnings
    assert rule.allowed(Address("localhost:1"), ["10.0.0.1", "::ffff:10.0.0.1", "fe80::1%2", "::1"]) == ["::1"]
    assert rule.allowed(Address("localhost:1"), ["10.0.0.1"]) == []
    assert len(warnings) == 1


def test_calls_fail_at_once_if_every_address_is_refused() -> None:
    both_ways = "every address is skipped.*use TLS, or .* the option plaintext"
    with stile.Client(FAR, secret="sesame", retry_for=3600) as client:
        with pytest.raises(stile.NoConnection, match=both_ways):
            client.acquire("door", wait=10)
        with pytest.raises(stile.NoConnection, match=both_ways):
            next(iter(client.watch("door")))
        with pytest.raises(stile.NoConnection, match=both_ways):
            client.lead("door", lambda _: None)


def test_a_refused_address_is_skipped(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client([FAR, stile_node], secret="sesame", free_after_exit=1) as client:
        client.acquire("door").release()
    assert caplog.text.count(f"{FAR}: an address beyond loopback is skipped") == 1


def test_plaintext_lets_the_client_dial(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STILE_PLAINTEXT", "Yes")
    client = stile.Client.from_env(addresses=FAR, secret="sesame")
    with client, pytest.raises(stile.NoConnection, match="no server could be reached") as raised:
        client.acquire("door")
    assert "loopback" not in str(raised.value)


def test_a_text_does_not_count_as_the_option() -> None:
    options: dict[str, str] = {"plaintext": "false"}
    with pytest.raises(TypeError, match="True or False"):
        stile.Client.from_env(**options)
