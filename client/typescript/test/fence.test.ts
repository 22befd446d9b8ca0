import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import type BetterSqlite from "better-sqlite3";
import mysql from "mysql2/promise";
import type pg from "pg";
import { type SqliteDatabase, StaleTokenError, update } from "../src/fence.js";
import { connect } from "../src/index.js";
import { startTestServer } from "../src/testing.js";
import { skip as noMariadb, startMariadb } from "./mariadb.js";
import { skip, startPostgres } from "./postgres.js";
import { recipe } from "./recipe.js";

const TOKEN = 2n ** 62n;

/** Runs the README's recipe on a table with the columns that the recipe names. `rows` runs a statement in `db`. */
async function checkRecipe(db: unknown, rows: (sql: string) => unknown, isMysql = false): Promise<void> {
	const code = recipe("client/typescript/README.md", "shuts out earlier holders");
	const columns = code.match(/ALTER TABLE.*/g)?.filter((sql) => isMysql || !sql.includes("only MySQL")) ?? [];
	const table = ["DROP TABLE doc", "CREATE TABLE doc (id INTEGER, body TEXT)", "INSERT INTO doc VALUES (7, 'old')"];
	for (const sql of [...table, ...columns]) {
		await rows(sql);
	}
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
	const body = async () => ((await rows("SELECT body FROM doc")) as { body: string }[])[0]?.body;
	const program = new Function(
		"update",
		"locks",
		"db",
		"read",
		"edit",
		`return (async () => {${code.replace(/^import .*/m, "")}})()`,
	);
	const append = (word: string, read = body) => program(update, locks, db, read, (old: string) => `${old} ${word}`);
	await assert.rejects(
		append("failed", () => Promise.reject(new Error("the read failed"))),
		/the read failed/,
	);
	await append("repeated");
	// The paused holder goes on between the next holder's read and write.
	let next: Promise<void> | undefined;
	const paused: Promise<void> = append("stale", async () => {
		const old = await body();
		server.breakLock("doc/7");
		await new Promise<void>((goOn) => {
			next = append("next", async () => {
				const current = await body();
				goOn();
				await paused.catch(() => {});
				return current;
			});
		});
		return old;
	});
	await assert.rejects(paused, StaleTokenError);
	await next;
	assert.equal(await body(), "old repeated next");
}

/** Runs the README's transaction, which must have ended when the lock is released. */
async function checkTransaction(pool: pg.Pool): Promise<void> {
	const code = recipe("client/typescript/README.md", "// before the release");
	const program = new Function("locks", "db", "sign", `return (async () => {${code}})()`);
	const atRelease: unknown[] = [];
	const locks = {
		async lock(_key: string, block: () => Promise<void>) {
			try {
				await block();
			} finally {
				atRelease.push((await pool.query("SELECT body FROM doc FOR UPDATE NOWAIT")).rows[0].body);
			}
		},
	};
	const db = await pool.connect();
	try {
		await program(locks, db, () => db.query("UPDATE doc SET body = 'signed'"));
		const fails = () => db.query("UPDATE doc SET body = 'half'").then(() => Promise.reject(new Error("no ink")));
		await assert.rejects(program(locks, db, fails), /no ink/);
	} finally {
		db.release();
	}
	assert.deepEqual(atRelease, ["signed", "signed"]);
}

test("a row refuses a token that is lower than the greatest it has seen", async () => {
	// It has the same statements as better-sqlite3, which would have to be compiled.
	using db = new DatabaseSync(":memory:");
	const database: SqliteDatabase = db;
	db.exec("CREATE TABLE doc (id INTEGER, body TEXT); INSERT INTO doc VALUES (7, 'old'), (8, 'other')");
	db.exec("ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0");
	const rows = (sql: string) => db.prepare(sql).all();
	const bodies = () => rows("SELECT body FROM doc ORDER BY id").map(({ body }) => body);
	update(database, "doc", { id: 7 }, { body: "first" }, TOKEN);
	update(database, "doc", { id: 7 }, { body: "first" }, TOKEN);
	update(database, "doc", { id: 7 }, { body: "second" }, TOKEN + 1n);
	assert.throws(() => update(database, "doc", { id: 7 }, { body: "stale" }, TOKEN), StaleTokenError);
	assert.throws(() => update(database, "doc", { id: 9n }, { body: "nobody" }, TOKEN), /does not exist/);
	update(database, "doc", { id: 7 }, { body: "share" }, TOKEN + 9n, { shared: true });
	update(database, "doc", { id: 7 }, { body: "second" }, TOKEN + 2n); // the token of a share was not kept
	assert.throws(() => update(database, "doc", { id: 7 }, { body: "stale" }, TOKEN, { shared: true }), StaleTokenError);
	assert.deepEqual(bodies(), ["second", "other"]);
	await checkRecipe(database, rows);
});

