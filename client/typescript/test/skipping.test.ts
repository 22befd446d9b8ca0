/** A call that skips work waits for its answer, and without a wait also for a node (SPEC.md 13.7). */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, NoActiveError, NoConnectionError, NotGrantedError } from "../src/index.js";
import { startTestServer } from "../src/testing.js";
import { but, type Caller, type Script, serve, World } from "./world.js";

const SKIPS = { wait: -1, awaitsNode: true };
const isBusy = ({ error }: Caller) => error instanceof NotGrantedError && !error.unserved;

test("runIfFree waits for a slow node, and tryAcquire does not", async () => {
	await using server = await startTestServer();
	const secret = Promise.withResolvers<string>();
	await using locks = connect(server.address, { secret: () => secret.promise, retryForMs: 60_000 });
	const running = locks.runIfFree("door", () => 7);
	await assert.rejects(locks.tryAcquire("gate"), NotGrantedError);
	await sleep(50);
	secret.resolve("secret");
	assert.deepEqual(await running, { outcome: "ran", value: 7 });
});

test("a grant whose answer an outage has lost is asked for with the same nonce, and confirmed", () => {
	const world = new World(1, { retryForMs: 20_000 });
	const server = world.server(1);
	server.script = but("A", () => undefined);
	const caller = world.acquire("door", SKIPS);
	world.run(10);
	server.down();
	world.run(15_000);
	// So little is left of the lease that a keep must confirm the grant, and that keep is slow.
	server.dials = "accepts";
	server.script = (line) => (line.startsWith("A") ? "A door 7 14" : line.startsWith("K") ? undefined : serve(line, server));
	world.run(900);
	const keep = world.received.findLast(({ line }) => line.startsWith("K"));
	server.say("K door 7 30", keep?.conn);
	world.run(10);
	assert.equal(caller.grant?.token, "7");
	assert.deepEqual(world.seen("AC"), ["1: A door -1 30 nonce-1", "1: A door -1 30 nonce-1"]);
});

test("after a failover, the answer T means that the key is busy", () => {
	const world = new World(1);
	world.server(1).script = but("A", () => "E A door no-active");
	const caller = world.acquire("door", SKIPS);
	world.run(2000);
	world.server(1).script = but("A", () => "T door");
	world.run(300);
	assert.ok(isBusy(caller), String(caller.error));
});

test("an outage that lasts ends the call with the error of any other call", () => {
	const down = new World(1, { retryForMs: 3000 }, (server) => server.down());
	const unconnected = down.acquire("door", SKIPS);
	down.run(4000);
	assert.ok(unconnected.error instanceof NoConnectionError && unconnected.endedAt > 2500);

	const world = new World(1);
	world.server(1).script = but("A", (line) => (line.startsWith("A door") ? "E A door no-active" : undefined));
	const declined = world.acquire("door", SKIPS);
	const ignored = world.acquire("gate", SKIPS);
	world.run(14_000);
	assert.ok(declined.error instanceof NoActiveError && declined.endedAt > 9500);
	assert.ok(ignored.error instanceof NotGrantedError && ignored.error.unserved);
});

test("the call does not wait behind a waiting call of its own client, but does behind a try", () => {
	for (const earlier of [{ wait: 0 }, SKIPS]) {
		const world = new World(1);
		world.server(1).script = but("A", () => undefined);
		// Both connections get an earlier request.
		world.acquire("door", earlier);
		world.run(10);
		world.acquire("door", earlier === SKIPS ? SKIPS : { wait: 60_000 });
		world.run(10);
		const caller = world.acquire("door", SKIPS);
		world.run(500);
		assert.ok(earlier === SKIPS ? !caller.call.done : isBusy(caller), String(caller.error));
	}
});

const isUnserved = ({ error }: Caller): boolean => error instanceof NotGrantedError && error.unserved;

