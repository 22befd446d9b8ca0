/** The usual shutdowns of a program, with real processes (SPEC.md 13.31). */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as net from "node:net";
import { createInterface } from "node:readline";
import { describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { connect, LeaseLostError, NotGrantedError } from "../src/index.js";
import { startRealServer, startTestServer } from "../src/testing.js";
import { recipe } from "./recipe.js";

const skip = process.platform !== "linux" && "only a server on Linux offers the profile exit";
const PATIENT = { connectTimeoutMs: 30_000, retryForMs: 60_000 };

/** What each program begins with. Its `work` ignores the loss of the lock, and ends with the standard input. */
const PRELUDE = `
	import { subscribe } from "node:diagnostics_channel";
	import { once } from "node:events";
	import { setTimeout as sleep } from "node:timers/promises";
	import { connect } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
	const until = async (isDone) => { while (!isDone()) await sleep(5); };
	const sockets = [];
	subscribe("net.client.socket", ({ socket }) => sockets.push(socket));
	const options = JSON.parse(process.env.OPTIONS);
	let isProtected = options.freeAfterExitMs === undefined;
	const log = (_, message) => { isProtected ||= message.includes("the lifeline is open"); };
	const locks = connect(process.env.ADDRESSES, { ...options, log });
	await until(() => isProtected);
	const inputEnded = once(process.stdin.resume(), "end");
	let started = 0;
	const work = () => { started++; return inputEnded; };`;

/** Returns an address that neither accepts nor refuses a connection, because the queue of its listener is full. */
async function deafAddress(t: TestContext): Promise<string> {
	const code = `const server = require("node:net").createServer().listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
		require("node:worker_threads").parentPort.postMessage(server.address().port);
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
	});`;
	const listener = new Worker(code, { eval: true });
	const [port] = await once(listener, "message");
	const queued = [1, 2].map(() => net.connect(port, "127.0.0.1"));
	t.after(async () => {
		for (const socket of queued) {
			socket.destroy();
		}
		await listener.terminate();
	});
	await Promise.all(queued.map((socket) => once(socket, "connect")));
	return `127.0.0.1:${port}`;
}

async function start(t: TestContext, freeAfterExitMs: number | undefined, connectTimeoutMs = PATIENT.connectTimeoutMs) {
	const server = await startRealServer({ flags: ["--default-lease=10m"] });
	const other = connect(server.addresses, PATIENT);
	t.after(() => Promise.all([other.close(), server.close()]));
	const run = (code: string, ...moreAddresses: string[]) => {
		const addresses = [...server.addresses, ...moreAddresses].join();
		const env = { ADDRESSES: addresses, OPTIONS: JSON.stringify({ ...PATIENT, connectTimeoutMs, freeAfterExitMs }) };
		const child = spawn(process.execPath, ["--input-type=module", "-e", PRELUDE + code], {
			env,
			stdio: ["pipe", "pipe", "inherit"],
		});
		t.after(() => void child.kill("SIGKILL"));
		const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
		const says = async (line: string) => assert.equal((await lines.next()).value, line);
		const exited = once(child, "exit");
		const exits = async () => assert.deepEqual(await exited, [0, null]);
		return { child, says, exits };
	};
	const assertStayHeld = async (...keys: string[]) => {
		await sleep(200); // on a slow machine, the pause can only miss a fault
		for (const key of keys) {
			assert.ok(await server.isHeld(key), key);
		}
	};
	const assertPassOn = (...keys: string[]) => other.lockAll(keys, () => {}, { waitMs: 30_000 });
	return { other, run, assertStayHeld, assertPassOn };
}

describe("after SIGTERM and close", { concurrency: true, skip }, () => {
	for (const freeAfterExitMs of [undefined, 0]) {
		const mode = freeAfterExitMs === undefined ? "without freeAfterExitMs" : "with freeAfterExitMs";

		test(`${mode}, each kind of block keeps its key until it ends, and the process then exits by itself`, async (t) => {
			const { run, assertStayHeld, assertPassOn } = await start(t, freeAfterExitMs);
			const { child, says, exits } = run(`
				process.once("SIGTERM", () => locks.close().then(() => console.log("closed")));
				const byHand = async (key, end) => {
					const lock = await locks.acquire(key);
					await work();
					await lock[end]();
				};
				const blocks = [
					locks.lock("lock", work),
					locks.runIfFree("if-free", work),
					locks.lockAll(["one", "two"], work),
					locks.runOnce("once", 60_000, work),
					byHand("release", "release"),
					byHand("using", Symbol.asyncDispose),
					locks.lead("lead", work),
				];
				await until(() => started === blocks.length);
				console.log("working");
				console.log((await Promise.allSettled(blocks)).map(({ reason }) => reason?.name ?? "ok").join());
				await until(() => sockets.every((socket) => socket.destroyed));
				console.log("no connection is left");`);
			const keys = ["lock", "if-free", "one", "two", "once", "release", "using", "lead"];
			await says("working");
			child.kill("SIGTERM");
			await says("closed");
			await assertStayHeld(...keys);
			child.stdin.end();
			await says(`${"LeaseLostError,".repeat(6)}ok`);
			await says("no connection is left");
			await exits();
			await assertPassOn(...keys);
		});

		test(`${mode}, process.exit is no slower than a kill, and frees the key of work that stops at once`, async (t) => {
			const { run, assertStayHeld, assertPassOn } = await start(t, freeAfterExitMs);
			const { child, says, exits } = run(`
				process.once("SIGTERM", async () => {
					await locks.close();
					process.exit(0);
				});
				const stopping = ({ signal }) => { started++; return sleep(600_000, undefined, { signal }); };
				locks.lock("stops", stopping).catch(() => {});
				locks.lock("goes-on", work);
				await until(() => started === 2);
				console.log("working");`);
			await says("working");
			child.kill("SIGTERM");
			await exits();
			await assertPassOn("stops");
			await (freeAfterExitMs === undefined ? assertStayHeld : assertPassOn)("goes-on");
		});

		test(`${mode}, a dial that hangs does not keep the process alive`, { timeout: 60_000 }, async (t) => {
			const { run } = await start(t, freeAfterExitMs);
			const code = `globalThis.lock = await locks.acquire("door"); await locks.close();`;
			const { child, exits } = run(code, await deafAddress(t));
			child.stdin.end();
			await exits();
		});

		// With this timeout, each dial begins when the one before it ends.
		test(`${mode}, dials that hang do not keep a program alive that never closes its client`, {
			timeout: 60_000,
		}, async (t) => {
			const { run } = await start(t, freeAfterExitMs, 3000);
			const { child, exits } = run(`await locks.lock("door", () => {});`, await deafAddress(t), await deafAddress(t));
			child.stdin.end();
			await exits();
		});
	}

	test("the README's worker keeps its lock for work that outlasts the lease", async (t) => {
		await using server = await startRealServer({ flags: ["--default-lease=2s"] });
		await using rival = connect(server.addresses, PATIENT);
		const importer = `import { once } from "node:events";
			const importNextBatch = () => { console.log("working"); return once(process.stdin.resume(), "end"); };`;
		const code = recipe("client/typescript/README.md", "importNextBatch")
			.replace(/import .*importer.*/, importer)
			.replace("stile-lock", new URL("../src/index.js", import.meta.url).href);
		const env = { STILE_ADDRS: server.addresses.join(), STILE_RETRY_FOR: "60s" };
		const child = spawn(process.execPath, ["--input-type=module", "-e", code], { env, stdio: ["pipe", "pipe", "inherit"] });
		t.after(() => void child.kill("SIGKILL"));
		const exited = once(child, "exit");
		assert.equal(String(await Promise.race([once(child.stdout, "data"), exited])), "working\n");
		child.kill("SIGTERM");
		await assert.rejects(rival.acquire("import", { waitMs: 2500 }), NotGrantedError);
		child.stdin.end();
		assert.deepEqual(await exited, [0, null]);
		assert.equal(await server.isHeld("import"), false);
	});

	test("a release that began before the closing outlasts an outage, and the process waits for it", async (t) => {
		const { run, assertPassOn } = await start(t, undefined);
		const { child, says, exits } = run(`
			const lock = await locks.acquire("door");
			await inputEnded;
			let isDown = true;
			subscribe("net.client.socket", ({ socket }) => isDown && process.nextTick(() => socket.destroy(new Error("down"))));
			for (const socket of sockets) socket.destroy();
			const released = lock.release();
			await locks.close();
			isDown = false;
			await released;
			console.log("released");`);
		child.stdin.end();
		await says("released");
		await exits();
		await assertPassOn("door");
	});

	test("the hook, a listener and the work all close the client, and a failed detach leaves the release", async (t) => {
		const { run, assertPassOn } = await start(t, undefined);
		const { child, says, exits } = run(`
			const closings = [];
			const own = connect(process.env.ADDRESSES, { ...options, onEvent: ({ kind }) => kind === "wait" || close() });
			const close = () => void closings.push(own.close());
			const block = own.lock("door", async (lock) => {
				lock.signal.addEventListener("abort", close);
				await own.close();
				lock.detach();
			});
			await block.catch(({ name }) => console.log(name));
			await Promise.all(closings);
			console.log(closings.length > 1 ? "closed" : "nobody else has closed");`);
		child.stdin.end();
		await says("LeaseLostError");
		await says("closed");
		await exits();
		await assertPassOn("door");
	});

	test("a release is delivered before Node exits, even if it needs a new connection", async (t) => {
		const { run, assertPassOn } = await start(t, undefined);
		const { child, says, exits } = run(`
			const lock = await locks.acquire("door");
			await inputEnded;
			await locks.close();
			for (const socket of sockets) socket.destroy();
			await lock.release().catch(({ name }) => console.log(name));`);
		child.stdin.end();
		await says("LeaseLostError");
		await exits();
		await assertPassOn("door");
	});

	test("work that never ends does not keep the process alive, whose end frees all but a resumed lock", async (t) => {
		const { other, run, assertStayHeld, assertPassOn } = await start(t, 0);
		const { key, token } = (await other.acquire("passed")).detach();
		const { child, exits } = run(`
			globalThis.resumed = await locks.resume("${key}", "${token}");
			locks.lock("stuck", () => new Promise(() => started++));
			await until(() => started === 1);
			isProtected = false; // the untie of the resumed lock replaces the lifeline
			await locks.close();
			await until(() => isProtected);`);
		child.stdin.end();
		await exits();
		await assertPassOn("stuck");
		await assertStayHeld(key);
		await (await other.resume(key, token)).release();
	});

	test("a block reports its loss although no server confirms the release", async () => {
		await using server = await startTestServer();
		const locks = connect(server.address, { ...PATIENT, log: () => {} });
		const work = async () => {
			await locks.close();
			await server.close();
		};
		await assert.rejects(locks.lockAll(["one", "two"], work), LeaseLostError);
	});
});
