/** The client inside a real application: slow names and secrets, fake timers, blocked loops, users' texts. */
import assert from "node:assert/strict";
import { promises as dns } from "node:dns";
import { getEventListeners, once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { parseSecretFile, readSecret } from "../src/driver/secret.js";
import { connect, keyOf } from "../src/index.js";
import * as wire from "../src/machine/wire.js";
import { defaultName } from "../src/options.js";
import { startTestServer } from "../src/testing.js";

const vectors = (path: string) => JSON.parse(readFileSync(new URL(`../../../../${path}`, import.meta.url), "utf8"));
const patient = { log: () => {}, connectTimeoutMs: 30_000 };

test("a slow lookup and a slow secret fail no call, and the dials share them", async (t) => {
	await using server = await startTestServer();
	const lookup = t.mock.method(dns, "lookup", () => sleep(1200, [{ address: "127.0.0.1" }]));
	const secret = t.mock.fn(() => sleep(1200, "sesame"));
	await using locks = connect(server.address.replace("127.0.0.1", "lock.test"), { secret });
	await locks.lock("door", () => {});
	assert.deepEqual([lookup.mock.callCount(), secret.mock.callCount()], [1, 1]);
});

test("each IP address of a name gets its turn, and the error has each one's reason", async (t) => {
	const server = await startTestServer(); // on 127.0.0.1 only
	t.mock.method(dns, "lookup", async () => [{ address: "::1" }, { address: "127.0.0.1" }]);
	const address = server.address.replace("127.0.0.1", "lock.test");
	await using locks = connect(address, patient);
	await locks.lock("door", () => {});
	await server.close();
	await using late = connect(address, patient);
	await assert.rejects(late.acquire("door"), /::1: connect E.*127\.0\.0\.1: connect ECONNREFUSED/);
});

test("the timers of node:test neither hang a call nor stop later renewals", async (t) => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	t.mock.timers.enable();
	await locks.lock("gate", () => {}, { waitMs: 30_000 });
	t.mock.timers.reset();
	const lock = await locks.acquire("door", { leaseMs: 900 });
	server.breakLock("door");
	await Promise.race([once(lock.signal, "abort"), sleep(20_000, undefined, { signal: lock.signal }).catch(() => {})]);
	assert.ok(lock.signal.aborted);
});

test("a caller may compute before it awaits a try or a short wait", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	await locks.lock("ready", () => {});
	for (const waitMs of [0, 50]) {
		const call = locks.acquire(`free/${waitMs}`, { waitMs });
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
		assert.ok((await call).held);
	}
});

test("any number of calls share one listener on a signal, and leave none", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const caller = new AbortController();
	const { signal } = caller;
	await locks.acquire("door", { signal });
	assert.equal(getEventListeners(signal, "abort").length, 0);
	const calls = Array.from({ length: 50 }, () => locks.acquire("door", { signal }));
	assert.equal(getEventListeners(signal, "abort").length, 1);
	caller.abort("enough");
	await Promise.all(calls.map((call) => assert.rejects(call, /enough/)));
	assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("the default name is program@host:pid, cut to 64 bytes", () => {
	assert.equal(defaultName("/srv/night job.js", "web1", 17), "night_job@web1:17");
	assert.equal(defaultName("", "my host", 17), "node@unknown:17");
	assert.equal(defaultName("a.js", "h".repeat(99), 17), `a@${"h".repeat(59)}:17`);
	assert.equal(defaultName("é".repeat(99), "host", 17), `${"é".repeat(29)}@ho:17`);
});

test("keyOf maps as the vectors say, and the error for a bad key names it", async () => {
	for (const { text, key } of vectors("protocol/testdata/vectors/keys.json")) {
		assert.equal(keyOf(text), key);
	}
	assert.equal(keyOf("a\ud800"), "a%3F");
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	await assert.rejects(locks.acquire("orders/Acme Ltd"), /keyOf/);
});

test("a secret file is read as the servers read it", async () => {
	for (const { file, hex, secrets, error } of vectors("server/internal/settings/config/testdata/secrets.json")) {
		const bytes = Buffer.from(file ?? hex, hex ? "hex" : "utf8").toString("latin1");
		if (error) {
			assert.throws(
				() => parseSecretFile(bytes),
				({ message }: Error) => message.includes(error) && !message.includes("sesame"),
			);
		} else {
			assert.equal(parseSecretFile(bytes), wire.encode(secrets[0]));
		}
	}
	await assert.rejects(readSecret(new URL("file:///dev/zero")), /\/dev\/zero: it has more than 64 KiB/);
});
