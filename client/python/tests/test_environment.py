"""Settings from the environment, and addresses without a port."""

from __future__ import annotations

import asyncio
import json
import os
import random
import subprocess
from pathlib import Path
from typing import Any

import pytest
from test_client import certificate
from test_once import VECTORS

import stile_lock as stile
from stile_lock._environment import parse_duration, read_environment
from stile_lock._machine.address import parse_addresses
from stile_lock.testing import Server


def test_a_host_without_a_port() -> None:
    texts = [address.text for address in parse_addresses("lock1, 10.0.0.1,[::1],fe80::1,lock2:7,[::1]:7")]
    assert texts == ["lock1:5625", "10.0.0.1:5625", "[::1]:5625", "[fe80::1]:5625", "lock2:7", "[::1]:7"]
    for bad in ("5625", "lock1:", "[::1", "a:b:c", "tcp://lock1"):
        with pytest.raises(ValueError, match="not a valid address") as caught:
            parse_addresses(bad)
        assert repr(bad) in str(caught.value)


def test_defaults_and_options() -> None:
    plain = {"addresses": "127.0.0.1", "secret": None, "name": None, "retry_for": None}
    assert read_environment({"STILE_TLS": "no", "STILE_MINE": "1"}, {}) == plain
    variables = {"STILE_ADDRS": "a,b:1", "STILE_ADDR": "mine", "STILE_NAME": "ann", "STILE_RETRY_FOR": "1m0.5s"}
    assert read_environment(variables, {}) == plain | {"addresses": ["a:5625", "b:1"], "name": "ann", "retry_for": 60.5}
    assert read_environment(variables | {"STILE_TLS": "?"}, plain | {"tls": False}) == plain | {"tls": False}


@pytest.mark.parametrize(
    ("name", "value", "advice"),
    [
        ("STILE_SECRET", "sesame", "STILE_SECRET_FILE"),
        ("STILE_SECRET_FILE", "sesame", "no such file"),
        ("STILE_SECRET_FILE", os.devnull, "it is empty"),
        ("STILE_ADDRS", "", "without a value"),
        ("STILE_ADDRS", " ", "without a value"),
        ("STILE_ADDRS", "lock1:0", "host:port"),
        ("STILE_NAME", "two words", "without spaces"),
        ("STILE_RETRY_FOR", "30", "with a unit"),
        ("STILE_RETRY_FOR", "-1s", "with a unit"),
        ("STILE_TLS", "maybe", "true"),
        ("STILE_PLAINTEXT", "maybe", "true"),
        ("STILE_TLS_CA", "", "without a value"),
        ("STILE_TLS_CA", __file__, "BEGIN CERTIFICATE"),
        ("STILE_TLS_CERT", __file__, "set both"),
        ("STILE_TLS_KEY", "-----BEGIN sesame", "its path"),
    ],
)
def test_errors_name_the_variable(name: str, value: str, advice: str) -> None:
    with pytest.raises(ValueError, match=f"^{name}.*{advice}") as caught:
        read_environment({name: value}, {})
    assert "sesame" not in str(caught.value)


each_variable = pytest.mark.parametrize(
    "vector", json.loads((VECTORS / "variables.json").read_text()), ids=lambda v: v["name"]
)


@each_variable
@pytest.mark.parametrize("value", ["sesame", ""])
def test_misspelt_addresses_are_refused(vector: dict[str, Any], value: str, caplog: pytest.LogCaptureFixture) -> None:
    variables = {vector["name"]: value}
    if vector.get("refused"):
        meant = vector["means"] or "STILE_ADDRS"
        with pytest.raises(ValueError, match=f"^{vector['name']}: there is no such setting: .* in {meant}$"):
            read_environment(variables, {})
        assert caplog.messages == []
    else:
        assert read_environment(variables, {})["addresses"] == "127.0.0.1"
    assert read_environment(variables | {"STILE_ADDRS": ""}, {"addresses": "lock1"})["addresses"] == "lock1"


@each_variable
def test_misspelt_variables(vector: dict[str, Any], caplog: pytest.LogCaptureFixture) -> None:
    read_environment({vector["name"]: "sesame", "STILE_NAME": "ann", "STILE_ADDRS": "lock1"}, {})
    assert len(caplog.messages) == bool(vector["means"])
    for message in caplog.messages:
        assert repr(vector["name"]) in message
        assert message.endswith(f"did you mean {vector['means']}?")
        assert "sesame" not in message


def test_random_durations_give_seconds_or_an_error() -> None:
    assert [parse_duration(text) for text in ("0", "500ms", "+1h1m", ".5s")] == [0, 0.5, 3660, 0.5]
    rng, pieces = random.Random(1), ["1", ".", "s", "m", "h", "-", "+", " ", "9" * 400, "\u00b5", "\u0663"]
    for _ in range(5000):
        try:
            seconds = parse_duration("".join(rng.choices(pieces, k=rng.randrange(6))))
        except ValueError:
            continue
        assert 0 <= seconds < 1e9


def test_a_server_that_asks_for_everything(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "client").mkdir()
    (cert, key), (own_cert, own_key) = certificate(tmp_path), certificate(tmp_path / "client")
    (secret := tmp_path / "secret").write_text("open-sesame\n")
    flags = [f"--tls-cert={cert}", f"--tls-key={key}", f"--tls-client-ca={own_cert}", f"--secret-file={secret}"]
    with Server(flags=flags) as server:
        variables = {"ADDRS": server.addresses, "SECRET_FILE": secret, "RETRY_FOR": "1m"}
        for name, value in (variables | {"TLS_CA": cert, "TLS_CERT": own_cert, "TLS_KEY": own_key}).items():
            monkeypatch.setenv(f"STILE_{name}", str(value))

        async def main() -> None:
            async with stile.AsyncClient.from_env() as locks, locks.lock("door"):
                assert server.is_held("door")

        asyncio.run(main())
        for path in (secret, cert, own_cert, own_key):  # as an editor on Windows saves them
            path.write_text(path.read_text(), encoding="utf-8-sig", newline="\r\n")
        with stile.Client.from_env(connect_timeout=30) as locks:
            locks.acquire("door").release()
            certificate(tmp_path), certificate(tmp_path / "client")  # new ones, in the same files
            server.restart()
            locks.acquire("door").release()
    command = ["openssl", "pkey", "-in", str(own_key), "-aes128", "-passout", "pass:sesame"]
    own_key.write_bytes(subprocess.check_output(command))
    with pytest.raises(ValueError, match=r"STILE_TLS_KEY .* without a password"):
        stile.Client.from_env()


@pytest.mark.parametrize(("text", "is_on"), [("on", True), ("ON", True), ("off", False), ("Off", False)])
def test_a_switch_takes_on_and_off(text: str, is_on: bool) -> None:
    assert bool(read_environment({"STILE_TLS": text}, {}).get("tls")) == is_on
