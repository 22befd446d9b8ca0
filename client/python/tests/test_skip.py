"""Work that is skipped if its key is busy (SPEC.md 13.25). test_behaviours.py has the cases of all languages."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from typing import assert_type

import pytest

import stile_lock as stile
from stile_lock.testing import Server


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """A call that does not queue has 200 ms, which a busy machine may exceed."""
    monkeypatch.setattr("stile_lock._acquire.ANSWER_GRACE", 60.0)


@pytest.mark.usefixtures("patient")
def test_a_decorated_function_is_skipped(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:

        @locks.locked("order/{id}", skip_if_busy=True)
        def ship(id: int, also: str = "") -> str:
            if also:
                locks.acquire(also, wait=0)
            return str(locks.current_lock().key)

        with locks.lock("order/1"):
            assert assert_type(ship(1), str | None) is None
            assert ship(2) == "order/2"
            with pytest.raises(stile.NotGranted, match="order/1"):
                ship(2, also="order/1")
    assert not caplog.records


@pytest.mark.usefixtures("patient")
def test_a_decorated_coroutine_is_skipped(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks:

            @locks.locked("order/{id}", skip_if_busy=True)
            async def ship(id: int, also: str = "") -> str:
                if also:
                    await locks.acquire(also, wait=0)
                return str(locks.current_lock().key)

            async with locks.lock("order/1"):
                assert assert_type(await ship(1), str | None) is None
                assert await ship(2) == "order/2"
                with pytest.raises(stile.NotGranted, match="order/1"):
                    await ship(2, also="order/1")

    asyncio.run(main())


def test_with_a_wait_the_call_queues(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        threading.Timer(0.05, locks.acquire("door").release).start()
        assert locks.run_if_free("door", lambda lock: None, wait=60)
        threading.Timer(0.05, locks.acquire("door").release).start()
        assert locks.locked("door", wait=60, skip_if_busy=True)(lambda: "ran")() == "ran"


def test_a_silent_server_is_no_reason_to_skip(node: Server) -> None:
    with stile.Client(node.addresses, retry_for=60) as locks:
        locks.acquire("door").release()
        node.process.send_signal(signal.SIGSTOP)
        os.waitpid(node.process.pid, os.WUNTRACED)
        try:
            with pytest.raises(stile.NotGranted) as caught:
                locks.run_if_free("door", lambda lock: None)
        finally:
            node.process.send_signal(signal.SIGCONT)
    assert caught.value.unserved


def test_work_that_would_run_after_the_release_is_refused(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks:
        with pytest.raises(TypeError, match="after the release"):
            locks.run_if_free("door", lambda lock: (row for row in "ab"), wait=60)
        with pytest.raises(TypeError, match="after the release"):
            locks.locked("door", wait=60, skip_if_busy=True)(lambda: (row for row in "ab"))()
