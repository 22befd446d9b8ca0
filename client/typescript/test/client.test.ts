import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import { pathToFileURL } from "node:url";
import { LeadPauses } from "../src/client.js";
import {
	type Client,
	ClosedError,
	type ConnectOptions,
	connect,
	LeaseLostError,
	type Lock,
	NoConnectionError,
	NotGrantedError,
	StileError,
} from "../src/index.js";
import { startTestServer } from "../src/testing.js";

/** A server and a client of it, whose warnings are no noise. */
async function start(options: ConnectOptions & { leaseMs?: number } = {}) {
	const { leaseMs = 30_000, ...rest } = options;
	const server = await startTestServer({ leaseMs });
	const locks = connect(server.address, { log: () => {}, retryForMs: 60_000, ...rest });
	return {
		server,
		locks,
		async [Symbol.asyncDispose]() {
			await locks.close();
			await server[Symbol.asyncDispose]();
		},
	};
}

/** Repeats a call until the server has answered in time, which it may not do on a busy machine. */
async function served<T>(call: () => Promise<T>): Promise<T> {
	for (;;) {
		try {
			return await call();
		} catch (error) {
			const dialTimedOut = error instanceof NoConnectionError && error.message.includes("in time");
			if (!(dialTimedOut || (error instanceof NotGrantedError && error.unserved))) {
				throw error;
			}
		}
	}
}

const tryAcquire = (locks: Client, key: string): Promise<Lock | null> => served(() => locks.tryAcquire(key));

/** Waits until a signal is aborted. */
async function aborted(signal: AbortSignal): Promise<void> {
	while (!signal.aborted) {
		await sleep(10);
	}
}

test("a lock is held until its block ends, and its tokens rise", async () => {
	await using world = await start();
	let first: bigint;
	{
		await using lock = await world.locks.acquire("orders/42");
		first = lock.token;
		assert.equal(typeof first, "bigint");
		assert.ok(lock.held && lock.expiresInMs > 20_000 && lock.expiresInMs <= 30_000);
		assert.equal(await tryAcquire(world.locks, "orders/42"), null);
	}
	const second = await world.locks.acquire("orders/42");
	assert.ok(second.token > first);
	await second.release();
	await second.release();
	assert.ok(!second.held && !second.signal.aborted, "a release is no loss");
});

test("the block form returns what the work returns, and runs one at a time", async () => {
	await using world = await start();
	let running = 0;
	const results = await Promise.all(
		Array.from({ length: 20 }, (_, i) =>
			world.locks.lock("door", async () => {
				assert.equal(++running, 1);
				await sleep(1);
				running--;
				return i;
			}),
		),
	);
	assert.equal(results.length, 20);
});

test("when the wait is over, the work does not run", async () => {
	await using world = await start();
	await using _lock = await world.locks.acquire("door");
	const work = () => assert.fail("it ran without the lock");
	await assert.rejects(world.locks.lock("door", work, { waitMs: 20 }), NotGrantedError);
	await assert.rejects(world.locks.lock("door", work, { waitMs: 0 }), NotGrantedError);
});

test("without waitMs there is no limit, and 0 tries once", async () => {
	await using world = await start();
	const lock = await world.locks.acquire("door");
	const waits = world.locks.acquire("door");
	await assert.rejects(world.locks.acquire("door", { waitMs: 0 }), NotGrantedError);
	assert.equal(await Promise.race([waits, sleep(300)]), undefined);
	await lock.release();
	assert.ok((await waits).held);
});

test("a lock that is lost aborts its signal, and the block throws LeaseLostError", async () => {
	await using world = await start({ leaseMs: 900 });
	const lost = world.locks.lock("door", async (lock) => {
		world.server.breakLock("door");
		await sleep(20_000, undefined, { signal: lock.signal });
	});
	await assert.rejects(lost, LeaseLostError);
	// Also if the work does not look at the signal.
	const ignores = world.locks.lock("door", async (lock) => {
		world.server.breakLock("door");
		await aborted(lock.signal);
		assert.ok(!lock.held && lock.signal.reason instanceof LeaseLostError);
	});
	await assert.rejects(ignores, LeaseLostError);
});

