/** The try of `runIfFree` waits for a node, but never for the key (SPEC.md 13.7). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, NoActiveError, NoConnectionError, NotGrantedError } from "../src/index.js";
import { startTestServer } from "../src/testing.js";
import { but, type Caller, serve, World } from "./world.js";

const SKIPS = { wait: -1, awaitsNode: true };
const isBusy = ({ error }: Caller) => error instanceof NotGrantedError && !error.unserved;

test("runIfFree waits for a slow node, and tryAcquire does not", async () => {
	await using server = await startTestServer();
	let connected = () => {};
	const gate = new Promise<string>((resolve) => {
		connected = () => resolve("secret");
	});
	await using locks = connect(server.address, { secret: () => gate, retryForMs: 60_000 });
	const running = locks.runIfFree("door", () => 7);
	await assert.rejects(locks.tryAcquire("gate"), NotGrantedError);
	await sleep(50);
	connected();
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
