/** Settings from the environment, and addresses without a port. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { meantVariable, misspeltWarnings, parseDuration, readEnvironment } from "../src/environment.js";
import { type ConnectOptions, connectFromEnv } from "../src/index.js";
import { Address, parseAddresses } from "../src/machine/address.js";
import { startRealServer, startTestServer } from "../src/testing.js";
import { vectors } from "./vectors.js";
import { dice } from "./world.js";

const folder = mkdtempSync(join(tmpdir(), "stile-"));
after(() => rmSync(folder, { recursive: true }));

function file(name: string, text: string): string {
	writeFileSync(join(folder, name), text, { mode: 0o600 });
	return join(folder, name);
}

const pair = readFileSync(new URL("../../test/tls.pem", import.meta.url), "utf8");
const pem = file("tls.pem", pair);

test("a host without a port means 5625, but not in a redirect", () => {
	const texts = parseAddresses("lock1, 10.0.0.1,[::1],::1,lock2:7,[::2]:7").map(({ text }) => text);
	assert.deepEqual(texts, ["lock1:5625", "10.0.0.1:5625", "[::1]:5625", "[::1]:5625", "lock2:7", "[::2]:7"]);
	for (const wrong of ["5625", ":5625", "lock1:", "lock1:0", "[lock1]", "a b", "tcp://lock1", "/run/stile"]) {
		assert.throws(() => parseAddresses(wrong), /not a valid address/, wrong);
	}
	assert.throws(() => Address.parse("lock1"), TypeError);
});

test("variables become options, and options win", () => {
	const plain = readEnvironment({ STILE_TLS: "false", STILE_SHOP: "other" }, {});
	assert.deepEqual([plain.addresses, plain.readTls], ["127.0.0.1:5625", undefined]);
	const env = { STILE_ADDRS: "a,b", STILE_ADDR: "c", STILE_NAME: "büro", STILE_RETRY_FOR: "1m30s", STILE_TLS: "1" };
	const { addresses, options, readTls } = readEnvironment(env, { name: undefined });
	assert.deepEqual([addresses, options.name, options.retryForMs, typeof readTls], ["a,b", "büro", 90_000, "function"]);
	assert.ok(readEnvironment({ STILE_TLS: "false", STILE_TLS_CA: pem }, {}).readTls, "a file implies TLS");
	assert.ok(readEnvironment({ STILE_TLS: "On" }, {}).readTls);
	assert.equal(readEnvironment({ STILE_TLS: "off" }, {}).readTls, undefined);
	const own: ConnectOptions = { name: "me", retryForMs: 0, tls: false, secret: "sesame", plaintext: false };
	assert.equal(readEnvironment({ STILE_PLAINTEXT: "Yes" }, {}).options.plaintext, true);
	const overruled = readEnvironment({ ...env, STILE_PLAINTEXT: "1", STILE_SECRET_FILE: join(folder, "missing") }, own);
	assert.deepEqual([overruled.options, overruled.readTls], [own, undefined]);
});

test("an error names the variable, and no secret", () => {
	const secret = file("bad-secret", "open sesame\n");
	const cases: [Record<string, string>, RegExp][] = [
		[{ STILE_SECRET: "sesame" }, /^STILE_SECRET .*STILE_SECRET_FILE/],
		[{ STILE_ADDRS: "" }, /^STILE_ADDRS is empty/],
		[{ STILE_ADDRESS: "a", STILE_ADDRS: " " }, /^STILE_ADDRS is empty/],
		[{ STILE_ADRS: "sesame" }, /^STILE_ADRS .*STILE_ADDRS/],
		[{ STILE_ADDRS: "a:b" }, /^STILE_ADDRS: "a:b"/],
		[{ STILE_PLAINTEXT: "maybe" }, /^STILE_PLAINTEXT: /],
		[{ STILE_NAME: "a b" }, /^STILE_NAME: /],
		[{ STILE_RETRY_FOR: "30" }, /^STILE_RETRY_FOR: .*unit/],
		[{ STILE_SECRET_FILE: secret }, /^STILE_SECRET_FILE: line 1/],
		[{ STILE_SECRET_FILE: join(folder, "sesame") }, /^STILE_SECRET_FILE: .*ENOENT/],
		[{ STILE_TLS: "maybe" }, /^STILE_TLS: .*true or false/],
		[{ STILE_TLS_CA: "" }, /^STILE_TLS_CA is empty/],
		[{ STILE_TLS_CA: secret }, /^STILE_TLS_CA: .*no certificate/],
		[{ STILE_TLS_CERT: pem }, /STILE_TLS_KEY belong together/],
		[{ STILE_TLS_KEY: pem }, /STILE_TLS_KEY belong together/],
		[{ STILE_TLS_CERT: pem, STILE_TLS_KEY: secret }, /^STILE_TLS_KEY: .*key of STILE_TLS_CERT/],
	];
	for (const [env, expected] of cases) {
		const fits = ({ message }: Error) =>
			expected.test(message) && !message.replace(join(folder, "sesame"), "").includes("sesame");
		assert.throws(() => readEnvironment(env, {}), fits, JSON.stringify(env));
	}
});

test("durations have Go's syntax, also when they are damaged at random", () => {
	const durations = { "0": 0, "500ms": 500, "+1.5s": 1500, ".5m": 30_000, "1h1m1.s": 3_661_000, "2000µs": 2 };
	for (const [text, ms] of Object.entries(durations)) {
		assert.equal(parseDuration(text), ms, text);
	}
	for (const text of ["", "+", "s", "5", "-1s", "1d", "1s ", "1s5", ".s", "1e3s", "999999999h"]) {
		assert.throws(() => parseDuration(text), /not a duration/, text);
	}
	const roll = dice(1);
	for (let i = 0; i < 5000; i++) {
		const text = Array.from({ length: roll(7) }, () => "019.+-smhn "[roll(11)]).join("");
		if (/^\+?(0|((\d+\.?\d*|\.\d+)(ns|ms|s|m|h))+)$/.test(text)) {
			assert.ok(parseDuration(text) >= 0, text);
		} else {
			assert.throws(() => parseDuration(text), /not a duration/, text);
		}
	}
});

test("the variables lead to a real node that asks for a secret and a certificate", async () => {
	const secret = file("secret", "a-secret-that-is-long-enough\n");
	const ca = file("ca.pem", new X509Certificate(pair).toString());
	const flags = [`--secret-file=${secret}`, `--tls-cert=${pem}`, `--tls-key=${pem}`, `--tls-client-ca=${ca}`];
	await using server = await startRealServer({ flags });
	const tls = { STILE_TLS_CA: ca, STILE_TLS_CERT: pem, STILE_TLS_KEY: pem };
	Object.assign(process.env, { STILE_ADDRS: server.addresses.join(), STILE_SECRET_FILE: secret, ...tls });
	const patient = { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 0 };
	await using locks = connectFromEnv(patient);
	assert.equal(await locks.lock("door", () => server.isHeld("door")), true);
	// An editor on Windows saves them with a byte order mark and CRLF.
	for (const path of [secret, ca, pem]) {
		writeFileSync(path, `\ufeff${readFileSync(path, "utf8").replaceAll("\n", "\r\n")}`);
	}
	await using saved = connectFromEnv(patient);
	assert.equal(await saved.lock("door", () => server.isHeld("door")), true);
	await using wrong = connectFromEnv({ ...patient, secret: "wrong" });
	await assert.rejects(wrong.acquire("door"), /the secret is missing or wrong \(.*unauthorized/);
	// A new connection reads the files again.
	await using late = connectFromEnv(patient);
	file("ca.pem", "gone");
	await assert.rejects(late.acquire("door"), /STILE_TLS_CA: .*no certificate/);
});

test("a certificate file that hangs does not block the event loop", async (t) => {
	const { env } = process;
	t.after(() => Object.assign(process, { env }));
	await using server = await startTestServer();
	const ca = file("hanging.pem", pair);
	process.env = { STILE_ADDRS: server.address, STILE_TLS_CA: ca };
	await using locks = connectFromEnv({ log: () => {}, retryForMs: 0 });
	rmSync(ca);
	execFileSync("mkfifo", [ca], { env });
	const refused = assert.rejects(locks.acquire("door"), /STILE_TLS_CA: .*no certificate/);
	await setImmediate(); // the client waits for the file from here on
	const writer = await open(ca, "w");
	rmSync(ca);
	file("hanging.pem", "");
	await writer.close();
	await refused;
});

test("misspelt variables are recognized as the vectors say", () => {
	for (const { name, means } of vectors<{ name: string; means: string | null }>("variables")) {
		assert.equal(meantVariable(name) ?? null, means, name);
	}
	assert.equal(meantVariable("STILE_TLS_CA"), undefined);
});

test("a misspelt STILE_ADDRS is an error in place of the warning, unless the right variable is set too", () => {
	for (const { name, means, refused } of vectors<{ name: string; means: string | null; refused?: true }>("variables")) {
		const alone = { [name]: "" };
		if (refused) {
			assert.throws(() => readEnvironment(alone, {}), new RegExp(`^TypeError: ${name} .*${means ?? "STILE_ADDRS"}$`));
		} else {
			assert.equal(readEnvironment(alone, {}).addresses, "127.0.0.1:5625", name);
		}
		assert.equal(misspeltWarnings(alone).length, means && !refused ? 1 : 0, name);
		const both = { ...alone, STILE_ADDRS: "lock1" };
		assert.equal(readEnvironment(both, {}).addresses, "lock1", name);
		assert.equal(misspeltWarnings(both).length, means ? 1 : 0, name);
	}
});

test("a misspelt variable gets a warning without its value, also before a refusal", (t) => {
	const { env } = process;
	t.after(() => Object.assign(process, { env }));
	process.env = { STILE_SECRETFILE: "sesame", STILE_SECRET: "sesame" };
	const logged: string[] = [];
	assert.throws(() => connectFromEnv({ log: (level, message) => logged.push(`${level}: ${message}`) }), /STILE_SECRET is not/);
	assert.deepEqual(logged, [
		"warn: the environment variable STILE_SECRETFILE is not a setting, and is ignored: did you mean STILE_SECRET_FILE?",
	]);
});