test("the error of the work wins, and nobody waits for a server that is gone", async () => {
	const world = await start();
	const own = new Error("own");
	const began = performance.now();
	const fails = world.locks.lock("door", async () => {
		await world.server[Symbol.asyncDispose]();
		throw own;
	});
	await assert.rejects(fails, own);
	assert.ok(performance.now() - began < 4000);
	await world.locks.close();
});

test("a signal ends the wait, and no lock is left behind", async () => {
	await using world = await start();
	const lock = await world.locks.acquire("door");
	const caller = new AbortController();
	const waits = world.locks.acquire("door", { signal: caller.signal });
	await sleep(20);
	const reason = new Error("no longer needed");
	caller.abort(reason);
	await assert.rejects(waits, reason);
	await assert.rejects(world.locks.acquire("door", { signal: caller.signal }), reason);
	await lock.release();
	await world.locks.acquire("door", { waitMs: 10_000 });
});

test("a lease is renewed, and a renewal that fails throws nothing in the background", async () => {
	const world = await start({ leaseMs: 6000 });
	const lock = await world.locks.acquire("door");
	for (let before = lock.expiresInMs, now = 0; now <= before; before = Math.min(before, now)) {
		await sleep(10);
		now = lock.expiresInMs;
		assert.ok(now > 0, "it was not renewed");
	}
	await world.server[Symbol.asyncDispose]();
	await aborted(lock.signal);
	assert.ok(!lock.held);
	await assert.rejects(lock.release(), LeaseLostError);
	await assert.rejects(lock.keep(), LeaseLostError);
	await world.locks.close();
});

test("an event loop that was blocked sees at once that its lease has ended", async () => {
	await using world = await start({ leaseMs: 500 });
	const lock = await world.locks.acquire("door");
	const until = performance.now() + 600;
	while (performance.now() < until);
	assert.ok(!lock.held);
	await sleep(0);
	assert.ok(lock.signal.aborted);
});

test("a leader joins the queue again after an error and after a loss", async () => {
	await using world = await start({ leaseMs: 900 });
	const terms: bigint[] = [];
	await world.locks.lead("leader", async (lock) => {
		terms.push(lock.token);
		if (terms.length === 1) {
			throw new NoConnectionError("another cluster");
		}
		if (terms.length === 2) {
			world.server.breakLock("leader");
			await sleep(20_000, undefined, { signal: lock.signal });
		}
		void world.locks.close();
	});
	assert.ok(terms.length === 3 && terms.every((term, i) => i === 0 || term > (terms[i - 1] ?? 0n)));
});

test("a signal ends a candidate, and what can't be sent does so at once", async () => {
	await using world = await start();
	const stop = new AbortController();
	const leads = world.locks.lead("leader", () => stop.abort(new Error("enough")), { signal: stop.signal });
	await assert.rejects(leads, /enough/);
	await assert.rejects(
		world.locks.lead("no key", () => {}),
		TypeError,
	);
	await assert.rejects(
		world.locks.lead("leader", () => {}, { share: 0 }),
		RangeError,
	);
});

test("the pause of a candidate grows while its terms are short", () => {
	const pauses = new LeadPauses();
	const short = Array.from({ length: 11 }, () => pauses.after(10));
	assert.deepEqual(short, [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 30_000, 30_000]);
	assert.equal(pauses.after(undefined), 3000);
	assert.equal(pauses.after(31_000), 100);
});