test("the same in PostgreSQL, with quoted names", { skip }, async () => {
	await using postgres = await startPostgres();
	const { pool } = postgres;
	await pool.query(`CREATE TABLE doc (id INTEGER, "fullText" TEXT, fence BIGINT); INSERT INTO doc VALUES (7, 'old', 0)`);
	await update(pool, "public.doc", { id: 7 }, { fullText: "new" }, TOKEN);
	await update(pool, "doc", { id: 7 }, {}, TOKEN + 9n, { shared: true });
	await update(pool, "doc", { id: 7 }, {}, TOKEN + 1n);
	await assert.rejects(update(pool, "doc", { id: 7 }, { fullText: "stale" }, TOKEN), StaleTokenError);
	assert.throws(() => update(pool, "doc", { id: 7 }, { 'id" = 1 --': 0 }, TOKEN), /invalid table or column/);
	assert.deepEqual((await pool.query('SELECT "fullText" FROM doc')).rows, [{ fullText: "new" }]);
	await checkRecipe(pool, async (sql) => (await pool.query(sql)).rows);
	await checkTransaction(pool);
});

test("the same in MariaDB, where tokens that a double can't tell apart differ", { skip: noMariadb }, async () => {
	await using mariadb = await startMariadb();
	const pool = mysql.createPool(mariadb.options);
	const connection = await mysql.createConnection({ ...mariadb.options, flags: ["-FOUND_ROWS"] }); // counts changed rows only
	const pooled = await pool.getConnection();
	try {
		await pool.query("CREATE TABLE doc (id INTEGER, `order` TEXT, fence BIGINT DEFAULT 0, writes BIGINT DEFAULT 0)");
		for (const [id, client] of [pool, connection, pooled].entries()) {
			await pool.query("INSERT INTO doc (id) VALUES (?)", [id]);
			await update(client, "shop.doc", { id }, { order: "it's \\ ?" }, TOKEN + 1n);
			await update(client, "doc", { id }, {}, TOKEN + 1n);
			await update(client, "doc", { id }, {}, TOKEN + 9n, { shared: true });
			await assert.rejects(update(client, "doc", { id }, { order: "stale" }, TOKEN), StaleTokenError);
			await assert.rejects(update(client, "doc", { id }, {}, TOKEN, { shared: true }), StaleTokenError);
			await assert.rejects(update(client, "doc", { id: 9 }, {}, TOKEN), StaleTokenError);
			const [rows] = await pool.query("SELECT `order`, CONCAT(fence) AS fence, writes FROM doc WHERE id = ?", [id]);
			assert.deepEqual(rows, [{ order: "it's \\ ?", fence: String(TOKEN + 1n), writes: 3 }]);
		}
		assert.throws(() => update(pool.pool as never as mysql.Pool, "doc", { id: 0 }, {}, TOKEN), /client\.promise\(\)/);
		await checkRecipe(pool, async (sql) => (await pool.query(sql))[0], true);
	} finally {
		pooled.release();
		await Promise.all([pool.end(), connection.end()]);
	}
});

test("the types are those of pg and better-sqlite3", () => {
	const typed = (client: pg.Client, pooled: pg.PoolClient, database: BetterSqlite.Database) => [
		update(client, "doc", {}, {}, 1n) satisfies Promise<void>,
		update(pooled, "doc", {}, {}, 1n) satisfies Promise<void>,
		update(database, "doc", {}, {}, 1n),
	];
	assert.equal(typed.length, 3);
});

test("an update counts only if the driver says that a row has changed", async () => {
	for (const count of [-1, null, undefined, Number.NaN, "0", Promise.resolve(1)] as never[]) {
		const database = { prepare: () => ({ run: () => ({ changes: count }) }) };
		assert.throws(() => update(database, "doc", { id: 7 }, {}, TOKEN), /not confirmed/);
		await assert.rejects(update({ query: async () => ({ rowCount: count }) }, "doc", { id: 7 }, {}, TOKEN), /not confirmed/);
	}
});
