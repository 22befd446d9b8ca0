"""Ordinary slips whose work would run without the lock, or twice (SPEC.md 13.23, 13.33)."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import re
import signal
import subprocess
import sys
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

import click
import pytest
from test_hosts import run
from twisted.internet import defer

import stile_lock as stile
from stile_lock import _aio, _base, _client

AT_ONCE = "the work has returned at once"
UNUSED = "has taken no lock"
EXITED = "the job has called sys.exit(0)"


def logged(caplog: pytest.LogCaptureFixture, text: str) -> list[str]:
    return [message for message in caplog.messages if text in message]


@pytest.fixture
def short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_base, "LEAD_PAUSE_MIN", 0.001)


def lead(kind: Any, address: str, term: Callable[[Any], None]) -> None:
    """Leads for three terms, and closes the client in a fourth. term gets the lock."""
    tokens = []

    def work(lock: Any) -> Any:
        tokens.append(lock.token)
        if len(tokens) > 3:
            return locks.close()
        return term(lock)

    locks = kind(address, retry_for=30)
    leading = locks.lead("leader", work)
    if leading:
        asyncio.run(leading)
    assert len(tokens) == 4


both_clients = pytest.mark.parametrize("kind", [stile.Client, stile.AsyncClient])


@both_clients
@pytest.mark.usefixtures("short_pauses")
def test_each_call_of_lead_warns_once_of_work_that_returns_at_once(
    kind: Any, stile_node: str, caplog: pytest.LogCaptureFixture
) -> None:
    for calls in (1, 2):
        lead(kind, stile_node, lambda _: None)
        assert len(logged(caplog, f"lead 'leader': {AT_ONCE}")) == calls


@both_clients
@pytest.mark.usefixtures("short_pauses")
@pytest.mark.parametrize("reason", ["a second has passed", "an error", "a notice"])
def test_a_term_that_ends_for_a_reason_gets_no_warning(
    kind: Any, reason: str, stile_node: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def term(lock: Any) -> None:
        if reason == "an error":
            raise OSError("the disk is full")
        if reason == "a notice":
            lock.lost.set()
            return
        for module in (_client, _aio):
            monkeypatch.setattr(module, "monotonic", lambda before=module.monotonic: before() + 1)

    lead(kind, stile_node, term)
    assert logged(caplog, AT_ONCE) == []


@both_clients
def test_work_that_returns_because_the_program_stops_gets_no_warning(
    kind: Any, stile_node: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    locks = kind(stile_node, retry_for=30)
    monkeypatch.setattr(locks, "_pause", lambda _: locks.close())
    leading = locks.lead("leader", lambda _: None)
    if leading:
        asyncio.run(leading)
    assert logged(caplog, AT_ONCE) == []


@both_clients
def test_each_place_that_drops_a_result_of_lock_is_logged_once(
    kind: Any, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stile_lock._unused._reported", set())
    locks = kind("127.0.0.1:1")
    line = sys._getframe().f_lineno
    for number in range(3):
        locks.lock(f"order/{number}")
        assert locks.lock_all(["a", "b"])
    first, second = logged(caplog, UNUSED)
    assert first.startswith(f"the result of lock('order/0') is dropped at {__file__}:{line + 2},")
    assert second.startswith(f"the result of lock('a', 'b') is dropped at {__file__}:{line + 3},")


def test_a_used_result_of_lock_runs_no_finalizer(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    def has_finalizer(block: object) -> bool:
        return hasattr(block, "__del__") or any(ref.__callback__ for ref in weakref.getweakrefs(block))

    async def use_in_a_task() -> list[Any]:
        async with stile.AsyncClient(stile_node, retry_for=30) as locks:
            entered, decorator = locks.lock("door"), locks.lock("door")
            async with entered:
                decorator(use_in_a_task)
            return [entered, decorator]

    with stile.Client(stile_node, retry_for=30) as locks:
        entered, stacked, refused, decorator = (locks.lock(key, wait=0) for key in "abbc")
        assert has_finalizer(entered)
        with entered, contextlib.ExitStack() as stack:
            stack.enter_context(stacked)
            with pytest.raises(stile.NotGranted):
                stack.enter_context(refused)
        decorator(lambda: None)
        locks.locked("door")(lambda: None)()
    blocks = [entered, stacked, refused, decorator, *asyncio.run(use_in_a_task())]
    assert not any(map(has_finalizer, blocks))
    assert logged(caplog, UNUSED) == []


def test_an_unused_result_is_no_error_under_w_error_or_at_the_exit() -> None:
    program = "import stile_lock; locks = stile_lock.Client('127.0.0.1:1'); locks.lock('a')\nkept = locks.lock('b')"
    command = [sys.executable, "-W", "error", "-c", program]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
    assert result.stderr.startswith("the result of lock('a') is dropped at <string>:1,")
    assert all(UNUSED in line for line in result.stderr.splitlines())


def run_once(kind: Any, address: str, job: Callable[[], object]) -> Any:
    async def in_a_task() -> Any:
        async with kind(address, retry_for=30) as locks:
            return await locks.run_once("job", 3600, lambda _: job())

    if kind is stile.AsyncClient:
        return asyncio.run(in_a_task())
    with kind(address, retry_for=30) as locks:
        return locks.run_once("job", 3600, lambda _: job())


def exit_as_click_8_1() -> None:
    try:
        raise click.exceptions.Exit
    except click.exceptions.Exit:
        sys.exit(0)


@both_clients
def test_a_job_that_exits_with_zero_fails_and_is_not_done(
    kind: Any, stile_node: str, caplog: pytest.LogCaptureFixture
) -> None:
    command = click.command("report")(lambda: None)
    jobs: list[Callable[[], object]] = [sys.exit, lambda: sys.exit(0), lambda: command([]), exit_as_click_8_1]
    for job in jobs:
        with pytest.raises(
            RuntimeError, match=re.escape(f"once 'job': the job ran, but that is not recorded: {EXITED}")
        ):
            run_once(kind, stile_node, job)
        try:
            raise LookupError("the caller handles this, and not the job")
        except LookupError:
            with pytest.raises(RuntimeError, match="standalone_mode=False"):
                run_once(kind, stile_node, job)
    assert run_once(kind, stile_node, lambda: command([], standalone_mode=False))
    assert not run_once(kind, stile_node, sys.exit)
    assert logged(caplog, EXITED) == []


@both_clients
def test_an_exit_while_the_job_handles_an_exception_is_only_logged(
    kind: Any, stile_node: str, caplog: pytest.LogCaptureFixture
) -> None:
    def stops(end: Callable[[], object] = sys.exit) -> None:
        try:
            raise KeyboardInterrupt
        except KeyboardInterrupt:
            end()

    command = click.command("report")(lambda: stops())
    for job in (stops, lambda: command([]), lambda: stops(exit_as_click_8_1)):
        with pytest.raises(SystemExit):
            run_once(kind, stile_node, job)
    assert len(logged(caplog, EXITED)) == 3


@both_clients
@pytest.mark.parametrize("container", [list, tuple, set])
def test_a_job_that_returns_unfinished_futures_fails_and_is_not_done(
    kind: Any, container: Any, stile_node: str
) -> None:
    done: Future[None] = Future()
    done.set_result(None)
    with contextlib.closing(asyncio.new_event_loop()) as loop, contextlib.closing(asyncio.sleep(0)) as coroutine:
        for unfinished in (Future[None](), loop.create_future(), coroutine, defer.Deferred[None]()):
            with pytest.raises(TypeError, match="has not finished, so the job is not recorded: wait for all"):
                run_once(kind, stile_node, functools.partial(container, [7, done, unfinished]))
    assert run_once(kind, stile_node, lambda: container([7, done, coroutine, defer.succeed(7)]))


@both_clients
def test_a_job_that_fails_or_is_stopped_by_an_exit_gets_no_warning(
    kind: Any, stile_node: str, caplog: pytest.LogCaptureFixture
) -> None:
    before = signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        for job in (lambda: sys.exit(1), lambda: sys.exit(""), lambda: signal.raise_signal(signal.SIGTERM)):
            with pytest.raises(SystemExit):
                run_once(kind, stile_node, job)
    finally:
        signal.signal(signal.SIGTERM, before)
    assert logged(caplog, EXITED) == []


def test_the_exit_of_a_forked_child_of_a_job_gets_no_warning(stile_node: str) -> None:
    program = """
import os, sys, stile_lock
def job(_):
    if os.fork() == 0:
        sys.exit(0)
    os.wait()
print(stile_lock.Client.from_env().run_once("job", 3600, job).status)
"""
    env = {**os.environ, "STILE_ADDRS": stile_node}
    result = subprocess.run([sys.executable, "-c", program], env=env, capture_output=True, text=True, timeout=60)
    assert result.stdout == "ran\n"
    assert EXITED not in result.stderr


def test_the_exit_of_a_signal_handler_of_gevent_stays_an_exit(stile_node: str) -> None:
    program = """
from gevent import monkey; monkey.patch_all()
import gevent, signal, sys, stile_lock
gevent.signal_handler(signal.SIGTERM, sys.exit)
def job(_):
    signal.raise_signal(signal.SIGTERM)
    gevent.sleep(30)
stile_lock.Client(sys.argv[1], retry_for=60).run_once("job", 3600, job)
sys.exit("the program has gone on")
"""
    run(program, stile_node)
