import assert from "node:assert/strict";
import { test } from "node:test";
import * as errors from "../src/errors.js";
import type { Grant } from "../src/machine/grant.js";
import { Keep } from "../src/machine/keep.js";
import { but, type Received, type Script, serve, World } from "./world.js";

const silent: Script = () => undefined;
const near = (actual: number | undefined, expected: number, by = 5) =>
	assert.ok(Math.abs((actual ?? Number.NaN) - expected) <= by, `${actual} is not ${expected}`);

function last(world: World, op: string): Received {
	const found = world.received.filter(({ line }) => line.startsWith(op)).at(-1);
	assert.ok(found, `no ${op}`);
	return found;
}

const nonce = ({ line }: Received) => line.split(" ").at(-1);

// Connections: SPEC.md 13.1 to 13.5

test("each address gets one connection, a single one two", () => {
	assert.deepEqual(
		new World(3).servers.map(({ conns }) => conns.length),
		[1, 1, 1],
	);
	assert.equal(new World(1).server(1).conns.length, 2);
});

test("acquires go round, and releases and keeps do not move the rotation", () => {
	const world = new World(3);
	for (let i = 0; i < 6; i++) {
		const caller = world.acquire(`k${i}`);
		world.run(5);
		world.keep(caller, 1000);
		world.release(caller);
		world.run(5);
	}
	assert.deepEqual(
		world.seen("A").map((line) => line[0]),
		["1", "2", "3", "1", "2", "3"],
	);
	for (const { conn, line } of world.received.filter(({ line }) => /^[RK]/.test(line))) {
		const key = line.split(" ")[1];
		assert.equal(conn, world.received.find((other) => other.line.startsWith(`A ${key} `))?.conn, "it goes home");
	}
});

test("an address that refuses, hangs up or is lost is tried again every 3 s", () => {
	for (const fault of ["refuses", "hangs up", "lost"]) {
		const world = new World(2, {}, (first) => {
			first.dials = fault === "refuses" ? "refuses" : "accepts";
			first.script = fault === "hangs up" ? () => "reset" : first.script;
		});
		world.run(90);
		const lostAt = fault === "lost" ? world.now : 0;
		if (fault === "lost") {
			world.server(1).reset();
		}
		world.run(lostAt + 2850 - world.now);
		assert.equal(world.server(1).conns.length, 0, fault);
		world.server(1).dials = "accepts";
		world.server(1).script = world.server(2).script;
		world.run(300);
		assert.equal(world.server(1).conns.length, 1, fault);
	}
});

test("an idle connection is pinged every 15 s, and stays", () => {
	const world = new World(2);
	world.run(40_000);
	const pings = world.received.filter(({ server, line }) => server === world.server(1) && line.startsWith("P"));
	assert.equal(pings.length, 2);
	near(pings[0]?.at, 15_000, 20);
	assert.equal(world.server(1).conns.length, 1);
});

test("what waits is pinged every second", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", silent);
	});
	world.acquire("door");
	world.run(10_000);
	assert.equal(world.seen("P").length, 9);
	assert.equal(world.seen("A").length, 1);
});

test("a server whose answers take 1.2 s is slow, not silent", () => {
	const world = new World(2, {}, ({ world, script }, b) => {
		world.way = 600;
		b.script = script;
	});
	world.run(3000);
	for (let i = 0; i < 50; i++) {
		world.acquire(`k${i}`, { wait: 9000, lease: 30_000 });
		world.run(100);
	}
	const waits = world.received.filter(({ line }) => line.startsWith("A")).map(({ line }) => line.split(" ")[2]);
	assert.ok(waits.length > 40 && waits.every((wait) => wait === "9"), waits.join());
});

test("after a redirect all calls go to the active, and back when that redirects", () => {
	const world = new World(3);
	const [one, two] = [world.server(1), world.server(2)];
	const toTwo = but("A", (line) => `M A ${line.split(" ")[1]} ${two.address}`);
	one.script = world.server(3).script = toTwo;
	for (let i = 0; i < 6; i++) {
		world.acquire(`a${i}`);
		world.run(10);
	}
	assert.equal(world.seen("A").filter((line) => !line.startsWith("2")).length, 2);
	const before = world.seen("A").length;
	one.script = but("-", silent);
	two.script = but("A", (line) => `M A ${line.split(" ")[1]} ${one.address}`);
	for (let i = 0; i < 4; i++) {
		assert.ok(world.acquire(`b${i}`));
		world.run(10);
	}
	assert.deepEqual(
		world
			.seen("A")
			.slice(before)
			.map((line) => line[0]),
		["2", "1", "1", "1", "1"],
	);
});

