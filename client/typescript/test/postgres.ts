/** A PostgreSQL server for one test, on a Unix socket in a temporary folder. */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";

const DEBIAN = "/usr/lib/postgresql";
const NOBODY = 65_534;
const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN) : [];
const env = { PATH: [process.env.PATH, ...versions.map((version) => `${DEBIAN}/${version}/bin`)].join(":"), LC_ALL: "C" };

const isMissing = spawnSync("initdb", ["--version"], { env }).error !== undefined;
export const skip = isMissing && !process.env.CI && "PostgreSQL is missing: run `make test-deps`";

export async function startPostgres() {
	const cwd = mkdtempSync("/tmp/stile-");
	const uid = process.getuid?.() || NOBODY; // the server refuses to run as root
	chownSync(cwd, uid, -1);
	execFileSync("initdb", ["-D", "data", "-U", "postgres", "-A", "trust", "--no-sync"], { cwd, env, uid });
	const server = spawn("postgres", ["-D", "data", "-k", cwd, "-F", "--listen_addresses="], { cwd, env, uid, stdio: "ignore" });
	const url = `postgres://postgres@/postgres?host=${cwd}`;
	const pool = new pg.Pool({ connectionString: url });
	while (!(await pool.query("SELECT 1").catch(() => false))) {
		assert.equal(server.exitCode, null);
		await sleep(50);
	}
	return {
		url,
		pool,
		async [Symbol.asyncDispose]() {
			await pool.end();
			server.kill();
			await once(server, "exit");
			rmSync(cwd, { recursive: true });
		},
	};
}
