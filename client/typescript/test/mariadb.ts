/** A MariaDB server for one test, on a Unix socket in a temporary folder. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { userInfo } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import mysql from "mysql2/promise";

const env = { PATH: `${process.env.PATH}:/usr/sbin:/usr/libexec` };

const isMissing = spawnSync("mariadbd", ["--version"], { env }).error !== undefined;
export const skip = isMissing && !process.env.CI && "MariaDB is missing: run `make test-deps`";

export async function startMariadb() {
	const folder = mkdtempSync("/tmp/stile-");
	const socketPath = `${folder}/socket`;
	// Without grant tables the server starts in an empty folder.
	const flags = ["--skip-grant-tables", "--skip-networking", "--innodb-buffer-pool-size=16M", "--innodb-log-file-size=8M"];
	const places = [`--datadir=${folder}`, `--socket=${socketPath}`, `--pid-file=${folder}/pid`, `--user=${userInfo().username}`];
	const server = spawn("mariadbd", ["--no-defaults", ...places, ...flags], { env, stdio: "ignore", timeout: 120_000 });
	const exited = once(server, "exit");
	let first: mysql.Connection | undefined;
	while (!first) {
		assert.equal(server.exitCode ?? server.signalCode, null, "mariadbd has ended");
		first = await mysql.createConnection({ socketPath }).catch(() => sleep(50, undefined));
	}
	await first.query("CREATE DATABASE shop");
	await first.end();
	return {
		options: { socketPath, database: "shop" },
		async [Symbol.asyncDispose]() {
			server.kill("SIGKILL");
			await exited;
			rmSync(folder, { recursive: true });
		},
	};
}
