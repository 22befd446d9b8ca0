/** A client that can't go on tells every holder, and fails every call with the cause: SPEC.md 13.34. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as drain, setTimeout as sleep } from "node:timers/promises";
import { Driver } from "../src/driver/driver.js";
import { type Client, ClosedError, connect, LeaseLostError, type Lock, type LockSet } from "../src/index.js";
import { Acquire } from "../src/machine/acquire.js";
import { Conn } from "../src/machine/conn.js";
import { Delivery } from "../src/machine/delivery.js";
import { Endpoint } from "../src/machine/endpoint.js";
import { Grant } from "../src/machine/grant.js";
import { Keep } from "../src/machine/keep.js";
import { Machine } from "../src/machine/machine.js";
import { Timers } from "../src/machine/timers.js";
import { startTestServer } from "../src/testing.js";
import { dice } from "./world.js";

const SEEDS = 120;
const CAUSE = new RangeError("planted");

const POINTS: [object, string][] = [
	[Driver.prototype, "runCallbacks settleRare flushSoon write sleep dial"],
	[Machine.prototype, "begin tick dialled connected forget nonce next"],
	[Endpoint.prototype, "prepared"],
	[Conn.prototype, "send received"],
	[Acquire.prototype, "answered granted finish end"],
	[Grant.prototype, "hold lease watch keep kept release over check"],
	[Keep.prototype, "step answered end"],
	[Delivery.prototype, "start answered end"],
	[Timers.prototype, "add remove"],
];

/** Makes one call of one method throw, before or after its work. */
class Plant {
	/** The calls of each method so far. */
	readonly counts = new Map<string, number>();
	at: { point: string; call: number; isAfter: boolean } | undefined;
	hasThrown = false;

	constructor(t: TestContext) {
		for (const [prototype, names] of POINTS) {
			for (const name of names.split(" ")) {
				this.wrap(t, prototype as Record<string, (...args: unknown[]) => unknown>, name);
			}
		}
	}

	private wrap(t: TestContext, methods: Record<string, (...args: unknown[]) => unknown>, name: string): void {
		const method = methods[name];
		assert.ok(method, name);
		const point = `${methods.constructor.name}.${name}`;
		const plant = this;
		methods[name] = function (this: unknown, ...args: unknown[]) {
			const call = plant.counts.get(point) ?? 0;
			plant.counts.set(point, call + 1);
			if (plant.at?.point !== point || plant.at.call !== call) {
				return method.apply(this, args);
			}
			if (plant.at.isAfter) {
				method.apply(this, args);
			}
			plant.hasThrown = true;
			throw CAUSE;
		};
		t.after(() => Object.assign(methods, { [name]: method }));
	}
}

/** One program, with every kind of holder and of call. */
class Program {
	readonly holders: (Lock | LockSet)[] = [];
	readonly pending = new Set<string>();
	readonly errors = new Map<string, unknown>();
	readonly warnings: string[] = [];
	readonly locks: Client;
	/** It lasts as long as the calls that end by themselves. */
	readonly story: Promise<unknown>;

	constructor(address: string, prefix: string, fastRelease: boolean) {
		const log = (level: string, message: string) => void (level === "warn" && this.warnings.push(message));
		const locks = connect(address, { log, fastRelease, connectTimeoutMs: 30_000 });
		this.locks = locks;
		const hold = <L extends Lock | LockSet>(lock: L): L => {
			this.holders.push(lock);
			return lock;
		};
		const work = async (lock: Lock | LockSet) => {
			if (!hold(lock).signal.aborted) {
				await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
			}
		};
		void this.call("lead", () => locks.lead(`${prefix}lead`, work));
		void this.call("block", () => locks.lock(`${prefix}block`, work));
		void this.call("waiter", () => locks.lock(`${prefix}block`, work));
		void this.call("several", () => locks.lockAll([`${prefix}a`, `${prefix}b`], work));
		void this.call("once", () => locks.runOnce(`${prefix}once`, 60_000, work));
		void this.call("watch", async () => {
			for await (const _ of locks.watch(`${prefix}lead`)) {
			}
		});
		this.story = this.call("story", async () => {
			const first = await locks.acquire(`${prefix}passed`);
			const { key, token } = first.detach();
			await hold(await locks.resume(key, token)).keep();
			hold(await locks.acquireAll([`${prefix}c`, `${prefix}d`]));
			await locks.lock(`${prefix}short`, () => {});
			await locks.runIfFree(`${prefix}short`, () => {});
			hold(await locks.acquire(`${prefix}renewed`, { leaseMs: 30 }));
			await sleep(15);
		});
	}

