/** Further connections, the order of one key, and held locks in an outage: SPEC.md 13.4, 13.12, 13.16 to 13.18. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NoConnectionError, NotGrantedError, TooManyCallsError, UndeliveredError } from "../src/errors.js";
import type { Conn } from "../src/machine/conn.js";
import { LockTable } from "../src/table.js";
import { but, type Caller, type Script, serve, World } from "./world.js";

const silent: Script = () => undefined;
const noActive: Script = (line, server) =>
	/^[HP]/.test(line) ? serve(line, server) : `E ${line.split(" ", 2).join(" ")} no-active`;
const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

/** Servers with one table. Each connection is read after a delay of its own, so that requests overtake each other. */
function cluster(count: number) {
	const table = new LockTable(30_000);
	const delays = new Map<Conn, number>();
	const state = { active: count, table, world: new World(count) };
	const { world } = state;
	for (const server of world.servers) {
		server.script = silent;
		server.read = (line, conn) => {
			delays.set(conn, delays.get(conn) ?? [9, 1, 5][delays.size % 3] ?? 0);
			world.later(() => {
				const active = world.servers[state.active - 1];
				if (server !== active && !/^[HP]/.test(line)) {
					const request = line.split(" ", 2).join(" ");
					server.say(active ? `M ${request} ${active.address}` : `E ${request} no-active`, conn);
				} else if (!conn.dead) {
					table.received(conn, line, world.now);
					for (const answer of table.sent.splice(0)) {
						server.say(answer.line, answer.conn as Conn);
					}
				}
			}, delays.get(conn));
		};
	}
	return state;
}

/** Releases each lock when it is granted, and checks that the tokens rise with the calls. */
function assertOrder(world: World, callers: Caller[]): void {
	let before = 0n;
	for (const [i, caller] of callers.entries()) {
		for (let n = 0; n < 1000 && !caller.grant; n++) {
			world.run(5);
		}
		assert.ok(caller.grant && BigInt(caller.grant.token) > before, `call ${i}: ${caller.error}`);
		before = BigInt(caller.grant.token);
		world.release(caller);
	}
}

test("calls for one key are granted in their order, whatever their waits and shares, and wherever the active is", () => {
	for (const count of [1, 3]) {
		for (const options of [{}, { share: 3 }]) {
			for (const waits of [[0], [0, 60_000, 50_000, 0, 70_000]]) {
				const { world } = cluster(count);
				const callers = times(12, (i) => world.acquire("door", { wait: waits[i % waits.length] ?? 0, ...options }));
				assertOrder(world, callers);
			}
		}
	}
});

test("the order holds while no node is active, and through a failover", () => {
	const state = cluster(3);
	const { world, table } = state;
	state.active = 0;
	const ask = () => {
		world.run(7);
		return world.acquire("door");
	};
	const callers = times(20, ask);
	state.active = 2;
	callers.push(...times(60, ask));
	for (const conn of world.server(2).conns) {
		table.dropped(conn, world.now);
	}
	state.active = 1;
	world.server(2).down();
	callers.push(...times(20, ask));
	assertOrder(world, callers);
});

test("a node that begins to serve between two requests doesn't change the order of calls that were refused before", () => {
	const world = new World(1, {}, (one) => {
		one.script = noActive;
	});
	const callers = times(3, () => world.acquire("door"));
	world.run(100);
	world.server(1).script = (line, server) => {
		server.script = line.startsWith("A") ? serve : server.script;
		return noActive(line, server);
	};
	assertOrder(world, callers);
});

test("the order holds across further connections", () => {
	const { world } = cluster(1);
	const callers = times(2000, () => world.acquire("door", { lease: 3_600_000 }));
	world.run(100);
	assert.equal(world.server(1).conns.length, 3);
	assert.equal(world.seen("C").length, 3, "a barrier whenever the connection is full; the first grant frees a place");
	const sent = world.received.filter(({ line }) => line.startsWith("A"));
	assert.equal(sent.length, 2000);
	assertOrder(world, callers.slice(0, 1000));
});

test("a try beside a long wait gets its answer at once, and the calls that follow don't move the rotation", () => {
	const { world } = cluster(1);
	times(3, () => world.acquire("door"));
	const tries = world.acquire("door", { wait: -1 });
	world.run(50);
	assert.ok(tries.error instanceof NotGrantedError && !tries.error.unserved && !tries.error.mayHaveHappened);
	const conns = world.received
		.filter(({ line }) => line.startsWith("A"))
		.map(({ conn }) => world.server(1).conns.indexOf(conn));
	assert.deepEqual(conns, [0, 0, 0, 1]);
});

test("a barrier doesn't change the limit that the server gets", () => {
	const { world } = cluster(1);
	world.acquire("door");
	world.acquire("door", { wait: 500 });
	world.run(50);
	assert.deepEqual(
		world.seen("AC").map((line) => line.slice(3).replace(/ nonce.*/, "")),
		["A door 0 30", "C door", "A door 0.5 30"],
	);
});

