/** The examples, as a user runs them. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { connect } from "stile-lock";
import { startRealServer, startTestServer } from "stile-lock/testing";
import { skip, startPostgres } from "./postgres.js";

// These tests mostly wait.
describe("the examples", { concurrency: true }, () => {
	test("three workers do each job once, and a worker reports a bad day", { skip }, async (t) => {
		await using server = await startTestServer();
		await using postgres = await startPostgres();
		await postgres.pool.query(`
		CREATE TABLE jobs (id INTEGER PRIMARY KEY, input TEXT, result TEXT, fence BIGINT NOT NULL DEFAULT 0);
		INSERT INTO jobs SELECT generate_series(1, 30), 'input'`);
		const program = fileURLToPath(new URL("../examples/worker.js", import.meta.url));
		const work = (address = server.address) =>
			promisify(execFile)(process.execPath, [program, address, postgres.url], { timeout: 60_000 });
		const workers = await Promise.all([work(), work(), work()]);
		assert.equal(workers.flatMap(({ stdout }) => stdout.match(/finished/g) ?? []).length, 30);
		assert.equal((await postgres.pool.query("SELECT FROM jobs WHERE result = 'INPUT'")).rowCount, 30);

		await using rival = connect(server.address, { connectTimeoutMs: 30_000 });
		const reopen = () => postgres.pool.query("UPDATE jobs SET result = NULL WHERE id = 1");
		await t.test("the write fails", async () => {
			await reopen();
			await postgres.pool.query("ALTER TABLE jobs ADD CONSTRAINT refusal CHECK (result IS NULL) NOT VALID");
			await assert.rejects(work(), { code: 1, stdout: "", stderr: /refusal/ });
			await postgres.pool.query("ALTER TABLE jobs DROP CONSTRAINT refusal");
			assert.equal(await rival.holder("jobs/1"), null);
			assert.equal((await work()).stdout, "finished 1\n");
		});
		await t.test("the key is busy", async () => {
			await postgres.pool.query("UPDATE jobs SET result = NULL WHERE id <= 2");
			// An update moves a row to the end of the table, so the worker meets the busy job first.
			await postgres.pool.query("UPDATE jobs SET result = NULL WHERE id = 2");
			const lock = await rival.acquire("jobs/1");
			const working = work();
			await Promise.race([once(working.child.stdout as Readable, "data"), working]);
			await lock.release();
			assert.equal((await working).stdout, "finished 2\nfinished 1\n");
		});
		await t.test("no node serves", async () => {
			await reopen();
			await using cluster = await startRealServer({ nodes: 3, flags: ["--replication=quorum"] });
			const active = await cluster.active();
			await cluster.kill((active + 1) % 3);
			await cluster.kill(active);
			await assert.rejects(work(cluster.addresses[(active + 2) % 3]), {
				code: 1,
				stdout: "",
				stderr: /No(Active|Connection)Error/,
			});
		});
	});

	test("when the replica that runs the job gets SIGTERM or SIGINT, the next one takes over", async () => {
		await using server = await startTestServer({ leaseMs: 600_000 });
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
		second.child.kill("SIGINT");
		assert.deepEqual(await once(second.child, "exit"), [0, null]);
		await using rival = connect(server.address, { connectTimeoutMs: 30_000 });
		await rival.lock("cron/report", () => {}, { waitMs: 30_000 });
	});

	test("the replica that runs the job stops in an outage, and says why", async (t) => {
		await using server = await startTestServer({ leaseMs: 3000 });
		const program = fileURLToPath(new URL("../examples/cron.js", import.meta.url));
		const running = promisify(execFile)(process.execPath, [program, server.address], { timeout: 60_000 });
		t.after(() => void running.child.kill("SIGKILL"));
		await Promise.race([once(running.child.stdout as Readable, "data"), running]);
		await server.close();
		for await (const line of createInterface(running.child.stderr as Readable)) {
			if (line.includes("cannot lead")) {
				break;
			}
		}
		running.child.kill("SIGTERM");
		assert.match((await running).stderr, /the term has ended.*cannot lead/s);
	});
});
