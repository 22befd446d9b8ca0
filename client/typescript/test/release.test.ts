/** The release by key and token: SPEC.md 13.12. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
	type Client,
	ClosedError,
	type ConnectOptions,
	connect,
	LeaseLostError,
	type Lock,
	type LockSet,
	RefusedError,
	UndeliveredError,
} from "../src/index.js";
import { startRealServer, startTestServer } from "../src/testing.js";
import { but, Caller, World } from "./world.js";

const LONG = { leaseMs: 600_000 };
const RELEASED = { name: "LeaseLostError", message: /was lost: it was released by its key and token/ };

const open = (addresses: string | readonly string[], options: ConnectOptions = {}): Client =>
	connect(addresses, { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 30_000, ...options });

function release(world: World, token: string): Caller {
	const caller = new Caller();
	const notify = (error: unknown) => Object.assign(caller, { error, endedAt: world.now });
	world.act(() => world.machine.releaseByToken("door", token, notify, world.now));
	return caller;
}

test("the release of another client's lock is one request, which is sent again for 5 seconds", () => {
	const world = new World(1);
	const served = release(world, "7");
	world.run(10);
	assert.deepEqual([served.error, served.endedAt < world.now, world.seen("AKRFW")], [undefined, true, ["1: R door 7"]]);

	world.server(1).script = but("R", () => "E R door no-active");
	const unserved = release(world, "8");
	world.run(4900);
	assert.equal(unserved.error, undefined);
	world.run(200);
	assert.ok((unserved.error as unknown) instanceof UndeliveredError && !world.machine.hasOutstanding);
});

test("not-held for one of several copies may be the echo of an earlier copy", () => {
	const world = new World(2);
	let copies = 0;
	for (const server of world.servers) {
		server.script = but("R", () => (copies++ === 0 ? "reset" : "E R door not-held"));
	}
	const caller = release(world, "7");
	world.run(1000);
	assert.ok(caller.error instanceof LeaseLostError && caller.error.mayHaveHappened);
});

test("the holder of the client's own lock is told before the release leaves, and the renewal stops", () => {
	const world = new World(2);
	const holder = world.acquire("door", { renews: true });
	world.run(10);
	world.server(1).script = world.server(2).script = but("R", () => "M R door 10.0.0.2:5625");
	const token = String(holder.grant?.token);
	const caller = release(world, token);
	assert.deepEqual([holder.lostAt, holder.grant?.held, world.seen("R")], [world.now, false, []]);
	world.run(1);
	world.server(2).script = but("A", () => undefined);
	world.run(60_000);
	assert.deepEqual([caller.error, world.seen("KR")], [undefined, [`1: R door ${token}`, `2: R door ${token}`]]);
	assert.ok(!world.machine.hasOutstanding);
});

test("a lock that is released on its way to the caller is handed out as lost", () => {
	const world = new World(1);
	world.server(1).script = but("A", () => undefined);
	const holder = world.acquire("door");
	world.run(10);
	world.act(() => {
		holder.call.askedOn?.received("A door 7 30\n", world.now);
		world.machine.releaseByToken("door", "7", () => {}, world.now);
	});
	assert.equal(holder.lostAt, world.now);
});

test("every form of a token releases a detached lock once, and bad input releases nothing", async () => {
	await using server = await startTestServer();
	await using first = open(server.address);
	await using second = open(server.address);
	for (const [locks, form] of [
		[first, String],
		[second, BigInt],
	] as const) {
		const { key, token } = (await first.acquire("door", LONG)).detach();
		for (const bad of [0n, -1n, 2n ** 64n, "", ` ${token}`, `${token}\nP x`, Number(token), undefined]) {
			await assert.rejects(locks.release(key, bad as string), TypeError);
		}
		await assert.rejects(locks.release("the door", token), TypeError);
		await assert.rejects(locks.release("window", token), LeaseLostError);
		await locks.release(key, form(token));
		assert.equal(await locks.holder(key), null);
		await assert.rejects(locks.release(key, token), { name: "LeaseLostError", mayHaveHappened: false });
	}
});

test("a block, a set and a job end as lost, and the hook hears of it", async () => {
	await using server = await startTestServer();
	const losses: unknown[] = [];
	await using locks = open(server.address, { onEvent: (event) => event.kind === "loss" && losses.push(event.key) });
	const work = async (held: Lock | LockSet) => {
		const token = "token" in held ? held.token : (held.tokens.get("door") ?? 0n);
		const released = locks.release("door", token);
		assert.ok(held.signal.aborted && !held.held);
		await released;
	};
	await assert.rejects(locks.lock("door", work, LONG), RELEASED);
	await assert.rejects(locks.lockAll(["door", "window"], work, LONG), RELEASED);
	await assert.rejects(locks.runOnce("door", 60_000, work, LONG), RELEASED);
	assert.deepEqual(losses, ["door", "door", "door"]);
	assert.deepEqual([await locks.holder("door"), await locks.holder("window")], [null, null]);
});

test("a holder may release its lock from the listener of the loss", async () => {
	await using server = await startTestServer();
	await using locks = open(server.address);
	const lock = await locks.acquire("door", LONG);
	let released: Promise<void> | undefined;
	lock.signal.addEventListener("abort", () => {
		released = lock.release();
	});
	await locks.release("door", lock.token);
	await assert.rejects(Promise.resolve(released), RELEASED);
});

test("a resumed lock is released with its claim, and another client's resumed lock needs no claim", async () => {
	await using server = await startTestServer();
	await using worker = open(server.address);
	await using other = open(server.address);
	for (const locks of [worker, other]) {
		const { key, token } = (await other.acquire("door", LONG)).detach();
		const lock = await worker.resume(key, token, LONG);
		await locks.release(key, token);
		assert.deepEqual([await locks.holder(key), lock.held], [null, locks === other]);
		if (locks === worker) {
			await worker.acquire(`door#resumed-${token}`, { waitMs: 30_000 });
		}
	}
});

test("a closed client still sends the release", async () => {
	await using server = await startTestServer();
	await using other = open(server.address);
	for (const isOutstanding of [false, true]) {
		const locks = open(server.address);
		const outstanding = isOutstanding ? await locks.acquire("window", LONG) : undefined;
		const { key, token } = (await locks.acquire("door", LONG)).detach();
		await locks.close();
		await assert.rejects(locks.release(key, token), ClosedError);
		assert.equal(await other.holder(key), null);
		await outstanding?.release().catch(() => {});
	}
});

test("at max-held, the release ends one permit and leaves the other", async () => {
	await using server = await startRealServer({ flags: ["--max-held=2"] });
	await using locks = open(server.addresses);
	const kept = await locks.acquire("pool", { share: 2, ...LONG });
	const { key, token } = (await locks.acquire("pool", { share: 2, ...LONG })).detach();
	await assert.rejects(locks.resume(key, token), RefusedError);
	await locks.release(key, token);
	const holder = await locks.holder(key);
	assert.deepEqual([holder?.token, holder?.holders, kept.held], [kept.token, 1, true]);
});

test("the release finds the next active node, and a holder in another client hears of it at its renewal", async () => {
	await using server = await startRealServer({ nodes: 3, flags: ["--replication=quorum"] });
	await using holder = open(server.addresses);
	await using locks = open(server.addresses);
	const lock = await holder.acquire("door", LONG);
	await locks.holder("door");
	await server.stop(await server.active());
	await locks.release("door", lock.token);
	assert.equal(await locks.holder("door"), null);
	await assert.rejects(lock.keep(), LeaseLostError);
	assert.ok(lock.signal.aborted);
});
