/** Who is in the way, and the limit on how long a lock is held (SPEC.md 13.27, 13.28). */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type NotGrantedError } from "../src/index.js";
import * as wire from "../src/machine/wire.js";
import { startRealServer, startTestServer } from "../src/testing.js";
import { vectors } from "./vectors.js";
import { but, dice, type Script, World } from "./world.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 60_000 };
const lost = async ({ signal }: { signal: AbortSignal }) =>
	signal.aborted || (await once(signal, "abort", { signal: AbortSignal.timeout(30_000) }));

function heldBy(name: string, token = "7"): Script {
	const tell = but("W", (line) => `${line} ${token} 30 1 held=12.9 waiting=1 by=${name}`);
	return (line, server) => (line.startsWith("A") ? undefined : tell(line, server));
}

test("holders are read as the vectors say", () => {
	type Vector = { line: string; text?: string; by: string; held_ms: number; waiting: number };
	for (const { line, text, by, held_ms, waiting } of vectors<Vector>("holdings")) {
		const holding = wire.parseHolding(wire.encode(line) ?? "");
		assert.equal(holding && wire.describe(holding), text, line);
		assert.deepEqual(holding && wire.factsOf(holding), text && { by: by || undefined, heldForMs: held_ms, waiting }, line);
	}
});

test("random fields give a printable text", () => {
	const [roll, pieces] = [dice(1), [" held=", " by=", " waiting=", ..."1.=\xff\x1b "]];
	for (let i = 0; i < 5000; i++) {
		const holding = wire.parseHolding(`T door held=1 ${Array.from({ length: 8 }, () => pieces[roll(pieces.length)]).join("")}`);
		assert.match(holding ? wire.describe(holding) : "", /^held( by [!-~]+)? for \d+ s(, \d+ waiting)?$/);
	}
});

test("a timeout names the holder", () => {
	const world = new World(1);
	world.server(1).script = but("A", () => "T door held=10.75 waiting=3 by=ann");
	const caller = world.acquire("door", { wait: 100 });
	world.run(10);
	const { message, by, heldForMs, waiting } = caller.error as NotGrantedError;
	assert.match(message, /not granted in time: held by ann for 10 s, 3 waiting$/);
	assert.deepEqual([by, heldForMs, waiting], ["ann", 10_750, 3]);
});

test("holder names the holder on both test servers, also with freeAfterExitMs", async () => {
	await using real = await startRealServer();
	await using small = await startTestServer();
	for (const addresses of [real.addresses, small.address]) {
		await using locks = connect(addresses, { ...patient, name: "änn", freeAfterExitMs: 0 });
		const holder = await locks.lock("door", () => locks.holder("door"));
		assert.deepEqual([holder?.by, typeof holder?.heldForMs, holder?.waiting], ["änn", "number", 0]);
	}
});

test("long waits are logged once, for ten keys at most", () => {
	const world = new World(1);
	world.server(1).script = heldBy("ann");
	world.acquire("short", { wait: 1000 });
	world.run(3000);
	for (let i = 0; i < 60; i++) {
		world.acquire(`k${i >> 1}`);
	}
	world.run(9900);
	assert.equal(world.logs.length, 0);
	const expected = Array.from({ length: 10 }, (_, i) => `warn: still waiting for "k${i}": held by ann for 12 s, 1 waiting`);
	for (const ms of [200, 60_000]) {
		world.run(ms);
		assert.deepEqual(world.logs.toSorted(), expected);
	}
});

test("only its token shows that the holder is this process, because a name may repeat", () => {
	for (const [name, hasOwnToken, hint] of [
		["me", true, "; the holder is this process"],
		["other", true, "; the holder is this process"],
		["me", false, "; the holder has the name of this process"],
		["other", false, ""],
	] as const) {
		const world = new World(1, { processName: "me" });
		const own = world.acquire("door");
		world.run(10);
		world.server(1).script = heldBy(name, hasOwnToken ? own.grant?.token : "7");
		world.acquire("door");
		world.run(11_000);
		assert.deepEqual(world.logs, [`warn: still waiting for "door": held by ${name} for 12 s, 1 waiting${hint}`]);
	}
});

for (const cause of ["maxHoldMs", "a late keep", "not-held"]) {
	test(`after ${cause}, only the user releases the lost lock`, () => {
		const world = new World(1);
		world.server(1).script = but("K", (line) => ({ maxHoldMs: line, "not-held": "E K door not-held" })[cause]);
		const caller = world.acquire("door");
		world.run(10);
		caller.grant?.hold(true, () => {}, false, 15_000);
		world.run(14_900);
		assert.equal(caller.grant?.held, cause !== "not-held");
		world.run(200);
		assert.equal(caller.grant?.held, false);
		assert.equal(world.logs.join().includes("maxHoldMs of 15000"), cause !== "not-held");
		if (cause === "a late keep") {
			world.server(1).say(`K door ${caller.grant?.token} 30`, caller.grant?.conn);
		}
		world.run(10_000);
		assert.equal(world.seen("KR").length, 1);
		world.release(caller);
		world.run(10);
		assert.equal(world.seen("R").length, 1);
	});
}

test("the limit of an account is reported in time, and to a leader with its notice", () => {
	for (const leads of [false, true]) {
		const world = new World(1);
		world.server(1).script = but("K", (line) =>
			line.replace(/\S+$/, wire.formatMs(Math.min(30_000, Math.floor(60_000 - world.now)))),
		);
		const caller = world.acquire("door", { renews: true, leads });
		world.run(70_000);
		assert.equal(Math.round(caller.lostAt / 100), leads ? 499 : 600);
		assert.ok(world.seen("K").length < 20);
	}
});

test("every form has the limit, and its key passes on when the work has ended", async () => {
	await using server = await startRealServer({ flags: ["--default-lease=10m"] });
	for (const [ofClient, maxHoldMs] of [
		[50, undefined],
		[600_000, 50],
	]) {
		await using locks = connect(server.addresses, { ...patient, maxHoldMs: ofClient });
		const take = () => locks.acquire("door", { waitMs: 30_000, maxHoldMs: Number.POSITIVE_INFINITY });
		for (const form of [
			() => locks.lock("door", lost, { maxHoldMs }),
			() => locks.lockAll(["door", "gate"], lost, { maxHoldMs }),
			() => locks.runOnce("door", 60_000, lost, { maxHoldMs }),
			async () => (await locks.resume("door", (await take()).detach().token, { maxHoldMs })).run(lost),
		]) {
			await assert.rejects(form(), /LeaseLostError.*maxHoldMs of 50/);
			await (await take()).release();
		}
		const stop = new AbortController();
		const lead = async (lock: { signal: AbortSignal; held: boolean }) => {
			await sleep(100);
			stop.abort(new Error(`held: ${lock.held}`));
		};
		await assert.rejects(locks.lead("door", lead, { maxHoldMs, signal: stop.signal }), { message: `held: ${!maxHoldMs}` });
		await assert.rejects(locks.acquire("door", { maxHoldMs: 0 }), /maxHoldMs is 0/);
	}
});
