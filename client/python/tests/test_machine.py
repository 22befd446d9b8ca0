"""What the client does on the wire, in virtual time. The numbers are sections of protocol/SPEC.md."""

from __future__ import annotations

import pytest
from world import Answer, World

from stile_lock import _errors as errors
from stile_lock._machine.acquire import Acquire
from stile_lock._machine.keep import Keep
from stile_lock._machine.machine import PAST_GRANTS
from stile_lock._machine.record import Finish


def two(**options: float) -> World:
    world = World("s1:1", "s2:1", **options)
    world.run(0.1)
    return world


def all_received(world: World) -> list[str]:
    """Without the nonces."""
    pairs = [(t, line) for s in world.servers.values() for t, line in zip(s.times, s.received, strict=True)]
    return [" ".join(line.split()[:4]) for _, line in sorted(pairs)]


# 13.1 to 13.5: connections


def test_one_connection_per_address_and_two_for_a_single_one() -> None:
    assert sorted(two().dialled) == ["s1:1", "s2:1"]
    assert World("s1:1").dialled == ["s1:1", "s1:1"]


def test_an_address_that_is_down_is_tried_every_3_seconds() -> None:
    world = World("s1:1", "s2:1")
    world.servers["s2:1"].up = False
    world.run(30.5)
    assert world.dialled.count("s1:1") == 1
    assert 10 <= world.dialled.count("s2:1") <= 12


def test_acquires_take_turns_and_nothing_else_moves_the_turn() -> None:
    world = two()
    for i in range(4):
        world.release(world.hold(f"k{i}"))
        world.run(0.01)
    assert [len(s.received) for s in world.servers.values()] == [4, 4]
    assert [line[0] for line in world.servers["s1:1"].received] == ["A", "R", "A", "R"]


def test_an_idle_connection_is_pinged_every_15_seconds() -> None:
    world = two()
    pings: list[float] = []
    world.servers["s1:1"].on["P"] = lambda server, fields: pings.append(world.now) or "P " + fields[1]  # type: ignore[func-returns-value]
    world.run(61)
    assert len(pings) == 4


def test_a_redirect_is_followed_and_its_sender_becomes_a_spare() -> None:
    world = two()
    world.servers["s1:1"].on["A"] = "M A KEY s2:1"
    for i in range(5):
        world.hold(f"k{i}")
    assert len(world.servers["s1:1"].received) == 1
    assert len(world.servers["s2:1"].received) == 5


@pytest.mark.parametrize("address", ["s1:1", "0.0.0.0:1", "127.0.0.1:1", "[::]:1"])
def test_redirects_that_lead_nowhere_are_not_followed(address: str) -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = f"M A KEY {address}"
    call = world.acquire(wait=0.5)
    world.ends(call, 0.7)
    assert address not in world.dialled[2:]
    assert any("refused" in line for line in world.logs)


@pytest.mark.parametrize(
    ("address", "why"),
    [
        ("gone:1", "there is no connection to that address"),
        ("127.0.0.1:1", "it is a loopback address of another machine"),
        ("strict:1", "without TLS, the secret is sent only to addresses that the client was given"),
        ("idle:1", ""),
    ],
)
def test_the_error_explains_a_redirect_that_cannot_be_used(address: str, why: str) -> None:
    from world import Server

    world = World("s1:1")
    for name in "strict:1", "idle:1":
        world.servers[name] = Server(world, name)
    world.servers["strict:1"].on["H"] = "E H 1 unauthorized"
    world.servers["idle:1"].on["A"] = "E A KEY no-active"
    world.servers["s1:1"].on["A"] = f"M A KEY {address}"
    call = world.acquire(wait=2)
    world.run(3)
    explanation = (
        f"s1:1: redirects to {address}, but the client can't use that redirect: {why}. "
        "If clients can't reach each node directly, connect them to stiled --listen-forward"
    )
    assert call.error
    assert explanation in str(call.error) if why else "--listen-forward" not in str(call.error)


