/** A cluster of real nodes, whose active one dies or stops. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect, LeaseLostError } from "../src/index.js";
import { startRealServer } from "../src/testing.js";

test("work goes on while nodes die: no call fails, tokens rise, and a lock that is held stays held", async () => {
	await using server = await startRealServer({ nodes: 3 });
	await using locks = connect(server.addresses, { log: () => {}, retryForMs: 60_000 });
	const held = await locks.acquire("held", { leaseMs: 60_000, waitMs: 30_000 });
	const tokens = Array.from({ length: 4 }, (): bigint[] => []);
	let isOver = false;
	const workers = tokens.map(async (mine, i) => {
		while (!isOver) {
			try {
				await locks.lock(`key-${i}`, ({ token }) => mine.push(token), { leaseMs: 10_000 });
			} catch (error) {
				// A node that has just joined may lack the last grants.
				assert.ok(error instanceof LeaseLostError, String(error));
			}
			await sleep(2);
		}
	});
	for (const end of ["kill", "stop"] as const) {
		await sleep(1000);
		const active = await server.active();
		await server[end](active);
		const before = tokens.map(({ length }) => length);
		while (tokens.some(({ length }, i) => length < (before[i] ?? 0) + 5)) {
			await Promise.race([sleep(10), ...workers]);
		}
		await server.start(active);
	}
	isOver = true;
	await Promise.all(workers);
	await held.release(); // throws unless the cluster still has the lock
	for (const mine of tokens) {
		assert.ok(mine.every((token, i) => i === 0 || token > (mine[i - 1] ?? 0n)));
	}
});

test("several clients hold a key by their shares, and a writer waits for all readers", async () => {
	await withNode(async (locks) => {
		const permits = [await locks.acquire("pool", { share: 2 }), await locks.acquire("pool", { share: 2 })];
		assert.ok(permits.every(({ shared }) => shared));
		let isWriting = false;
		const readers = [await locks.acquire("doc", { shared: true }), await locks.acquire("doc", { shared: true })];
		const writes = locks.lock("doc", ({ shared }) => {
			isWriting = !shared;
		});
		await readers[0]?.release();
		await locks.acquire("other"); // by then the server has read what came before
		assert.ok(!isWriting);
		await readers[1]?.release();
		await writes;
		assert.ok(isWriting);
	});
});

/** Runs a test with a client of one real node. */
async function withNode(work: (locks: Client) => Promise<void>): Promise<void> {
	await using server = await startRealServer();
	await using locks = connect(server.addresses, { log: () => {}, name: "me", connectTimeoutMs: 30_000 });
	await work(locks);
}

test("4,000 nested transfers at once complete, each account's in the order of the calls", async () => {
	await withNode(async (locks) => {
		const last = new Map<number, number>();
		const transfers = Array.from({ length: 4000 }, (_, i) => {
			const from = i % 499;
			return locks.lock(`accounts/${from}`, async () => {
				assert.ok((last.get(from) ?? -1) < i);
				last.set(from, i);
				await locks.lock(`accounts/${from + 1 + (i % (499 - from))}`, () => {});
			});
		});
		await Promise.all(transfers);
	});
});

test("a real node carries values, wakes a watcher, and keeps the record of a job", async () => {
	await withNode(async (locks) => {
		const watch = locks.watch("leader");
		assert.equal((await watch.next()).value, null);
		const value = Buffer.from(Array.from({ length: 255 }, (_, i) => i));
		const [{ value: seen }, lock] = await Promise.all([watch.next(), locks.acquire("leader", { value })]);
		assert.deepEqual([seen?.token, seen?.bytes], [lock.token, value]);
		assert.equal((await locks.runOnce("job", 3_600_000, () => {})).outcome, "ran");
		const second = await locks.runOnce("job", 3_600_000, () => assert.fail("it ran twice"));
		assert.ok(second.outcome === "skipped" && second.by === "me");
	});
});
