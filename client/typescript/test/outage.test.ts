/** A lease that runs out while no server can be reached (SPEC.md 13.11, 13.12). */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { type Client, connect, LeaseLostError } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

type Work = (held: { signal: AbortSignal }) => Promise<void>;

const calls: Record<string, (locks: Client, work: Work) => Promise<unknown>> = {
	lock: (locks, work) => locks.lock("door", work),
	lockAll: (locks, work) => locks.lockAll(["a", "b"], work),
	runIfFree: (locks, work) => locks.runIfFree("door", work),
	runOnce: (locks, work) => locks.runOnce("job", 60_000, work),
	async release(locks, work) {
		const lock = await locks.acquire("door");
		await work(lock);
		await lock.release();
	},
};

test("every block and release report the lock as lost, and not the release as undelivered", async () => {
	const checks = Object.entries(calls).map(async ([name, call]) => {
		await using server = await startTestServer({ leaseMs: 500 });
		await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
		const outlastLease: Work = async ({ signal }) => {
			await Promise.all([signal.aborted || once(signal, "abort"), server.close()]);
		};
		await assert.rejects(call(locks, outlastLease), LeaseLostError, name);
	});
	await Promise.all(checks);
});
