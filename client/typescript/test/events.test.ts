/** The hook, and the recipe for OpenTelemetry. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { context, metrics, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import * as sdk from "@opentelemetry/sdk-metrics";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { type ConnectOptions, connect, LeaseLostError, NotGrantedError, type StileEvent } from "stile-lock";
import { startTestServer } from "stile-lock/testing";
import { openTelemetry } from "../examples/opentelemetry.js";
import { World } from "./world.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000 };

async function start(options: ConnectOptions = {}) {
	const server = await startTestServer();
	const events: StileEvent[] = [];
	const locks = connect(server.address, { ...patient, onEvent: (event) => events.push(event), ...options });
	const other = connect(server.address, patient);
	const show = (event: StileEvent) =>
		`${event.kind} ${"key" in event && event.key}${"error" in event ? ` ${(event.error as Error).name}` : ""}`;
	return {
		server,
		locks,
		other,
		events,
		/** The events since the last call. */
		told: () => events.splice(0).map(show),
		async [Symbol.asyncDispose]() {
			await Promise.all([locks.close(), other.close()]);
			await server.close();
		},
	};
}

test("a lock has a wait and a hold, with its token and their durations", async () => {
	await using world = await start();
	const first = await world.other.acquire("tür");
	const began = performance.now();
	const holds = world.locks.lock("tür", ({ token }) => sleep(30, token));
	await sleep(30);
	await first.release();
	const token = await holds;
	const took = performance.now() - began;
	const [wait = 0, hold = 0] = world.events.map((event) => ("durationMs" in event ? event.durationMs : 0));
	assert.deepEqual(world.events, [
		{ kind: "wait", key: "tür", token, durationMs: wait },
		{ kind: "hold", key: "tür", token, durationMs: hold },
	]);
	assert.ok(wait > 25 && hold > 25 && wait < took && hold < took - 25, `${wait} and ${hold} of ${took}`);
});

test("a wait that fails has the error, and no hold", async () => {
	await using world = await start();
	await world.other.acquire("b");
	await assert.rejects(world.locks.acquire("b", { waitMs: 10 }));
	await assert.rejects(world.locks.acquire("b", { signal: AbortSignal.abort() }));
	await assert.rejects(world.locks.acquire("no key"), TypeError);
	assert.deepEqual(world.told(), ["wait b NotGrantedError", "wait b AbortError"]);
});

test("a call for several keys reports those that it returns, or the one that it failed at", async () => {
	await using world = await start();
	await world.locks.lockAll(["b", "a"], () => {});
	assert.deepEqual(world.told(), ["wait a", "wait b", "hold a", "hold b"]);
	await world.other.acquire("b");
	await assert.rejects(world.locks.acquireAll(["a", "b", "c"], { waitMs: 1000 }), NotGrantedError);
	assert.deepEqual(world.told(), ["wait b NotGrantedError"]);
});

test("each way to end a lock gives one hold, and a loss is told once", async () => {
	await using world = await start();
	const { locks, server } = world;
	const lost = await locks.acquire("a");
	server.breakLock("a");
	await assert.rejects(lost.keep(), LeaseLostError);
	await assert.rejects(lost.release(), LeaseLostError);
	assert.deepEqual(world.told(), ["wait a", "loss a LeaseLostError", "hold a"]);
	await assert.rejects(
		locks.lock("b", () => server.breakLock("b")),
		LeaseLostError,
	);
	assert.deepEqual(world.told(), ["wait b", "hold b", "loss b LeaseLostError"]);
	const { token } = (await locks.acquire("c")).detach();
	await (await locks.resume("c", token)).release();
	assert.deepEqual(world.told(), ["wait c", "hold c", "hold c"]);
	await locks.runOnce("d", 3_600_000, () => {});
	assert.deepEqual(world.told(), ["wait d", "hold d"]);
	await locks.acquire("e");
	await locks.close();
	assert.deepEqual(world.told(), ["wait e", "loss e LeaseLostError", "hold e"]);
});

