/** A client acts first, and tells afterwards (SPEC.md 13.34). */
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, createReadStream, mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { type Client, connect, type Lock } from "../src/index.js";
import { SimilarWarnings } from "../src/machine/warning.js";
import { startTestServer } from "../src/testing.js";

const patient = { connectTimeoutMs: 30_000, retryForMs: 60_000 };
const source = (name: string) => JSON.stringify(new URL(`../src/${name}.js`, import.meta.url).href);
const run = (code: string) => promisify(execFile)(process.execPath, ["--input-type=module", "-e", code], { timeout: 60_000 });
const acquireMany = (locks: Client, count: number) =>
	Promise.all(Array.from({ length: count }, (_, i) => locks.acquire(`k${i}`)));

test("ten warnings with the same text are logged in ten seconds, and then their count", () => {
	const counts: string[] = [];
	const similar = new SimilarWarnings((message) => counts.push(message));
	const admitted = (text: string, now: number) =>
		Array.from({ length: 25 }, () => similar.admit(text, now)).filter(Boolean).length;
	assert.ok(similar.admit("rare", 0));
	assert.equal(similar.next(), Number.POSITIVE_INFINITY);
	assert.deepEqual([admitted("a", 1000), admitted("b", 2000), admitted("a", 10_999)], [10, 10, 0]);
	assert.deepEqual([counts, similar.next()], [[], 11_000]);
	assert.equal(admitted("a", 11_000), 10);
	assert.deepEqual(counts, ["40 similar warnings were left out: a"]);
	similar.expire(12_000);
	assert.deepEqual([counts.slice(1), similar.next()], [["15 similar warnings were left out: b"], 21_000]);
});

test("closing logs the count of the warnings that were left out", async () => {
	await using server = await startTestServer();
	const logged: string[] = [];
	const onEvent = () => {
		throw Object.create(null);
	};
	const locks = connect(server.address, {
		...patient,
		onEvent,
		log: (level, message) => level === "warn" && logged.push(message),
	});
	await acquireMany(locks, 15);
	assert.equal(logged.length, 10);
	await locks.close();
	assert.deepEqual(logged.slice(10), ["35 similar warnings were left out: onEvent failed"]);
});

test("a program that ends prints the count, also of warnings after the closing", async () => {
	await using server = await startTestServer();
	const code = `
		import { connect } from ${source("index")};
		const locks = connect("${server.address}", ${JSON.stringify(patient)});
		const held = await Promise.all(Array.from({ length: 15 }, (_, i) => locks.acquire("k" + i)));
		await locks.close();
		await Promise.allSettled(held.map((lock) => lock[Symbol.asyncDispose]()));`;
	const { stderr } = await run(code);
	assert.equal(stderr.match(/StileWarning: lock "k\d+" was lost/g)?.length, 10);
	assert.match(stderr, /StileWarning: 5 similar warnings were left out: a release failed\n$/);
});

test("the work of every lost lock is told before the hook or the log runs", async () => {
	await using server = await startTestServer();
	let held: Lock[] = [];
	const untold: number[] = [];
	const look = () => untold.push(held.filter(({ signal }) => !signal.aborted).length);
	const onEvent = ({ kind }: { kind: string }) => {
		if (kind === "loss") {
			look();
			throw new Error("the hook is broken");
		}
	};
	const log = async (level: string) => {
		if (level === "warn") {
			look();
			await Promise.reject(new Error("the log is broken"));
		}
	};
	const locks = connect(server.address, { ...patient, onEvent, log });
	held = await acquireMany(locks, 3);
	for (const lock of held) {
		lock.signal.addEventListener("abort", () => void lock.release());
	}
	await locks.close();
	await setImmediate(); // an unhandled rejection would fail the test
	assert.deepEqual(untold.slice(0, 6), [0, 0, 0, 0, 0, 0]);
});

