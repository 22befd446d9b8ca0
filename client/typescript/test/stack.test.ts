/** A caller's stack overflow fails that call alone: SPEC.md 13.34. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, type Lock } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

const LONG = { leaseMs: 600_000 };
const DEPTHS = 800; // their frames take more than the 48 kB that a call may ask for

const isOverflow = (error: unknown): boolean => error instanceof RangeError && /call stack/.test(error.message);

/** Makes a call on a full stack, and again with one frame less, many times. Returns how many of the calls have succeeded. */
async function atEachDepth(call: (depth: number) => unknown): Promise<number> {
	const results: unknown[] = [];
	const errors: unknown[] = [];
	let depth = 0;
	const descend = () => {
		try {
			descend();
		} catch {}
		if (depth < DEPTHS) {
			try {
				results[results.length] = call(depth++);
			} catch (error) {
				errors[errors.length] = error;
			}
		}
	};
	descend();
	const outcomes = await Promise.allSettled(results);
	const rejections = outcomes.flatMap((outcome) => (outcome.status === "rejected" ? [outcome.reason] : []));
	assert.deepEqual(
		[...errors, ...rejections].filter((error) => !isOverflow(error)),
		[],
	);
	return outcomes.length - rejections.length;
}

test("an overflow of the caller's stack fails only its call, and leaves no lock", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
	// Node prints an error for each rejection whose handling it can't compile.
	await Promise.reject(new Error("compiled")).catch(() => {});
	const other = await locks.acquire("other", LONG);
	const keys = Array.from({ length: DEPTHS }, (_, depth) => String(depth));
	const calls: Record<string, (key: string) => unknown> = {
		lock: (key) => locks.lock(key, () => {}, LONG),
		lockAll: (key) => locks.lockAll([key, `${key}b`], () => {}, LONG),
		holder: (key) => locks.holder(key),
	};
	for (const [name, call] of Object.entries(calls)) {
		await call("compiled");
		assert.ok((await atEachDepth((depth) => call(keys[depth] as string))) > 0, name);
		assert.ok(other.held, name);
	}
	const callsOnALock: Record<string, (lock: Lock) => unknown> = {
		keep: (lock) => lock.keep(),
		release: (lock) => lock.release(),
		dispose: (lock) => lock[Symbol.asyncDispose](),
		detach: (lock) => lock.detach(),
		releaseByToken: (lock) => locks.release(lock.key, lock.token),
	};
	for (const [name, call] of Object.entries(callsOnALock)) {
		await call(await locks.acquire(name));
		// A key that is still held would keep its acquire waiting.
		const held = await Promise.all(keys.map((key) => locks.acquire(key, { ...LONG, waitMs: 30_000 })));
		assert.ok((await atEachDepth((depth) => call(held[depth] as Lock))) > 0, name);
		assert.ok(other.held, name);
		await Promise.allSettled(held.map((lock) => (name === "detach" ? locks.release(lock.key, lock.token) : lock.release())));
	}
	const detached = await Promise.all(keys.map(async (key) => (await locks.acquire(key, { ...LONG, waitMs: 30_000 })).detach()));
	await assert.rejects(locks.resume("compiled", 1n));
	assert.ok((await atEachDepth((depth) => locks.resume(keys[depth] as string, detached[depth]?.token as string))) > 0);
	assert.ok(other.held);
});

test("a call that is not awaited takes effect before the next call", async () => {
	await using server = await startTestServer();
	const locks = connect(server.address, { connectTimeoutMs: 30_000 });
	const lock = await locks.acquire("door");
	const order: string[] = [];
	const blocks = [
		locks.lock("door", () => order.push("first")),
		locks.lockAll(["door", "gate"], () => order.push("second")),
		locks.lockAll(["door"], () => order.push("third")),
		locks.lock("door", () => order.push("fourth")),
	];
	await Promise.all([lock.release(), ...blocks]);
	assert.deepEqual(order, ["first", "second", "third", "fourth"]);

	const signal = AbortSignal.timeout(20_000);
	const passed = await locks.acquire("passed");
	const kept = passed.keep(LONG.leaseMs);
	passed.detach();
	await assert.rejects(kept, /detached/);
	while (Number((await locks.holder("passed", { signal }))?.expiresInMs) < 60_000) {} // the keep is on its way

	const resumed = await locks.resume("passed", passed.token);
	const disposed = resumed[Symbol.asyncDispose]();
	assert.equal(resumed.held, false);
	await Promise.all([disposed, locks.lock("passed", () => {}, { waitMs: 30_000 })]);

	await locks.lock("block", (lock) => void lock[Symbol.asyncDispose]());
	const twice = await locks.acquire("twice");
	await Promise.all([twice[Symbol.asyncDispose](), twice.release()]);

	const [last, open] = await Promise.all([locks.acquire("door"), locks.acquire("open")]);
	const released = last.release();
	assert.equal(last.held, false);
	const closed = locks.close();
	assert.deepEqual([last.signal.aborted, open.signal.aborted], [false, true]);
	await Promise.all([closed, released]);
	await assert.rejects(open.release(), /closed/);
});

test("a lock is neither renewed nor lost if its caller blocks just after it has ended the hold", async () => {
	await using server = await startTestServer();
	const warnings: string[] = [];
	const log = (level: string, message: string) => level === "warn" && warnings.push(message);
	await using locks = connect(server.address, { connectTimeoutMs: 30_000, log });
	const lock = await locks.acquire("door", { leaseMs: 3000 });
	const short = await locks.acquire("short", { leaseMs: 1000 });
	const limited = { maxHoldMs: 1000 };
	const [detached, disposed, set] = await Promise.all([
		locks.acquire("detached", limited),
		locks.acquire("disposed", limited),
		locks.acquireAll(["a", "b"], limited),
	]);
	const work = (own: Lock): string => {
		lock.detach();
		short.detach();
		detached.detach();
		void disposed[Symbol.asyncDispose]();
		void set.release();
		void own.release();
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
		return "result";
	};
	assert.equal(await locks.lock("block", work, limited), "result");
	await set.release();
	await locks.holder("door");
	assert.ok(((await locks.holder("door"))?.expiresInMs ?? 0) < 2000);
	for (const ended of [short, detached, disposed, set]) {
		assert.deepEqual([ended.held, ended.signal.aborted], [false, false]);
	}
	assert.deepEqual(warnings, []);
});

test("a job that disposes of its own lock without waiting is not recorded", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { connectTimeoutMs: 30_000, log: () => {} });
	await locks.runOnce("job", 60_000, (lock) => void lock[Symbol.asyncDispose]());
	assert.equal(await locks.holder("job"), null);
});
