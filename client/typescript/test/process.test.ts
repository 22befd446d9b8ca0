/** What a client does to the process that it lives in. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { connect, NotGrantedError } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

/** Runs a program with a client, and returns what it wrote. It must end by itself. */
async function run(address: string, program: string, ...flags: string[]) {
	const code = `
		import { connect } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
		import { setTimeout as sleep } from "node:timers/promises";
		const locks = connect("${address}", { retryForMs: 60_000 });
		${program}`;
	return await promisify(execFile)(process.execPath, [...flags, "--input-type=module", "-e", code], { timeout: 60_000 });
}

test("a client, a held lock and its renewal do not keep the process alive", async () => {
	await using server = await startTestServer();
	await run(server.address, "");
	const { stdout } = await run(server.address, `const lock = await locks.acquire("door"); console.log(lock.held);`);
	assert.equal(stdout, "true\n");
	// The lock of a program that ended is free when its lease is over.
	await using locks = connect(server.address);
	await assert.rejects(locks.acquire("door", { waitMs: 300 }), NotGrantedError);
});

test("a call that waits keeps the process alive, and so does a release", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address);
	const lock = await locks.acquire("door");
	const waits = run(server.address, `const lock = await locks.acquire("door"); console.log("got it"); void lock.release();`);
	await sleep(1500);
	await lock.release();
	assert.equal((await waits).stdout, "got it\n");
	await locks.lock("door", () => {}, { waitMs: 10_000 });
});

test("a release that is not awaited leaves before an exit in the next tick", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address);
	for (const end of ["lock.release(); process.nextTick(process.exit)", "locks.close(); lock.release(); process.exit()"]) {
		await run(server.address, `const lock = await locks.acquire("door", { leaseMs: 600_000 }); setTimeout(() => { ${end} });`);
		await locks.lock("door", () => {}, { waitMs: 10_000 });
	}
});

test("close returns although the event loop stalls while the connections shut down", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`await locks.lock("door", () => {});
		await new Promise((resolve) => setImmediate(resolve));
		const closed = locks.close();
		for (let i = 0; i < 5; i++) await new Promise((resolve) => process.nextTick(resolve));
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
		await closed;
		console.log("closed");`,
	);
	assert.equal(stdout, "closed\n");
});

test("the error of a release that nobody waits for ends no process", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`const lock = await locks.acquire("door", { leaseMs: 300, renew: false });
		await sleep(500);
		void lock.release();
		await sleep(200);
		console.log("alive");`,
	);
	assert.equal(stdout, "alive\n");
});

test("a lock that is forgotten is not renewed, and the process hears of it", async () => {
	await using server = await startTestServer({ leaseMs: 3000 });
	const { stdout, stderr } = await run(
		server.address,
		`await locks.acquire("door");
		await sleep(0);
		gc();
		console.log((await locks.acquire("door")).held);`,
		"--expose-gc",
	);
	assert.equal(stdout, "true\n");
	assert.match(stderr, /StileWarning: lock "door" was never released/);
});

test("work that has only the signal keeps its lock", async () => {
	await using server = await startTestServer({ leaseMs: 3000 });
	const { stdout } = await run(
		server.address,
		`const signalOf = ({ signal }) => signal;
		const signals = [await locks.acquire("door").then(signalOf), await locks.acquireAll(["a", "b"]).then(signalOf)];
		await locks.acquireAll(["forgotten", "too"]).then(() => {});
		await sleep(0);
		gc();
		await locks.acquire("forgotten");
		console.log(signals.map(({ aborted }) => aborted).join());`,
		"--expose-gc",
	);
	assert.equal(stdout, "false,false\n");
});

test("servers that answered while the event loop was blocked are not taken for dead", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`const lock = await locks.acquire("door");
		const waits = locks.acquire("door");
		await sleep(1010);
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000);
		await sleep(50);
		await lock.release();
		console.log((await waits).held);`,
	);
	assert.equal(stdout, "true\n");
});

test("a lease is renewed while nothing else happens in the process", async () => {
	await using server = await startTestServer({ leaseMs: 4000 });
	const { stdout } = await run(
		server.address,
		`const lock = await locks.acquire("door");
		await sleep(6000);
		console.log(lock.held);`,
	);
	assert.equal(stdout, "true\n");
});