test("an address that only a redirect named is used, and dropped 30 s after it ceased to serve", () => {
	const world = new World(2, {}, () => {});
	const solo = new World(1);
	solo.servers.push(world.server(2));
	world.servers.length = 0;
	const [one, two] = [solo.server(1), solo.server(2)];
	Object.assign(two, { world: solo });
	two.conns.length = 0;
	one.script = but("A", (line) => `M A ${line.split(" ")[1]} ${two.address}`);
	const caller = solo.acquire("door");
	solo.run(20);
	assert.ok(caller.grant);
	assert.equal(two.conns.length, 1);
	solo.run(60_000);
	assert.equal(two.conns.length, 1, "it serves");
	one.script = but("-", silent);
	two.script = but("A", (line) => `M A ${line.split(" ")[1]} ${one.address}`);
	solo.acquire("gate");
	solo.run(29_000);
	assert.equal(two.conns.length, 1);
	solo.run(2000);
	assert.equal(two.conns.length, 0);
	assert.equal(solo.machine.pool.endpoints.length, 2);
});

test("redirects that lead nowhere are refused", () => {
	for (const address of ["10.0.0.1:5625", "0.0.0.0:5625", "[::]:1", "127.0.0.1:5625", "localhost:1", "10.0.0.7:0"]) {
		const world = new World(1, {}, (one) => {
			one.script = but("A", (line) => `M A ${line.split(" ")[1]} ${address}`);
		});
		const caller = world.acquire("door", { wait: 500 });
		world.run(1000);
		assert.ok(caller.error instanceof errors.NotGrantedError && caller.error.unserved, address);
		assert.equal(world.machine.pool.endpoints.length, 2, address);
		assert.equal(world.logs.filter((line) => line.includes("refused:")).length, 2, "one for each connection");
	}
});

test("the error explains a redirect that can't be used", () => {
	const errorAfter = (address: string, script = but("A", () => "E A door no-active")) => {
		const world = new World(1, {}, (one) => {
			one.script = but("A", () => `M A door ${address}`);
		});
		world.servers.push(Object.assign(new World(2).server(2), { world, script, conns: [] }));
		const caller = world.acquire("door", { wait: 2000 });
		world.run(3000);
		assert.ok(caller.error instanceof errors.NotGrantedError);
		return caller.error.message;
	};
	const strict = but("H", () => "E H 1 unauthorized");
	for (const [address, why] of [
		["10.0.0.9:5625", "there is no connection to that address"],
		["127.0.0.1:5625", "it is a loopback address of another machine"],
		["10.0.0.2:5625", "without TLS, the secret is sent only to addresses that the client was given"],
	] as const) {
		const message = errorAfter(address, strict);
		const advice = "If clients can't reach each node directly, connect them to stiled --listen-forward";
		assert.ok(message.includes(`, but the client can't use that redirect: ${why}. ${advice}`), message);
	}
	assert.doesNotMatch(errorAfter("10.0.0.2:5625"), /listen-forward/);
});

// Acquires: SPEC.md 13.6, 13.7, 13.10, 9.9

test("a lost connection moves an acquire on, with its nonce and what is left of its wait", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", silent);
	});
	const caller = world.acquire("door", { wait: 3000 });
	world.run(800);
	const first = last(world, "A");
	assert.equal(first.line, `A door 3 30 ${nonce(first)}`);
	first.server.reset();
	world.run(5);
	const second = last(world, "A");
	assert.notEqual(second.server, first.server);
	assert.equal(second.line, `A door 2.2 30 ${nonce(first)}`);
	world.run(2300);
	assert.equal(caller.endedAt, Number.POSITIVE_INFINITY);
	world.run(200);
	assert.ok(caller.error instanceof errors.NotGrantedError && caller.error.mayHaveHappened);
	near(caller.endedAt, 10 + 3200);
	world.run(5);
	assert.equal(last(world, "C").line, `C door ${nonce(first)}`);
});

test("if all addresses refuse, the error comes at once and lists them", () => {
	const world = new World(3, {}, (...all) => {
		for (const server of all) {
			server.dials = "refuses";
		}
	});
	const caller = world.acquire("door");
	world.run(100);
	assert.ok(caller.error instanceof errors.NoConnectionError);
	assert.ok(!caller.error.mayHaveHappened);
	for (const { address } of world.servers) {
		assert.ok(caller.error.message.includes(`${address}: connection refused`), caller.error.message);
	}
});

test("an address that does not answer at all holds a call up for a second", () => {
	const world = new World(2, {}, (a, b) => {
		a.dials = b.dials = "vanished";
	});
	const caller = world.acquire("door");
	world.run(2000);
	assert.ok(caller.error instanceof errors.NoConnectionError);
	near(caller.endedAt, 1010);
});

