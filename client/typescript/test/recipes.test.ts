/** The README's recipes on bad days, each in a process of its own. fence.test.ts has the recipe for fencing. */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import type { Readable } from "node:stream";
import { before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { connect } from "stile-lock";
import { startRealServer } from "stile-lock/testing";
import { recipe } from "./recipe.js";

/** The stand-in for all work. It lasts until its input ends or its signal is aborted, and fails if the input has any text. */
const WORK = `
	import { addAbortSignal } from "node:stream";
	import { text } from "node:stream/consumers";
	import { setTimeout as sleep } from "node:timers/promises";
	let input: Promise<string> | undefined;
	async function standIn(...args: unknown[]): Promise<void> {
		console.log("working");
		const signal = args.find((arg) => arg instanceof AbortSignal);
		input ??= text(signal ? addAbortSignal(signal, process.stdin) : process.stdin);
		const failure = await input;
		if (failure) throw new Error(failure);
		await sleep(10);
	}
	const [crawl, ship, makeReport, makeBackup, importNextBatch] = [standIn, standIn, standIn, standIn, standIn];`;

/** What the README leaves out of a fragment. */
const FRAGMENT = `
	import { connectFromEnv } from "stile-lock";
	const locks = connectFromEnv();
	const [url, order, signal] = ["url", "order", undefined];`;

const RECIPES = [
	{ name: "lock", keys: ["api"], code: FRAGMENT + recipe("client/typescript/README.md", "crawl(url") },
	{ name: "using", keys: ["orders/42"], code: FRAGMENT + recipe("client/typescript/README.md", "await using lock") },
	{ name: "once", keys: ["report", "backup"], code: FRAGMENT + recipe("client/typescript/README.md", "locks.runOnce(") },
	{ name: "shutdown", keys: ["import"], code: recipe("client/typescript/README.md", "importNextBatch") },
];

// Inside the package, a program can import the package by its name.
const folder = fileURLToPath(new URL("../recipes/", import.meta.url));

/** Checks the types, and translates `await using`, as most users' targets do. The other tests run the native statement. */
function compile(): void {
	mkdirSync(folder, { recursive: true });
	for (const { name, code } of RECIPES) {
		writeFileSync(`${folder}${name}.ts`, WORK + code.replace(/^import .*importer.*/m, ""));
	}
	// This block names hosts that don't exist here, so it is only compiled.
	const options = recipe("client/typescript/README.md", "lock1,lock2,lock3");
	writeFileSync(`${folder}options.ts`, `import { connectFromEnv } from "stile-lock"; ${options}`);
	// The worker of "Shutting down" is JavaScript, so its parameters have no types.
	const compilerOptions = { module: "nodenext", target: "es2022", types: ["node"], noImplicitAny: false, skipLibCheck: true };
	writeFileSync(`${folder}tsconfig.json`, JSON.stringify({ compilerOptions, include: ["*.ts"] }));
	const tsc = fileURLToPath(new URL("../../node_modules/typescript/lib/tsc.js", import.meta.url));
	const { status, stdout } = spawnSync(process.execPath, [tsc, "-p", folder], { encoding: "utf8" });
	assert.equal(status, 0, stdout);
}

describe("on a bad day", { concurrency: true }, () => {
	before(compile);

	for (const { name, keys } of RECIPES) {
		test(`the recipe "${name}" reports failures, works only under its lock, and frees its key`, async () => {
			await using server = await startRealServer({ flags: ["--default-lease=5s"] });
			await using rival = connect(server.addresses, { connectTimeoutMs: 30_000, retryForMs: 60_000 });
			const [key = ""] = keys;
			const start = (retryFor = "60s") => {
				const env = { STILE_ADDRS: server.addresses.join(), STILE_RETRY_FOR: retryFor };
				return promisify(execFile)(process.execPath, [`${folder}${name}.js`], { env, timeout: 60_000 });
			};
			const working = (run: ReturnType<typeof start>) => Promise.race([once(run.child.stdout as Readable, "data"), run]);

			const failing = start();
			failing.child.stdin?.end("the work failed");
			await assert.rejects(failing, { code: 1, stdout: "working\n", stderr: /Error: the work failed/ });
			assert.equal(await server.isHeld(key), false);

			const losing = start();
			await working(losing);
			await server.breakLock(key);
			// The worker stops between two batches. All other work must be stopped by the lock's signal.
			if (name === "shutdown") {
				losing.child.stdin?.end();
			}
			await assert.rejects(losing, { code: 1, stderr: /LeaseLostError/ });

			const busy = await rival.acquireAll(keys, { leaseMs: 600_000 });
			const waiting = start();
			const output = waiting.catch((error: { stdout: string }) => error);
			const isRunning = () => waiting.child.exitCode === null && !waiting.child.killed;
			while (isRunning() && !(await rival.holder(key))?.waiting) {
				await sleep(20);
			}
			waiting.child.kill("SIGKILL");
			assert.equal((await output).stdout, "");
			await busy.release();

			await server.close();
			await assert.rejects(start("100ms"), { code: 1, stdout: "", stderr: /NoConnectionError|unserved: true/ });
		});
	}

	for (const signal of ["SIGTERM", "SIGINT"] as const) {
		test(`at ${signal}, the recipe "shutdown" ends its wait or its batch, and then frees its key`, async (t) => {
			await using server = await startRealServer({ flags: ["--default-lease=10m"] });
			await using rival = connect(server.addresses, { connectTimeoutMs: 30_000, retryForMs: 60_000 });
			const start = () => {
				const env = { STILE_ADDRS: server.addresses.join(), STILE_RETRY_FOR: "60s" };
				const options = { env, timeout: 60_000, killSignal: "SIGKILL" } as const;
				const run = promisify(execFile)(process.execPath, [`${folder}shutdown.js`], options);
				t.after(() => void run.child.kill("SIGKILL"));
				return run;
			};
			const working = start();
			await Promise.race([once(working.child.stdout as Readable, "data"), working]);

			const waiting = start();
			while (!(await rival.holder("import"))?.waiting) {
				await Promise.race([sleep(20), waiting]);
			}
			waiting.child.kill(signal);
			assert.deepEqual(await waiting, { stdout: "", stderr: "" });

			// Under `npm start`, Ctrl+C arrives twice. On a slow machine, the pause can only miss a fault.
			for (let i = 0; i < 2; i++) {
				working.child.kill(signal);
				await Promise.race([sleep(100), working]);
				assert.equal(await server.isHeld("import"), true);
			}
			working.child.stdin?.end();
			assert.deepEqual(await working, { stdout: "working\n", stderr: "" });
			assert.equal(await server.isHeld("import"), false);
		});
	}
});