	private async call(name: string, call: () => Promise<unknown>): Promise<void> {
		this.pending.add(name);
		await call().catch((error) => this.errors.set(name, error));
		this.pending.delete(name);
	}
}

/** The cause of a set's error has the errors of its other locks. */
function hasCause(error: unknown): boolean {
	if (error instanceof AggregateError) {
		return error.errors.every(hasCause);
	}
	return error instanceof Error && /planted/.test(error.message) && (error.cause === CAUSE || hasCause(error.cause));
}

const isStopped = (error: unknown): boolean => error instanceof ClosedError && hasCause(error);

async function until(isDone: () => boolean, what: () => string): Promise<void> {
	const deadline = performance.now() + 10_000;
	while (!isDone()) {
		assert.ok(performance.now() < deadline, what());
		await sleep(1);
	}
}

async function checkStopped({ locks, holders, pending, errors, warnings }: Program, where: string): Promise<void> {
	await drain();
	for (const { held, signal } of holders) {
		assert.ok(!held && signal.reason instanceof LeaseLostError, `${where}: a holder was not told`);
	}
	await until(
		() => pending.size === 0,
		() => `${where}: these calls hang: ${[...pending]}`,
	);
	for (const name of ["lead", "watch", "waiter"]) {
		assert.ok(isStopped(errors.get(name)), `${where}: ${name} ended with ${errors.get(name)}`);
	}
	for (const name of ["block", "several", "once"]) {
		assert.ok(hasCause(errors.get(name)), `${where}: ${name} ended with ${errors.get(name)}`);
	}
	const later = [
		locks.acquire("later"),
		locks.acquireAll(["later", "too"]),
		locks.runIfFree("later", () => {}),
		locks.runOnce("later", 1000, () => {}),
		locks.resume("later", 7n),
		locks.holder("later"),
		locks.watch("later").next(),
		locks.lead("later", () => {}),
	];
	await Promise.all(later.map((call) => assert.rejects(call, isStopped, where)));
	assert.equal(warnings.filter((line) => /internal error, and all its locks are lost: planted/.test(line)).length, 1, where);
}

test("after an error at any point, every holder is told, and every call fails with the cause", async (t) => {
	const plant = new Plant(t);
	await using server = await startTestServer();
	const healthy = new Program(server.address, "healthy-", false);
	await healthy.story;
	const counts = [...plant.counts];
	await healthy.locks.close();
	await until(
		() => healthy.pending.size === 0,
		() => `these calls hang: ${[...healthy.pending]}`,
	);
	assert.deepEqual([healthy.errors.has("lead"), healthy.errors.has("watch")], [false, false], "the user's close is no failure");
	await Promise.allSettled(healthy.holders.map((holder) => holder.release()));
	await sleep(50);

	let failures = 0;
	for (let seed = 0; seed < SEEDS; seed++) {
		const roll = dice(seed * 7919);
		roll(1);
		const [point = "", count = 0] = counts[seed % counts.length] ?? [];
		plant.counts.clear();
		plant.hasThrown = false;
		plant.at = { point, call: roll(count), isAfter: roll(2) === 0 };
		const where = `seed ${seed}: ${JSON.stringify(plant.at)}`;
		let program: Program;
		try {
			program = new Program(server.address, `${seed}-`, roll(2) === 0);
		} catch (error) {
			assert.equal(error, CAUSE, where); // connect itself has failed
			continue;
		}
		await program.story;
		if (plant.hasThrown) {
			failures++;
		} else {
			// The run took another course. The client must not go on into the next seed.
			plant.at = { point: "Machine.begin", call: plant.counts.get("Machine.begin") ?? 0, isAfter: false };
			await assert.rejects(program.locks.acquire("last"), isStopped, where);
		}
		await checkStopped(program, where);
		await program.locks.close();
	}
	assert.ok(failures > SEEDS / 2, `only ${failures} of the errors were raised`);
});