test("a program that exits right after the closing prints the count", async () => {
	await using server = await startTestServer();
	const code = `
		import { connect } from ${source("index")};
		const locks = connect("${server.address}", { ...${JSON.stringify(patient)}, onEvent() { throw "broken"; } });
		for (let i = 0; i < 6; i++) await locks.lock("door", () => {});
		await locks.close();
		process.exit();`;
	const { stderr } = await run(code);
	assert.match(stderr, /StileWarning: 2 similar warnings were left out: onEvent failed\n$/);
});

const skip = process.platform !== "linux" && "it needs the pipes and the /proc of Linux";

test("a warning doesn't change the mode of stderr, which a child may share", { skip }, async () => {
	await using server = await startTestServer();
	const code = `
		import { spawnSync } from "node:child_process";
		import { readFileSync } from "node:fs";
		import { connect } from ${source("index")};
		const flags = () => /flags.*/.exec(readFileSync("/proc/self/fdinfo/2", "latin1"))[0];
		process.stderr; // Node makes the pipe non-blocking
		spawnSync("true", { stdio: "inherit" }); // and a child makes it block again
		const before = flags();
		process.once("warning", () => console.log(flags() === before ? "unchanged" : "changed"));
		const locks = connect("${server.address}", { ...${JSON.stringify(patient)}, onEvent() { throw "broken"; } });
		await locks.lock("door", () => {});
		await locks.close();`;
	const { stdout } = await run(code);
	assert.equal(stdout, "unchanged\n");
});

test("an ordinary full pipe on stderr stops neither the event loop nor the closing", { skip, timeout: 60_000 }, async (t) => {
	await using server = await startTestServer();
	const folder = mkdtempSync(join(tmpdir(), "stile-log-"));
	t.after(() => rmSync(folder, { recursive: true }));
	const path = join(folder, "stderr");
	execFileSync("mkfifo", [path]);
	const pipe = openSync(path, "r+");
	const code = `
		import { writeSync } from "node:fs";
		import { connect } from ${source("index")};
		process.stderr; // Node makes the pipe non-blocking
		try {
			for (;;) writeSync(2, "-".repeat(4096));
		} catch {}
		const locks = connect("${server.address}", { ...${JSON.stringify(patient)}, onEvent({ kind }) { throw kind; } });
		await locks.lock("door", (lock) => lock.keep());
		await locks.close();
		console.log("closed");`;
	const child = spawn(process.execPath, ["--input-type=module", "-e", code], { stdio: ["ignore", "pipe", pipe] });
	t.after(() => child.kill("SIGKILL"));
	const [said] = await once(child.stdout as Readable, "data");
	assert.equal(String(said), "closed\n");

	const reader = createReadStream(path, { fd: openSync(path, "r") });
	closeSync(pipe);
	const printed = await text(reader);
	assert.deepEqual(printed.match(/(?<=StileWarning: ).*/g), ["onEvent failed: wait", "onEvent failed: hold"]);
});

test("the log gets the error of a leader's work, also while it stops, but not the request to stop", async () => {
	await using server = await startTestServer();
	const logged: unknown[][] = [];
	await using locks = connect(server.address, { ...patient, log: (...line) => line[0] === "warn" && logged.push(line) });
	const error = new Error("disk full");
	for (const fails of [true, false]) {
		const stop = new AbortController();
		const work = ({ signal }: { signal: AbortSignal }) => {
			stop.abort("enough");
			throw fails ? error : signal.reason;
		};
		await assert.rejects(locks.lead("leader", work, { signal: stop.signal }), /enough/);
	}
	assert.deepEqual(logged, [["warn", `lead "leader": the term has ended: disk full\n${error.stack}`]]);
});

test("the reason for an address says that the function for the secret has thrown", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, secret: () => Promise.reject(new Error("fetch failed")) });
	await assert.rejects(locks.acquire("door"), /: the function for the secret: fetch failed/);
});