def test_an_unlisted_address_is_dropped_30_seconds_after_it_ceased_to_serve() -> None:
    world = World("s1:1", "s2:1")
    del world.servers["s2:1"]
    world = World("s1:1")
    from world import Server

    world.servers["new:1"] = Server(world, "new:1")
    world.run(0.1)
    world.servers["s1:1"].on["A"] = "M A KEY new:1"
    world.hold()
    assert len(world.machine.pool.endpoints) == 3
    world.servers["new:1"].on["A"] = "M A KEY s1:1"
    del world.servers["s1:1"].on["A"]
    world.hold("other")
    world.run(29)
    assert len(world.machine.pool.endpoints) == 3
    world.run(2)
    assert len(world.machine.pool.endpoints) == 2
    assert not world.servers["new:1"].conns


# 13.6 and 13.7: an acquire finds the server that serves


def test_a_lost_connection_moves_its_acquires_on_with_the_same_nonce() -> None:
    world = two()
    one, other = world.servers.values()
    one.on["A"] = None
    call = world.acquire()
    world.run(2)
    one.goes_down()
    assert world.ends(call, 0.1) < 0.01
    assert call.grant
    assert one.received == other.received


def test_nothing_is_sent_on_a_connection_that_was_given_up() -> None:
    world = two()
    world.acquire()
    conn = next(iter(world.machine.writes))
    conn.fail("in this test", world.now)
    assert not conn.out
    assert conn not in world.machine.writes


def test_a_wait_that_is_moved_on_is_what_is_left_of_it() -> None:
    world = two()
    one, other = world.servers.values()
    one.on["A"] = None
    world.acquire(wait=5)
    world.run(2)
    one.goes_down()
    world.run(0.1)
    assert one.received[0].startswith("A door 5 30 ")
    assert 2.9 < float(other.received[0].split()[2]) < 3.01


@pytest.mark.parametrize("answer", ["E A KEY no-active", "E A KEY stopping", "M A KEY s3:1"])
def test_an_acquire_rides_out_a_failover(answer: str) -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = answer
    call = world.acquire()
    world.run(4)
    assert not call.done
    assert all(len(s.received) < 30 for s in world.servers.values())
    world.servers["s2:1"].on.clear()
    assert world.ends(call, 0.5) < 0.5
    assert call.grant


def test_an_address_that_was_down_is_dialled_for_a_call_that_loses_its_place() -> None:
    world = World("s1:1", "s2:1")
    one, other = world.servers.values()
    other.up = False
    one.on["A"] = None
    first, second = world.acquire(), world.acquire()
    world.run(0.5)
    one.goes_down()
    other.up = True
    world.run(0.1)
    assert first.grant
    assert first.grant.token == 101, "the older call moves on first"
    assert second.grant


def test_no_active_after_10_seconds() -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = "E A KEY no-active"
    call = world.acquire()
    assert 9.7 < world.ends(call, 11) < 10.1
    assert isinstance(call.error, errors.NoActive)
    assert "s1:1: answered no-active" in str(call.error)
    assert not call.error.may_have_happened


def test_no_connection_at_once_if_all_addresses_refuse() -> None:
    world = two()
    for server in world.servers.values():
        server.goes_down()
    world.run(10.1)  # so it is no restart
    call = world.acquire()
    assert world.ends(call, 1) < 0.1
    assert isinstance(call.error, errors.NoConnection)
    assert "s1:1: connection refused; s2:1: connection refused" in str(call.error)


def test_retry_for_also_waits_for_servers_that_can_not_be_reached() -> None:
    world = two(retry_for=5)
    for server in world.servers.values():
        server.goes_down()
    call = world.acquire()
    world.run(4)
    assert not call.done
    world.servers["s1:1"].up = True
    assert world.ends(call, 0.5) < 0.5
    assert call.grant


def test_trying_once_takes_2_s_at_most() -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = None
    call = world.acquire(wait=0)
    assert 1.99 < world.ends(call, 3) < 2.01
    assert isinstance(call.error, errors.NotGranted)
    assert call.error.unserved


def test_trying_once_right_after_the_start_waits_for_a_connection() -> None:
    world = World("s1:1")
    world.servers["s1:1"].on["H"] = None
    call = world.acquire(wait=0)
    world.run(0.5)
    assert not call.done
    for conn in world.servers["s1:1"].conns:
        conn.received(b"H 1 s1:1 core,resume\n", world.now)
    world.ends(call, 0.1)
    assert call.grant


