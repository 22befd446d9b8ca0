/** Work that would run only after its lock was released. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { Readable } from "node:stream";
import { test } from "node:test";
import { promisify } from "node:util";
import { type Client, type ConnectOptions, connect, type Lock } from "../src/index.js";
import { checkResult, hasReturnedAtOnce } from "../src/lazy.js";
import { startTestServer } from "../src/testing.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000 };

/** Returns options whose log keeps the warnings that contain `text`. */
function keeping(warnings: string[], text = "the work returned"): ConnectOptions {
	return { ...patient, log: (_, message) => message.includes(text) && warnings.push(message) };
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

function blocksOf(locks: Client, key = "k"): Record<string, (work: () => unknown) => Promise<unknown>> {
	return {
		lock: (work) => locks.lock(key, work),
		lockAll: (work) => locks.lockAll([key, "l"], work),
		runIfFree: (work) => locks.runIfFree(key, work, { waitMs: 30_000 }),
		runOnce: (work) => locks.runOnce(key, 60_000, work),
		lead: (work) => locks.lead(key, work),
	};
}

/** Returns work that returns `result` once. Only lead runs it again, and is then stopped. */
function returning(result: unknown, locks: Client): () => unknown {
	let runs = 0;
	return () => (++runs === 1 ? result : void locks.close());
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

test("every block warns if its work returns an Observable, or an array of promises", async () => {
	for (const name of ["lock", "lockAll", "runIfFree", "runOnce", "lead"]) {
		await using server = await startTestServer();
		const warnings: string[] = [];
		await using locks = connect(server.address, keeping(warnings));
		await using other = connect(server.address, keeping(warnings));
		await blocksOf(locks, "k")[name]?.(returning(observable, locks));
		await blocksOf(other, "j")[name]?.(returning([Promise.resolve()], other));
		assert.equal(warnings.length, 2, name);
		assert.match(warnings[0] ?? "", /^lock "k": the work returned an Observable, .* lastValueFrom$/, name);
		assert.match(warnings[1] ?? "", /^lock "j": the work returned an array of promises, .* Promise.all of the array$/, name);
	}
});

test("promises are found after the gaps of a conditional map, and the search runs none of the user's code", () => {
	const promise = Promise.resolve();
	for (const array of [[null, promise], [undefined, false, 0, "", promise], Object.assign(new Array(9), { 8: promise })]) {
		assert.match(checkResult(array) ?? "", /an array of promises/);
	}
	const fail = (): never => assert.fail("the user's code ran");
	const { proxy: revoked, revoke } = Proxy.revocable([], {});
	revoke();
	const withGetter = Object.defineProperty([], 0, { get: fail });
	const trapped = new Proxy([promise], { get: fail, has: fail, getOwnPropertyDescriptor: fail, getPrototypeOf: fail });
	const longest = new Array(2 ** 32 - 1);
	for (const array of [[], [null], [{ id: 1 }], withGetter, trapped, [trapped], revoked, [revoked], longest]) {
		assert.equal(checkResult(array), undefined);
	}
});

test("a job that returns pending promises fails without a record, and settled promises are values", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const [pending, fulfilled, rejected] = [new Promise(() => {}), Promise.resolve("<pending>"), Promise.reject(new Error("x"))];
	rejected.catch(() => {});
	class Subclass extends Promise<void> {}
	const sparse = Object.assign([], { 4000000000: pending });
	for (const list of [
		[pending],
		[...new Array(20).fill(fulfilled), 1, pending],
		new Set([pending]),
		sparse,
		[new Subclass(() => {})],
	]) {
		const job = locks.runOnce("job", 60_000, () => list);
		await assert.rejects(job, /^TypeError: once "job": .* still pending, .* Return Promise.all of the list$/);
	}
	const hostile = Promise.resolve(Object.defineProperty({}, Symbol.toStringTag, { get: () => assert.fail("a getter") }));
	for (const [index, list] of [[fulfilled, rejected, hostile], new Set([fulfilled]), [], [{ pending }]].entries()) {
		assert.deepEqual(await locks.runOnce(index ? `job${index}` : "job", 60_000, () => list), { outcome: "ran" });
	}
});

test("the look at a job's promises neither adds nor hides an unhandled rejection", async () => {
	await using server = await startTestServer();
	const code = `
		import { connect } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
		process.on("unhandledRejection", (reason) => console.log("unhandled:", reason));
		const locks = connect("${server.address}", { connectTimeoutMs: 30_000, retryForMs: 60_000 });
		const rejects = [];
		const [handled, unhandled] = [1, 2].map(() => new Promise((_, reject) => rejects.push(reject)));
		handled.catch(() => {});
		await locks.runOnce("job", 60_000, () => [Promise.reject("early"), handled, unhandled]).catch(({ name }) => console.log(name));
		rejects[0]("handled");
		rejects[1]("late");
		await locks.close();`;
	const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", code], { timeout: 60_000 });
	assert.deepEqual(stdout.trim().split("\n").sort(), ["TypeError", "unhandled: early", "unhandled: late"]);
});

test("each call of lead warns once if its work returns at once", async () => {
	await using server = await startTestServer();
	const warnings: string[] = [];
	await using locks = connect(server.address, keeping(warnings, "at once"));
	const leadThreeTerms = async (): Promise<void> => {
		const stop = new AbortController();
		let terms = 0;
		const work = () => ++terms === 3 && stop.abort("enough");
		await assert.rejects(locks.lead("k", work, { signal: stop.signal }), /enough/);
	};
	await Promise.all([leadThreeTerms(), leadThreeTerms()]);
	const warning =
		'lead "k": the work has returned at once, which ends the term, so anything that it has started runs without the lock. ' +
		"Let the work wait until its signal aborts";
	assert.deepEqual(warnings, [warning, warning]);
});

test("lead doesn't warn of work that has lasted, failed, lost its lock or was told to stop", async () => {
	const { signal } = new AbortController();
	assert.deepEqual([hasReturnedAtOnce(999, signal), hasReturnedAtOnce(1000, signal)], [true, false]);

	await using server = await startTestServer();
	const warnings: string[] = [];
	const firstTerms: Record<string, (lock: Lock, locks: Client, stop: AbortController) => unknown> = {
		failed: () => Promise.reject(new Error("disk full")),
		lost: (lock) => server.breakLock(lock.key) && lock.keep().catch(() => {}),
		lostUnnoticed: (lock) => server.breakLock(lock.key),
		stopped: (_lock, _locks, stop) => stop.abort("enough"),
		stoppedSoon: (_lock, _locks, stop) => setImmediate(() => stop.abort("enough")),
		closed: (_lock, locks) => void locks.close(),
	};
	const candidates = Object.entries(firstTerms).map(async ([key, firstTerm]) => {
		await using locks = connect(server.address, keeping(warnings, "at once"));
		const stop = new AbortController();
		let terms = 0;
		const work = (lock: Lock) => (++terms === 1 ? firstTerm(lock, locks, stop) : stop.abort("enough"));
		await locks.lead(key, work, { signal: stop.signal }).catch((error) => assert.equal(error, "enough"));
	});
	await Promise.all(candidates);
	assert.deepEqual(warnings, []);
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
