"""The rules of lifelines, in virtual time (SPEC.md 13.29)."""

from __future__ import annotations

import itertools
import random
import re
import threading

import pytest
from world import World

from stile_lock._machine.address import Address
from stile_lock._machine.lifeline import Lifeline, Lifelines

DIRECT, INDIRECT = "X 10.0.0.9:7 direct", "X 10.0.0.9:7 indirect"


class Link:
    local = b"10.0.0.9:7"
    ip = "10.0.0.1"
    armed = was_reset = False
    sent = b""

    def __init__(self, line: Lifeline, at: float) -> None:
        self.line, self.at = line, at

    def arm(self, armed: bool) -> None:
        self.armed = armed

    def write(self, data: bytes) -> None:
        self.sent += data

    def reset(self) -> None:
        self.was_reset = True


class Tied(World):
    """Answers each probe with probe_answer, unless that is empty. links has only the lifelines."""

    def __init__(self, answer: str = DIRECT, probe_answer: str = DIRECT) -> None:
        super().__init__("s1:1")
        self.probe_answer = probe_answer
        self.probes: list[Link] = []
        self.links: list[Link] = []
        self.lifelines = self.machine.lifelines = Lifelines(
            self.machine, b"exit-tie", 1500, self.dial, threading.RLock()
        )
        self.lifelines.use(Address("s1:1"), True, self.now)
        self.run(0)
        if self.links:
            self.say(f"H 1 s1:1 exit\n{answer}")

    def dial(self, line: Lifeline, now: float) -> None:
        link = Link(line, now)
        links = self.links if line.probed_ip else self.probes
        links.append(link)
        line.connected(link, b"", now)
        if links is self.probes and self.probe_answer:
            self.later(0, lambda: line.received(f"H 1 s1:1 exit\n{self.probe_answer}\n".encode(), self.now))

    def say(self, text: str) -> None:
        self.links[-1].line.received(text.encode() + b"\n", self.now)
        self.run(0)


def test_silence_leads_to_resets_and_growing_pauses() -> None:
    world = Tied()
    world.run(43)
    assert world.links[0].sent == b"H 1 test\nX 10.0.0.9:7 exit-tie 1.5\nP alive\n"
    assert [b.at - a.at for a, b in itertools.pairwise(world.links)] == [17.25, 3.5, 4, 5, 6, 6]
    assert all(link.was_reset for link in world.links[:-1])


def test_each_attempt_begins_with_a_probe() -> None:
    world = Tied()
    assert world.links[0].line.probed_ip == "10.0.0.1"
    world.lifelines.owe(b"door", 7)
    world.say("nonsense")
    world.run(0.25)
    assert [probe.at for probe in world.probes] == [link.at for link in world.links] == [1000, 1000.25]
    for probe in world.probes:
        assert re.fullmatch(rb"H 1 test\nX 10\.0\.0\.9:7 exit-[\w-]{16} 1\.5\n", probe.sent)
        assert (probe.armed, probe.was_reset) == (False, True)
    assert world.probes[0].sent != world.probes[1].sent


@pytest.mark.parametrize("answer", ["", "E X 10.0.0.9:7 no-active", "E X 10.0.0.9:7 unknown-op"])
def test_any_other_end_of_the_probe_ends_the_attempt(answer: str) -> None:
    world = Tied(probe_answer=answer)
    world.lifelines.owe(b"door", 7)
    world.lifelines.check(Address("s1:1"), world.now)
    world.run(10)
    world.lifelines.close()
    assert len(world.probes) > 1
    assert all(probe.was_reset and probe.sent.count(b"\n") == 2 for probe in world.probes)
    assert not world.links


@pytest.mark.parametrize("probe_answer", [DIRECT, INDIRECT])
def test_an_address_is_never_tried_again_after_indirect(probe_answer: str) -> None:
    world = Tied(INDIRECT, probe_answer)
    world.run(600)
    world.servers["s1:1"].hangs_up()
    world.run(10)
    world.lifelines.drop(Address("s1:1"))
    world.lifelines.use(Address("s1:1"), False, world.now)
    world.run(600)
    assert [link.was_reset for link in world.probes + world.links] == [True] * (2 if probe_answer == DIRECT else 1)
    assert sum("the lease decides" in line for line in world.logs) == 1


@pytest.mark.parametrize("refusal", ["E X 10.0.0.9:7 unknown-op", "E ? ? limit"])
def test_a_refusal_warns_once_and_rests(refusal: str) -> None:
    world = Tied(refusal)
    world.run(59)
    assert [link.was_reset for link in world.links] == [True]
    world.run(1)
    world.say(refusal)
    assert sum("the lease decides" in line for line in world.logs) == 1
    world.servers["s1:1"].hangs_up()
    world.run(4)
    assert len(world.links) == 3


@pytest.mark.parametrize("answer", ["U door 7", "E U door not-held", "E U door forbidden"])
def test_an_exit_proves_nothing_while_an_untie_is_owed(answer: str) -> None:
    world = Tied()
    world.lifelines.owe(b"door", 7)
    assert not world.links[0].armed
    world.say("nonsense")
    world.run(0.5)
    world.say("M U door s2:1")
    link = world.links[1]
    assert (link.armed, link.sent) == (False, b"H 1 test\nU door 7\nU door 7\n")
    world.say(answer)
    assert link.armed
    assert link.sent.endswith(b" exit-tie 1.5\n")


def test_unties_are_bounded() -> None:
    world = Tied()
    for token in range(1, 10_001):
        world.lifelines.owe(b"door", token)
    world.lifelines.settle(world.now)
    world.run(1)
    assert world.links[0].sent.count(b"U door") == 900
    world.lifelines.owe(b"gate", 1)
    world.lifelines.settle(world.now)
    world.run(100)
    assert [link.was_reset for link in world.links] == [True]
    assert "the option is now off" in world.logs[-1]


def test_random_answers_confirm_no_untie() -> None:
    world, rng = Tied(), random.Random(1)
    world.lifelines.owe(b"door", 7)
    for _ in range(2000):
        world.lifelines.check(Address("s1:1"), world.now)
        world.run(0.01)
        world.say(" ".join(rng.choices([*"XUEMPH?8é\n", "", "door", "direct", "limit"], k=rng.randrange(6))))
        assert not world.links[-1].armed
