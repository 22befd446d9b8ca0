/** Work that would run only after its lock was released. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { type Client, type ConnectOptions, connect } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000 };

/** Returns options whose log keeps the warnings about results. */
function keeping(warnings: string[]): ConnectOptions {
	return { ...patient, log: (_, message) => message.includes("the work returned") && warnings.push(message) };
}

function* rows(): Generator<number> {
	yield assert.fail("it ran without the lock");
}

async function* pages(): AsyncGenerator<number> {
	yield* rows();
}

/** What TypeScript makes of an async generator for the target ES2017. */
const compiled = (): object => ({ next() {}, throw() {}, return() {}, [Symbol.asyncIterator]() {} });

/** The methods of an Observable of RxJS. */
const observable = { subscribe: () => assert.fail("it ran without the lock"), forEach() {}, pipe() {} };

function blocksOf(locks: Client): Record<string, (work: () => unknown) => Promise<unknown>> {
	return {
		lock: (work) => locks.lock("k", work),
		lockAll: (work) => locks.lockAll(["k", "l"], work),
		runIfFree: (work) => locks.runIfFree("k", work, { waitMs: 30_000 }),
		runOnce: (work) => locks.runOnce("k", 60_000, work),
		once: (work) => locks.once("k", 60_000, work),
		lead: (work) => locks.lead("k", work),
	};
}

test("every block refuses work that is or returns a generator, and leaves its key free", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	for (const [name, block] of Object.entries(blocksOf(locks))) {
		for (const work of [rows, pages, () => rows(), async () => pages(), pages.bind(null), compiled]) {
			await assert.rejects(block(work), /^TypeError: the work (is|returned) a generator/, name);
			await locks.lock("k", () => {}, { waitMs: 30_000 });
		}
	}
});

test("every block warns if its work returns an Observable", async () => {
	for (const name of ["lock", "lockAll", "runIfFree", "runOnce", "once", "lead"]) {
		await using server = await startTestServer();
		const warnings: string[] = [];
		await using locks = connect(server.address, keeping(warnings));
		let runs = 0;
		await blocksOf(locks)[name]?.(() => (++runs === 1 ? observable : void locks.close())); // only lead has a second run
		assert.match(warnings.join("\n"), /^lock "k": the work returned an Observable, .* lastValueFrom$/, name);
	}
});

test("a lazy result is returned as it is, with one warning for each kind", async () => {
	await using server = await startTestServer();
	const warnings: string[] = [];
	await using locks = connect(server.address, keeping(warnings));
	for (const value of [Readable.from(rows()), observable, new ReadableStream(), observable]) {
		assert.equal(await locks.lock("k", () => value), value);
	}
	assert.deepEqual(
		warnings.map((warning) => /returned (.*?),/.exec(warning)?.[1]),
		["a stream or another async iterable", "an Observable"],
	);
});

test("other iterables and proxies are ordinary results, and a thenable runs under the lock", async () => {
	await using server = await startTestServer();
	const warnings: string[] = [];
	await using locks = connect(server.address, keeping(warnings));
	const [subject, store] = [{ ...observable, next() {} }, { subscribe() {} }];
	const mock = new Proxy({}, { has: () => true, get: (_, name) => (name === "then" ? undefined : () => {}) });
	for (const value of [null, "text", [1], new Map([[1, 2]]).values(), { next: 1 }, rows, mock, subject, store]) {
		assert.equal(await locks.lock("k", () => value), value);
	}
	const wasHeld = await locks.lock<unknown>("k", (lock) => ({
		// biome-ignore lint/suspicious/noThenProperty: a query builder starts its query in `then`
		then: (resolve: (held: boolean) => void) => resolve(lock.held),
	}));
	assert.equal(wasHeld, true);
	assert.deepEqual(warnings, []);
});