test("once runs on one machine per period, and again where it failed", async () => {
	await using world = await start();
	let runs = 0;
	const day = 86_400_000;
	const run = async (fails: boolean) => {
		await using locks = connect(world.server.address); // as a program that cron starts
		return await locks.runOnce(
			"nightly",
			day,
			() => {
				runs++;
				assert.ok(!fails, "disk full");
			},
			{ waitMs: 100 },
		);
	};
	await assert.rejects(
		served(() => run(true)),
		/disk full/,
	);
	assert.equal((await served(() => run(false))).outcome, "ran");
	assert.equal((await served(() => run(false))).outcome, "skipped");
	assert.equal(runs, 2);
	assert.equal((await world.locks.runOnce("often", 3000, () => {})).outcome, "ran");
	await world.locks.acquire("often");
	await assert.rejects(
		world.locks.runOnce("never", 0, () => {}),
		RangeError,
	);
});

test("close ends what waits, and frees what was released", async () => {
	await using world = await start();
	const other = connect(world.server.address);
	const lock = await other.acquire("held");
	const waits = other.acquire("held");
	const released = await other.acquire("released");
	void released.release();
	const closed = other.close();
	await assert.rejects(waits, ClosedError);
	await closed;
	assert.ok(!lock.held && lock.signal.aborted);
	await assert.rejects(other.acquire("door"), ClosedError);
	await world.locks.acquire("released", { waitMs: 10_000 });
});

test("if no server can be reached, the error says so for each", async () => {
	const { address } = await (async () => {
		await using server = await startTestServer();
		return { address: server.address };
	})();
	await using locks = connect(address, { log: () => {} });
	const ship = async () => await locks.acquire("door");
	await assert.rejects(ship, (error) => {
		assert.ok(error instanceof NoConnectionError && error instanceof StileError && !error.mayHaveHappened);
		assert.match(error.message, new RegExp(`${address}: .*ECONNREFUSED`));
		assert.match(error.stack ?? "", /^NoConnectionError: .*Client\.acquire[^\n]*\n.*ship/s, "it tells who called");
		return true;
	});
});

test("the types of errors can be told apart", () => {
	const kind = (error: StileError) => {
		if (error instanceof NoConnectionError) {
			return "no connection";
		}
		return error.mayHaveHappened ? "maybe" : error.name; // not narrowed to nothing
	};
	assert.equal(kind(new ClosedError("closed")), "ClosedError");
	assert.match(String(new LeaseLostError("gone")), /^LeaseLostError: gone$/);
});

test("what can't be sent is refused before anything is sent", async () => {
	await using world = await start();
	const { locks } = world;
	for (const key of ["", "a b", "a\nR a 1", "?", "k".repeat(256), "\ud800", undefined as unknown as string]) {
		await assert.rejects(locks.acquire(key), TypeError);
	}
	for (const waitMs of [-1, Number.NaN, Number.POSITIVE_INFINITY, 1e12, "5000" as unknown as number]) {
		await assert.rejects(locks.acquire("door", { waitMs }), RangeError);
		await assert.rejects(locks.acquire("door", { leaseMs: waitMs }), RangeError);
	}
	await assert.rejects(locks.acquire("door", { leaseMs: 0 }), /leave it out/);
	for (const options of [100, { wait: 100 }, { shared: 3 }]) {
		await assert.rejects(locks.acquire("door", options as never), TypeError);
	}
	await assert.rejects(
		locks.runOnce("rare", 373 * 86_400_000, () => {}),
		/--max-lease/,
	);
	assert.throws(() => connect(undefined as never), /no address/);
	assert.throws(() => connect(""), TypeError);
	assert.throws(() => connect("lock1:"), /host:port/);
	assert.throws(() => connect(world.server.address, { secret: "open sesame" }), TypeError);
	assert.throws(() => connect(world.server.address, { name: "a b" }), TypeError);
});

