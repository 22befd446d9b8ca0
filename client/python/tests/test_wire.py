"""The codec against the vectors that hold for every language."""

import json
import random
from pathlib import Path
from typing import Any

import pytest

from stile_lock._machine import wire

VECTORS = Path(__file__).parents[3] / "protocol" / "testdata" / "vectors"


def load(name: str) -> Any:
    return [pytest.param(v, id=v.get("name")) for v in json.loads((VECTORS / name).read_text())]


def field(vector: dict[str, Any], name: str) -> bytes:
    if name + "_hex" in vector:
        return bytes.fromhex(vector[name + "_hex"])
    return str(vector.get(name, "")).encode()


def value_lines(kind: str) -> Any:
    vectors = json.loads((VECTORS / "value-lines.json").read_text())[kind]
    lines = [v["line"] if kind == "answers" else v.get("shortest", v["line"]) for v in vectors]
    return [
        pytest.param({k: v[k] for k in v if k != "shortest"} | {"hex": f"{line}\n".encode().hex()}, id=line[:40])
        for v, line in zip(vectors, lines, strict=True)
    ]


@pytest.mark.parametrize(
    "vector", [v for v in load("requests.json") + value_lines("requests") if "request" in v.values[0]]
)
def test_request(vector: dict[str, Any]) -> None:
    r = vector["request"]
    key = field(r, "key")
    sent = {
        "A": lambda: wire.acquire(
            key, r["wait_ms"], r["lease_ms"], field(r, "nonce"), r.get("share", 1), field(r, "value")
        ),
        "W": lambda: wire.who(key, int(r["token"]), r["wait_ms"]),
        "F": lambda: wire.finish(key, int(r["token"]), r["lease_ms"], field(r, "value")),
        "R": lambda: wire.release(key, int(r["token"])),
        "K": lambda: wire.keep(key, int(r["token"]), r["lease_ms"]),
        "C": lambda: wire.cancel(key, field(r, "nonce")),
        "P": lambda: wire.ping(key),
        "H": lambda: wire.hello(field(r, "name"), field(r, "secret")),
    }[r["op"]]()
    assert sent.hex() == r.get("shortest", vector.get("shortest", vector))["hex"]


@pytest.mark.parametrize("vector", load("answers.json") + value_lines("answers"))
def test_answer(vector: dict[str, Any]) -> None:
    lines = wire.Lines().feed(bytes.fromhex(vector["hex"]))
    got = wire.parse_answer(lines[0]) if lines else None
    want = vector.get("answer")
    if want is None:
        assert got is None
        return
    assert got is not None
    assert got.op == want["op"].encode()
    assert got.request == (want.get("for", want["op"]) or "?").encode()
    assert got.key == (field(want, "key") or b"?")
    assert got.token == int(want.get("token", 0))
    assert got.lease_ms == want.get("lease_ms", 0)
    assert (got.holders, got.value) == (want.get("holders", 0), field(want, "value"))
    assert got.nonce == field(want, "nonce")
    assert got.address == field(want, "addr")
    assert got.profiles == [p.encode() for p in want.get("profiles", [])]
    assert got.code == field(want, "code").decode("utf-8", "backslashreplace")
    assert got.text == field(want, "text").decode("utf-8", "backslashreplace")


@pytest.mark.parametrize("vector", load("lines.json"))
def test_lines(vector: dict[str, Any]) -> None:
    data = bytes.fromhex(vector["hex"])
    want = [bytes.fromhex(line["hex"]) for line in vector["lines"]]
    for cut in range(len(data) + 1):
        lines = wire.Lines()
        assert lines.feed(data[:cut]) + lines.feed(data[cut:]) == want
        assert lines.too_long == vector["too_long"]
        if not lines.too_long:
            assert len(lines.pending) == vector["pending"]


@pytest.mark.parametrize("vector", load("seconds.json"))
def test_seconds(vector: dict[str, Any]) -> None:
    assert wire.format_ms(vector["ms"]).decode() == vector["shortest"]
    assert wire.parse_ms(vector["shortest"].encode()) == vector["ms"]


@pytest.mark.parametrize("vector", load("values.json"))
def test_values(vector: dict[str, Any]) -> None:
    value = bytes.fromhex(vector["hex"])
    assert b"=" + wire.escape(value) == field(vector, "wire")
    answer = wire.parse_answer(b"W door 7 30 1 " + field(vector, "wire"))
    assert answer
    assert answer.value == value


def test_random_values_come_back_and_random_fields_raise_nothing() -> None:
    rng = random.Random(1)
    for _ in range(2000):
        value = bytes(rng.choices(b"~~ =>?`a\0\n\x7f\xff", k=rng.choice([1, 2, 5, 255])))
        answer = wire.parse_answer(b"W door 7 30 1 =" + wire.escape(value))
        assert answer
        assert answer.value == value
        answer = wire.parse_answer(b"W door 7 30 1 =" + value)
        assert answer is None or value.startswith(wire.escape(answer.value))


def test_the_short_way_to_a_grant_agrees_with_the_parser() -> None:
    rng, pieces = random.Random(1), [b"7", b"0", b"9" * 10, b".", b"1", b" ", b"\r", b"x"]
    agreed = 0
    for _ in range(20_000):
        line = b"A door %b %b" % tuple(b"".join(rng.choices(pieces, k=rng.randrange(4))) for _ in range(2))
        if (match := wire.match_grant(line + b"\n")) and (lease_ms := wire.parse_ms(match[3])):
            answer = wire.parse_answer(line)
            assert answer
            assert (answer.key, answer.token, answer.lease_ms) == (match[1], int(match[2]), lease_ms)
            agreed += 1
    assert agreed > 100


def test_codes() -> None:
    codes = json.loads((VECTORS / "codes.json").read_text())
    assert {c["code"] for c in codes if c["no_effect"]} == wire.NO_EFFECT


def test_milliseconds_round_up() -> None:
    assert [wire.milliseconds(s) for s in (0.07, 0.0001, 1.0005, 5)] == [70, 1, 1001, 5000]
