/** Work that goes on after the loss of its lock gets one warning (SPEC.md 13.32). */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { type Client, connect, LeaseLostError, type Lock, type LockSet } from "../src/index.js";
import { Overrun } from "../src/overrun.js";
import { startTestServer } from "../src/testing.js";

const SOON = 20;
const IN_TIME = 300; // for work that ends in the same turn of the event loop, also on a busy machine
const patient = { connectTimeoutMs: 30_000, retryForMs: 60_000 };

type Work = (held: Lock | LockSet) => Promise<void>;

async function start(stopWithinMs = SOON) {
	Overrun.stopWithinMs = stopWithinMs;
	const server = await startTestServer();
	const warnings: string[] = [];
	const log = (_: string, message: string) =>
		message.includes("still runs after the loss of its lock") && warnings.push(message);
	const locks = connect(server.address, { ...patient, log });
	const warned = async () => {
		const end = performance.now() + 30_000;
		while (warnings.length === 0 && performance.now() < end) {
			await sleep(2);
		}
		await sleep(3 * SOON); // a second warning would come now
	};
	return { server, locks, warnings, warned, [Symbol.asyncDispose]: () => locks.close().then(() => server.close()) };
}

/** Ends the lock of the key "door", and of "gate" if there is one. */
async function lose(locks: Client, held: Lock | LockSet): Promise<void> {
	const tokens = "tokens" in held ? [...held.tokens].slice(1) : [[held.key, held.token] as const];
	for (const [key, token] of tokens) {
		void locks.release(key, token).catch(() => {});
	}
	assert.ok(held.signal.aborted);
}

async function using(acquiring: Promise<Lock | LockSet>, work: Work): Promise<void> {
	await using held = await acquiring;
	await work(held);
}

function oneTerm(locks: Client, work: Work): Promise<void> {
	const stop = new AbortController();
	return locks.lead("door", (lock) => work(lock).finally(() => stop.abort()), { signal: stop.signal });
}

const KEYS = ["bolt", "door", "gate"];
const forms: Record<string, (locks: Client, work: Work) => Promise<unknown>> = {
	lock: (locks, work) => locks.lock("door", work),
	lockAll: (locks, work) => locks.lockAll(KEYS, work),
	runIfFree: (locks, work) => locks.runIfFree("door", work),
	runOnce: (locks, work) => locks.runOnce("door", 60_000, work),
	lead: oneTerm,
	"`await using`": (locks, work) => using(locks.acquire("door"), work),
	"`await using` of a set": (locks, work) => using(locks.acquireAll(KEYS), work),
};

for (const [name, form] of Object.entries(forms)) {
	test(`${name} warns once of work that goes on`, async () => {
		await using world = await start();
		const work: Work = (held) => lose(world.locks, held).then(world.warned);
		await assert.rejects(form(world.locks, work), /lost|abort/);
		assert.equal(world.warnings.length, 1);
		assert.match(world.warnings.join(), /"door".*lock\.signal/);
	});

	test(`${name} does not warn of work that ends in time`, async () => {
		await using world = await start(IN_TIME);
		const work: Work = (held) => lose(world.locks, held);
		await assert.rejects(form(world.locks, work), /lost|abort/);
		await sleep(IN_TIME + SOON);
		assert.deepEqual(world.warnings, []);
	});
}

test("each cause of a loss gives the warning", async () => {
	for (const cause of ["maxHoldMs", "break", "expiry", "close"]) {
		await using world = await start();
		const work = async (lock: Lock) => {
			if (cause === "break") {
				world.server.breakLock("door");
				await assert.rejects(lock.keep(), LeaseLostError);
			} else if (cause === "expiry") {
				await lock.keep(50).catch(() => {});
			} else if (cause === "close") {
				await world.locks.close();
			}
			await world.warned();
		};
		const options = cause === "maxHoldMs" ? { maxHoldMs: 500 } : { renew: cause !== "expiry" };
		await assert.rejects(world.locks.lock("door", work, options), LeaseLostError);
		assert.equal(world.warnings.length, 1, cause);
	}
});

test("a leader's time begins when closing tells it, but not when its own signal stops it", async () => {
	await using world = await start();
	const stop = new AbortController();
	const stopped = async () => {
		stop.abort();
		await sleep(3 * SOON);
	};
	await assert.rejects(world.locks.lead("door", stopped, { signal: stop.signal }), { name: "AbortError" });
	assert.deepEqual(world.warnings, []);

	let wasHeld = false;
	await world.locks.lead("door", async (lock) => {
		void world.locks.close();
		await world.warned();
		wasHeld = lock.held;
	});
	assert.deepEqual([world.warnings.length, wasHeld], [1, true]);
});

test("work that blocks the event loop gets the warning when it ends", async () => {
	await using world = await start();
	const work = (lock: Lock) => {
		void lose(world.locks, lock);
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * SOON);
	};
	await assert.rejects(world.locks.lock("door", work), LeaseLostError);
	await world.warned();
	assert.equal(world.warnings.length, 1);
});

test("a plain handle, a released lock and a detached lock give no warning", async () => {
	await using world = await start(IN_TIME);
	const { locks } = world;
	await lose(locks, await locks.acquire("door"));
	await lose(locks, await locks.acquireAll(KEYS));
	const releases: Work = async (held) => {
		await lose(locks, held);
		await assert.rejects(held.release(), LeaseLostError);
		await sleep(IN_TIME + SOON);
	};
	await Promise.allSettled([locks.lock("door", releases), locks.lockAll(["hatch", "window"], releases)]);
	await locks.lead("door", async (lock) => {
		void locks.close();
		lock.detach();
		await sleep(IN_TIME + SOON);
	});
	assert.deepEqual(world.warnings, []);
});

test("a spy can replace the method of `await using`", async () => {
	await using world = await start();
	const lock = await world.locks.acquire("door");
	const spy = () => lock.release();
	lock[Symbol.asyncDispose] = spy;
	assert.equal(lock[Symbol.asyncDispose], spy);
	await spy();
});

test("the warning keeps no program alive", async () => {
	await using server = await startTestServer();
	const code = `
		import { connect } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
		import { Overrun } from ${JSON.stringify(new URL("../src/overrun.js", import.meta.url).href)};
		Overrun.stopWithinMs = 3_600_000;
		const locks = connect("${server.address}", ${JSON.stringify(patient)});
		void locks.lock("door", () => locks.close().then(() => new Promise(() => {})));`;
	await promisify(execFile)(process.execPath, ["--input-type=module", "-e", code], { timeout: 60_000 });
});