test("a call rides out a failover, and gives up after 10 s without one", () => {
	for (const answer of ["no-active", "stopping"]) {
		const world = new World(2, {}, (a, b) => {
			a.script = but("A", (line) => `E A ${line.split(" ")[1]} ${answer}`);
			b.dials = "refuses";
		});
		const rides = world.acquire("door");
		world.run(4000);
		assert.ok(world.seen("A").length < 30, `asked ${world.seen("A").length} times`);
		const gives = world.acquire("gate");
		world.run(5000);
		const { script } = world.server(1);
		world.server(1).script = (line, server) => (line.startsWith("A door") ? `A door ${7} 30` : script(line, server));
		world.run(600);
		assert.ok(rides.grant, "it goes on");
		world.run(6000);
		assert.ok(gives.error instanceof errors.NoActiveError);
		near(gives.endedAt, 14_010, 260);
	}
});

test("an address that refused a while ago is dialled again when a connection is lost", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = but("A", silent);
		b.dials = "vanished";
	});
	const early = world.acquire("door", { lease: 30_000 });
	world.acquire("door", { lease: 20_000 });
	const refuses = world.machine.pool.endpoints[1];
	world.act(() => refuses?.failed(1, "connection refused", world.now));
	world.run(500);
	world.server(2).dials = "accepts";
	world.server(1).down();
	world.run(20);
	assert.ok(early.grant);
	const leases = world.received.filter(({ line }) => line.startsWith("A")).map(({ line }) => line.split(" ")[3]);
	assert.deepEqual(leases, ["30", "20", "30", "20"], "the oldest first");
});

test("a server that hangs up on each acquire, again and again, does not keep a call going", () => {
	const world = new World(1);
	world.server(1).script = but("A", () => {
		world.later(() => world.server(1).reset(), 300);
		return undefined;
	});
	const caller = world.acquire("door");
	world.run(13_000);
	assert.ok(caller.error instanceof errors.StileError && caller.error.mayHaveHappened);
});

test("a server that restarts is asked again within a moment", () => {
	const world = new World(2, {}, (a) => {
		a.dials = "refuses";
	});
	world.server(2).script = but("A", (line) => `M A ${line.split(" ")[1]} 10.0.0.1:5625`);
	const caller = world.acquire("door");
	world.run(700);
	world.server(1).dials = "accepts";
	world.run(300);
	assert.ok(caller.grant);
});

test("what waits at a server that vanished is asked elsewhere as well, with the same nonce", () => {
	const world = new World(2);
	world.server(1).script = silent;
	const caller = world.acquire("door");
	world.run(1300);
	assert.ok(caller.grant);
	near(caller.endedAt, 10 + 1200, 10);
	const [first, second] = world.received.filter(({ line }) => line.startsWith("A"));
	assert.ok(first && second && nonce(first) === nonce(second));
	// What the first server says after that leaves no lock behind.
	world.server(1).say("A door 77 30");
	world.run(10);
	assert.deepEqual(world.seen("R"), ["1: R door 77"]);
});

test("a connection that speaks again keeps the place of its acquire", () => {
	const world = new World(2, {}, (a) => {
		a.script = (line) => (line.startsWith("H") ? "H 1 10.0.0.1:1 keep,resume" : undefined);
	});
	world.server(2).script = but("A", (line) => `M A ${line.split(" ")[1]} 10.0.0.1:5625`);
	const caller = world.acquire("door");
	world.run(1800);
	world.server(1).say("A door 77 30");
	world.run(10);
	assert.equal(caller.grant?.token, "77");
	assert.equal(world.seen("A").filter((line) => line.startsWith("1")).length, 1);
});

test("a nonce is not repeated behind a younger acquire of its key", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", silent);
	});
	world.acquire("door");
	world.acquire("door");
	world.run(10);
	const [first, second] = world.received.filter(({ line }) => line.startsWith("A"));
	assert.ok(first && second && first.server !== second.server);
	first.server.down();
	world.run(10);
	assert.equal(last(world, "C").line, `C door ${nonce(first)}`);
	assert.notEqual(nonce(last(world, "A")), nonce(first));
	assert.equal(world.seen("A").length, 3);
});

test("a nonce is kept while a silent server may still grant it, after a redirect too", () => {
	const world = new World(3, {}, (a, b) => {
		a.script = (line) => (line.startsWith("H") ? "H 1 10.0.0.1:1 keep,resume" : line.startsWith("C") ? line : undefined);
		b.script = but("A", silent);
	});
	world.server(3).script = but("A", (line) => `M A ${line.split(" ")[1]} 10.0.0.2:5625`);
	world.acquire("door");
	world.acquire("door"); // the younger one, at server 2
	world.run(2500);
	assert.ok(world.seen("A").some((line) => line.startsWith("3")));
	assert.deepEqual(world.seen("C"), ["1: C door nonce-2"], "only the barrier");
});