def test_timed_out_says_that_another_has_it() -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = "T KEY"
    call = world.acquire(wait=5)
    world.ends(call, 1)
    assert isinstance(call.error, errors.NotGranted)
    assert not call.error.unserved
    assert not call.error.may_have_happened


def test_a_call_given_up_is_cancelled_until_a_server_confirms() -> None:
    world = two()
    one, other = world.servers.values()
    one.on["A"] = one.on["C"] = None
    call = world.acquire()
    world.run(0.1)
    call.give_up(errors.Closed, "the caller gave up", world.now)
    assert call.done
    world.run(0.1)
    one.goes_down()
    world.run(0.5)
    nonce = one.received[0].split()[4]
    assert one.received[1] == other.received[0] == f"C door {nonce}"
    assert len(other.received) == 1


@pytest.mark.parametrize(
    ("first", "wait", "cancels"), [("lost", 5, True), ("silent", 5, True), ("refused", 5, False), ("lost", 0, False)]
)
def test_a_timeout_answers_only_for_its_own_request(first: str, wait: float, cancels: bool) -> None:
    world = two()
    one, other = world.servers.values()
    answers: dict[str, Answer] = {"lost": lambda *_: one.goes_down(), "silent": None, "refused": "E A KEY no-active"}
    one.on.update(A=answers[first], P=None)
    other.on["A"] = "T KEY"
    call = world.acquire(wait=wait)
    world.run(1.5)
    assert isinstance(call.error, errors.NotGranted)
    assert call.error.may_have_happened == cancels
    nonce = one.received[0].split()[4]
    assert other.received[1:] == [f"C door {nonce}"] * cancels


def test_a_timeout_of_the_only_request_needs_no_cancel_after_a_silence() -> None:
    world = two()
    one, other = world.servers.values()
    other.on["A"] = "E A KEY no-active"
    one.on["A"] = one.on["P"] = None
    call = world.acquire(wait=5)
    world.run(1.25)
    other.goes_down()
    world.run(0.5)
    one.says("T door")
    world.run(0.1)
    assert isinstance(call.error, errors.NotGranted)
    assert not call.error.may_have_happened
    assert [line[0] for line in one.received] == ["A"]


def test_a_timeout_after_a_redirect_of_the_confirming_keep_cancels_the_grant() -> None:
    world = two()
    one, other = world.servers.values()
    one.on.update(A="A door 7 0.001", K="M K door s2:1")
    other.on["A"] = "T KEY"
    call = world.acquire(wait=5)
    world.run(0.1)
    assert isinstance(call.error, errors.NotGranted)
    assert call.error.may_have_happened
    assert [line[0] for line in all_received(world)] == ["A", "K", "A", "C"]


def test_without_nonces_a_late_grant_is_released() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.profiles = "core"
    server.on["A"] = None
    world.run(0.1)
    call = world.acquire(wait=1)
    world.ends(call, 2)
    server.conns[0].received(b"A door 77 30\n", world.now)
    world.run(0.1)
    assert server.received == ["A door 1 30", "R door 77"]


def test_spent_starts_anew_with_another_nonce() -> None:
    world = two()
    one = world.servers["s1:1"]
    one.on["A"] = lambda server, fields: server.on.clear() or f"E A {fields[1]} spent"  # type: ignore[func-returns-value]
    world.hold()
    first, second = (line.split()[4] for line in one.received)
    assert first != second


def test_a_nonce_is_not_repeated_behind_another_acquire_of_its_key() -> None:
    """9.9: the answer "you have it" would wait for one that waits for this lock."""
    world = two()
    one, other = world.servers.values()
    one.on["A"] = other.on["A"] = None
    world.acquire()
    world.acquire()
    world.run(0.1)
    one.goes_down()
    world.run(0.1)
    nonce = one.received[0].split()[4]
    assert f"C door {nonce}" in other.received
    assert [line.split()[4] for line in other.received if line[0] == "A"].count(nonce) == 0


