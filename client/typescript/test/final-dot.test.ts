/** TLS with a name that has a final dot, as on Kubernetes. The real server refuses a handshake that names it so. */
import assert from "node:assert/strict";
import { promises as dns } from "node:dns";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { type ConnectOptions, connect } from "../src/index.js";
import { startRealServer } from "../src/testing.js";

const pem = readFileSync(new URL("../../test/tls.pem", import.meta.url), "utf8");

/** Returns the first line of the log that matches, from a client of this host. The certificate is for localhost. */
async function firstLine(t: TestContext, host: string, pattern: RegExp, options: ConnectOptions = {}): Promise<string> {
	const folder = mkdtempSync(join(tmpdir(), "stile-"));
	t.after(() => rmSync(folder, { recursive: true }));
	const file = join(folder, "tls.pem");
	writeFileSync(file, pem, { mode: 0o600 });
	await using server = await startRealServer({ flags: [`--tls-cert=${file}`, `--tls-key=${file}`] });
	// The lookup needs the dot, which turns the search list off. Not every machine knows such a name.
	t.mock.method(dns, "lookup", async (name: string) => (name === host ? [{ address: "127.0.0.1" }] : []));
	let found: (line: string) => void;
	const line = new Promise<string>((resolve) => {
		found = resolve;
	});
	const log = (_: string, message: string) => pattern.test(message) && found(message);
	const address = server.addresses.join().replace("127.0.0.1", host);
	await using locks = connect(address, { tls: { ca: pem }, connectTimeoutMs: 30_000, log, ...options });
	locks.lock("door", () => log("", "locked")).catch(() => {});
	const alive = setTimeout(() => found("no such line"), 60_000);
	return await line.finally(() => clearTimeout(alive));
}

test("a name with a final dot gets a lock", async (t) => {
	assert.equal(await firstLine(t, "localhost.", /^locked|cannot connect/), "locked");
});

test("a name with a final dot gets a lifeline", { skip: process.platform !== "linux" && "it needs Linux" }, async (t) => {
	assert.match(await firstLine(t, "localhost.", /lifeline/, { freeAfterExitMs: 0 }), /the lifeline is open/);
});

test("a name with a final dot must be in the certificate", async (t) => {
	assert.match(await firstLine(t, "other.test.", /^locked|cannot connect/), /other\.test.* is not in the cert's altnames/);
	assert.match(await firstLine(t, "other.test.", /lifeline/, { freeAfterExitMs: 0 }), /is not in the cert's altnames/);
});
