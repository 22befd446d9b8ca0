/** The claim of a resumed lock: SPEC.md 13.22. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { AlreadyResumedError, ClosedError, connect, LeaseLostError, NotGrantedError, UndeliveredError } from "../src/index.js";
import { claimKey, ResumedGrant } from "../src/machine/claim.js";
import { Lifelines } from "../src/machine/lifeline.js";
import type { Machine } from "../src/machine/machine.js";
import { Resume } from "../src/machine/resume.js";
import { toKey } from "../src/options.js";
import { startTestServer } from "../src/testing.js";
import { vectors } from "./vectors.js";
import { but, Caller, type Script, serve, World } from "./world.js";

const CLAIM = "door#resumed-7";

/** Resumes the token 7 of "door", with a lease of 30 seconds. */
function resume(script: Script, renews = true, retryForMs?: number) {
	const world = new World(1, { retryForMs });
	world.server(1).script = script;
	const caller = new Caller();
	const host = {
		machine: world.machine,
		act: (what: (machine: Machine, now: number) => void) => world.act(() => what(world.machine, world.now)),
	};
	const call = new Resume(host, "door", "7", 30_000, (result) => {
		const isGrant = result instanceof ResumedGrant;
		Object.assign(caller, { endedAt: world.now, [isGrant ? "grant" : "error"]: result });
		caller.grant?.hold(renews, () => Object.assign(caller, { lostAt: world.now }));
	});
	world.act(() => call.start(world.now));
	world.run(10);
	/** The requests since the last look, as op and key. */
	const sent = () =>
		world.received.splice(0).flatMap(({ line }) => (/^[AKRF]/.test(line) ? [line.split(" ", 2).join(" ")] : []));
	return { world, caller, call, sent };
}

test("claims have the keys of the vectors", () => {
	for (const { key, token, claim } of vectors<{ key: string; token: string; claim: string }>("claims")) {
		assert.equal(claimKey(toKey(key), token), toKey(claim));
	}
});

