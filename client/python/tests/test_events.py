"""The hook, and the recipe for OpenTelemetry."""

from __future__ import annotations

import asyncio
import runpy
import threading
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from test_direct import until

import stile_lock as stile
from stile_lock.testing import Server


def told(events: list[stile.Event]) -> list[str]:
    texts = [f"{e.kind} {e.key!s}" + (f" {type(e.error).__name__}" if e.error else "") for e in events]
    events.clear()
    return texts


def test_waits_and_holds(stile_node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "stile_lock._machine.acquire.ANSWER_GRACE", 60.0
    )  # a late grant of "a" must not end the call for three
    events: list[stile.Event] = []
    threads = set()

    def hook(event: stile.Event) -> None:
        events.append(event)
        threads.add(threading.get_ident())

    with stile.Client(stile_node, retry_for=60, on_event=hook) as locks:
        with locks.lock("b") as lock:
            assert events[0].token == lock.token
            with pytest.raises(stile.NotGranted):
                locks.acquire("b", wait=0.05)
            assert 0.05 <= (events[1].duration or 0) <= 30
            with pytest.raises(stile.NotGranted):
                locks.acquire_all(["a", "b", "c"], wait=0.5)
        assert (events[-1].duration or 0) >= 0.55
        assert told(events) == ["wait b", "wait b NotGranted", "wait b NotGranted", "hold b"]
        locks.acquire_all(["c", "a"]).release()
        assert told(events) == ["wait a", "wait c", "hold a", "hold c"]
        locks.resume(*locks.acquire("a").detach()).release()
        assert told(events) == ["wait a", "hold a", "hold a"]
        assert [locks.run_once("job", 3600, lambda lock: None).status for _ in range(2)] == ["ran", "skipped"]
        assert told(events) == ["wait job", "hold job", "wait job NotGranted"]
        assert threads == {threading.get_ident()}
        lock = locks.acquire("left")
    assert told(events) == ["wait left", "loss left LeaseLost", "hold left"]


def test_tasks(stile_node: str) -> None:
    events: list[stile.Event] = []

    async def main() -> None:
        async with stile.AsyncClient(stile_node, on_event=events.append) as locks:
            async with locks.lock("a"):
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(locks.acquire("a"), 0.05)
                with pytest.raises(stile.NotGranted):
                    await locks.acquire_all(["a", "b"], wait=0.05)
            await (await locks.acquire_all(["b", "c"])).release()
            await locks.run_once("job", 3600, lambda lock: asyncio.sleep(0))

    asyncio.run(main())
    first = ["wait a", "wait a CancelledError", "wait a NotGranted", "hold a"]
    assert told(events) == [*first, "wait b", "wait c", "hold b", "hold c", "wait job", "hold job"]


def test_losses(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._machine.grant.FAST_AGE", 60.0)
    events: list[stile.Event] = []
    with stile.Client(node.addresses, retry_for=60, on_event=events.append, fast_release=True) as locks:
        with pytest.raises(stile.LeaseLost), locks.lock("a") as lock:
            node.break_lock("a")
            lock.keep()
        until(lambda: len(events) == 3)
        assert told(events) == ["wait a", "loss a LeaseLost", "hold a"]
        with locks.lock("b"):
            node.break_lock("b")
    assert told(events) == ["wait b", "hold b", "loss b LeaseLost"]


def test_a_hook_that_fails_breaks_nothing(stile_node: str, caplog: pytest.LogCaptureFixture) -> None:
    with stile.Client(stile_node, on_event=lambda event: 1 / 0) as locks:
        for _ in range(2):
            locks.acquire("a", wait=20).release()
    assert caplog.text.count("on_event failed") == 4


def test_a_coroutine_is_no_hook() -> None:
    async def hook(event: stile.Event) -> None: ...

    with pytest.raises(TypeError, match="on_event"):
        stile.AsyncClient("127.0.0.1:1", on_event=hook)


@pytest.mark.parametrize(("unserved", "outcome"), [(False, "not_granted"), (True, "error")])
def test_the_recipe_for_opentelemetry_tells_an_outage_from_a_busy_key(unserved: bool, outcome: str) -> None:
    telemetry = runpy.run_path(str(Path(__file__).parents[1] / "examples" / "telemetry.py"))["Telemetry"]
    hook = telemetry(mock.Mock(), mock.Mock())
    hook(mock.Mock(kind="wait", duration=1, error=stile.NotGranted("not granted", unserved=unserved)))
    hook.waits.record.assert_called_once_with(1, {"outcome": outcome})


def test_the_recipe_for_opentelemetry(node: Server) -> None:
    reader, exporter, tracers = InMemoryMetricReader(), InMemorySpanExporter(), TracerProvider()
    tracers.add_span_processor(SimpleSpanProcessor(exporter))
    recipe = runpy.run_path(str(Path(__file__).parents[1] / "examples" / "telemetry.py"))["Telemetry"]

    def points() -> dict[str, Any]:
        data = reader.get_metrics_data()
        assert data
        return {metric.name: metric.data.data_points for metric in data.resource_metrics[0].scope_metrics[0].metrics}

    with stile.Client(node.addresses, retry_for=60, on_event=recipe(MeterProvider([reader]), tracers)) as locks:
        parent = tracers.get_tracer("test").start_as_current_span("request")
        with parent as request, locks.lock("a"), pytest.raises(stile.NotGranted) as refusal:
            locks.acquire("a", wait=0.05)
        lock = locks.acquire("b")
        node.restart()
        locks.holder("b")
        assert lock.lost.wait(30)
        until(lambda: "stile.reconnects" in points())
    with pytest.raises(stile.Closed):
        locks.acquire("c")
    waits = {point.attributes["outcome"]: point.count for point in points()["stile.wait.duration"]}
    late = refusal.value.unserved  # on a busy machine, the node's answer can come too late
    assert waits == ({"granted": 2, "error": 2} if late else {"granted": 2, "not_granted": 1, "error": 1})
    assert [(point.count, point.attributes) for point in points()["stile.hold.duration"]] == [(2, {})]
    assert points()["stile.losses"][0].value == 1
    spans: Any = exporter.get_finished_spans()[:3]
    assert [span.name for span in spans] == ["stile.wait", "stile.wait", "stile.hold"]
    assert [(span.attributes["stile.key"], span.parent) for span in spans] == [("a", request.get_span_context())] * 3
    assert spans[2].end_time - spans[2].start_time >= 50_000_000
