"""Values, watching, several keys and passing a lock on (SPEC.md 13.20 to 13.22)."""

from __future__ import annotations

import asyncio
import threading
from pathlib import Path

import pytest
from table import Table
from world import World

import stile_lock as stile
from stile_lock._machine.call import Call
from stile_lock._machine.query import Change
from stile_lock._machine.several import AcquireAll
from stile_lock.testing import Server


def begin[C: Call](world: World, call: C) -> C:
    world.machine.begin(call, world.now)
    return call


def served(*addresses: str) -> tuple[World, Table]:
    world = World(*addresses)
    table = Table(world)
    world.run(0.1)
    return world, table


# In virtual time


def test_a_watch_rides_out_an_outage_and_tells_no_holder_twice() -> None:
    world, _ = served("s1:1", "s2:1")
    grant = world.hold(lease=3600)
    change = begin(world, Change(world.machine, b"door", grant.token))
    world.run(100)
    for server in world.servers.values():
        server.goes_down()
    world.run(600)
    world.servers["s2:1"].up = True
    world.run(2)
    assert not change.done
    world.release(grant)
    assert world.ends(change, 1) < 0.01
    assert (change.error, change.holder, change.token) == (None, None, 0)
    assert len([line for line in world.logs if "watch" in line]) == 1


@pytest.mark.parametrize("listed", ["", ",value"])
def test_a_lack_of_values_ends_a_watch_without_a_second_hello(listed: str) -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.profiles = "core,cluster,keep,resume" + listed
    server.on["W"] = "E W KEY unknown-op"
    world.run(4)
    server.profiles = "core,cluster,keep,resume,value"  # only a hello would tell
    change = begin(world, Change(world.machine, b"door", None))
    world.ends(change, 0.1)
    assert isinstance(change.error, stile.Unsupported)
    assert server.received == (["W door"] if listed else [])


def all_of(world: World, keys: str, wait_ms: int = 0) -> AcquireAll:
    return begin(world, AcquireAll(world.machine, keys.encode().split(), wait_ms, 3000, 1, b"", lambda: None))


def test_several_keys_go_in_the_order_of_their_bytes_with_one_wait() -> None:
    world, _ = served("s1:1")
    world.hold("b", lease=4)
    call = all_of(world, "\U0001f512 b \uffff a b", 10_000)
    world.ends(call, 5)
    assert [grant.key.decode() for grant in call.grants if grant.held] == ["a", "b", "\uffff", "\U0001f512"]
    waits = [round(float(line.split()[2])) for line in world.servers["s1:1"].received[1:] if line[0] == "A"]
    assert waits == [-1, -1, -1, -1, 10, 6, 6]


def test_free_keys_take_one_round_trip() -> None:
    world, _ = served("s1:1")
    cursor = world.machine.pool.cursor
    call = all_of(world, "a b c d e f g h")
    assert len(world.machine.writes) == 1
    world.run(0.0025)
    assert call.done
    assert len(call.grants) == 8
    assert world.machine.pool.cursor == (cursor + 1) % 2


@pytest.mark.parametrize("wait_ms", [0, -1])
def test_keys_after_a_taken_one_are_given_back(wait_ms: int) -> None:
    world, table = served("s1:1")
    held = world.hold("b")
    call = all_of(world, "a b c", wait_ms)
    later = world.acquire("b")
    world.run(1)
    assert sorted(table.holders) == (["b"] if wait_ms else ["a", "b"])
    world.release(held)
    world.run(1)
    assert isinstance(call.error, stile.NotGranted) if wait_ms else len(call.grants) == 3
    assert later.done == bool(wait_ms), "it stays behind the earlier call"


@pytest.mark.parametrize("wait_ms", [0, -1])
@pytest.mark.parametrize("trouble", ["loss", "redirect", "silence"])
def test_tries_move_on(trouble: str, wait_ms: int) -> None:
    world, table = served("s1:1", "s2:1")
    first = world.servers["s1:1"]
    call = all_of(world, "a b c", wait_ms)
    if trouble == "redirect":
        first.on["A"] = "M A KEY s2:1"
    world.run(0.0015)
    if trouble == "loss":
        first.conns[0].fail("in this test", world.now)
    if trouble == "silence":
        first.conns[0].received = lambda data, now: None  # type: ignore[method-assign]
    world.run(5)
    fails = trouble == "silence" and wait_ms == -1
    assert isinstance(call.error, stile.NotGranted) if fails else call.done and not call.error
    assert {entry.token for entry in table.holders.values()} == {grant.token for grant in call.grants}
    assert not world.machine.lines
    assert not world.machine.calls


@pytest.mark.parametrize(
    ("end", "error"), [("timeout", stile.NotGranted), ("loss", stile.LeaseLost), ("cancel", stile.Closed)]
)
def test_several_keys_are_all_or_none(end: str, error: type[Exception]) -> None:
    world, table = served("s1:1")
    world.hold("c", lease=600)
    call = all_of(world, "a b c", 20_000)
    world.run(10)
    if end == "loss":
        table.free("a")
    elif end == "cancel":
        call.give_up(stile.Closed, "the caller gave up", world.now)
    world.ends(call, 10.1 if end == "timeout" else 1.1)
    world.run(0.01)
    assert isinstance(call.error, error)
    assert list(table.holders) == ["c"]
    assert not table.queues["c"]