test("the claim comes first, is renewed with the lock, and is released after the lock's release is answered", () => {
	const { world, caller, sent } = resume(serve);
	assert.match(world.seen("A").join(), /^1: A door#resumed-7 1 30 /);
	assert.deepEqual(sent(), [`A ${CLAIM}`, "K door"]);
	world.run(11_000);
	assert.deepEqual(sent(), [`K ${CLAIM}`, "K door"]);
	world.server(1).script = but("R", () => "E R door no-active");
	world.release(caller);
	world.run(6000);
	assert.deepEqual([...new Set(sent())], [`F ${CLAIM}`, "R door"]);
	world.server(1).script = serve;
	world.run(60_000);
	assert.deepEqual(sent(), ["R door", `R ${CLAIM}`]);
});

test("a lost first keep caps the counts of the resumed lock", () => {
	let copies = 0;
	const { world, caller } = resume(but("K door ", (line) => (copies++ === 0 ? "reset" : line)));
	const sent = world.now;
	world.keep(caller, 600_000);
	world.run(10);
	assert.equal(caller.grant?.expires, sent + 29_700);
});

test("if the claim is taken, nothing is sent for the lock", () => {
	const { caller, sent } = resume(but("A", () => `T ${CLAIM}`));
	assert.ok(caller.error instanceof AlreadyResumedError && caller.error instanceof LeaseLostError);
	assert.deepEqual(sent(), [`A ${CLAIM}`]);
});

test("a wait that no server serves is repeated for 5 seconds, and does not mean that the lock is resumed", () => {
	for (const outage of [3000, 8000]) {
		const { world, caller } = resume(but("A", () => `E A ${CLAIM} no-active`));
		world.run(outage);
		world.server(1).script = serve;
		world.run(1000);
		const isUnserved = caller.error instanceof NotGrantedError && caller.error.unserved && caller.endedAt >= 5000;
		assert.ok(outage < 5000 ? caller.grant : isUnserved, String(caller.error));
	}
});

test("a resume obeys a longer retryForMs", () => {
	for (const outage of [19_000, 22_000]) {
		const declines = but("A", () => `E A ${CLAIM} no-active`);
		const { world, caller } = resume(declines, true, 20_000);
		world.run(outage);
		world.server(1).script = serve;
		world.run(1000);
		const isUnserved = caller.error instanceof NotGrantedError && caller.endedAt >= 20_000;
		assert.ok(outage < 20_000 ? caller.grant : isUnserved, String(caller.error));
	}
});

test("a resume that fails, is given up or is closed releases its claim", () => {
	const refused = resume(but("K", () => "E K door not-held"));
	assert.ok(refused.caller.error instanceof LeaseLostError && !(refused.caller.error instanceof AlreadyResumedError));
	assert.equal(refused.sent().at(-1), `R ${CLAIM}`);
	for (const closes of [true, false]) {
		const { world, caller, call, sent } = resume(but("K", () => undefined));
		world.act(() => (closes ? world.machine.close(world.now) : call.giveUp(new ClosedError("gone"), world.now)));
		assert.ok(caller.error instanceof ClosedError && world.machine.isBusy);
		world.run(10);
		assert.equal(sent().at(-1), `R ${CLAIM}`);
	}
});

test("a detach and the end of the client release only the claim", () => {
	for (const closes of [true, false]) {
		const { world, caller, sent } = resume(serve);
		sent();
		world.act(() => (closes ? world.machine.close(world.now) : caller.grant?.detach(world.now)));
		assert.ok(world.machine.isBusy, "closing waits for the answer");
		world.run(60_000);
		assert.deepEqual(sent(), [`R ${CLAIM}`]);
	}
});

test("closing unties a resumed lock, and its release then sends nothing", () => {
	const { world, caller, sent } = resume(serve);
	const lifelines = new Lifelines(world.machine, { name: "test", tie: "exit-tie", delayMs: 0 }, () => assert.fail());
	world.machine.lifelines = lifelines;
	sent();
	world.act(() => world.machine.close(world.now));
	assert.deepEqual([...lifelines.owed], [["7", "door"]]);
	assert.ok(world.release(caller).error instanceof LeaseLostError);
	world.run(10);
	assert.deepEqual(sent(), [`R ${CLAIM}`]);
	assert.ok(!world.machine.hasOutstanding);
});

test("when the claim is lost, the lock is lost, and nothing more is sent for it", () => {
	for (const refusal of ["not-held", "no-active"]) {
		const { world, caller, sent } = resume(but(`K ${CLAIM}`, () => `E K ${CLAIM} ${refusal}`));
		world.run(refusal === "not-held" ? 10_100 : 25_000);
		assert.ok(!caller.grant?.held || caller.grant.heldUntil <= 30_010, "the claim's lease counts");
		world.run(5000);
		assert.ok(caller.lostAt <= 30_010, refusal);
		sent();
		assert.ok(world.release(caller).error instanceof LeaseLostError);
		world.run(60_000);
		assert.deepEqual(sent(), []);
	}
});

test("a release is not sent again after the claim has ended", () => {
	for (const refusal of ["no-active", "unknown-op"]) {
		const refuse = but("R", () => "E R door no-active");
		const { world, caller, sent } = resume((line, server) =>
			line.startsWith("F") ? `E F ${CLAIM} ${refusal}` : refuse(line, server),
		);
		world.keep(caller, 90_000);
		world.run(10);
		world.release(caller);
		world.run(30_000);
		assert.equal(sent().includes("R door"), refusal === "unknown-op");
		world.run(60_000);
		assert.deepEqual(sent(), []);
	}
});

test("the claim is a record before the lock is released, also after an outage and when the client is closed", () => {
	for (const [outage, closes] of [
		[0, false],
		[0, true],
		[1000, false],
		[7000, false],
	] as const) {
		const { world, caller, sent } = resume(but("F", () => `E F ${CLAIM} no-active`));
		assert.equal(caller.grant?.mayReleaseFast(world.now), false);
		world.keep(caller, 40_000);
		world.run(10);
		sent();
		const release = world.release(caller);
		world.act(() => closes && world.machine.close(world.now));
		world.run(outage);
		world.server(1).script = serve;
		world.run(3100);
		const { token } = (caller.grant as ResumedGrant).claim;
		const steps = [`1: F ${CLAIM} ${token} 80 =released`, "1: R door 7", `1: R ${CLAIM} ${token}`];
		assert.deepEqual([...new Set(world.seen("FKR"))], steps);
		assert.deepEqual(world.seen("FKR").slice(-3), steps);
		assert.ok(outage > 5000 ? release.error instanceof UndeliveredError : release.endedAt < world.now && !release.error);
	}
});

test("a claim that is gone ends the release as a loss", () => {
	const { world, caller, sent } = resume(but("F", () => `E F ${CLAIM} not-held`));
	sent();
	const release = world.release(caller);
	world.run(60_000);
	assert.ok(release.error instanceof LeaseLostError);
	assert.deepEqual(sent(), [`F ${CLAIM}`]);
});

test("a lost copy of the record is no copy of the release", () => {
	const { world, caller } = resume(but("F", () => "reset"));
	const release = world.release(caller);
	world.run(1);
	world.server(1).script = but("R door ", () => "E R door not-held");
	world.run(1000);
	assert.ok(release.error instanceof LeaseLostError && !release.error.mayHaveHappened);
});

test("a renewal of the claim that meets the record does not end the release", () => {
	const { world, caller, sent } = resume(but(`K ${CLAIM}`, () => undefined));
	world.run(10_100);
	const renewal = world.received.find(({ line }) => line.startsWith(`K ${CLAIM}`));
	sent();
	const release = world.release(caller);
	world.server(1).say(`E K ${CLAIM} not-held`, renewal?.conn);
	world.run(100);
	assert.deepEqual([release.error, sent()], [undefined, [`F ${CLAIM}`, "R door", `R ${CLAIM}`]]);
});

test("a server without values gets no record", () => {
	const { world, caller, sent } = resume(but("H", () => "H 1 10.0.0.1:5625 core,keep,ping,hello,resume"));
	world.server(1).reset();
	world.run(4000);
	sent();
	world.release(caller);
	world.run(100);
	assert.deepEqual(sent(), ["R door", `R ${CLAIM}`]);
});

test("the release of a detached lock sends nothing", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
	const lock = await locks.acquire("door", { leaseMs: 600_000 });
	lock.detach();
	await lock.release();
	assert.equal((await locks.holder("door"))?.token, lock.token);
});

