/** Work that would run only after its lock was released. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000 };

function* rows(): Generator<number> {
	yield assert.fail("it ran without the lock");
}

async function* pages(): AsyncGenerator<number> {
	yield* rows();
}

/** What TypeScript makes of an async generator for the target ES2017. */
const compiled = (): object => ({ next() {}, throw() {}, return() {}, [Symbol.asyncIterator]() {} });

test("every block refuses work that is or returns a generator, and leaves its key free", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const blocks: Record<string, (work: () => unknown) => Promise<unknown>> = {
		lock: (work) => locks.lock("k", work),
		lockAll: (work) => locks.lockAll(["k", "l"], work),
		runIfFree: (work) => locks.runIfFree("k", work, { waitMs: 30_000 }),
		runOnce: (work) => locks.runOnce("k", 60_000, work),
		once: (work) => locks.once("k", 60_000, work),
		lead: (work) => locks.lead("k", work),
	};
	for (const [name, block] of Object.entries(blocks)) {
		for (const work of [rows, pages, () => rows(), async () => pages(), pages.bind(null), compiled]) {
			await assert.rejects(block(work), /^TypeError: the work (is|returned) a generator/, name);
			await locks.lock("k", () => {}, { waitMs: 30_000 });
		}
	}
});

test("other iterables and proxies are ordinary results, and a thenable runs under the lock", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const mock = new Proxy({}, { has: () => true, get: (_, name) => (name === "then" ? undefined : () => {}) });
	for (const value of [null, "text", [1], new Map([[1, 2]]).values(), { next: 1 }, rows, mock]) {
		assert.equal(await locks.lock("k", () => value), value);
	}
	const wasHeld = await locks.lock<unknown>("k", (lock) => ({
		// biome-ignore lint/suspicious/noThenProperty: a query builder starts its query in `then`
		then: (resolve: (held: boolean) => void) => resolve(lock.held),
	}));
	assert.equal(wasHeld, true);
});
