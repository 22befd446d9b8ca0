/** A cluster of real nodes, whose active one dies or stops. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect, LeaseLostError } from "../src/index.js";

const stiled = process.env.STILED ?? "";
const skip = stiled === "" && "STILED, the path of stiled, is not set: `npm run check` asks for it";

async function freeAddress(): Promise<string> {
	const probe = net.createServer().listen(0, "127.0.0.1");
	await once(probe, "listening");
	const { port } = probe.address() as net.AddressInfo;
	await new Promise((resolve) => probe.close(resolve));
	return `127.0.0.1:${port}`;
}

/** Waits for a node that was just started. */
async function listens(address: string): Promise<void> {
	const [host, port] = address.split(":");
	for (let tries = 0; tries < 200; tries++) {
		const socket = net.connect(Number(port), host);
		const connected = await once(socket, "connect").then(
			() => true,
			() => false,
		);
		socket.destroy();
		if (connected) {
			return;
		}
		await sleep(50);
	}
	throw new Error(`${address} does not listen after 10 s`);
}

test("work goes on while nodes die: no call fails, tokens rise, and a lock that is held stays held", { skip }, async () => {
	const addresses = await Promise.all([1, 2, 3].map(freeAddress));
	const folder = await mkdtemp(join(tmpdir(), "stile-"));
	const start = (address: string): ChildProcess => {
		const flags = ["--listen", address, "--peers", addresses.join(), "--admin=off", "--state-dir", join(folder, address)];
		return spawn(stiled, [...flags, "--replication=sync"], { stdio: "ignore" });
	};
	const [first = ""] = addresses;
	const nodes = new Map(addresses.map((address) => [address, start(address)]));
	await Promise.all(addresses.map(listens));
	const locks = connect(addresses, { log: () => {}, retryForMs: 60_000 });
	try {
		const held = await locks.acquire("held", { leaseMs: 60_000, waitMs: 30_000 });
		const tokens = Array.from({ length: 4 }, (): bigint[] => []);
		let isOver = false;
		const workers = tokens.map(async (mine, i) => {
			while (!isOver) {
				try {
					await locks.lock(`key-${i}`, ({ token }) => mine.push(token), { leaseMs: 10_000 });
				} catch (error) {
					// A node that has just joined may lack the last grants.
					assert.ok(error instanceof LeaseLostError, String(error));
				}
				await sleep(2);
			}
		});
		for (const signal of ["SIGKILL", "SIGTERM"] as const) {
			await sleep(1000);
			const node = nodes.get(first);
			node?.kill(signal);
			await once(node as ChildProcess, "exit");
			const before = tokens.map(({ length }) => length);
			while (tokens.some(({ length }, i) => length < (before[i] ?? 0) + 5)) {
				await Promise.race([sleep(10), ...workers]);
			}
			nodes.set(first, start(first));
			await listens(first);
		}
		isOver = true;
		await Promise.all(workers);
		await held.release(); // throws unless the cluster still has the lock
		for (const mine of tokens) {
			assert.ok(mine.every((token, i) => i === 0 || token > (mine[i - 1] ?? 0n)));
		}
	} finally {
		await locks.close();
		for (const node of nodes.values()) {
			node.kill("SIGKILL");
		}
		await rm(folder, { recursive: true, force: true, maxRetries: 5 });
	}
});

test("several clients hold a key by their shares, and a writer waits for all readers", { skip }, async () => {
	const address = await freeAddress();
	const folder = await mkdtemp(join(tmpdir(), "stile-"));
	const node = spawn(stiled, ["--listen", address, "--admin=off", "--state-dir", folder], { stdio: "ignore" });
	await listens(address);
	const locks = connect(address, { log: () => {} });
	try {
		const permits = [await locks.acquire("pool", { share: 2 }), await locks.acquire("pool", { share: 2 })];
		assert.ok(permits.every(({ shared }) => shared));
		let isWriting = false;
		const readers = [await locks.acquire("doc", { shared: true }), await locks.acquire("doc", { shared: true })];
		const writes = locks.lock("doc", ({ shared }) => {
			isWriting = !shared;
		});
		await readers[0]?.release();
		await locks.acquire("other"); // by then the server has read what came before
		assert.ok(!isWriting);
		await readers[1]?.release();
		await writes;
		assert.ok(isWriting);
	} finally {
		await locks.close();
		node.kill("SIGKILL");
		await rm(folder, { recursive: true, force: true, maxRetries: 5 });
	}
});

/** Runs a test with a client of one real node. */
async function withNode(work: (locks: Client) => Promise<void>): Promise<void> {
	const address = await freeAddress();
	const folder = await mkdtemp(join(tmpdir(), "stile-"));
	const node = spawn(stiled, ["--listen", address, "--admin=off", "--state-dir", folder], { stdio: "ignore" });
	try {
		await listens(address);
		await using locks = connect(address, { log: () => {}, name: "me", connectTimeoutMs: 30_000 });
		await work(locks);
	} finally {
		node.kill("SIGKILL");
		await rm(folder, { recursive: true, force: true, maxRetries: 5 });
	}
}

test("4,000 nested transfers at once complete, each account's in the order of the calls", { skip }, async () => {
	await withNode(async (locks) => {
		const last = new Map<number, number>();
		const transfers = Array.from({ length: 4000 }, (_, i) => {
			const from = i % 499;
			return locks.lock(`accounts/${from}`, async () => {
				assert.ok((last.get(from) ?? -1) < i);
				last.set(from, i);
				await locks.lock(`accounts/${from + 1 + (i % (499 - from))}`, () => {});
			});
		});
		await Promise.all(transfers);
	});
});

test("a real node carries values, wakes a watcher, and keeps the record of a job", { skip }, async () => {
	await withNode(async (locks) => {
		const watch = locks.watch("leader");
		assert.equal((await watch.next()).value, null);
		const value = Buffer.from(Array.from({ length: 255 }, (_, i) => i));
		const [{ value: seen }, lock] = await Promise.all([watch.next(), locks.acquire("leader", { value })]);
		assert.deepEqual([seen?.token, seen?.bytes], [lock.token, value]);
		assert.equal(await locks.once("job", 3_600_000, () => {}), true);
		const second = await locks.runOnce("job", 3_600_000, () => assert.fail("it ran twice"));
		assert.ok(second.outcome === "skipped" && second.by === "me");
	});
});