def test_nonces_from_two_connections_do_not_stand_behind_each_other() -> None:
    """9.9: which of them was first at the server is not known."""
    world = World("s1:1", "s2:1", "s3:1")
    world.run(0.1)
    one, other, third = world.servers.values()
    for server in (one, other, third):
        server.on["A"] = None
    world.acquire()
    world.acquire()
    world.run(0.1)
    one.goes_down()
    other.goes_down()
    world.run(0.1)
    nonces = [server.received[0].split()[4].encode() for server in (one, other)]
    assert [[r.nonce for r in conn.queues[b"A", b"door"]] for conn in third.conns] == [nonces[:1], nonces[1:]]


def test_nonces_from_one_connection_move_together() -> None:
    world = two()
    one, other = world.servers.values()
    other.goes_down()
    world.run(0.1)
    one.on["A"] = other.on["A"] = None
    for _ in range(5):
        world.acquire()
    world.run(0.1)
    other.up = True
    one.goes_down()
    world.run(0.1)
    assert len(other.received) == 5
    assert other.received == one.received


def test_a_dial_that_failed_before_the_loss_does_not_count() -> None:
    world = two()
    one, other = world.servers.values()
    other.goes_down()
    one.on["A"] = None
    world.run(2.6)
    call = world.acquire()
    dialled = len(world.dialled)
    world.run(1)
    assert len(world.dialled) == dialled + 1, "the beat has tried in vain"
    other.up = True
    one.goes_down()
    assert world.ends(call, 1) < 0.1
    assert call.grant


def test_a_server_that_hangs_up_on_each_acquire_is_no_hot_loop() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = lambda server, fields: server.hangs_up()
    world.run(0.1)
    call = world.acquire()
    world.ends(call, 20)
    assert isinstance(call.error, errors.NoConnection)
    assert len(server.received) < 100  # in 10 s, on two connections


def test_who_stood_in_a_queue_dials_what_was_down_meanwhile() -> None:
    world = two()
    one, other = world.servers.values()
    other.goes_down()
    one.on["A"] = None
    call = world.acquire()
    world.run(4)
    other.up = True
    one.goes_down()
    assert world.ends(call, 1) < 0.1
    assert call.grant


# 13.10: a silent server


def test_what_waits_at_a_silent_server_is_asked_elsewhere_after_1_2_seconds() -> None:
    world = two()
    one, other = world.servers.values()
    one.silent = True
    call = world.acquire()
    assert 1.19 < world.ends(call, 2) < 1.22
    assert call.grant
    assert len(other.received) == 1
    world.run(2)
    assert not one.conns, "the silent connection is reset 2 s after its ping"


@pytest.mark.parametrize(("late", "released"), [("77", True), ("101", False)])
def test_a_late_grant_of_the_silent_server_is_released(late: str, released: bool) -> None:
    world = two()
    one, other = world.servers.values()
    one.on["A"] = one.on["P"] = None
    call = world.acquire()
    world.ends(call, 2)
    assert call.grant
    assert call.grant.token == 101
    one.conns[0].received(f"A door {late} 30\n".encode(), world.now)
    world.run(0.5)
    assert (f"R door {late}" in one.received + other.received) == released
    assert call.grant.held
    assert len(one.conns) == 1, "nothing is out of step"


@pytest.mark.parametrize("finished", [False, True])
def test_the_repeated_grant_of_a_lock_that_was_passed_on_is_not_released(finished: bool) -> None:
    world = two()
    one, other = world.servers.values()
    one.on["A"] = one.on["P"] = None
    other.on["F"] = "F KEY 101 60"
    call = world.acquire()
    world.ends(call, 2)
    assert call.grant
    if finished:
        call.grant.leave(Finish(call.grant, world.now + 60, b"done"), world.now)
    else:
        call.grant.detach()
    world.run(0.1)
    for token in range(1000, 1000 + PAST_GRANTS):  # a busy client forgets the token meanwhile
        world.machine.forget(token)
    one.conns[0].received(b"A door 101 30\n", world.now)
    world.run(60)
    assert [line[0] for line in all_received(world)] == list("AAF" if finished else "AA")