test("with fastRelease a loss comes after the block", async () => {
	await using world = await start({ fastRelease: true });
	await world.locks.lock("a", () => world.server.breakLock("a"));
	assert.deepEqual(world.told(), ["wait a", "hold a"]);
	await world.locks.close();
	assert.deepEqual(world.told(), ["loss a LeaseLostError"]);
});

test("a hook that throws or rejects is logged, and breaks nothing", async () => {
	for (const onEvent of [() => assert.fail("broken"), () => Promise.reject(new Error("broken"))]) {
		const warnings: string[] = [];
		await using world = await start({ onEvent, log: (_, message) => warnings.push(message) });
		assert.equal(await world.locks.lock("a", () => 7), 7);
		assert.deepEqual(warnings, ["onEvent failed: broken", "onEvent failed: broken"]);
	}
	assert.throws(() => connect("localhost", { onEvent: {} as never }), /must be a function/);
});

test("a reconnect has the address and the length of the outage", () => {
	const events: StileEvent[] = [];
	const world = new World(2, { emit: (event) => events.push(event) });
	world.server(2).down();
	world.run(4000);
	world.server(2).dials = "accepts";
	world.run(10_000);
	assert.deepEqual(events, [{ kind: "reconnect", address: "10.0.0.2:5625", durationMs: 6003 }]);
});

test("the recipe gives OpenTelemetry its metrics, and spans under the caller's", async () => {
	const spans = new InMemorySpanExporter();
	context.setGlobalContextManager(new AsyncLocalStorageContextManager());
	trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] }));
	const exporter = new sdk.InMemoryMetricExporter(sdk.AggregationTemporality.CUMULATIVE);
	const meters = new sdk.MeterProvider({ readers: [new sdk.PeriodicExportingMetricReader({ exporter })] });
	metrics.setGlobalMeterProvider(meters);
	const onEvent = openTelemetry();
	await using world = await start({ onEvent });

	const parent = await trace.getTracer("test").startActiveSpan("request", async (span) => {
		const lock = await world.locks.acquire("door");
		// Unlike a short wait, this call waits for its answer, so a slow machine does not look like an outage.
		assert.deepEqual(await world.locks.runIfFree("door", () => {}), { outcome: "busy" });
		await sleep(20);
		await assert.rejects(world.locks.acquire("door", { signal: AbortSignal.abort() }));
		onEvent({ kind: "wait", key: "door", durationMs: 5, error: new NotGrantedError("no node serves", false, true) });
		world.server.breakLock("door");
		await assert.rejects(lock.keep(), LeaseLostError);
		return span.spanContext().spanId;
	});
	onEvent({ kind: "reconnect", address: "a:1", durationMs: 5 });
	await meters.shutdown();

	const seen = spans.getFinishedSpans();
	assert.deepEqual(seen.map(({ name }) => name).sort(), ["stile.hold", "stile.wait", "stile.wait", "stile.wait", "stile.wait"]);
	for (const { attributes, parentSpanContext } of seen) {
		assert.deepEqual([attributes, parentSpanContext?.spanId], [{ "stile.key": "door" }, parent]);
	}
	const all = exporter.getMetrics().at(-1)?.scopeMetrics[0]?.metrics ?? [];
	const points = all.flatMap(({ descriptor, dataPoints }) =>
		dataPoints.map(({ attributes, value }) => [descriptor.name, attributes, typeof value === "number" ? value : value.count]),
	);
	assert.deepEqual(points, [
		["stile.wait.duration", { outcome: "granted" }, 1],
		["stile.wait.duration", { outcome: "not_granted" }, 1],
		["stile.wait.duration", { outcome: "error" }, 2],
		["stile.hold.duration", {}, 1],
		["stile.losses", {}, 1],
		["stile.reconnects", {}, 1],
	]);
	const [seconds = 0, nanos = 0] = seen.find(({ name }) => name === "stile.hold")?.duration ?? [];
	const { sum = 0 } = (all[1]?.dataPoints[0]?.value ?? {}) as sdk.Histogram;
	assert.ok(sum > 0.01 && Math.abs(sum - seconds - nanos / 1e9) < 0.002, `${sum} s`);
});