test("a caller that gives up leaves nothing behind", () => {
	const world = new World(1, {}, (one) => {
		one.script = but("A", silent);
	});
	const caller = world.acquire("door");
	world.run(10);
	world.act(() => caller.call.giveUp(new errors.ClosedError("gone"), world.now));
	assert.equal(caller.endedAt, world.now);
	world.run(10);
	assert.equal(last(world, "C").line, `C door ${nonce(last(world, "A"))}`);
	// Without nonces, a late grant is released at once.
	const core = new World(1, {}, (one) => {
		one.script = (line) => (line.startsWith("A") ? undefined : `E ${line[0]} ${line.split(" ")[1]} unknown-op`);
	});
	const other = core.acquire("door");
	core.run(10);
	core.act(() => other.call.giveUp(new errors.ClosedError("gone"), core.now));
	core.run(500);
	assert.deepEqual(core.seen("CR"), []);
	core.server(1).say("A door 77 30");
	core.run(10);
	assert.deepEqual(core.seen("CR"), ["1: R door 77"]);
});

test("a timeout answers only for its own request", () => {
	for (const [first, wait, cancels] of [
		["reset", 5000, true],
		[undefined, 5000, true],
		["E A door no-active", 5000, false],
		["reset", -1, false],
	] as const) {
		const world = new World(2);
		world.server(1).script = (line, server) => (/^[HC]/.test(line) ? serve(line, server) : first);
		world.server(2).script = but("A", () => "T door");
		const caller = world.acquire("door", { wait });
		world.run(1500);
		assert.ok(caller.error instanceof errors.NotGrantedError);
		assert.equal(caller.error.mayHaveHappened, cancels, `${first} ${wait}`);
		const cancelled = world.received.filter(({ line }) => line.startsWith("C")).map(nonce);
		assert.deepEqual(cancelled, cancels ? [nonce(last(world, "A"))] : []);
	}
});

test("a timeout after a redirect of the confirming keep cancels the grant", () => {
	const world = new World(2);
	world.server(1).script = (line) => ({ A: "A door 7 0.001", K: "M K door 10.0.0.2:5625" })[line.charAt(0)] ?? line;
	world.server(2).script = but("A", () => "T door");
	const caller = world.acquire("door", { wait: 5000 });
	world.run(100);
	assert.ok(caller.error instanceof errors.NotGrantedError && caller.error.mayHaveHappened);
	assert.equal(world.seen("C").length, 1);
});

test("10,000 cancelled acquires leave nothing in the machine", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", silent);
	});
	const callers = Array.from({ length: 10_000 }, (_, i) => world.acquire(`k${i}`, { wait: 60_000 }));
	world.run(100);
	assert.ok(world.servers.every(({ conns }) => conns.every(({ unanswered }) => unanswered < 1024)));
	const idle = new World(2).machine;
	for (const server of world.servers) {
		server.script = (line) => (line.startsWith("C") ? `T ${line.split(" ")[1]}\n${line}` : undefined);
	}
	world.act(() => {
		for (const { call } of callers) {
			call.giveUp(new errors.ClosedError("gone"), world.now);
		}
	});
	world.run(12_000); // the further connections are closed
	const { searches, deliveries, waitingForConnection, orders, isBusy, timers } = world.machine;
	assert.deepEqual([searches.size, deliveries.size, waitingForConnection.size, orders.size, isBusy], [0, 0, 0, 0, false]);
	assert.equal(timers.size, idle.timers.size);
});

test("a nonce that is spent is replaced; other refusals go to the caller", () => {
	let refuse = "spent";
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", (line) => {
			const code = refuse;
			refuse = "queue-full";
			return `E A ${line.split(" ")[1]} ${code}`;
		});
	});
	const caller = world.acquire("door");
	world.run(10);
	const nonces = world.received.filter(({ line }) => line.startsWith("A")).map(nonce);
	assert.equal(new Set(nonces).size, 2);
	assert.ok(caller.error instanceof errors.RefusedError && caller.error.code === "queue-full");
	assert.ok(!caller.error.mayHaveHappened);
});

test("an answer that fits nothing resets the connection, and is no lock", () => {
	for (const line of ["A gate 9 30", "R door 9", "what?", "E A ? bad-key", "E ? ? limit", "A door 0 30", "x".repeat(1025)]) {
		const world = new World(2, {}, (a) => {
			a.script = but("A", silent);
		});
		const caller = world.acquire("door");
		world.run(10);
		world.server(1).say(line);
		world.run(10);
		assert.equal(world.server(1).conns.length, 0, line);
		assert.ok(caller.grant && caller.grant.token !== "9", line);
	}
});

test("one grant is never given to two callers", () => {
	const world = new World(1);
	world.server(1).script = but("A", (line) => `A ${line.split(" ")[1]} 77 30`);
	const ann = world.acquire("door");
	world.run(10);
	const ben = world.acquire("door", { wait: 500 });
	world.run(1000);
	assert.equal(ann.grant?.token, "77");
	assert.ok(ben.error);
});

// The lease: SPEC.md 13.11

test("a lease counts from the last answer before the grant", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", silent);
	});
	const caller = world.acquire("door", { lease: 6000 });
	world.run(2600);
	const grantedAt = world.now;
	last(world, "A").server.say("A door 77 6");
	world.run(10);
	const ends = caller.grant?.expires ?? 0;
	assert.ok(ends <= grantedAt + 6000 && ends > grantedAt + 4900, `${ends - grantedAt}`);
});