def test_a_slow_answer_is_no_silence() -> None:
    """A byte after the ping is a sign of life, even if the answer to the ping takes longer."""
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = server.on["P"] = None
    world.run(0.1)
    world.acquire()
    world.run(1.1)
    conn = world.machine.pool.endpoints[0].conn
    assert conn
    assert conn._ping
    for _ in range(5):
        conn.received(b"\n", world.now)
        world.run(1.1)
        assert not conn.silent
    world.run(0.2)
    assert conn.silent
    world.run(2)
    assert conn.dead


def test_a_silent_server_that_speaks_again_has_kept_the_place() -> None:
    world = two()
    one, other = world.servers.values()
    one.on["A"] = one.on["P"] = None
    other.on["A"] = "M A KEY s1:1"
    call = world.acquire()
    world.run(1.5)
    one.conns[0].received(b"A door 77 30\n", world.now)
    world.run(0.1)
    assert call.grant
    assert call.grant.token == 77
    assert len(one.received) == 1


def test_a_nonce_is_kept_while_a_silent_server_may_grant_it() -> None:
    """The call is redirected to a connection where a younger acquire of its key waits."""
    world = World("s1:1", "s2:1", "s3:1")
    world.run(0.1)
    one, other, third = world.servers.values()
    one.on["A"] = one.on["P"] = third.on["A"] = None
    other.on["A"] = "M A KEY s3:1"
    call = world.acquire()
    world.acquire()
    world.run(1.5)
    assert len(other.received) > 1, "the call was asked elsewhere"
    assert len(third.received) == 1
    one.conns[0].received(b"A door 77 30\n", world.now)
    world.run(0.1)
    assert call.grant
    assert call.grant.token == 77


# 13.11: the lease


def test_the_lease_counts_from_the_last_answer_before_the_grant() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = None
    world.run(0.1)
    call = world.acquire(lease=10)
    world.run(5.5)
    server.conns[0].received(b"A door 7 10\n", world.now)
    assert call.grant
    assert 8.9 < call.grant.expires - world.now < 10, "pings once a second tell when it was not granted yet"


def test_a_lock_is_lost_when_its_lease_ends() -> None:
    world = two()
    grant = world.hold(lease=2)
    told: list[float] = []
    grant.on_lost = lambda: told.append(world.now)
    start = world.now
    world.run(3)
    assert not grant.held
    assert 1.9 < told[0] - start <= 2


def test_a_lock_is_renewed_and_the_renewal_ends_before_the_release() -> None:
    world = two()
    grant = world.hold(lease=3, renews=True)
    world.run(60)
    assert grant.held
    keeps = [line for line in all_received(world) if line[0] == "K"]
    assert 50 < len(keeps) < 70
    world.release(grant)
    world.run(10)
    assert all_received(world)[-1] == "R door 101"


def test_a_renewal_survives_the_loss_of_its_server() -> None:
    world = two()
    grant = world.hold(lease=3, renews=True)
    for _ in range(10):
        one, other = world.servers.values()
        one.goes_down()
        world.run(4)
        one.up = True
        world.run(4)
        other.goes_down()
        world.run(4)
        other.up = True
        world.run(4)
    assert grant.held


def test_a_lapsed_lock_is_not_taken_anew() -> None:
    world = two()
    grant = world.hold(lease=3, renews=True)
    for server in world.servers.values():
        server.silent = True
    world.run(4)
    assert not grant.held
    for server in world.servers.values():
        server.silent = False
    world.run(20)
    assert not grant.held
    assert [line for line in all_received(world) if line[0] == "A"] == ["A door 0 3"]


def test_the_count_is_99_percent_of_the_lease_and_the_renewal_comes_after_a_third() -> None:
    world = two()
    sent = world.now
    grant = world.hold(lease=300, renews=True)
    assert (grant.expires, grant.lease) == (sent + 297, 300)
    world.run(101)
    assert world.servers["s1:1"].times[-1] == pytest.approx(sent + 100, abs=0.01)


def test_a_keep_counts_from_its_sending() -> None:
    world = two()
    grant = world.hold()
    sent = world.now
    world.ends(world.keep(grant, 20), 1)
    assert grant.expires == sent + 0.99 * 20


