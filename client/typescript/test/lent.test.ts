/** Memory that the caller only lends: the arguments of a call count as they were at that call. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import * as net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import * as tls from "node:tls";
import { pathToFileURL } from "node:url";
import { update } from "../src/fence.js";
import { type ClockPeriod, connect, type Lock } from "../src/index.js";
import { startRealServer, startTestServer } from "../src/testing.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 60_000 };

test("the addresses and the URL of the secret may change after connect", async (t) => {
	const folder = mkdtempSync(join(tmpdir(), "stile-lent-"));
	t.after(() => rmSync(folder, { recursive: true }));
	writeFileSync(join(folder, "first"), "sesame");
	writeFileSync(join(folder, "second"), "other");
	const hellos: string[] = [];
	const stop = new AbortController();
	const server = net.createServer((socket) => {
		socket.on("error", () => {});
		socket.once("data", (hello) => {
			hellos.push(String(hello));
			socket.destroy();
			// The first two connections may have read the secret during `connect`.
			if (hellos.length === 4) {
				stop.abort();
			}
		});
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => void server.close());
	const addresses = [`127.0.0.1:${(server.address() as net.AddressInfo).port}`];
	const secret = pathToFileURL(join(folder, "first"));
	await using locks = connect(addresses, { ...patient, secret });
	addresses.pop();
	secret.href = pathToFileURL(join(folder, "second")).href;
	await assert.rejects(locks.acquire("door", { signal: stop.signal }));
	assert.match(hellos[3] ?? "", /\bsesame\b/);
});

test("the options of TLS stay shared, so that a program can renew its certificates", async (t) => {
	await using server = await startTestServer();
	const pem = readFileSync(new URL("../../test/tls.pem", import.meta.url));
	const front = tls.createServer({ cert: pem, key: pem }, (socket) => {
		const back = net.connect(Number(server.address.split(":")[1]), "127.0.0.1");
		socket.on("error", () => back.destroy()).pipe(back);
		back.on("error", () => socket.destroy()).pipe(socket);
	});
	await once(front.listen(0, "127.0.0.1"), "listening");
	t.after(() => void front.close());
	const options: tls.ConnectionOptions = { servername: "localhost" };
	const { port } = front.address() as net.AddressInfo;
	await using locks = connect(`127.0.0.1:${port}`, { connectTimeoutMs: 30_000, log: () => {}, tls: options });
	await assert.rejects(locks.acquire("door"), /self-signed/);
	options.ca = pem;
	assert.equal(await locks.lock("door", (lock) => lock.held), true);
});

test("acquire and acquireAll keep no option, value or list of keys", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const keys = ["a", "b"];
	const options = { value: Buffer.from("first"), leaseMs: 600_000 };
	const calls = [locks.acquire("door", options), locks.acquireAll(keys, options)] as const;
	keys.fill("c");
	options.value.write("other");
	options.leaseMs = 60_000;
	const [lock, all] = await Promise.all(calls);
	for (const key of ["door", "a", "b"]) {
		const holder = await locks.holder(key);
		assert.equal(holder?.value, "first");
		assert.ok(holder.expiresInMs > 60_000);
	}
	(all.tokens as Map<string, bigint>).clear();
	await Promise.all([lock.release(), all.release()]);
	assert.equal(await locks.holder("b"), null);
});

test("each term of lead has the options of the call", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const stop = new AbortController();
	const options = { value: Buffer.from("first"), shared: false, signal: stop.signal };
	const terms: string[] = [];
	const work = async (term: Lock): Promise<void> => {
		terms.push(`${(await locks.holder("leader"))?.value} ${term.shared}`);
		if (terms.length === 2) {
			stop.abort();
		}
	};
	const leading = locks.lead("leader", work, options);
	options.value.write("other");
	options.shared = true;
	await assert.rejects(leading, { name: "AbortError" });
	assert.deepEqual(terms, ["first false", "first false"]);
});

test("runOnce has the period and the options of the call", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const period: ClockPeriod = { every: "minute", zone: "UTC" };
	const options = { value: Buffer.from("first"), signal: new AbortController().signal };
	let value: string | undefined;
	const work = async (): Promise<void> => {
		value = (await locks.holder("job"))?.value;
	};
	const running = locks.runOnce("job", period, work, options);
	period.zone = "no zone";
	options.value.write("other");
	options.signal = AbortSignal.abort();
	assert.deepEqual(await running, { outcome: "ran" });
	assert.equal(value, "first");
});

test("watch has the options of the call, although it starts later", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const options = { signal: new AbortController().signal };
	const watch = locks.watch("door", options);
	options.signal = AbortSignal.abort();
	assert.deepEqual(await watch.next(), { done: false, value: null });
});

test("the error of update names the row of the call", async () => {
	const row = { id: 7 };
	const updating = update({ query: async () => ({ rowCount: 0 }) }, "doc", row, {}, 1n);
	row.id = 8;
	await assert.rejects(updating, /id: 7/);
});

test("a real server hands out a copy of its addresses", async () => {
	await using server = await startRealServer();
	(server.addresses as string[]).pop();
	assert.equal(server.addresses.length, 1);
});
