"""A signal handler raises its exception at any moment, such as the first instruction of `__exit__`."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import functools
import gc
import inspect
import itertools
import signal
import sys
import traceback
import weakref
from collections.abc import Callable, Iterator
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
from billiard.exceptions import SoftTimeLimitExceeded
from billiard.pool import soft_timeout_sighandler
from test_direct import until

import stile_lock as stile
from stile_lock.testing import Server

SOURCE = str(Path(stile.__file__).parent)
FINALIZER = weakref.finalize.__call__.__code__


@contextlib.contextmanager
def handling(handler: Callable[..., object]) -> Iterator[None]:
    before = signal.signal(signal.SIGUSR1, handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGUSR1, before)


def time_limit(*_: object) -> None:
    raise TimeoutError


class Limit:
    """Sends a signal at one of the points in the client at which Python runs handlers: around calls."""

    def __init__(self, number: int) -> None:
        self._points, self._number, self.hit = itertools.count(), number, ""

    def start(self) -> None:
        sys.setprofile(self._profile)

    def _profile(self, frame: FrameType, event: str, argument: object) -> None:
        inside = event in ("call", "c_return") and frame.f_code.co_filename.startswith(SOURCE)
        if not inside or frame.f_code.co_flags & inspect.CO_GENERATOR:
            return
        if asyncio._get_running_loop() and not asyncio.current_task():
            return  # asyncio itself swallows an exception in a callback
        callers = [caller.f_code for caller, _ in traceback.walk_stack(frame)]
        if any(code is FINALIZER or code.co_name == "__del__" for code in callers):
            return  # and so does Python, when it collects an earlier client or lock
        if next(self._points) == self._number:
            self.hit = frame.f_code.co_name
            signal.raise_signal(signal.SIGUSR1)


def limits(*functions: str) -> Iterator[Limit]:
    """Yields a limit for each point. Timing shifts the points, so a pass that has missed a function is repeated."""
    missed = set(functions)
    for _ in range(10):
        for number in itertools.count():
            limit = Limit(number)
            yield limit
            if not limit.hit:
                break
            missed.discard(limit.hit)
        if not missed:
            return
    pytest.fail(f"no signal came in {missed}")


@pytest.mark.usefixtures("no_collector")
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("form", ["lock", "acquire", "lock_all", "async lock", "async acquire"])
def test_a_time_limit_at_the_end_of_a_block(
    stile_node: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, form: str
) -> None:
    monkeypatch.setattr("stile_lock._driver.loan.GRACE", 0.001)
    monkeypatch.setattr("stile_lock._machine.delivery.RESEND", 0.005)
    kept: list[object] = []  # as a variable and a stored traceback do

    def in_a_thread(limit: Limit) -> None:
        with reused if form == "lock" else getattr(locks, form)(["door"] if form == "lock_all" else "door") as lock:
            kept.append(lock)
            limit.start()

    async def in_a_task(limit: Limit) -> None:
        async with tasks.lock("door") if form == "async lock" else await tasks.acquire("door") as lock:
            kept.append(lock)
            limit.start()

    for limit in limits("__aexit__" if form.startswith("async") else "__exit__", "_release", "_begin_release"):
        locks, tasks = stile.Client(stile_node, retry_for=60), stile.AsyncClient(stile_node, retry_for=60)
        reused = locks.lock("door", wait=10)
        with locks, handling(time_limit), asyncio.Runner() as runner:
            try:
                runner.run(in_a_task(limit)) if form.startswith("async") else in_a_thread(limit)
            except TimeoutError as error:
                kept.append(error)
            finally:
                sys.setprofile(None)
            assert isinstance(kept[-1], TimeoutError) == bool(limit.hit), f"swallowed in {limit.hit}"
            with reused:
                tasks._close()
    assert " its block: " not in caplog.text, "no lock was released twice"


def test_a_real_signal_in_the_last_statement(node: Server) -> None:
    raise_signal = ctypes.CDLL(None)["raise"]
    # An operator that runs in C: Python looks for signals only when it has entered `__exit__`.
    operand = type("Operand", (), {"__getitem__": raise_signal})()
    with stile.Client(node.addresses, retry_for=60) as locks, handling(time_limit):
        with pytest.raises(TimeoutError) as caught, locks.lock("door") as lock:
            operand[signal.SIGUSR1]
        assert caught.traceback[-2].name == "exit"
        assert not lock.held
        locks.acquire("door", wait=10).release()


def test_only_the_end_of_its_statement_releases_a_lock(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        with locks.acquire("door") as lock:
            inspect.getmembers(lock)
            with pytest.raises(RuntimeError, match="another block"), lock:
                pass
            assert lock.held

        lock = locks.acquire("gate", wait=10)
        members = inspect.getmembers(lock)
        lock.__enter__()
        del members
        assert lock.held


def test_a_generator_in_a_cycle_has_its_lock_while_it_is_closed(node: Server) -> None:
    held: list[bool] = []

    def rows(cycle: list[object]) -> Iterator[None]:
        with lock:
            try:
                yield
            finally:
                held.append(lock.held)

    with stile.Client(node.addresses, retry_for=60) as locks:
        lock = locks.acquire("door")
        cycle: list[Any] = []
        cycle.append(rows(cycle))
        next(cycle[0])
        del cycle
        gc.collect()
        until(lambda: not node.is_held("door"))
    assert held == [True]


def uninstalls_itself(number: int, frame: object) -> None:
    signal.signal(number, signal.SIG_IGN)
    raise SoftTimeLimitExceeded


def forgets_its_arguments(number: int, frame: object) -> None:
    del number, frame
    raise SoftTimeLimitExceeded


@pytest.mark.parametrize(
    "handler",
    [soft_timeout_sighandler, functools.partial(soft_timeout_sighandler), uninstalls_itself, forgets_its_arguments],
)
def test_a_time_limit_in_the_hook(stile_node: str, handler: Callable[..., object]) -> None:
    interrupted: list[str] = []

    def hook(event: stile.Event) -> None:
        if event.kind in interrupted:
            interrupted.clear()
            signal.raise_signal(signal.SIGUSR1)

    with stile.Client(stile_node, retry_for=60, on_event=hook) as locks:
        calls: list[tuple[str, Callable[[], object]]] = [
            ("wait", lambda: locks.acquire("door")),
            ("wait", lambda: locks.acquire_all(["door", "gate"])),
            ("wait", lambda: locks.run_once("door", 60, print)),
            ("wait", lambda: locks.lead("door", lambda lock: locks.close())),
            ("hold", lambda: locks.acquire("door").release()),
            ("hold", lambda: locks.acquire_all(["door", "gate"]).release()),
        ]
        for kind, call in calls:
            interrupted.append(kind)
            with handling(handler), pytest.raises(SoftTimeLimitExceeded):
                call()
            locks.acquire_all(["door", "gate"], wait=10).release()

        interrupted.append("hold")
        with handling(handler), pytest.raises(SoftTimeLimitExceeded):
            locks.run_once("job", 60, lambda lock: None)
        until(lambda: locks.run_once("job", 60, print, wait=0).status == "skipped")