test("without nonces a call follows, or waits for the earlier calls of its key", () => {
	const world = new World(1, {}, (one) => {
		one.script = (line) => (line.startsWith("H") ? "H 1 10.0.0.1:5625 keep" : undefined);
	});
	times(901, () => world.acquire("door"));
	world.run(10);
	assert.equal(world.seen("AC").length, 900);
	world.server(1).say("A door 7 30");
	world.run(10);
	assert.equal(world.seen("AC").length, 901);
	assert.equal(new Set(world.received.filter(({ line }) => line.startsWith("A")).map(({ conn }) => conn)).size, 1);
});

test("further connections open together, stay while they are needed, and close 10 s later", () => {
	const world = new World(1);
	const server = world.server(1);
	server.script = but("A", silent);
	const callers = times(5000, (i) => world.acquire(`k${i}`));
	world.run(10);
	assert.equal(world.seen("A").length, 5000);
	world.run(15_000);
	assert.equal(server.conns.length, 6);
	for (const { line, conn } of world.received.filter(({ line }) => line.startsWith("A"))) {
		server.say(serve(line, server) ?? "", conn);
	}
	world.run(9900);
	assert.ok(callers.every(({ grant }) => grant) && server.conns.length === 6);
	world.run(5000);
	assert.equal(server.conns.length, 2);
	assert.deepEqual([world.logs, world.seen("K")], [[], []]);
});

test("a call that can't get a further connection ends with the reason", () => {
	const world = new World(1);
	world.server(1).script = but("A", silent);
	world.server(1).dials = "refuses";
	const [last, ...others] = times(1801, (i) => world.acquire(`k${i}`)).reverse();
	world.run(11_000);
	assert.ok(last?.error instanceof NoConnectionError && !last.error.mayHaveHappened);
	assert.match(last.error.message, /no further connection: connection refused/);
	assert.ok(others.every(({ error }) => !error));
});

test("the call after 100,000 waiting ones fails at once", () => {
	const world = new World(1);
	const callers = times(100_001, () => world.acquire("door"));
	assert.equal(callers.filter(({ error }) => error).length, 1);
	assert.ok(callers.at(-1)?.error instanceof TooManyCallsError);
});

test("a flood of releases goes out as places become free", () => {
	const world = new World(1);
	const holders = times(5000, (i) => world.acquire(`k${i}`));
	world.run(12_000);
	const releases = holders.map((holder) => world.release(holder));
	world.run(1);
	assert.ok(world.seen("R").length <= 2000);
	world.run(20);
	assert.ok(releases.every(({ error, endedAt }) => !error && endedAt <= world.now));
});

test("renewals and releases reach the majority, at a spare or a node that must be dialled", () => {
	for (const majority of ["live", "spare", "down"]) {
		const world = new World(5);
		const [renewed, released] = [world.acquire("a", { lease: 6000, renews: true }), world.acquire("b")];
		world.run(10);
		for (const server of world.servers.slice(0, 4)) {
			server.script = noActive;
		}
		Object.assign(world.machine.pool.endpoints[4] ?? {}, { spare: majority === "spare" });
		if (majority === "down") {
			world.server(5).reset();
		}
		const release = world.release(released);
		world.run(500);
		assert.ok(!release.error && release.endedAt < world.now, majority);
		world.run(20_000);
		assert.ok(renewed.grant?.held, majority);
	}
});

test("an undelivered release is sent when a server is back, but only within the lease", () => {
	for (const outage of ["down", "no-active"]) {
		for (const lasts of [6000, 31_000]) {
			const world = new World(1);
			const holder = world.acquire("door");
			world.run(10);
			const server = world.server(1);
			if (outage === "down") {
				server.down();
			} else {
				server.script = noActive;
			}
			const release = world.release(holder);
			world.run(lasts);
			assert.ok(release.error instanceof UndeliveredError && !world.machine.isBusy);
			const before = world.seen("R").length;
			Object.assign(server, { dials: "accepts", script: serve });
			world.run(10_000);
			assert.equal(world.seen("R").length - before, lasts < 30_000 ? 1 : 0, `${outage} for ${lasts} ms`);
			assert.equal(world.machine.owed.size, 0);
		}
	}
});

test("held locks are checked when their connection is back, and gain no time unless they are renewed", () => {
	const world = new World(1);
	const [renewed, plain, gone] = [world.acquire("a", { renews: true }), world.acquire("b"), world.acquire("c")];
	world.run(10);
	const ends = plain.grant?.expires;
	world.server(1).script = but("W b", () => `W b ${plain.grant?.token} 27 1`);
	world.server(1).reset();
	world.run(3100);
	assert.deepEqual(world.seen("KW"), [`1: K a ${renewed.grant?.token} 30`, "1: W b", "1: W c"]);
	assert.ok(renewed.grant?.held && gone.lostAt < world.now);
	assert.deepEqual([plain.grant?.expires, plain.grant?.leaseMs], [ends, 30_000]);
	world.run(30_000);
	assert.ok(!plain.grant?.held);
});

test("connectTimeoutMs gives a far server the time for its hello", () => {
	for (const connectTimeoutMs of [1000, 5000]) {
		const world = new World(1, { connectTimeoutMs }, ({ world }) => {
			world.way = 400;
		});
		const caller = world.acquire("door");
		world.run(4000);
		assert.equal(caller.grant !== undefined, connectTimeoutMs === 5000);
	}
});
