/** Calls during routine events (SPEC.md 13.7). Each client has the same tests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NoActiveError, NoConnectionError, NotGrantedError } from "../src/index.js";
import { Keep } from "../src/machine/keep.js";
import { Tries } from "../src/machine/several.js";
import { but, type Server, serve, World } from "./world.js";

test("an answer of the active node decides", () => {
	for (const [wait, answer, isBusy] of [
		[-1, "T k", true],
		[1000, "T k held=5", true],
		[1000, "T k", false],
	] as const) {
		const world = new World(2);
		world.server(1).script = but("A", () => "E A k no-active");
		world.server(2).script = but("A", () => answer);
		const caller = world.acquire("k", { wait });
		world.run(10);
		assert.ok(caller.error instanceof NotGrantedError);
		assert.equal(caller.error.unserved, !isBusy);
		assert.equal(world.seen("A").length, 2);
	}
});

type Answer = readonly [afterMs: number, line: string] | undefined;

let tokens = 0;
const GRANT = "A KEY TOKEN 30";
const REFUSAL = "E A KEY no-active";

/** Has the server answer each acquire so, or never. */
function answers(server: Server, answer: Answer): void {
	server.script = but("A", () => undefined);
	server.read = (line, conn) => {
		const [op, key = ""] = line.split(" ");
		if (op === "A" && answer) {
			const text = answer[1].replace("KEY", key).replace("TOKEN", String(++tokens));
			server.world.later(() => server.say(text, conn), answer[0]);
		}
	};
}

test("a try waits for a slow answer", () => {
	const cases: Record<string, { first?: Answer; second?: Answer; isMute?: boolean; isGranted?: boolean; ms: number }> = {
		"a slow grant": { first: [600, GRANT], isGranted: true, ms: 600 },
		"a slow redirect": { first: [300, "M A k 10.0.0.2:5625"], second: [300, GRANT], isGranted: true, ms: 600 },
		"only pings are answered": { ms: 2000 },
		"nodes that hang": { isMute: true, ms: 1200 },
		"no active node": { first: [0, REFUSAL], second: [0, REFUSAL], ms: 200 },
		"slow refusals": { first: [120, REFUSAL], second: [120, REFUSAL], ms: 400 },
	};
	for (const [name, { first, second, isMute = false, isGranted = false, ms }] of Object.entries(cases)) {
		const world = new World(2, { retryForMs: 60_000 });
		answers(world.server(1), first);
		answers(world.server(2), second);
		for (const server of isMute ? world.servers : []) {
			server.script = () => undefined;
		}
		const began = world.now;
		const caller = world.acquire("k", { wait: -1 });
		world.run(3000);
		const { endedAt, grant, error } = caller;
		// The connection falls silent at one of the try's looks, or just after it.
		const late = endedAt - began - ms;
		assert.ok(late >= 0 && late <= (isMute ? 200 : 10), `${name}: ${late} ms late`);
		assert.ok(isGranted ? grant : error instanceof NotGrantedError && error.unserved, `${name}: ${error}`);
	}
});

test("a try does not wait for the key", () => {
	const world = new World(1);
	answers(world.server(1), undefined);
	for (const wait of [0, 60_000]) {
		world.acquire("k", { wait }); // one on each connection
		world.run(10);
	}
	const caller = world.acquire("k", { wait: -1 });
	world.run(200);
	assert.ok(caller.error instanceof NotGrantedError && !caller.error.unserved, String(caller.error));
});

test("a try that is given up leaves no grant", () => {
	const world = new World(1);
	answers(world.server(1), [600, GRANT]);
	const { call } = world.acquire("k", { wait: -1 });
	world.run(300);
	assert.ok(!call.done);
	world.act(() => call.giveUp(new NotGrantedError("cancelled", true, true), world.now));
	world.run(1000);
	assert.deepEqual(world.seen("AC"), ["1: A k -1 30 nonce-1", "1: C k nonce-1"]);
});

test("only the caller's try of several keys waits for slow answers", () => {
	for (const isBrief of [false, true]) {
		const world = new World(1);
		answers(world.server(1), [600, GRANT]);
		const tries = new Tries(world.machine, ["a", "b"], { leaseMs: 30_000, share: 1, value: "" }, isBrief);
		let took = 0;
		const began = world.now;
		const onDecided = () => {
			took ||= world.now - began;
		};
		world.act(() => tries.start(onDecided, world.now));
		world.run(1000);
		assert.equal(took, isBrief ? 200 : 602);
	}
});

test("calls that queue ride out a restart", () => {
	const world = new World(1);
	const server = world.server(1);
	server.script = but("A", () => undefined);
	const queued = world.acquire("queued");
	world.run(15_000);
	// Each loss has its own 10 s.
	for (let i = 0; i < 3; i++) {
		server.down();
		world.run(1000);
		server.dials = "accepts";
		world.run(3500);
	}
	server.down();
	world.run(100);
	const late = world.acquire("new", { wait: 30_000, share: 2 });
	world.run(500);
	server.script = serve;
	server.dials = "accepts";
	world.run(600);
	assert.ok(queued.grant && late.grant, String(queued.error ?? late.error));
});

test("an outage ends each call with NoConnectionError", () => {
	const cases: Record<string, { wait?: number; skips?: boolean; retryForMs?: number; since?: number; ms?: number }> = {
		"no limit": { since: 4000, ms: 6000 },
		"a wait": { wait: 2000, ms: 2000 },
		later: { since: 11_000 },
		"no retries": { retryForMs: 0 },
		"longer retries": { retryForMs: 20_000, ms: 19_750 },
		"a try": { wait: -1 },
		runIfFree: { wait: -1, skips: true },
	};
	for (const [name, { wait = 0, skips = false, retryForMs, since = 0, ms = 0 }] of Object.entries(cases)) {
		const world = new World(1, { retryForMs });
		world.server(1).down();
		world.run(since);
		const began = world.now;
		const caller = world.acquire("k", { wait, skips });
		world.run(30_000);
		const late = caller.endedAt - began - ms;
		assert.ok(
			caller.error instanceof NoConnectionError && late >= 0 && late <= 270,
			`${name}: ${late} ms late: ${caller.error}`,
		);
	}
});

test("a call that does not queue is not held up by one that awaits a restart", () => {
	for (const skips of [false, true]) {
		const world = new World(1);
		const server = world.server(1);
		server.down();
		const queued = world.acquire("k");
		world.run(1000);
		const caller = world.acquire("k", { wait: -1, skips });
		world.run(210);
		assert.ok(caller.error instanceof NoConnectionError, String(caller.error));
		server.dials = "accepts";
		world.run(600);
		assert.ok(queued.grant, String(queued.error));
	}
});

test("servers that drop each connection do not keep a call going", () => {
	const world = new World(1);
	world.server(1).script = but("A", () => "reset");
	const caller = world.acquire("k");
	world.run(10_300);
	assert.ok(caller.error instanceof NoConnectionError || caller.error instanceof NoActiveError, String(caller.error));
});

test("a record that ends long before its period is reported", () => {
	for (const [lease, error] of [
		[56, undefined],
		[54, "UnsupportedError"],
	] as const) {
		const world = new World(1);
		const { call } = world.acquire("k");
		world.run(10);
		const { grant } = call;
		assert.ok(grant);
		world.server(1).script = but("F", () => `F k ${grant.token} ${lease}`);
		const record = new Keep(grant, 60_000, () => {}, "done");
		world.act(() => grant.finish(record, world.now));
		world.run(1000);
		assert.ok(record.done);
		assert.equal(record.error?.name, error);
		assert.deepEqual(world.seen("R"), []);
	}
});
