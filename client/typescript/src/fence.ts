/**
 * Writes that refuse a holder who has lost the lock without noticing.
 *
 * A row keeps the greatest token that has written it, in a column of its own:
 *
 *     ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0;
 */
import { inspect } from "node:util";

/** No row was changed: a holder with a greater token has written it, or there is no such row. */
export class StaleTokenError extends Error {
	declare name: "StaleTokenError";
	static {
		StaleTokenError.prototype.name = "StaleTokenError";
	}
}

/** Values by the names of their columns. */
export type Columns = Readonly<Record<string, unknown>>;

export interface UpdateOptions {
	/**
	 * Give it `lock.shared`. Where others may hold the key at the same time, the token is checked but not kept, as each of them has
	 * another one and all may write.
	 */
	shared?: boolean | undefined;
}

/** What `pg` connects, or takes from a pool. */
export interface PgClient {
	query(sql: string, values: unknown[]): Promise<{ rowCount: number | null }>;
}

/** A database of `better-sqlite3`. */
export interface SqliteDatabase {
	prepare(sql: string): { run(...values: unknown[]): { changes: number | bigint } };
}

/**
 * Updates the row whose columns have these values, unless a greater token has written it.
 *
 *     await update(client, "doc", { id: 7 }, { body }, lock.token);
 *
 * Do it in a transaction, and roll that back if it fails. The names of the table and the columns become part of the statement as
 * they are: never take them from users. With SQLite there is nothing to wait for.
 *
 * @throws StaleTokenError
 */
export function update(
	client: PgClient,
	table: string,
	row: Columns,
	changes: Columns,
	token: bigint,
	options?: UpdateOptions,
): Promise<void>;
export function update(
	database: SqliteDatabase,
	table: string,
	row: Columns,
	changes: Columns,
	token: bigint,
	options?: UpdateOptions,
): void;
export function update(
	database: PgClient | SqliteDatabase,
	table: string,
	row: Columns,
	changes: Columns,
	token: bigint,
	{ shared = false }: UpdateOptions = {},
): Promise<void> | void {
	if (typeof token !== "bigint") {
		throw new TypeError(`token is ${inspect(token)}: pass lock.token`);
	}
	if (Object.keys(row).length === 0) {
		throw new TypeError("row is empty: name the columns that identify the row, as in { id: 7 }");
	}
	const quote = "prepare" in database ? "`" : '"'; // SQLite reads an unknown "name" as a string
	const equals = (columns: Columns) => Object.keys(columns).map((column) => `${quoted(column, quote)} = ?`);
	const values = [...Object.values(changes), ...(shared ? [] : [token]), ...Object.values(row), token];
	const set = [...equals(changes), shared ? "fence = fence" : "fence = ?"];
	const sql = `UPDATE ${quoted(table, quote)} SET ${set.join(", ")} WHERE ${equals(row).join(" AND ")} AND fence <= ?`;
	const check = (count: number | bigint | null) => {
		if (!count) {
			throw new StaleTokenError(`${table} ${inspect(row)} was written with a token above ${token}, or does not exist`);
		}
	};
	if ("prepare" in database) {
		return check(database.prepare(sql).run(...values).changes);
	}
	let n = 0;
	return database
		.query(
			sql.replace(/\?/g, () => `$${++n}`),
			values,
		)
		.then(({ rowCount }) => check(rowCount));
}

function quoted(name: string, quote: string): string {
	if (!/^\w+(\.\w+)*$/.test(name)) {
		throw new TypeError(`invalid table or column ${inspect(name)}: use letters, digits and underscores`);
	}
	return name.replace(/\w+/g, `${quote}$&${quote}`);
}