def test_a_keep_that_is_answered_after_the_end_changes_nothing() -> None:
    world = World("s1:1")
    world.run(0.1)
    server = world.servers["s1:1"]
    grant = world.hold(lease=1)
    server.on["K"] = None
    keep = world.keep(grant, 20)
    world.run(1.1)
    assert isinstance(keep.error, errors.LeaseLost)
    assert keep.error.may_have_happened
    grant.conn.received(b"K door 101 20\n", world.now)
    world.run(0.1)
    assert server.received[1:] == ["K door 101 20"], "only the user knows that the work has stopped"
    assert not grant.held


def test_a_late_answer_to_an_earlier_keep_does_not_set_the_count() -> None:
    world = two()
    one = world.servers["s1:1"]
    grant = world.hold(lease=60)
    one.on["K"] = one.on["P"] = None
    world.ends(world.keep(grant, 60), 1.3)
    world.ends(world.keep(grant, 3), 0.1)
    expires = grant.expires
    one.says("K door 101 60")
    world.run(0.1)
    assert (grant.expires, grant.lease, grant.asked_ms) == (expires, 3, 3000)


def test_a_shorter_keep_whose_answer_is_lost_shortens_the_lease() -> None:
    world = two()
    grant = world.hold(lease=30)
    for server in world.servers.values():
        server.on["K"] = None
    world.keep(grant, 5)
    assert grant.expires == world.now + 0.99 * 5


def test_a_handle_that_was_dropped_is_not_renewed() -> None:
    world = two()
    grant = world.hold(lease=3, renews=True)
    world.run(5)
    assert grant.held
    grant.dropped = True
    world.run(4)
    assert not grant.held
    assert any("dropped without a release" in line for line in world.logs)


def test_a_grant_that_comes_late_is_kept_before_it_is_handed_out() -> None:
    world = World("s1:1")
    server = world.servers["s1:1"]
    server.on["A"] = server.on["P"] = None
    world.run(0.1)
    call = world.acquire(lease=2)
    world.run(1.15)
    server.conns[0].received(b"A door 7 2\n", world.now)
    assert not call.done
    world.run(0.01)
    assert call.grant
    assert call.grant.expires > world.now + 1.9
    assert server.received[-1] == "K door 7 2"


def test_a_keep_lowers_the_count_to_what_it_asks_for() -> None:
    world = two()
    grant = world.hold(lease=30)
    world.servers["s1:1"].on["K"] = None
    expires = grant.expires
    world.keep(grant, 3000)
    assert grant.expires == expires
    world.servers["s1:1"].says("K door 101 3000")
    world.run(0.01)
    world.keep(grant, 100)
    assert grant.expires == world.now + 99


def confirming(world: World) -> Acquire:
    """Returns a call whose grant has come late from s2, while s1 is silent. No server answers the confirming keep."""
    one, other = world.servers.values()
    for server in (one, other):
        server.on.update(A=None, K=None, P=None)
    call = world.acquire(lease=2, wait=10)
    world.run(2.3)
    other.says("A door 7 2")
    world.run(0.01)
    assert other.received[-1] == "K door 7 2"
    return call


@pytest.mark.parametrize(("token", "lease"), [(7, 2), (8, 60)])
def test_a_lost_confirming_keep_caps_the_counts_of_its_grant(token: int, lease: float) -> None:
    world = two()
    call = confirming(world)
    for server in world.servers.values():
        server.on = {"A": f"A door {token} 2"}
        server.hangs_up()
    world.ends(call, 4)
    assert call.grant
    sent = world.now
    world.ends(world.keep(call.grant, 60), 0.1)
    assert call.grant.expires == sent + 0.99 * lease


def test_a_grant_that_was_released_is_never_handed_out() -> None:
    world = two()
    one, other = world.servers.values()
    call = confirming(world)
    nonce = one.received[0].split()[4]
    one.says("A door 8 2")
    world.run(0.01)
    assert one.received[-1] == "R door 8"
    for token in range(1000, 1000 + PAST_GRANTS):  # a busy client forgets the token meanwhile
        world.machine.forget(token)
    one.on = {"A": lambda _, fields: "A door 8 2" if fields[4] == nonce else "A door 9 2"}
    other.goes_down()
    world.ends(call, 1)
    assert call.grant
    assert call.grant.token == 9
    assert "R door 7" in one.received


# 13.12: the release


