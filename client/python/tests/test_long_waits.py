"""A wait says who is in its way (SPEC.md 13.27)."""

from __future__ import annotations

import pickle
import random
from typing import Any

import pytest
from test_wire import load
from world import World

import stile_lock as stile
from stile_lock._driver.settings import default_name
from stile_lock._machine.holding import parse_holding
from stile_lock._machine.once import OnceCall

WARNING = "still waiting for 'door': held by ann for 12 s, 1 waiting"


def blocked() -> World:
    world = World("s1:1")
    world.servers["s1:1"].on.update(A=None, W="W KEY 7 30 1 held=12.9 waiting=1 by=ann")
    return world


@pytest.mark.parametrize("vector", load("holdings.json"))
def test_vectors(vector: dict[str, Any]) -> None:
    holding = parse_holding(vector["line"].encode())
    if "text" in vector:
        assert holding == (vector["by"].encode(), vector["held_ms"], vector["waiting"])
        assert str(holding) == vector["text"]
    else:
        assert holding is None


def test_random_fields_give_a_printable_text() -> None:
    rng, pieces = random.Random(1), [b" held=", b" by=", b" waiting=", b"1", b".", b"=", b"\xff", b"\x1b", b" "]
    for _ in range(5000):
        text = str(parse_holding(b"T door held=1 " + b"".join(rng.choices(pieces, k=8))))
        assert text.startswith("held ")
        assert text.isascii()
        assert text.isprintable()


def test_a_long_wait_is_logged_once() -> None:
    world = blocked()
    world.acquire("short", wait=1)
    world.acquire("leader", leads=True)
    world.run(3)
    world.acquire()
    world.run(9.9)
    assert world.logs == []
    world.run(0.2)
    assert world.logs == [WARNING]
    world.run(60)
    assert world.logs == [WARNING]


def test_many_waits_ask_for_ten_keys() -> None:
    world = blocked()
    for n in range(60):
        world.acquire(f"k{n // 2}")
    world.run(19)
    assert sorted(line for line in world.servers["s1:1"].received if line[0] == "W") == [f"W k{n}" for n in range(10)]


@pytest.mark.parametrize(
    ("held", "holder", "ending"),
    [
        ("door", "101 30 1 held=1", "; the holder is this process"),
        ("door", "101 30 1 held=1 by=NAME", "; the holder is this process"),
        ("door", "7 30 1 held=1 by=NAME", "; the holder has the name of this process"),
        ("gate", "101 30 1 held=1", "held for 1 s"),
    ],
)
def test_only_the_token_proves_the_own_process(held: str, holder: str, ending: str) -> None:
    world = World("s1:1")
    world.machine.default_name = default_name()
    world.hold(held)
    world.servers["s1:1"].on.update(A=None, W="W door " + holder.replace("NAME", default_name().decode()))
    world.acquire()
    world.run(11)
    assert world.logs[0].endswith(ending)


def test_the_short_acquires_of_once_are_one_wait() -> None:
    world = blocked()
    world.machine.begin(OnceCall(world.machine, b"door", 3600.0, None, 40, 30_000, 1, 0, None), world.now)
    world.run(35)
    assert world.logs == [WARNING]


def test_a_timeout_and_holder_name_the_holder(stile_node: str) -> None:
    with stile.Client(stile_node, name="ann", retry_for=60) as locks, locks.lock("door"):
        holder = locks.holder("door")
    assert holder
    assert (holder.by, holder.waiting, type(holder.held_for)) == ("ann", 0, float)
    assert holder == stile.Holder(holder.token, b"", holder.expires_in, 1)

    world = World("s1:1")
    world.servers["s1:1"].on["A"] = "T door held=10.75 waiting=3 by=ann"
    call = world.acquire(wait=1)
    world.run(1)
    error = pickle.loads(pickle.dumps(call.error))
    assert str(error) == "acquire 'door': not granted in time: held by ann for 10 s, 3 waiting"
    assert (error.by, error.held_for, error.waiting) == ("ann", 10.75, 3)
