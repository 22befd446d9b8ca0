/** What a client that runs for months must not keep. */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { getEventListeners, once } from "node:events";
import * as net from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Driver } from "../src/driver/driver.js";
import { type Client, ClosedError, connect, type Lock } from "../src/index.js";
import { Address } from "../src/machine/address.js";
import { startRealServer } from "../src/testing.js";

setFlagsFromString("--expose-gc");
const gc: () => void = runInNewContext("gc");
const patient = { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 60_000 };

async function until(isDone: () => boolean): Promise<void> {
	const signal = AbortSignal.timeout(30_000);
	while (!isDone()) {
		await sleep(5, undefined, { signal });
	}
}

/** Counts the listeners of a signal, and the notes that AbortSignal.any leaves in its sources. */
function keptBy(signal: AbortSignal): number {
	const notes = Object.getOwnPropertySymbols(signal).find(({ description }) => description === "kDependantSignals");
	return getEventListeners(signal, "abort").length + (notes ? (Reflect.get(signal, notes)?.size ?? 0) : 0);
}

const calls: Record<string, (locks: Client, signal: AbortSignal) => Promise<unknown>> = {
	// Nothing tells the client that this generator is abandoned.
	watch: (locks, signal) => locks.watch("door", { signal }).next(),
	lead: (locks, signal) =>
		assert.rejects(
			locks.lead("no key", () => {}, { signal }),
			TypeError,
		),
	// The second call sleeps until the record of the first ends.
	async runOnce(locks, signal) {
		await locks.runOnce("job", 300, () => {}, { signal });
		await locks.runOnce("job", 10_000, () => {}, { signal });
	},
};

test("a call that has ended leaves nothing in its signal", async () => {
	await using server = await startRealServer();
	await using locks = connect(server.addresses, patient);
	const kept: Record<string, number> = {};
	for (const [name, call] of Object.entries(calls)) {
		const { signal } = new AbortController();
		await call(locks, signal);
		kept[name] = keptBy(signal);
	}
	assert.deepEqual(kept, { watch: 0, lead: 0, runOnce: 0 });
});

test("all leaders together leave one note in their signal at most, and no listener", async (t) => {
	await using server = await startRealServer();
	await using locks = connect(server.addresses, patient);
	const { signal } = new AbortController();
	const any = t.mock.method(AbortSignal, "any");
	function* lazy(): Generator<void> {}
	for (let i = 0; i < 10; i++) {
		// Such work ends the call after one term.
		await assert.rejects(
			locks.lead("leader", () => lazy(), { signal }),
			TypeError,
		);
	}
	assert.ok(keptBy(signal) <= 1);
	// One is for the client's own signal.
	assert.ok(any.mock.callCount() <= 2);
	for (const listened of [signal, ...any.mock.calls.map(({ result }) => result as AbortSignal)]) {
		assert.equal(getEventListeners(listened, "abort").length, 0);
	}
});

test("many calls share one listener, and end with the reason that came first", async () => {
	await using server = await startRealServer();
	for (const first of ["signal", "close"]) {
		await using locks = connect(server.addresses, patient);
		const stop = new AbortController();
		const { signal } = stop;
		signal.addEventListener("abort", () => void locks.close());
		const terms: Lock[] = [];
		const work = (lock: Lock) => {
			terms.push(lock);
			return once(lock.signal, "abort");
		};
		const ends: Promise<unknown>[] = [];
		for (let i = 0; i < 20; i++) {
			const watch = locks.watch("door", { signal });
			await watch.next();
			ends.push(watch.next(), locks.lead(`${first}-${i}`, work, { signal }));
		}
		await until(() => terms.length === 20);
		assert.equal(getEventListeners(signal, "abort").length, 2);
		if (first === "signal") {
			stop.abort("enough");
			await Promise.all(ends.map((end) => assert.rejects(end, (reason) => reason === "enough")));
			assert.ok(terms.every((lock) => lock.signal.reason === "enough"));
		} else {
			await Promise.all([locks.close(), ...ends]);
			assert.ok(terms.every((lock) => lock.signal.reason instanceof ClosedError));
		}
	}
});

/** Returns the address of a server that never answers. */
async function listen(t: TestContext): Promise<{ server: net.Server; address: string }> {
	const server = net.createServer((socket) => socket.on("error", () => {}).resume());
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => void server.close());
	return { server, address: `127.0.0.1:${(server.address() as net.AddressInfo).port}` };
}

for (const dial of ["was refused", "hangs in its TLS handshake"]) {
	test(`the socket of a dial that ${dial} goes with its address (SPEC.md 13.8)`, async (t) => {
		const [listed, named] = [await listen(t), await listen(t)];
		const settings = {
			addresses: [Address.parse(listed.address)],
			name: "test",
			onlyListed: false,
			retryForMs: undefined,
			connectTimeoutMs: 300_000,
			nonces: "nonce-",
			random: () => 0.5,
		};
		let isSecure = false;
		const readTls = () => (isSecure ? {} : (undefined as never));
		const driver = new Driver(settings, undefined, readTls, () => {}, false);
		t.after(() => driver.close());
		const { endpoints, redirects } = driver.machine.pool;
		await until(() => endpoints.every(({ conn }) => conn));
		const sockets: WeakRef<net.Socket>[] = [];
		const note = (message: unknown) => sockets.push(new WeakRef((message as { socket: net.Socket }).socket));
		subscribe("net.client.socket", note);
		t.after(() => void unsubscribe("net.client.socket", note));
		isSecure = true;
		if (dial === "was refused") {
			named.server.close();
		}

		const conn = endpoints[0]?.conn;
		assert.ok(conn);
		const endpoint = driver.act((_, now) => redirects.follow(conn, named.address, now));
		assert.ok(endpoint);
		await (dial === "was refused" ? until(() => endpoint.failures > 0) : once(named.server, "connection"));
		// The address has not served for 30 seconds.
		driver.act((_, now) => Reflect.get(endpoint, "retire").set(now));
		await until(() => !endpoints.includes(endpoint));
		assert.ok(sockets.length > 0);
		await until(() => {
			gc();
			return sockets.every((socket) => !socket.deref());
		});
	});
}