test("a resumed lock whose release is not awaited does not refuse the next try", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
	const { key, token } = (await locks.acquire("door", { leaseMs: 600_000 })).detach();
	const lock = await locks.resume(key, token, { leaseMs: 600_000 });
	const released = lock.release();
	assert.ok(await locks.tryAcquire("door"));
	await released;
});

test("after a stall beyond the claim's lease, nothing more is sent for the lock", () => {
	for (const op of ["K", "R"]) {
		const { world, caller, sent } = resume(but(`${op} door `, () => `E ${op} door no-active`));
		world.release(caller);
		world.run(1000);
		assert.ok(sent().includes(`${op} door`));
		world.now += 30_000;
		world.run(10_000);
		assert.ok(!sent().includes(`${op} door`), op);
	}
});

test("when the lock is lost, the claim is left to its lease", () => {
	const { world, caller, sent } = resume(serve, false);
	world.run(30_100);
	assert.ok(caller.lostAt < world.now);
	sent();
	world.run(60_000);
	assert.deepEqual([sent(), world.machine.grants.size], [[], 0]);
});

test("the claim gets the lock's new lease, and has no events", async () => {
	await using server = await startTestServer();
	const keys = new Set<string>();
	const onEvent = (event: object) => void ("key" in event && keys.add(String(event.key)));
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000, onEvent });
	const { key, token } = (await locks.acquire("door")).detach();
	const lock = await locks.resume(key, token);
	await lock.keep(600_000);
	assert.ok(lock.expiresInMs > 500_000);
	assert.ok(Number((await locks.holder(`door#resumed-${token}`))?.expiresInMs) > 500_000);
	server.breakLock(`door#resumed-${token}`);
	await assert.rejects(lock.keep(), /lock "door" was lost: its claim has ended/);
	await assert.rejects(lock.release(), LeaseLostError);
	assert.equal(String((await locks.holder("door"))?.token), token, "another caller may have resumed it");
	assert.deepEqual([...keys], ["door"]);
});

