/** What saves round trips: SPEC.md 13.17, 13.21 and 13.24. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type ConnectOptions, connect, LeaseLostError, NotGrantedError } from "../src/index.js";
import { MAX_WAITING } from "../src/machine/conn.js";
import { Lines } from "../src/machine/wire.js";
import { but, type Caller, serve, World } from "./world.js";

const short = (lines: string[]) => lines.map((line) => line.split(" ", 3).join(" "));

test("an acquire follows the unanswered release of its key, and leaves the cursor", () => {
	const world = new World(3);
	const first = world.acquire("a");
	world.run(5);
	world.release(first);
	world.acquire("a", { wait: -1 });
	world.run(5);
	world.acquire("a");
	world.run(5);
	assert.deepEqual(short(world.seen("AR")), ["1: A a", "1: R a", "1: A a", "2: A a"]);
});

test("an earlier call that waits takes precedence over a release, and a silent connection is not followed", () => {
	const world = new World(3);
	const [first, second] = [world.acquire("a"), world.acquire("b")];
	world.run(5);
	world.server(3).script = but("A", () => undefined);
	world.acquire("a");
	world.acquire("c"); // so that the rotation doesn't lead to the release
	world.release(first);
	world.acquire("a");
	world.run(5);
	assert.equal(short(world.seen("A")).filter((line) => line === "1: A a").length, 1);
	world.server(2).script = () => undefined;
	world.release(second);
	world.run(1300);
	world.acquire("b");
	world.run(5);
	assert.equal(short(world.seen("A")).filter((line) => line === "2: A b").length, 1);
});

test("behind a release on a full connection, an acquire waits for the answer", () => {
	const world = new World(2);
	const held = world.acquire("a");
	world.run(5);
	world.server(1).script = (line) => (line.startsWith("P") ? line : undefined);
	for (let i = 0; i < 2 * MAX_WAITING; i++) {
		world.acquire(`other/${i}`);
	}
	world.release(held);
	const next = world.acquire("a");
	world.run(50);
	assert.equal(short(world.seen("A")).filter((line) => line.endsWith("A a")).length, 1);
	world.server(1).script = serve;
	world.server(1).say(`R a ${held.grant?.token}`);
	world.run(50);
	assert.ok(next.grant);
});

test("a try waits until the releases of its key are on one connection", () => {
	const world = new World(2);
	const first = world.acquire("a", { share: 0 });
	world.run(5);
	const second = world.acquire("a", { share: 0 });
	world.run(5);
	world.server(1).script = but("R", () => undefined);
	world.release(first);
	world.release(second);
	world.acquire("a", { wait: -1 });
	world.run(5);
	assert.deepEqual(short(world.seen("AR")).slice(2), ["1: R a", "2: R a", "1: A a"]);
});

test("a release may be fast unless the lease is nearly over, or a connection had trouble since the grant", () => {
	const troubles: Record<string, (world: World, caller: Caller) => void> = {
		lease: (world, caller) => {
			world.keep(caller, 1100);
			world.run(200);
		},
		lost: (world) => world.server(2).reset(),
		silent: (world, caller) => {
			world.server(2).script = () => undefined;
			world.acquire("b");
			world.run(1300);
			world.keep(caller, 0); // so that the age of the last answer is not the reason
			world.run(5);
		},
		redirected: (world) => {
			world.server(2).script = but("A", () => "M A b 10.0.0.1:5625");
			world.acquire("b");
			world.run(10);
		},
	};
	for (const [name, trouble] of Object.entries(troubles)) {
		const world = new World(2);
		const caller = world.acquire("a");
		world.run(5);
		assert.equal(caller.grant?.mayReleaseFast(world.now), true, name);
		trouble(world, caller);
		assert.equal(caller.grant?.mayReleaseFast(world.now), false, name);
	}
});

/** A client of a server that grants and confirms at once, but for the lines that the test answers itself. */
async function scripted(isManual: RegExp, options: ConnectOptions = {}) {
	const reads: string[][] = [];
	const sockets = new Map<string, net.Socket>();
	let token = 0;
	const server = net.createServer({ noDelay: true }, (socket) => {
		const lines = new Lines();
		socket.on("error", () => {});
		socket.on("data", (data) => {
			const read = lines.feed(data.toString());
			reads.push(read.filter((line) => /^[ARC]/.test(line)));
			for (const line of read) {
				const [op, key, , lease] = line.split(" ");
				sockets.set(`${op} ${key}`, socket);
				if (!isManual.test(line)) {
					const grant = () => `A ${key} ${++token} ${Number(lease) || 30}`;
					socket.write(`${op === "H" ? "H 1 a:1 keep,ping,resume" : op === "A" ? grant() : line}\n`);
				}
			}
		});
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	const warnings: string[] = [];
	const locks = connect(`127.0.0.1:${(server.address() as net.AddressInfo).port}`, {
		connectTimeoutMs: 30_000,
		log: (level, message) => void (level === "warn" && warnings.push(message)),
		...options,
	});
	await locks.acquire("ready");
	reads.length = 0;
	/** The requests without their nonces and tokens, one text for each read. */
	const seen = () =>
		reads.filter(({ length }) => length).map((read) => read.map((line) => /^A \S+ \S+|^. \S+/.exec(line)).join());
	return {
		locks,
		warnings,
		seen,
		/** Answers the request, such as "R a", when it has come. */
		async answer(request: string, line: string) {
			await until(() => sockets.has(request));
			sockets.get(request)?.write(`${line}\n`);
			sockets.delete(request);
		},
		async [Symbol.asyncDispose]() {
			await locks.close();
			server.close();
		},
	};
}

async function until(condition: () => boolean): Promise<void> {
	for (const end = Date.now() + 30_000; !condition(); await sleep(2)) {
		assert.ok(Date.now() < end, `never: ${condition}`);
	}
}

test("with fastRelease a block ends before the answer, and not-held is logged", async () => {
	await using world = await scripted(/^R/, { fastRelease: true });
	const blocks = {
		a: () => world.locks.lock("a", () => {}),
		b: () => world.locks.lockAll(["b"], () => {}),
		c: async () => (await world.locks.acquire("c"))[Symbol.asyncDispose](),
	};
	for (const [key, block] of Object.entries(blocks)) {
		const ended = block();
		await Promise.race([ended, until(() => world.seen().includes(`R ${key}`))]);
		await world.answer(`R ${key}`, `E R ${key} not-held`);
		await ended;
		await until(() => world.warnings.includes(`release of "${key}": it was not held any more`));
	}
});

test("with fastRelease, release(), once and a block with a short lease wait for the answer", async () => {
	await using world = await scripted(/^R/, { fastRelease: true });
	const calls = {
		a: async () => (await world.locks.acquire("a")).release(),
		b: () => world.locks.lock("b", () => {}, { leaseMs: 999 }),
		c: () => world.locks.runOnce("c", 1, () => sleep(5), { waitMs: 0 }),
	};
	for (const [key, call] of Object.entries(calls)) {
		await Promise.all([assert.rejects(call, LeaseLostError), world.answer(`R ${key}`, `E R ${key} not-held`)]);
	}
});

test("free keys are taken in one write, and released in one", async () => {
	await using world = await scripted(/^$/);
	await world.locks.lockAll(["c", "a", "b"], () => {});
	assert.deepEqual(world.seen(), ["A a -1,A b -1,A c -1", "R a,R b,R c"]);
});

test("the keys after one that is taken are given back before the call waits", async () => {
	await using world = await scripted(/^A [bd] -1/);
	const taking = world.locks.acquireAll(["a", "b", "c", "d"]);
	await world.answer("A b", "T b");
	assert.deepEqual([...(await taking).tokens.keys()], ["a", "b", "c", "d"]);
	const [, ...after] = world.seen().join().replace("A d -1,", "|").split("|");
	assert.deepEqual(after.join().split(",").sort(), ["A b 0", "A c 0", "A d 0", "C d", "R c"]);
	assert.match(after.join(), /A b 0.*A c 0.*A d 0/);
});

test("a call that tries once fails at a key that is taken, and releases the others", async () => {
	await using world = await scripted(/^A b/);
	const fails = assert.rejects(world.locks.acquireAll(["a", "b", "c"], { waitMs: 0 }), NotGrantedError);
	await world.answer("A b", "T b");
	await fails;
	assert.deepEqual(world.seen().join().split(",").sort(), ["A a -1", "A b -1", "A c -1", "R a", "R c"]);
});

test("a try that is not served is not repeated: the call goes on one key after the other", async () => {
	await using world = await scripted(/^A . -1/);
	const taking = world.locks.acquireAll(["a", "b"]);
	await world.answer("A a", "E A a no-active\nE A b no-active");
	await taking;
	assert.deepEqual(
		world
			.seen()
			.join()
			.match(/A \S+ [-\d]+/g),
		["A a -1", "A b -1", "A a 0", "A b 0"],
	);
});

test("a later call for the first key does not overtake a call that has tried it", async () => {
	await using world = await scripted(/^A a -1/);
	const first = world.locks.acquireAll(["a", "b"]);
	const second = world.locks.acquire("a");
	await world.answer("A a", "T a");
	assert.ok(((await first).tokens.get("a") as bigint) < (await second).token);
});
