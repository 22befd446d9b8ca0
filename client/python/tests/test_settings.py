"""Secret files, names and keys, by the rules of all clients."""

from __future__ import annotations

import json
import os
import random
import threading
import time
from pathlib import Path
from typing import Any

import pytest

import stile_lock as stile
from stile_lock._driver.settings import default_name, first_secret
from stile_lock._machine import wire

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    "vector", json.loads((ROOT / "server/internal/settings/config/testdata/secrets.json").read_text())
)
def test_secret_files(vector: dict[str, Any]) -> None:
    content = bytes.fromhex(vector["hex"]) if "hex" in vector else vector["file"].encode()
    if "error" in vector:
        with pytest.raises(ValueError, match=vector["error"]) as caught:
            first_secret(content)
        assert "sesame" not in str(caught.value)
    else:
        assert first_secret(content).decode() == vector["secrets"][0]


def test_random_secret_files_give_a_secret_or_an_error() -> None:
    rng, pieces = random.Random(1), [b"a", b" ", b"\n", b"\r", b"\0", b"\xff\xfe", b"\xef\xbb\xbf", b"x" * 200]
    for _ in range(5000):
        try:
            secret = first_secret(b"".join(rng.choices(pieces, k=rng.randrange(6))))
        except ValueError:
            continue
        assert wire.valid_secret(secret)


def test_a_secret_file_that_is_too_long_is_named(tmp_path: Path) -> None:
    (path := tmp_path / "secret").write_text("\n" * 70_000)
    with stile.Client("127.0.0.1:1", secret=path) as locks, pytest.raises(stile.NoConnection) as caught:
        locks.acquire("door")
    assert f"the secret file {path}: it has more than 64 KiB" in str(caught.value)


def test_a_slow_secret_is_fetched_once_and_fails_no_call(stile_node: str) -> None:
    calls = []

    def secret() -> str:
        calls.append(threading.get_ident())
        time.sleep(1.2)
        return "sesame"

    with stile.Client(stile_node.replace("127.0.0.1", "localhost"), secret=secret) as locks, locks.lock("door"):
        assert len(calls) == 1


@pytest.mark.parametrize(
    ("program", "host", "name"),
    [
        ("/srv/nightly job.py", "web1", "nightly_job.py@web1"),
        ("/srv/billing/__main__.py", "web1", "billing@web1"),
        ("-c", "h" * 99, "python@" + "h" * 54),
        ("p" * 99, "web1", "p" * 60 + "@"),
    ],
)
def test_the_default_name(monkeypatch: pytest.MonkeyPatch, program: str, host: str, name: str) -> None:
    monkeypatch.setattr("sys.argv", [program])
    monkeypatch.setattr("socket.gethostname", lambda: host)
    monkeypatch.setattr(os, "getpid", lambda: 17)
    assert default_name().decode() == name + ":17"


def test_key_of() -> None:
    vectors = json.loads((ROOT / "protocol/testdata/vectors/keys.json").read_text())
    assert [stile.key_of(v["text"]) for v in vectors] == [v["key"] for v in vectors]
    assert [stile.key_of(v["text"].encode()) for v in vectors] == [v["key"] for v in vectors]
    assert stile.key_of("a\udc80") == "a%3F"
    assert stile.key_of(b"a\xff\x00\xed\xa0\x80") == "a%FF%00%ED%A0%80"
    for bad in ("orders/Acme Ltd", "a\udc80"):
        with stile.Client("127.0.0.1:1") as locks, pytest.raises(ValueError, match="key_of"):
            locks.acquire(bad)