def test_a_release_is_sent_again_every_200_ms_for_5_seconds() -> None:
    world = two()
    one, other = world.servers.values()
    grant = world.hold()
    one.goes_down()
    other.goes_down()
    world.run(0.1)
    delivery = world.release(grant)
    world.run(3)
    assert not delivery.done
    one.up = True
    world.ends(delivery, 1)
    assert delivery.error is None
    assert one.received[-1] == "R door 101"


def test_an_undelivered_release_is_an_error_after_5_seconds() -> None:
    world = two()
    grant = world.hold()
    for server in world.servers.values():
        server.on["R"] = None
    delivery = world.release(grant)
    assert 4.99 < world.ends(delivery, 6) < 5.01
    assert isinstance(delivery.error, errors.Undelivered)
    assert delivery.error.may_have_happened


def test_not_held_to_the_second_copy_is_the_echo_of_the_first() -> None:
    world = two()
    one, other = world.servers.values()
    grant = world.hold()
    one.on["R"] = lambda server, fields: server.goes_down()
    other.on["R"] = "E R KEY not-held"
    delivery = world.release(grant)
    assert world.ends(delivery, 1) < 0.1, "the other server is asked soon"
    assert delivery.error is None


def test_not_held_to_the_only_copy_means_that_the_lock_was_lost() -> None:
    world = two()
    grant = world.hold()
    for server in world.servers.values():
        server.on["R"] = "E R KEY not-held"
    delivery = world.release(grant)
    world.ends(delivery, 1)
    assert isinstance(delivery.error, errors.LeaseLost)


# 13.13: answers that fit nothing


@pytest.mark.parametrize("line", ["A door 7 30", "hello", "E ? ? limit", "E A ? bad-key", "R door 101"])
def test_an_answer_that_fits_nothing_resets_the_connection(line: str) -> None:
    world = two()
    world.hold()
    server = world.servers["s1:1"]
    server.says(line)
    world.run(0.1)
    assert not server.conns
    world.run(4)
    assert len(server.conns) == 1


def test_a_grant_that_another_call_has_is_never_handed_out() -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = "A KEY 77 30"
    first = world.acquire()
    world.run(0.1)
    second = world.acquire()
    world.run(0.1)
    assert first.grant
    assert second.grant is None


# The end


def test_close_ends_every_call_and_cancels_what_waits() -> None:
    world = two()
    grant = world.hold()
    for server in world.servers.values():
        server.on["A"] = None
    call = world.acquire("gate")
    world.run(0.1)
    world.machine.close(world.now)
    world.run(0.1)
    assert isinstance(call.error, errors.Closed)
    assert not grant.held
    assert all_received(world)[-1].startswith("C gate")
    late = world.acquire("gate")
    assert isinstance(late.error, errors.Closed)


def test_nothing_is_left_after_many_cancelled_acquires() -> None:
    world = two()
    for server in world.servers.values():
        server.on["A"] = None
    for i in range(10_000):
        call = world.acquire(f"k{i % 100}", wait=60)
        if i % 100 == 99:
            world.run(0.01)
        call.give_up(errors.Closed, "the caller gave up", world.now)
        if i % 100 == 99:
            for server in world.servers.values():
                for conn in server.conns:
                    for request in list(conn.unanswered.values()):
                        if request.op == b"A":
                            conn.received(b"T %b\n" % request.key, world.now)
            world.run(0.01)
    machine = world.machine
    assert not machine.routed
    assert not machine.deliveries
    assert not machine.lines
    assert not any(c.unanswered for s in world.servers.values() for c in s.conns)
    assert len(machine.timers._heap) < 300


def test_a_longer_lease_after_an_unanswered_shorter_one_is_no_hot_loop() -> None:
    """A server may read the shorter keep last, so the lease counts as the shorter one, and the renewals must, too."""
    world = two()
    one = world.servers["s1:1"]
    grant = world.hold(lease=30, renews=True)
    one.on["K"] = None
    world.keep(grant, 1)
    world.run(0.1)
    one.hangs_up()
    one.on.clear()
    world.keep(grant, 30)
    world.run(60)
    keeps = [line for line in all_received(world) if line.startswith("K")]
    assert grant.held
    assert len(keeps) <= 3 * 60 + 5


