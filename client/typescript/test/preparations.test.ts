/** Slow lookups neither keep a finished program alive, nor hold up a client that needs a connection (SPEC.md 13.2, 13.31). */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promises as dns } from "node:dns";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Preparations } from "../src/driver/preparations.js";
import { connect } from "../src/index.js";
import { startRealServer, startTestServer } from "../src/testing.js";

const SLOW = 1050;

async function until(isDone: () => boolean): Promise<void> {
	const signal = AbortSignal.timeout(30_000);
	while (!isDone()) {
		await sleep(5, undefined, { signal });
	}
}

test("a finished program exits although its lookups would overlap for ever", async () => {
	await using server = await startTestServer();
	// Each lookup keeps the process alive, and ends when the next one begins. The last one ends after the time of two dials.
	const code = `
		import { promises as dns } from "node:dns";
		import { connect } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
		let endLast = () => {};
		dns.lookup = () => new Promise((_, reject) => {
			const end = () => { clearTimeout(timer); reject(new Error("EAI_AGAIN")); };
			const timer = setTimeout(end, 4500);
			setTimeout(endLast, ${SLOW}).unref();
			endLast = end;
		});
		await connect("${server.address},a.test,b.test", { retryForMs: 60_000 }).lock("door", () => {});
		console.log("finished");`;
	const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", code], { timeout: 60_000 });
	assert.equal(stdout, "finished\n");
});

test("only a task that was slow waits: for its turn, for a gap, or until it is urgent", async () => {
	const state = { isUrgent: false, isConnecting: false, isStopped: false };
	const preparations = new Preparations({
		isUrgent: () => state.isUrgent,
		isConnecting: () => state.isConnecting,
		isStopped: () => state.isStopped,
	});
	await Promise.all(["a", "b", "c", "d"].map((name) => preparations.shareLookup(name, () => sleep(SLOW))));
	// A function of the user that never ends must not prevent the gaps.
	preparations.share("reading the secret", () => new Promise(() => {})).catch(() => {});
	const ends = new Map<string, () => void>();
	const start = (name: string) => preparations.shareLookup(name, () => new Promise<void>((resolve) => ends.set(name, resolve)));
	// On a slow machine, the pause can only miss a fault.
	const assertStarted = async (names: string) => {
		await until(() => ends.size >= names.length);
		await sleep(100);
		assert.equal([...ends.keys()].join(""), names);
	};
	state.isConnecting = true;
	const tasks = ["a", "b", "c", "n"].map(start);
	await assertStarted("n");
	ends.get("n")?.();
	await assertStarted("n");
	state.isConnecting = false;
	await assertStarted("na");
	ends.get("a")?.();
	await assertStarted("nab");
	state.isUrgent = true;
	await assertStarted("nabc");
	state.isUrgent = false;
	state.isStopped = true;
	await assert.rejects(start("d"), /closed/);
	ends.get("b")?.();
	ends.get("c")?.();
	await Promise.all(tasks);
});

test("a renewal in the background does not wait for the lookup of another name", async (t) => {
	await using server = await startRealServer();
	let lookups = 0;
	const hanging = Promise.withResolvers<[]>();
	t.after(() => hanging.resolve([]));
	t.mock.method(dns, "lookup", (host: string) => {
		lookups += Number(host === "slow.test");
		return host === "slow.test" ? sleep(SLOW, [{ address: "127.0.0.1" }]) : hanging.promise;
	});
	const addresses = [String(server.addresses[0]).replace("127.0.0.1", "slow.test"), "hangs.test"];
	await using locks = connect(addresses, { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 60_000 });
	const lock = await locks.acquire("door", { leaseMs: 6000 });
	const before = lookups;
	await server.close();
	await until(() => lookups > before);
	assert.equal(lock.key, "door"); // a lock that is collected is not renewed
});

test("the names of slow lookups are bounded, and the latest stay", async () => {
	const preparations = new Preparations({ isUrgent: () => true, isConnecting: () => false, isStopped: () => false });
	const hosts = Array.from({ length: 1100 }, (_, i) => `pod-${i}`);
	const slow: Set<string> = Reflect.get(preparations, "slow");
	// A lookup counts as slow until it has ended.
	const seen = sleep(0).then(() => [slow.size, slow.has("the lookup of pod-1099")]);
	await Promise.all(hosts.map((host) => preparations.shareLookup(host, () => seen)));
	assert.deepEqual(await seen, [1000, true]);
});