test("work that throws releases its lock before the process dies", async () => {
	await using server = await startTestServer();
	await assert.rejects(run(server.address, `await locks.lock("door", () => { throw new Error("boom"); });`), { code: 1 });
	await using locks = connect(server.address);
	await locks.acquire("door", { waitMs: 15_000 });
});

test("a leader whose work never ends is not collected, and keeps the process alive", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`void locks.lead("leader", (lock) => {
			const weak = new WeakRef(lock);
			setTimeout(() => { gc(); console.log(weak.deref()?.held); process.exit(); }, 100).unref();
			return new Promise(() => {});
		});`,
		"--expose-gc",
	);
	assert.equal(stdout, "true\n");
});

test("the lock of a block whose work never ends is not collected", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`const weak = [];
		for (const method of ["lock", "runIfFree"]) {
			await new Promise((resolve) => {
				void locks[method](method, (lock) => {
					weak.push(new WeakRef(lock));
					resolve();
					return new Promise(() => {});
				});
			});
		}
		await sleep(0);
		gc();
		console.log(weak.map((lock) => lock.deref()?.held).join());
		process.exit();`,
		"--expose-gc",
	);
	assert.equal(stdout, "true,true\n");
});

test("10,000 cancelled acquires leave no memory behind", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`async function heapAfter(batches) {
			for (let i = 0; i < batches; i++) {
				const lock = await locks.acquire("door");
				const callers = Array.from({ length: 100 }, () => new AbortController());
				const calls = callers.map(({ signal }) => locks.acquire("door", { signal }));
				callers.forEach((caller) => caller.abort("enough"));
				await Promise.allSettled([...calls, lock.release()]);
			}
			await locks.lock("door", () => {});
			gc();
			return process.memoryUsage().heapUsed;
		}
		const before = await heapAfter(20);
		console.log((await heapAfter(100)) - before);`,
		"--expose-gc",
	);
	assert.ok(Number.parseInt(stdout, 10) < 1_000_000, `the heap grew by ${stdout} bytes`);
});

test("a process that exits at once after a detach has released its claim", async () => {
	await using server = await startTestServer({ leaseMs: 600_000 });
	await using locks = connect(server.address, { retryForMs: 60_000 });
	const { key, token } = (await locks.acquire("door")).detach();
	await run(server.address, `(await locks.resume("${key}", "${token}")).detach(); process.exit();`);
	assert.ok((await locks.resume(key, token)).held);
});

test("the default log shows where the work of lead or the hook has thrown, and why", async () => {
	await using server = await startTestServer();
	const { stderr } = await run(
		server.address,
		`function openSocket() { return new RangeError("no port"); }
		function runTasks() {
			const cause = new AggregateError([openSocket(), { status: 503 }]);
			const error = Object.assign(new Error("fetch failed", { cause }), { password: "sesame" });
			cause.cause = error;
			throw error;
		}
		function countEvent() { throw new TypeError(); }
		const other = connect("${server.address}", { retryForMs: 60_000, onEvent: countEvent });
		await other.lead("leader", () => { void other.close(); runTasks(); });`,
	);
	assert.match(stderr, /StileWarning: lead "leader": the term has ended: fetch failed\nError: fetch failed\n +at runTasks /);
	assert.match(stderr, /\nCaused by: AggregateError.*\nCaused by: RangeError: no port\n +at openSocket /s);
	assert.match(stderr, /\nCaused by: \{ status: 503 \}\n/);
	assert.match(stderr, /StileWarning: onEvent failed: TypeError\nTypeError.*\n +at countEvent /);
	assert.equal(stderr.match(/\bError: fetch failed/g)?.length, 1);
	assert.doesNotMatch(stderr, /sesame/);
});

test("a client works without the globals that Jest's jsdom removes or replaces", async () => {
	await using server = await startTestServer();
	const { stdout } = await run(
		server.address,
		`delete globalThis.TextEncoder;
		delete globalThis.setImmediate;
		globalThis.URL = class {};
		const other = connect("${server.address}", { retryForMs: 60_000 });
		await other.lock("door", () => console.log("locked"));
		await other.close();`,
	);
	assert.equal(stdout, "locked\n");
});
