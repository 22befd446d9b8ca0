"""The calls that end alike in all languages (SPEC.md 13.25), with Client and with AsyncClient."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from test_once import VECTORS

import stile_lock as stile
from stile_lock.testing import Server

Work = Callable[[Any], Awaitable[object]]


class Stage:
    """Lets a case be written once. The calls of a Client run in threads, and their work in the event loop."""

    def __init__(self, node: Server, blocking: bool, case: dict[str, Any], caplog: pytest.LogCaptureFixture) -> None:
        self.node, self._blocking, self.case, self._caplog = node, blocking, case, caplog
        self.clients: list[Any] = []

    def client(self) -> Any:
        self.clients.append((stile.Client if self._blocking else stile.AsyncClient)(self.node.addresses, retry_for=60))
        return self.clients[-1]

    async def call(self, method: Callable[..., Any], *args: Any, **options: Any) -> Any:
        if self._blocking:
            return await asyncio.to_thread(method, *args, **options)
        return await method(*args, **options)

    def work(self, work: Work) -> Callable[[Any], object]:
        loop = asyncio.get_running_loop()

        async def run(lock: Any) -> None:
            await work(lock)

        return (lambda lock: asyncio.run_coroutine_threadsafe(run(lock), loop).result()) if self._blocking else run

    def warnings(self, text: str = "") -> int:
        return sum(r.levelno >= logging.WARNING and text in r.getMessage() for r in self._caplog.records)


async def nothing(lock: object) -> None:
    pass


async def server_dies_in_block(stage: Stage) -> str:
    async def work() -> str:
        stage.node.kill()
        return "returns"

    locked = stage.client().lock("door")
    if isinstance(locked, contextlib.AbstractContextManager):
        with locked:
            result = await work()
    else:
        async with locked:
            result = await work()
    return result + "-and-warns" * stage.warnings("no server has confirmed the release")


async def once_with_share(stage: Stage) -> str:
    options = {"wait": 0, "share": stage.case["share"]}
    results = [await stage.call(stage.client().run_once, "job", 3600, stage.work(nothing), **options) for _ in range(3)]
    return ",".join(result.status for result in results)


async def lead_with_share(stage: Stage) -> str:
    leaders: list[object] = []
    over = asyncio.Event()

    async def work(lock: object) -> None:
        leaders.append(lock)
        await over.wait()

    share = stage.case["share"]
    clients = [stage.client() for _ in range(3)]
    calls = [asyncio.create_task(stage.call(c.lead, "boss", stage.work(work), share=share)) for c in clients]
    while len(leaders) < share:
        await asyncio.sleep(0.005)
    await asyncio.sleep(0.1)  # for a leader too many
    count = len(leaders)
    over.set()
    for client in clients:
        await stage.call(client.close)
    await asyncio.gather(*calls)
    return f"{count}-leaders"


async def detach_after_release(stage: Stage) -> str:
    lock = await stage.call(stage.client().acquire, "door")
    await stage.call(lock.release)
    try:
        lock.detach()
    except stile.NotHeld:
        return "fails"
    return "detached"


async def once_releases_its_lock(stage: Stage) -> str:
    releases = stage.work(lambda lock: stage.call(lock.release))
    first = await stage.call(stage.client().run_once, "job", 3600, releases)
    warned = "-and-warns" * stage.warnings("the job ran, but that is not recorded")
    second = await stage.call(stage.client().run_once, "job", 3600, stage.work(nothing))
    return f"{first.status}{warned},{second.status}"


async def wait_below_a_millisecond(stage: Stage) -> str:
    client = stage.client()  # one client, since the wait would end before a new one has connected
    await stage.call(client.acquire, "door")
    await stage.call(client.acquire, "door", wait=stage.case["wait_us"] / 1e6)
    return "granted"


async def run_if_free(stage: Stage, work: Work = nothing) -> str:
    calls: list[object] = []

    async def counted(lock: object) -> None:
        calls.append(lock)
        await work(lock)

    ran = await stage.call(stage.client().run_if_free, "door", stage.work(counted))
    assert len(calls) == ran
    return "ran" if ran else "skipped" + "-silently" * (not stage.warnings())


async def run_if_free_when_busy(stage: Stage) -> str:
    await stage.call(stage.client().acquire, "door")
    return await run_if_free(stage)


async def run_if_free_work_times_out(stage: Stage) -> str:
    await stage.call(stage.client().acquire, "gate")
    return await run_if_free(stage, lambda lock: stage.call(stage.client().acquire, "gate", wait=0))


async def resume(stage: Stage, passed: stile.Detached) -> tuple[str, Any]:
    try:
        return "resumed", await stage.call(stage.client().resume, *passed)
    except stile.AlreadyResumed:
        return "already-resumed", None


async def resume_twice(stage: Stage) -> str:
    passed = (await stage.call(stage.client().acquire, "door")).detach()
    return ",".join(result for result, _ in [await resume(stage, passed), await resume(stage, passed)])


async def resume_after_detach(stage: Stage) -> str:
    passed = (await stage.call(stage.client().acquire, "door")).detach()
    first, lock = await resume(stage, passed)
    lock.detach()
    await stage.call(stage.clients[-1].close)
    second, _ = await resume(stage, passed)
    return f"{first},{second}"


PLAYS: dict[str, Callable[[Stage], Awaitable[str]]] = {
    "server-dies-in-block": server_dies_in_block,
    "once-with-share": once_with_share,
    "lead-with-share": lead_with_share,
    "detach-after-release": detach_after_release,
    "once-releases-its-lock": once_releases_its_lock,
    "wait-below-a-millisecond": wait_below_a_millisecond,
    "run-if-free-when-free": run_if_free,
    "run-if-free-when-busy": run_if_free_when_busy,
    "run-if-free-work-times-out": run_if_free_work_times_out,
    "resume-twice": resume_twice,
    "resume-after-detach": resume_after_detach,
}


@pytest.mark.parametrize("blocking", [True, False], ids=["Client", "AsyncClient"])
@pytest.mark.parametrize("case", json.loads((VECTORS / "behaviours.json").read_text()), ids=lambda case: case["case"])
def test_behaviour(
    node: Server,
    case: dict[str, Any],
    blocking: bool,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert case["case"] in PLAYS, "behaviours.json has a new case: add it to PLAYS"
    monkeypatch.setattr("stile_lock._machine.acquire.ANSWER_GRACE", 60.0)  # a busy machine may take more than 200 ms
    if case["case"] == "server-dies-in-block":
        monkeypatch.setattr("stile_lock._client.RELEASE_WAIT", 0.05)
        monkeypatch.setattr("stile_lock._aio.RELEASE_WAIT", 0.05)
    if case["case"] == "resume-twice":
        monkeypatch.setattr("stile_lock._machine.resume.CLAIM_WAIT_MS", 50)  # test_resume.py has the real time
    stage = Stage(node, blocking, case, caplog)

    async def play() -> str:
        try:
            return await PLAYS[case["case"]](stage)
        except stile.NotGranted as error:
            return "unserved" if error.unserved else "not-granted"
        finally:
            for client in stage.clients:
                await stage.call(client.close)

    assert asyncio.run(play()) == case["except"].get("python", case["result"])