test("the count is 99 % of the lease, and the renewal comes after a third of the lease", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 300_000, renews: true });
	world.run(10);
	assert.deepEqual([caller.grant?.expires, caller.grant?.leaseMs], [10 + 297_000, 300_000]);
	world.run(101_000);
	near(last(world, "K").at, 10 + 100_000);
	near(caller.grant?.expires, 100_010 + 297_000);
	world.server(1).script = but("K", silent);
	world.keep(caller, 100_000);
	assert.equal(caller.grant?.expires, world.now + 99_000, "a shorter keep lowers the count at its sending");
});

test("a grant that comes late is renewed before it is handed out", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = (line) => (line.startsWith("H") || line.startsWith("K") ? but("-", silent)(line, a) : undefined);
	});
	const caller = world.acquire("door", { lease: 2000 });
	world.run(1150);
	last(world, "A").server.say("A door 77 2");
	world.run(10);
	assert.equal(last(world, "K").line, "K door 77 2");
	near(caller.grant?.expires, last(world, "K").at + 1980);
});

/** A call whose grant has come late from the second server, while the first is silent. Its confirming keep is unanswered. */
function confirming(lease: number) {
	const world = new World(2);
	world.server(1).script = world.server(2).script = silent;
	const caller = world.acquire("door", { lease });
	world.run(2300);
	world.server(2).say("A door 7 2");
	world.run(10);
	assert.deepEqual(world.seen("K"), ["2: K door 7 2"]);
	return { world, caller };
}

test("a lost confirming keep caps the counts of its grant, and never asks for 0", () => {
	for (const [lease, token, count] of [
		[2000, 7, 1980],
		[0, 7, 1980],
		[2000, 8, 59_400],
	] as const) {
		const { world, caller } = confirming(lease);
		for (const server of world.servers) {
			server.script = but("A", () => `A door ${token} 2`);
			server.reset();
		}
		world.run(100);
		const sent = world.now;
		world.keep(caller, 60_000);
		world.run(10);
		assert.equal(caller.grant?.expires, sent + count);
	}
});

test("a grant that was released is never handed out", () => {
	const { world, caller } = confirming(2000);
	const first = nonce(last(world, "A"));
	world.server(1).say("A door 8 2");
	world.run(10);
	assert.deepEqual(world.seen("R"), ["1: R door 8"]);
	for (let token = 1000; token < 4000; token++) {
		world.machine.forget(String(token)); // a busy client forgets the token meanwhile
	}
	world.server(1).script = but("A", (line) => `A door ${line.endsWith(` ${first}`) ? 8 : 9} 2`);
	world.server(2).down();
	world.run(100);
	assert.equal(caller.grant?.token, "9");
	assert.ok(world.seen("R").includes("1: R door 7"));
});

test("a grant of which nothing is left is no lock", () => {
	const world = new World(1);
	let lease = 0;
	world.server(1).script = (line) => {
		if (!line.startsWith("A")) {
			return `E ${line[0]} ${line.split(" ")[1]} unknown-op`;
		}
		lease += 30;
		return `A door ${lease} ${lease - 30}`;
	};
	world.server(1).reset();
	world.run(4000);
	const caller = world.acquire("door");
	world.run(10);
	assert.equal(caller.grant?.token, "60");
});

test("a lease is renewed after a third of it, for as long as the lock is held", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 30_000, renews: true });
	world.run(95_000);
	assert.ok(caller.grant?.held);
	assert.equal(world.seen("K").length, 9);
	world.release(caller);
	world.run(60_000);
	assert.equal(world.seen("K").length, 9, "the renewal ends before the release");
	assert.equal(world.seen("R").length, 1);
	assert.equal(caller.lostAt, Number.POSITIVE_INFINITY, "a release is no loss");
});

test("a renewal asks for the whole lease after a grant with less left", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", () => "A door 7 80");
	});
	world.acquire("door", { lease: 100_000, renews: true });
	world.run(30_000);
	assert.equal(last(world, "K").line, "K door 7 100");
});

test("a renewal that is answered with a shorter lease does not become a flood", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("K", (line) => `${line.slice(0, line.lastIndexOf(" "))} 3`);
	});
	world.acquire("door", { renews: true });
	world.run(60_000);
	assert.ok(world.seen("K").length > 40 && world.seen("K").length < 60, `${world.seen("K").length}`);
});

test("a lock that can't be renewed is lost at the end of its lease, and stays lost", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 3000, renews: true });
	world.run(10);
	for (const server of world.servers) {
		server.script = but("K", silent);
	}
	world.run(2900);
	assert.ok(caller.grant?.held);
	world.run(200);
	near(caller.lostAt, 10 + 2970);
	// The server answers after all. Only the user knows that the work has stopped, so nothing is released.
	const keep = last(world, "K");
	keep.server.say(keep.line, keep.conn);
	world.run(10);
	assert.ok(!caller.grant?.held);
	world.run(10_000);
	assert.deepEqual(world.seen("KR"), [`1: ${keep.line}`]);
});