/** A client that acquires "door" with the token 7 and a lease of 600 s, and a call that resumes that lock with 1 s. */
function resumeOwn(script: Script) {
	const world = new World(1);
	world.server(1).script = script;
	const holder = world.acquire("door", { lease: 600_000 });
	world.run(10);
	const results: unknown[] = [];
	const host = {
		machine: world.machine,
		act: (what: (machine: Machine, now: number) => void) => world.act(() => what(world.machine, world.now)),
	};
	const call = new Resume(host, "door", "7", 1000, (result) => results.push(result));
	world.act(() => call.start(world.now));
	const grantDoor = () => world.server(1).say("A door 7 600", holder.call.askedOn);
	return { world, holder, results, grantDoor };
}

const isRefusal = (error: unknown): boolean => error instanceof TypeError && /holds that lock already/.test(error.message);

test("a resume of the client's own lock sends nothing", () => {
	const { world, holder, results } = resumeOwn(but("A door ", () => "A door 7 600"));
	world.run(5000);
	assert.ok(results.length === 1 && isRefusal(results[0]));
	assert.deepEqual([world.seen("AKR").length, holder.grant?.held], [1, true]);
});

test("a resume sends no keep for a lock that the client is granted during the wait for the claim", () => {
	const { world, holder, results, grantDoor } = resumeOwn(but("A", () => undefined));
	grantDoor();
	world.run(10);
	const claim = world.received.find(({ line }) => line.startsWith(`A ${CLAIM}`));
	world.server(1).say(`A ${CLAIM} 8 1`, claim?.conn);
	world.run(5000);
	assert.ok(results.length === 1 && isRefusal(results[0]));
	assert.deepEqual([world.seen("KR"), holder.grant?.held], [[`1: R ${CLAIM} 8`], true]);
});

test("a lock that the client is granted while the keep of a resume is on its way is lost", () => {
	const { world, holder, results, grantDoor } = resumeOwn((line, server) =>
		/^[AK] door /.test(line) ? undefined : serve(line, server),
	);
	world.run(10);
	const keep = world.received.find(({ line }) => line.startsWith("K door "));
	grantDoor();
	world.run(5);
	assert.ok(holder.grant?.held);
	world.server(1).say("K door 7 1", keep?.conn);
	world.run(5);
	assert.ok(isRefusal(results[0]) && holder.lostAt < world.now);
});

test("a refused resume leaves the lease as it is, and a detached lock can be resumed", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
	const lock = await locks.acquire("door", { leaseMs: 600_000 });
	await assert.rejects(locks.resume("door", lock.token, { leaseMs: 1000 }), isRefusal);
	await assert.rejects(locks.resume("other", lock.token), LeaseLostError);
	assert.ok(lock.held && Number((await locks.holder("door"))?.expiresInMs) > 500_000);
	lock.detach();
	assert.ok((await locks.resume("door", lock.token)).held);
});

test("the release of a lost lock spares the lock that its client has resumed", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
	const lost = await locks.acquire("door", { leaseMs: 600_000, maxHoldMs: 1 });
	while (!lost.signal.aborted) {
		await locks.holder("door");
	}
	const resumed = await locks.resume("door", lost.token);
	await assert.rejects(lost.release(), LeaseLostError);
	assert.equal(await locks.tryAcquire("door"), null);
	await resumed.release();
});
