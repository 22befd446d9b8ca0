/**
 * A queue worker: it stores one result for each job in PostgreSQL, however many copies of it run.
 *
 *     CREATE TABLE jobs (id INTEGER PRIMARY KEY, input TEXT, result TEXT, fence BIGINT NOT NULL DEFAULT 0);
 *     node worker.js 127.0.0.1:5625 postgres://localhost/shop
 */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { connect, type Lock } from "stile-lock";
import { update } from "stile-lock/fence";

const [, , address = "127.0.0.1:5625", connectionString] = process.argv;
await using locks = connect(address);
const database = new pg.Pool({ connectionString, allowExitOnIdle: true });

async function handle(id: number, lock: Lock): Promise<void> {
	await update(database, "jobs", { id }, {}, lock.token); // shuts out earlier holders
	// Another worker may have finished the job since this one listed it.
	const [job] = (await database.query("SELECT input FROM jobs WHERE id = $1 AND result IS NULL", [id])).rows;
	if (job) {
		await update(database, "jobs", { id }, { result: job.input.toUpperCase() }, lock.token);
		console.log(`finished ${id}`);
	}
}

const openJobs = async () => (await database.query("SELECT id FROM jobs WHERE result IS NULL")).rows;

for (let jobs = await openJobs(); jobs.length > 0; jobs = await openJobs()) {
	for (const { id } of jobs) {
		// Skip a job that another worker has. If that worker dies, a later pass handles it.
		await locks.runIfFree(`jobs/${id}`, (lock) => handle(id, lock));
	}
	await sleep(100);
}