test("a late answer to an earlier keep does not set the count", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 60_000 });
	world.run(10);
	world.server(1).script = silent;
	world.keep(caller, 60_000);
	world.run(1300);
	world.keep(caller, 3000);
	const sent = world.now;
	world.run(10);
	world.server(1).say(`K door ${caller.grant?.token} 60`);
	world.run(10);
	assert.deepEqual([caller.grant?.expires, caller.grant?.leaseMs], [sent + 2970, 3000]);
});

test("not-held to a renewal is the loss of the lock", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("K", (line) => `E K ${line.split(" ")[1]} not-held`);
	});
	const caller = world.acquire("door", { lease: 30_000, renews: true });
	world.run(11_000);
	near(caller.lostAt, 10_010);
});

test("a renewal moves to another server, and waits for one", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 9000, renews: true });
	world.run(10);
	world.server(1).down();
	world.run(3500);
	assert.deepEqual(world.seen("K"), [`2: K door ${caller.grant?.token} 9`]);
	world.server(2).down();
	world.run(5000);
	world.server(1).dials = "accepts";
	world.run(3000);
	assert.ok(caller.grant?.held);
});

test("a keep that shortens the lease counts from its sending, answered or not", () => {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("K", silent);
	});
	const caller = world.acquire("door");
	world.run(10);
	const keep = world.keep(caller, 5000);
	world.run(5100);
	near(caller.lostAt, 20 + 4950);
	assert.ok(keep.error instanceof errors.LeaseLostError && keep.error.mayHaveHappened);
});

test("nothing renews a lock whose handle is gone", () => {
	const world = new World(2);
	const caller = world.acquire("door", { lease: 3000, renews: true });
	world.run(500);
	assert.ok(caller.grant);
	caller.grant.handle = { deref: () => undefined };
	world.run(5000);
	assert.ok(!caller.grant.held);
	assert.equal(world.seen("K").length, 0);
	assert.match(world.logs.join("\n"), /warn: lock "door" was never released/);
});

// The check after a lost connection: SPEC.md 13.18

/** Holds the token 7 for 60 s without renewals, and loses the connection. */
function reconnected(script: Script) {
	const world = new World(1);
	world.server(1).script = but("A", () => "A door 7 60");
	const caller = world.acquire("door", { lease: 60_000 });
	world.run(10);
	world.server(1).script = script;
	world.server(1).reset();
	world.run(4000);
	return { world, caller };
}

test("the check of a lock only asks for its holder, and never raises the count", () => {
	for (const [answer, count] of [
		["W door 7 600 1", "stays"],
		["W door 7 20 1", "is lowered"],
		["W door 6 5 2", "stays"],
		["W door 6 60 1", "ends"],
		["W door 10 60 2", "ends"],
		["E W door not-held", "ends"],
	] as const) {
		const { world, caller } = reconnected(but("W", () => answer));
		assert.deepEqual(world.seen("WKR"), ["1: W door"]);
		assert.equal(caller.grant?.held, count !== "ends", answer);
		near(caller.grant?.expires, count === "is lowered" ? last(world, "W").at + 19_800 : 10 + 59_400);
	}
});

test("without values, the check of a lock is a keep that gains no time", () => {
	for (const [script, ops] of [
		[but("H", () => "H 1 10.0.0.1:5625 core,keep,ping,hello,resume"), 1],
		[but("W", () => "E W door unknown-op"), 2],
	] as const) {
		const { world, caller } = reconnected(script);
		assert.equal(world.seen("WK").length, ops);
		const { at, line } = last(world, "K");
		const asked = Number(line.split(" ")[3]) * 1000;
		near(at + asked, 10 + 59_400);
		near(caller.grant?.expires, at + 0.99 * asked);
		assert.equal(caller.grant?.leaseMs, 60_000);
	}
});

test("a lost check is sent again, and caps no count", () => {
	let copies = 0;
	const { world, caller } = reconnected(but("W", () => (copies++ === 0 ? "reset" : "W door 7 600 1")));
	assert.equal(copies, 2);
	const sent = world.now;
	world.keep(caller, 600_000);
	world.run(10);
	assert.equal(caller.grant?.expires, sent + 594_000);
});

// Release: SPEC.md 13.12

test("a release that can't be delivered is sent every 200 ms for 5 s", () => {
	const world = new World(1);
	const caller = world.acquire("door");
	world.run(10);
	world.server(1).script = but("R", () => "reset");
	const start = world.now;
	const release = world.release(caller);
	world.run(7000);
	const copies = world.received.filter(({ line }) => line.startsWith("R"));
	assert.ok(copies.length >= 24 && copies.length <= 26, `${copies.length}`);
	assert.ok((copies.at(-1)?.at ?? 0) <= start + 5005);
	assert.ok(release.error instanceof errors.UndeliveredError && release.error.mayHaveHappened);
	near(release.endedAt, start + 5000);
});