def test_nothing_is_sent_for_a_detached_lock() -> None:
    world, _ = served("s1:1")
    grant = world.hold(lease=3, renews=True)
    grant.on_lost = lambda: pytest.fail("reported as lost")
    world.keep(grant, 30)
    grant.detach()
    world.run(0.1)
    world.servers["s1:1"].hangs_up()
    world.run(40)
    assert [line[0] for line in world.servers["s1:1"].received] == ["A", "K"]


# With a real server


def test_the_holder_and_its_value(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        assert locks.holder("door") is None
        with locks.lock("door", value='{"at": "caf\u00e9 ~"}\n', shared=True) as lock, locks.lock("door", shared=True):
            holder = locks.holder("door")
        assert holder
        assert (holder.token, holder.text, holder.holders) == (lock.token, '{"at": "caf\u00e9 ~"}\n', 2)
        assert 0 < holder.expires_in <= 30
        with locks.lock("door", value=bytes(range(255))):
            assert (holder := locks.holder("door"))
            assert holder.value == bytes(range(255))
            assert holder.text == bytes(range(128)).decode() + "\ufffd" * 127
        with pytest.raises(ValueError, match="256 bytes"):
            locks.acquire("door", value="\u00e9" * 128)


def test_a_watch_follows_the_leader_until_the_client_closes(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks, stile.Client(stile_node, retry_for=60) as other:
        watch = locks.watch("leader")
        assert next(watch) is None
        leader = threading.Thread(
            target=lambda: other.lead("leader", lambda lock: lock.lost.wait(), value="10.0.0.7:80")
        )
        leader.start()
        assert (holder := next(watch))
        assert holder.text == "10.0.0.7:80"
        other.close()
        leader.join()
        assert next(watch) is None
        threading.Timer(0.05, locks.close).start()
        assert list(watch) == []


def test_a_watch_ends_if_the_secret_is_refused(tmp_path: Path) -> None:
    (file := tmp_path / "secret").write_text("sesame")
    with (
        Server(flags=["--secret-file", str(file)]) as node,
        stile.Client(node.addresses) as locks,
        pytest.raises(stile.NoConnection, match="unauthorized"),
    ):
        next(locks.watch("door"))


def test_lock_all(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:

        def transfer(keys: list[str]) -> None:
            for _ in range(20):
                with locks.lock_all(keys, wait=60):
                    done.append(keys)

        done: list[object] = []
        threads = [threading.Thread(target=transfer, args=[keys]) for keys in (["a", "b"], ["b", "a"])]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(done) == 40
        both = locks.acquire_all(["b", "a", "b"])
        assert both.tokens == {key: holder.token for key in "ab" if (holder := locks.holder(key))}
        both._driver.post(lambda machine, now: both._grants[1].end("in this test"))
        assert both.lost.wait(60)
        with pytest.raises(stile.LeaseLost, match="'b' was lost"):
            both.release()
        locks.acquire_all(["a", "b"], wait=15).release()
        for keys in ([], ["a", "no key"], map(str, range(1001))):
            with pytest.raises(ValueError, match="key"):
                locks.acquire_all(keys)
        with pytest.raises(TypeError, match="list of keys"):
            locks.lock_all("ab")


def test_a_lock_is_passed_on(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks, locks.lock("door") as lock:
        detached = lock.detach()
        assert not lock.held
    assert not lock.lost.is_set()
    with stile.Client(stile_node, retry_for=60) as locks:
        with locks.resume(*detached) as resumed:
            assert resumed.token == lock.token
        assert locks.holder("door") is None
        with pytest.raises(stile.NotHeld, match="does not hold"):
            locks.resume(*detached)


def test_a_token_may_be_a_decimal_string(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        key, token = locks.acquire("door").detach()
        for wrong in ("", "0", "-1", "1.0", "1_0", " 1", "\u0661", str(1 << 64)):
            with pytest.raises(ValueError, match="not a token"):
                locks.resume(key, wrong)
        with locks.resume(key, str(token)) as resumed:
            assert resumed.token == token


def test_with_asyncio(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:
            watch = locks.watch("b")
            assert await anext(watch) is None
            with pytest.raises(stile.LeaseLost, match="'b' was lost"):
                async with locks.lock_all(["b", "a"], value="mine") as both:
                    assert (holder := await anext(watch))
                    assert (holder.token, holder.text) == (both.tokens["b"], "mine")
                    both._driver.post(lambda machine, now: both._grants[1].end("in this test"))
                    await asyncio.sleep(60)
            assert await anext(watch) is None
            async with await locks.resume(*(await locks.acquire("a", wait=15)).detach()) as lock:
                assert (holder := await locks.holder("a"))
                assert holder.token == lock.token

    asyncio.run(main())
