/** Messages that point to a wrong unit, port or argument (SPEC.md 13.33). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../src/index.js";
import { startRealServer } from "../src/testing.js";
import { but, World } from "./world.js";

const patient = { connectTimeoutMs: 30_000, retryForMs: 60_000 };
const shortened = (messages: string[]) => messages.filter((message) => message.includes("shortened the lease"));

test("a real node's shortened lease is logged once, and a lease that ran out is named", async () => {
	await using server = await startRealServer();
	const messages: string[] = [];
	await using locks = connect(server.addresses, { ...patient, log: (_, message) => void messages.push(message) });
	await locks.lock("door", () => {}, { leaseMs: 86_400_000 });
	await locks.lock("door", () => {}, { leaseMs: 300_000_000 });
	await locks.lock("door", () => {}, { leaseMs: 300_000_000 });
	await locks.lock("door", (lock) => lock.keep(400_000_000));
	const { token } = (await locks.acquire("door")).detach();
	const resumed = await locks.resume("door", token, { leaseMs: 410_000_000 });
	await resumed.keep(420_000_000);
	await resumed.release();
	await assert.rejects(
		locks.runOnce("job", 50_000_000_000, () => {}),
		/max-lease/,
	);
	assert.deepEqual(
		shortened(messages).map((message) => /of "door" from (\d+) ms to 86400000 ms: check its unit/.exec(message)?.[1]),
		["300000000", "400000000", "410000000", "420000000"],
	);

	const lock = await locks.acquire("door", { renew: false });
	await lock.keep(250);
	await sleep(300);
	await assert.rejects(lock.release(), { name: "LeaseLostError", message: /\(the lease was 250 ms\)/ });
});

test("ten lengths are logged", () => {
	const world = new World(1);
	let token = 0;
	world.server(1).script = but("A", () => `A door ${++token} 60`);
	for (let seconds = 100; seconds < 120; seconds++) {
		world.acquire("door", { lease: 1000 * seconds });
		world.run(10);
	}
	assert.equal(shortened(world.logs).length, 10);
});

test("a late grant and short renewals are not logged", () => {
	const world = new World(1);
	const renew = but("K", () => "K door 7 5");
	world.server(1).script = (line, server) => (line.startsWith("A") ? undefined : renew(line, server));
	const caller = world.acquire("door", { lease: 10_000, renews: true });
	world.run(800);
	world.server(1).say("A door 7 9.2");
	world.run(10_000);
	assert.equal(caller.grant?.held, true);
	assert.deepEqual(shortened(world.logs), []);
});

test("renewals that shrink do not change the named lease", () => {
	const world = new World(1);
	const leases = [5, 2, 0.5, 0.1];
	world.server(1).script = (line, server) =>
		line.startsWith("A") ? "A door 7 10" : but("K", () => `K door 7 ${leases.shift() ?? 0}`)(line, server);
	const caller = world.acquire("door", { lease: 10_000, renews: true });
	world.run(20_000);
	assert.match(caller.grant?.why ?? "", /\(the lease was 10000 ms\)/);
});

test("a lease that ran out names the addresses without a connection", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 9000, renews: true });
	world.run(10);
	world.server(1).script = but("K", () => undefined);
	world.server(2).down();
	world.run(10_000);
	assert.match(caller.grant?.why ?? "", /\(the lease was 9000 ms\); not connected \([^ ;]+: connection refused\)$/);
});

test("an HTTP port is named", () => {
	const world = new World(1, {}, (server) => {
		server.script = () => "HTTP/1.1 400 Bad Request\r";
	});
	const caller = world.acquire("door");
	world.run(10_000);
	assert.equal(world.logs.filter((message) => message.includes("reset: the server speaks HTTP")).length, 2);
	assert.match(caller.error?.message ?? "", /the server speaks HTTP, like a node's admin port/);
});

test("connect says what it expects, and shows no secret", () => {
	for (const wrong of [{ host: "lock1", port: 5625, secret: "hush" }, [{ host: "lock1" }], 5625, new URL("tcp://lock1")]) {
		assert.throws(() => connect(wrong as never), { name: "TypeError", message: /^(?!.*hush).*like connect\("lock1:5625/ });
	}
});

test("lock without work is refused before the wait", async () => {
	await using server = await startRealServer();
	await using locks = connect(server.addresses, patient);
	await using _held = await locks.acquire("door");
	await assert.rejects(locks.lock("door", { waitMs: 5 } as never), { name: "TypeError", message: /use acquire/ });
});
