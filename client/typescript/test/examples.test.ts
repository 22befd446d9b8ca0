/** The examples, as a user runs them. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { startTestServer } from "stile-lock/testing";
import { skip, startPostgres } from "./postgres.js";

test("three workers do each job once", { skip }, async () => {
	await using server = await startTestServer();
	await using postgres = await startPostgres();
	await postgres.pool.query(`
		CREATE TABLE jobs (id INTEGER PRIMARY KEY, input TEXT, result TEXT, fence BIGINT NOT NULL DEFAULT 0);
		INSERT INTO jobs SELECT generate_series(1, 30), 'input'`);
	const command = [fileURLToPath(new URL("../examples/worker.js", import.meta.url)), server.address, postgres.url];
	const workers = await Promise.all([1, 2, 3].map(() => promisify(execFile)(process.execPath, command, { timeout: 60_000 })));
	assert.equal(workers.flatMap(({ stdout }) => stdout.match(/finished/g) ?? []).length, 30);
	assert.equal((await postgres.pool.query("SELECT FROM jobs WHERE result = 'INPUT'")).rowCount, 30);
});

test("when the replica that runs the job ends, the next one takes over", async () => {
	await using server = await startTestServer();
	const start = (replica: string) => {
		const program = fileURLToPath(new URL("../examples/cron.js", import.meta.url));
		const child = spawn(process.execPath, [program, server.address, replica], {
			stdio: ["ignore", "pipe", "inherit"],
			timeout: 60_000,
		});
		return { child, said: once(createInterface(child.stdout), "line") };
	};
	const first = start("a");
	assert.match(String(await first.said), /^a makes the report, term \d+$/);
	const second = start("b");
	assert.equal(await Promise.race([second.said, sleep(1000)]), undefined);
	first.child.kill("SIGTERM");
	assert.deepEqual(await once(first.child, "exit"), [0, null]);
	assert.match(String(await second.said), /^b makes the report/);
	second.child.kill("SIGTERM");
	await once(second.child, "exit");
});
