/**
 * Metrics and traces with OpenTelemetry. Copy this file, set up the SDK, and then:
 *
 *     const locks = connectFromEnv({ onEvent: openTelemetry() });
 */
import { metrics, SpanStatusCode, trace } from "@opentelemetry/api";
import { NotGrantedError, type StileEvent } from "stile-lock";

const SECONDS = [0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 60, 300, 3600];

export function openTelemetry(): (event: StileEvent) => void {
	const [meter, tracer] = [metrics.getMeter("stile"), trace.getTracer("stile")];
	const histogram = { unit: "s", advice: { explicitBucketBoundaries: SECONDS } };
	const waits = meter.createHistogram("stile.wait.duration", histogram);
	const holds = meter.createHistogram("stile.hold.duration", histogram);
	const losses = meter.createCounter("stile.losses");
	const reconnects = meter.createCounter("stile.reconnects");

	// Only spans get the key. A metric would have one series for each.
	function span(name: string, { key, durationMs }: { key: string; durationMs: number }, failure?: string): void {
		const now = Date.now();
		const made = tracer.startSpan(name, { startTime: now - durationMs, attributes: { "stile.key": key } });
		if (failure !== undefined) {
			made.setStatus({ code: SpanStatusCode.ERROR, message: failure });
		}
		made.end(now);
	}

	return (event) => {
		switch (event.kind) {
			case "wait": {
				const isBusy = event.error instanceof NotGrantedError && !event.error.unserved;
				const outcome = event.token ? "granted" : isBusy ? "not_granted" : "error";
				waits.record(event.durationMs / 1000, { outcome });
				span("stile.wait", event, outcome === "error" ? String(event.error) : undefined);
				break;
			}
			case "hold":
				holds.record(event.durationMs / 1000);
				span("stile.hold", event);
				break;
			case "loss":
				losses.add(1);
				break;
			case "reconnect":
				reconnects.add(1);
		}
	};
}