test("a release goes to another server at once when its own goes down", () => {
	const world = new World(2);
	const caller = world.acquire("door");
	world.run(10);
	world.server(1).script = but("R", () => "reset");
	const release = world.release(caller);
	world.run(20);
	assert.equal(world.seen("R").length, 2);
	assert.equal(release.error, undefined);
	assert.ok(release.endedAt < world.now);
	world.run(6000);
	assert.equal(world.seen("R").length, 2);
});

test("not-held is an error to the only copy of a release, and good news to a second one", () => {
	for (const [first, isError] of [
		[undefined, true],
		["reset", false],
		["E R door no-active", true],
	] as const) {
		const world = new World(2);
		const caller = world.acquire("door");
		world.run(10);
		let answer: string | undefined = first;
		for (const server of world.servers) {
			server.script = but("R", () => {
				const now = answer ?? "E R door not-held";
				answer = undefined;
				return now;
			});
		}
		const release = world.release(caller);
		world.run(500);
		assert.ok(release.endedAt < world.now);
		assert.equal(release.error instanceof errors.LeaseLostError, isError, first);
	}
});

test("a closed client ends what waits, and releases what it was asked to", () => {
	const world = new World(2);
	const held = world.acquire("held", { renews: true });
	world.run(10);
	world.server(1).script = world.server(2).script = but("A", silent);
	const waits = world.acquire("door");
	world.run(10);
	world.act(() => world.machine.close(world.now));
	assert.ok(waits.error instanceof errors.ClosedError && waits.error.mayHaveHappened);
	assert.equal(held.lostAt, world.now);
	world.run(10);
	assert.equal(world.seen("C").length, 1);
	assert.ok(!world.machine.isBusy);
	assert.ok(world.acquire("door").error instanceof errors.ClosedError);
});

test("a lock of a closed client is outstanding until its release is answered, or its count ends", () => {
	const world = new World(1);
	const released = world.acquire("released", { renews: true, lease: 60_000 });
	const forgotten = world.acquire("forgotten", { renews: true });
	world.run(10);
	world.act(() => world.machine.close(world.now));
	world.run(29_000);
	assert.deepEqual(world.seen("KR"), []);
	world.server(1).down();
	world.release(released);
	world.run(6000);
	assert.ok(!world.machine.isBusy && world.machine.hasOutstanding);
	world.server(1).dials = "accepts";
	world.run(4000);
	assert.ok(!world.machine.hasOutstanding);
	world.release(forgotten);
	world.run(10);
	assert.deepEqual(world.seen("KR"), [`1: R released ${released.grant?.token}`]);
});

test("closing lets a record under way go on, until it is abandoned", () => {
	for (const isServed of [true, false]) {
		const world = new World(1);
		const { call } = world.acquire("job");
		world.run(10);
		const grant = call.grant as Grant;
		world.server(1).script = but("F", () => "E F job no-active");
		const record = new Keep(grant, 60_000, () => {}, "once");
		world.act(() => grant.finish(record, world.now));
		world.act(() => world.machine.close(world.now));
		world.run(100);
		if (isServed) {
			world.server(1).script = serve;
		}
		world.run(900);
		world.act(() => world.machine.abandon([], world.now));
		assert.ok(record.done && !world.machine.isBusy);
		assert.equal(record.error?.name, isServed ? undefined : "ClosedError");
		assert.equal(world.machine.hasOutstanding, !isServed);
	}
});

test("a leader is told in time to stop", () => {
	const world = new World(2);
	const leader = world.acquire("leader", { renews: true, leads: true });
	world.run(15_000);
	for (const server of world.servers) {
		server.down();
	}
	world.run(20_000);
	assert.ok(leader.grant?.held);
	near(leader.lostAt, 29_710, 20); // it was renewed at 10 s, and its count has 10 s left
	world.run(10_000);
	assert.ok(!leader.grant.held);
	near(leader.lostAt, 29_710, 20);
});

test("a lock that is left to its lease is not renewed", () => {
	const world = new World(2);
	const holder = world.acquire("door", { renews: true });
	world.run(10);
	const { grant } = holder;
	assert.ok(grant);
	const keep = new Keep(grant, 3_600_000, () => {});
	world.act(() => grant.leave(keep, world.now));
	world.run(7_200_000);
	assert.ok(!grant.held && !keep.error);
	assert.deepEqual(
		world.seen("KR").map((line) => line.slice(3)),
		[`K door ${grant.token} 3600`],
	);
});

// Shares: SPEC.md 6.7 and 10.2

