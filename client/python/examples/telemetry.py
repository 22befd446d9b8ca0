"""Metrics and traces with OpenTelemetry: stile_lock.Client.from_env(on_event=Telemetry())."""

import time

from opentelemetry import metrics, trace

import stile_lock

BUCKETS = [0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 60, 300, 3600]


class Telemetry:
    def __init__(self, meters: metrics.MeterProvider | None = None, tracers: trace.TracerProvider | None = None):
        meter = metrics.get_meter("stile", meter_provider=meters)
        self.tracer = trace.get_tracer("stile", tracer_provider=tracers)
        self.waits = meter.create_histogram("stile.wait.duration", "s", explicit_bucket_boundaries_advisory=BUCKETS)
        self.holds = meter.create_histogram("stile.hold.duration", "s", explicit_bucket_boundaries_advisory=BUCKETS)
        self.losses = meter.create_counter("stile.losses")
        self.reconnects = meter.create_counter("stile.reconnects")

    def __call__(self, event: stile_lock.Event) -> None:
        """The key is no attribute of a metric, since each key would become a time series."""
        seconds = event.duration or 0
        match event.kind:
            case "wait":
                busy = isinstance(event.error, stile_lock.NotGranted) and not event.error.unserved
                outcome = "not_granted" if busy else "error" if event.error else "granted"
                self.waits.record(seconds, {"outcome": outcome})
                self.span(event, seconds, failed=outcome == "error")
            case "hold":
                self.holds.record(seconds)
                self.span(event, seconds, failed=False)
            case "loss":
                self.losses.add(1)
            case "reconnect":
                self.reconnects.add(1)

    def span(self, event: stile_lock.Event, seconds: float, failed: bool) -> None:
        end = time.time_ns()
        key = event.key.decode(errors="replace") if isinstance(event.key, bytes) else str(event.key)
        span = self.tracer.start_span(
            f"stile.{event.kind}", attributes={"stile.key": key}, start_time=end - round(seconds * 1e9)
        )
        if failed:
            span.set_status(trace.StatusCode.ERROR, str(event.error))
        span.end(end)