test("TLS: a certificate is checked", async () => {
	await using world = await start();
	const pem = readFileSync(new URL("../../test/tls.pem", import.meta.url));
	const front = tls.createServer({ cert: pem, key: pem }, (socket) => {
		const [, port] = world.server.address.split(":");
		const back = net.connect(Number(port));
		socket.on("error", () => back.destroy()).pipe(back);
		back.on("error", () => socket.destroy()).pipe(socket);
	});
	await new Promise<void>((resolve) => front.unref().listen(0, "127.0.0.1", resolve));
	const { port } = front.address() as net.AddressInfo;
	for (const host of ["127.0.0.1", "localhost"]) {
		await using locks = connect(`${host}:${port}`, { tls: { ca: pem }, retryForMs: 60_000, log: () => {} });
		await locks.lock("door", (lock) => assert.ok(lock.held));
	}
	await using misnamed = connect(`127.0.0.1:${port}`, { tls: { ca: pem, servername: "other.example" } });
	await assert.rejects(
		served(() => misnamed.acquire("door")),
		/other.example/,
	);
	await using stranger = connect(`127.0.0.1:${port}`, { tls: true, log: () => {} });
	await assert.rejects(
		served(() => stranger.acquire("door")),
		/self.signed certificate/,
	);
	front.close();
});

test("TLS: connect refuses a path in place of a certificate", () => {
	assert.throws(() => connect("lock1:5625", { tls: { cert: "cert.pem", key: "key.pem" } }), /not paths/);
});

test("a secret is read again at each connection", async () => {
	const said: string[] = [];
	const server = net.createServer((socket) => {
		socket.on("error", () => {});
		socket.once("data", (data) => {
			said.push(data.toString().trim());
			socket.destroy();
		});
	});
	await new Promise<void>((resolve) => server.unref().listen(0, "127.0.0.1", resolve));
	const address = `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
	const folder = await mkdtemp(join(tmpdir(), "stile-"));
	const file = join(folder, "secret");
	await writeFile(file, "first\n");
	let calls = 0;
	for (const secret of [pathToFileURL(file), async () => `call-${++calls}`]) {
		await using locks = connect(address, { name: "me", secret, log: () => {} });
		await assert.rejects(locks.acquire("door"), NoConnectionError);
		await writeFile(file, "second\n");
		await assert.rejects(locks.acquire("door"), NoConnectionError);
	}
	for (const secret of ["first", "second", "call-1", "call-2"]) {
		assert.ok(said.includes(`H 1 me ${secret}`), secret);
	}
	await using broken = connect(address, { secret: new URL("file:///no/such/file"), log: () => {} });
	await assert.rejects(broken.acquire("door"), /no such file/);
	server.close();
	await rm(folder, { recursive: true });
});

test("close, or the signal of lead, stops the leader and releases its lock", async () => {
	await using world = await start();
	for (const closes of [true, false]) {
		await using leader = connect(world.server.address);
		const stop = new AbortController();
		const work = async (lock: Lock) => {
			void (closes ? leader.close() : stop.abort());
			await aborted(lock.signal);
		};
		await leader.lead("leader", work, { signal: stop.signal }).catch((error) => assert.equal(error, stop.signal.reason));
		await world.locks.lock("leader", () => {}, { waitMs: 15_000 });
	}
});

test("a release that no server confirms reports that the client was closed", async () => {
	await using world = await start();
	const lock = await world.locks.acquire("door");
	await world.server.close();
	await Promise.all([assert.rejects(lock.release(), ClosedError), world.locks.close()]);
});

test("a program that is busy at its start does not blame the server", async () => {
	await using world = await start({ retryForMs: undefined });
	const acquiring = world.locks.acquire("door");
	Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1200);
	assert.match(JSON.stringify(await acquiring), /"token":"\d+"/);
});

test("the test server grants permits and read locks", async () => {
	await using world = await start();
	const permit = await world.locks.acquire("pool", { share: 2 });
	await using _reader = await world.locks.acquire("pool", { shared: true });
	assert.equal(await served(() => world.locks.tryAcquire("pool", { shared: true })), null);
	const next = world.locks.acquire("pool", { share: 2 });
	await permit.release();
	assert.ok((await next).shared);
});

test("once looks for a server for longer than it waits", async () => {
	await using world = await start({ secret: () => sleep(500, "slow"), retryForMs: 60_000 });
	assert.equal((await world.locks.runOnce("job", 3_600_000, () => {}, { waitMs: 100 })).outcome, "ran");
});