def test_a_leader_is_told_in_time_to_stop() -> None:
    world = two()
    told: list[float] = []
    start = world.now
    call = world.acquire(lease=30, renews=True, leads=True, on_lost=lambda: told.append(world.now - start))
    world.run(15)
    for server in world.servers.values():
        server.goes_down()
    world.run(20)
    assert call.grant
    assert call.grant.held
    assert told == [pytest.approx(29.7, abs=0.1)], "it was renewed at 10 s, and its count has 10 s left"
    world.run(10)
    assert not call.grant.held
    assert len(told) == 1


# Shares


@pytest.mark.parametrize(("share", "sent"), [(1, ""), (3, "/3"), (0, "/0")])
def test_how_a_share_is_asked_for(share: int, sent: str) -> None:
    world = two()
    world.acquire(share=share)
    world.run(0.1)
    assert "".join(world.servers["s1:1"].received[0].split()[5:]) == sent


@pytest.mark.parametrize(("active", "standby"), [(False, False), (False, True), (True, False)])
def test_where_servers_know_no_shares_nothing_is_taken(active: bool, standby: bool) -> None:
    """During an upgrade the node that serves decides."""
    world = World("standby:1", "active:1")
    for server, knows in zip(world.servers.values(), (standby, active), strict=True):
        if not knows:
            server.profiles = server.profiles.replace(",share", "")
    world.servers["standby:1"].on["A"] = "M A KEY active:1"
    world.run(0.1)
    for share, wait in ((3, None), (0, 0.0)):
        call = world.acquire(share=share, wait=wait)
        assert world.ends(call, 0.1) < 0.1
        if active:
            assert call.grant
        else:
            assert isinstance(call.error, errors.Unsupported)
            assert not call.error.may_have_happened
    assert active or not world.servers["active:1"].received
    assert world.hold("lock")


def test_a_lock_that_is_left_to_its_lease_is_not_renewed() -> None:
    world = two()
    grant = world.hold(lease=30, renews=True)
    keep = Keep(grant, 3_600_000, lambda: None)
    grant.leave(keep, world.now)
    world.run(7200)
    assert keep.error is None
    assert not grant.held
    assert [line for line in all_received(world) if line[0] in "KR"] == [f"K door {grant.token} 3600"]


def test_renewals_wait_when_every_connection_is_full() -> None:
    world = two()
    grants = [world.hold(f"key{i}", lease=300) for i in range(2100)]
    keeps = [world.keep(grant, 300) for grant in grants]
    world.run(1)
    assert all(keep.done and keep.error is None for keep in keeps)


def test_a_flood_of_releases_leaves_room_for_a_renewal() -> None:
    world = two()
    kept, *others = [world.hold(f"key{i}", lease=300) for i in range(2100)]
    for grant in others:
        world.release(grant)
    assert world.ends(world.keep(kept, 300), 1) < 0.01


def crowded(keys: list[str]) -> World:
    """Returns a world in which an acquire waits for each of the keys, and later ones are granted."""
    world = two()
    for server in world.servers.values():
        server.on["A"] = None
    for key in keys:
        world.acquire(key)
    world.run(0.01)
    for server in world.servers.values():
        del server.on["A"]
    return world


def test_the_waiters_of_one_key_leave_room_for_other_keys() -> None:
    crowded(["door"] * 2100).hold("second")


@pytest.mark.parametrize(("key", "unserved"), [("free", True), ("key0", False)])
def test_an_acquire_without_room_does_not_call_a_free_key_taken(key: str, unserved: bool) -> None:
    world = crowded([f"key{i}" for i in range(1800)])
    for server in world.servers.values():
        server.most_conns = 1
    call = world.acquire(key, wait=0)
    world.ends(call, 1)
    assert isinstance(call.error, errors.NotGranted)
    assert call.error.unserved == unserved


def test_a_wait_that_ends_before_it_is_sent_does_not_call_the_key_taken() -> None:
    world = two()
    call = world.acquire(wait=1)
    next(iter(world.machine.writes)).fail("reset during a pause", world.now + 2)
    assert isinstance(call.error, errors.NotGranted)
    assert call.error.unserved