test("runIfFree and runOnce wait for a slow answer", async (t) => {
	await using server = await startTestServer();
	let delayMs = 0;
	const relay = net.createServer((socket) => {
		const back = net.connect(Number(server.address.split(":")[1]), "127.0.0.1");
		socket.on("error", () => back.destroy()).pipe(back);
		back.on("error", () => socket.destroy());
		// Only grants are slow, so that a loaded machine doesn't make the connection silent.
		back.on("data", (data) => setTimeout(() => socket.write(data), /^A /m.test(String(data)) ? delayMs : 0));
		back.on("end", () => socket.end());
	});
	await once(relay.listen(0, "127.0.0.1"), "listening");
	t.after(() => void relay.close());
	const { port } = relay.address() as net.AddressInfo;
	await using locks = connect(`127.0.0.1:${port}`, { connectTimeoutMs: 30_000 });
	await locks.lock("warm", () => {});
	delayMs = 400;
	const results = await Promise.all([
		locks.runIfFree("door", () => {}, { waitMs: 100 }),
		locks.runOnce("job", 60_000, () => {}, { waitMs: 0 }),
		locks.runOnce("shared-job", 60_000, () => {}, { waitMs: 100, share: 2 }),
	]);
	assert.deepEqual(
		results.map(({ outcome }) => outcome),
		["ran", "ran", "ran"],
	);
});

test("two calls get free permits if answers take 300 ms", () => {
	for (const wait of [-1, 50, 400, 1000]) {
		const world = new World(1);
		world.way = 150;
		const callers = [1, 2].map(() => world.acquire("door", { wait, share: 2, skips: true }));
		world.run(1000);
		assert.ok(
			callers.every(({ grant }) => grant),
			`wait ${wait}`,
		);
	}
});

test("a call with a wait waits for the keep that confirms its grant, and never takes a missing answer for busy", () => {
	for (const isAnswered of [true, false]) {
		const world = new World(1);
		const server = world.server(1);
		server.script = (line) => (/^[AK]/.test(line) ? undefined : line);
		const caller = world.acquire("door", { wait: 50, lease: 1000, skips: true });
		world.run(600);
		server.say("A door 7 1", caller.call.request?.conn);
		world.run(500);
		if (isAnswered) {
			server.say("K door 7 1", caller.call.request?.conn);
		}
		world.run(10_000);
		assert.ok(isAnswered ? caller.grant : isUnserved(caller), String(caller.error));
	}
});

test("a call with a wait does not wait for a node", () => {
	const outages: [Script, number][] = [
		[but("A", () => "E A door no-active"), 400],
		[() => undefined, 1400], // the connection falls silent
	];
	for (const [script, endsAfter] of outages) {
		const world = new World(1);
		world.server(1).script = script;
		const began = world.now;
		const caller = world.acquire("door", { wait: 400, skips: true });
		world.run(2000);
		assert.ok(isUnserved(caller), String(caller.error));
		assert.equal(caller.endedAt - began, endsAfter);
	}
});

test("calls with a wait give up on a node that answers only pings", () => {
	for (const [wait, endsAfter] of [
		[400, 10_000],
		[30_000, 31_000],
	] as const) {
		const world = new World(1);
		world.server(1).script = but("A", () => undefined);
		const callers = [1, 2].map(() => world.acquire("door", { wait, skips: true }));
		const began = world.now;
		world.run(40_000);
		assert.ok(callers.every(isUnserved));
		assert.deepEqual(
			callers.map(({ endedAt }) => endedAt - began),
			[endsAfter, endsAfter],
		);
	}
});

test("a call with a wait is busy behind a longer wait of its own client", () => {
	const world = new World(1);
	world.server(1).script = but("A", () => undefined);
	// Both connections get an earlier request.
	world.acquire("door");
	world.run(10);
	world.acquire("door", { wait: 60_000 });
	world.run(10);
	const caller = world.acquire("door", { wait: 50, skips: true });
	world.run(250);
	assert.ok(isBusy(caller), String(caller.error));
});

test("other calls with a wait keep their 200 ms", () => {
	const world = new World(1);
	world.way = 150;
	const callers = [world.acquire("door", { wait: 1 }), world.acquire("gate", { wait: 50 })];
	world.run(250);
	assert.ok(callers.every(isUnserved));
});