test("a share is asked for by a number", () => {
	for (const [share, sent] of [
		[1, undefined],
		[3, "/3"],
		[0, "/0"],
	] as const) {
		const world = new World(2);
		world.acquire("door", { share });
		world.run(10);
		assert.equal(last(world, "A").line.split(" ")[5], sent);
	}
});

test("where the server that serves knows no shares nothing is taken", () => {
	for (const [active, standby] of [
		[false, false],
		[false, true],
		[true, false],
	]) {
		const knows = (yes: boolean | undefined): Script => but("H", () => `H 1 10.0.0.9:5625 keep,resume${yes ? ",share" : ""}`);
		const world = new World(2, {}, (first, second) => {
			const greet = knows(standby);
			first.script = (line, server) => (line.startsWith("A") ? "M A door 10.0.0.2:5625" : greet(line, server));
			second.script = knows(active);
		});
		for (const wait of [0, -1]) {
			const caller = world.acquire("door", { share: 3, wait });
			world.run(100);
			assert.equal(caller.grant !== undefined, active);
			assert.equal(caller.error instanceof errors.UnsupportedError && !caller.error.mayHaveHappened, !active);
		}
		assert.ok(active || world.seen("A").every((line) => line.startsWith("1: ")));
		const lock = world.acquire("door");
		world.run(100);
		assert.ok(lock.grant);
	}
});

test("renewals wait when every connection is full", () => {
	const world = new World(2);
	const holders = Array.from({ length: 2100 }, (_, i) => world.acquire(`key${i}`));
	world.run(100);
	const keeps = holders.map((holder) => world.keep(holder, 30_000));
	world.run(1000);
	assert.ok(keeps.every(({ error, endedAt }) => !error && endedAt < world.now));
});

test("a flood of releases leaves room for a renewal", () => {
	const world = new World(2);
	const kept = world.acquire("kept");
	const others = Array.from({ length: 2100 }, (_, i) => world.acquire(`key${i}`));
	world.run(100);
	for (const holder of others) {
		world.release(holder);
	}
	const keep = world.keep(kept, 30_000);
	world.run(10);
	assert.ok(!keep.error && keep.endedAt < world.now);
});

/** Returns a world in which 2,100 acquires wait, and later ones are granted. */
function crowded(key: (i: number) => string): World {
	const world = new World(2, {}, (a, b) => {
		a.script = b.script = but("A", silent);
	});
	for (let i = 0; i < 2100; i++) {
		world.acquire(key(i));
	}
	world.run(10);
	world.server(1).script = world.server(2).script = serve;
	return world;
}

test("the waiters of one key leave room for other keys", () => {
	const world = crowded(() => "door");
	const second = world.acquire("second");
	world.run(10);
	assert.ok(second.grant);
});

test("an acquire without room does not call a free key taken", () => {
	const world = crowded((i) => `key${i}`);
	for (const server of world.servers) {
		server.dials = "vanished";
		server.script = but("A", silent);
	}
	for (let i = 2100; i < 3600; i++) {
		world.acquire(`key${i}`); // fills the further connections too
	}
	const free = world.acquire("free", { wait: -1 });
	const taken = world.acquire("key0", { wait: -1 });
	world.run(2000);
	assert.ok(free.error instanceof errors.NotGrantedError && free.error.unserved);
	assert.ok(taken.error instanceof errors.NotGrantedError && !taken.error.unserved);
});

test("a wait that ends before it is sent does not call the key taken", () => {
	const world = new World(2);
	const caller = world.acquire("door", { wait: 1000 });
	world.now += 2000;
	world.server(1).reset();
	assert.ok(caller.error instanceof errors.NotGrantedError && caller.error.unserved);
});

test("a forbidden renewal is repeated slowly", () => {
	const world = new World(1, {}, (one) => {
		one.script = but("K", () => "E K door forbidden");
	});
	const holder = world.acquire("door", { renews: true });
	world.run(31_000);
	assert.equal(world.seen("K").length, 7);
	near(holder.lostAt, 29_710);
});

test("the error has the text of a server that allows no more connections", () => {
	for (const hello of ["", "H 1 10.0.0.1:5625 resume\n"]) {
		const world = new World(1, {}, (one) => {
			one.script = but("H", () => `${hello}E ? ? limit account shop has 5 connections`);
		});
		const caller = world.acquire("door");
		world.run(11_000);
		assert.ok(caller.error instanceof errors.NoConnectionError);
		assert.match(caller.error.message, /account shop has 5 connections/);
	}
});

test("a silent server that repeats the grant of a detached lock causes no release", () => {
	const world = new World(2);
	world.server(1).script = silent;
	const { call } = world.acquire("door");
	world.run(1300);
	assert.ok(call.grant?.detach(world.now));
	for (let i = 0; i < 3000; i++) {
		world.machine.forget(`other-${i}`); // a busy client forgets the token meanwhile
	}
	world.server(1).say(`A door ${call.grant?.token} 30`);
	world.run(10);
	assert.deepEqual(world.seen("R"), []);
});
