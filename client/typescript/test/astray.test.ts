/** Addresses that lead to another node, in virtual time (SPEC.md 13.9). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NoActiveError } from "../src/errors.js";
import { Address } from "../src/machine/address.js";
import { Lifelines } from "../src/machine/lifeline.js";
import { NO_QUEUE } from "../src/machine/wire.js";
import { but, type Script, type Server, serve, World } from "./world.js";

const [ONE, TWO, THREE] = ["10.0.0.1:5625", "10.0.0.2:5625", "10.0.0.3:5625"];

/** A node that gives its own address, and answers the requests with a key like `answer`. */
function node(answer: Script): Script {
	return (line, server) => {
		if (line.startsWith("H")) {
			return `H 1 ${server.address} core,keep,ping,hello,resume`;
		}
		return line.startsWith("P") ? line : answer(line, server);
	};
}

const redirects = node((line) => `M ${line.split(" ", 2).join(" ")} ${ONE}`);
const refuses = node((line) => `E ${line.split(" ", 2).join(" ")} no-active`);

/** The first node is active. `wrong` says to which node an address leads at the start. */
function start(wrong: Record<string, string>, addresses = [ONE, TWO, THREE]) {
	return new World(3, { addresses: addresses.map((address) => Address.parse(address)) }, (...servers) => {
		for (const server of servers) {
			server.script = server.address === ONE ? node(serve) : redirects;
			server.world.leadsTo = wrong;
		}
	});
}

const dialsOfOne = (world: World) => world.dialled.filter((address) => address === ONE).length;

test("the first try after a stale lookup succeeds", () => {
	for (const addresses of [[ONE, TWO, THREE], [ONE], [THREE]]) {
		const world = start({ [ONE]: TWO }, addresses);
		const early = world.acquire("door", { wait: NO_QUEUE });
		world.run(1000);
		assert.ok(early.error);
		world.leadsTo = {};
		world.run(10_000);
		const caller = world.acquire("door", { wait: NO_QUEUE });
		world.run(1000);
		assert.ok(caller.grant, `${addresses}: ${caller.error}`);
	}
});

test("a stale lookup leads to a node without a majority", () => {
	const world = start({ [ONE]: TWO });
	world.server(2).script = refuses;
	world.leadsTo = {};
	const caller = world.acquire("door");
	world.run(3300);
	assert.ok(caller.grant);
});

test("a holder recovers from a stale lookup", () => {
	const world = start({});
	const holder = world.acquire("door", { lease: 12_000, renews: true });
	world.run(10);
	world.leadsTo = { [ONE]: TWO };
	world.server(1).reset();
	world.run(5000);
	world.leadsTo = {};
	world.run(60_000);
	assert.ok(holder.grant);
	assert.equal(holder.lostAt, Number.POSITIVE_INFINITY);
});

test("a connection stays while any serves", () => {
	const world = start({ [ONE]: TWO, [TWO]: ONE });
	for (let i = 0; i < 6; i++) {
		world.run(5000);
		const caller = world.acquire(`door${i}`);
		world.run(100);
		assert.ok(caller.grant);
	}
	assert.equal(dialsOfOne(world), 1);
});

test("a connection stays if another leads to the named node", () => {
	const world = start({ [ONE]: TWO, [TWO]: ONE });
	world.server(1).script = refuses; // as for a moment in a handoff
	world.acquire("door");
	world.run(11_000);
	assert.equal(dialsOfOne(world), 1);
});

test("the wrong IP address is not preferred", () => {
	const world = start({ [ONE]: TWO });
	world.leadsTo = { [ONE]: `${ONE} ${TWO}` };
	const caller = world.acquire("door");
	world.run(3300);
	assert.ok(caller.grant);
});

test("a connection to the right node stays in an outage", () => {
	const world = start({});
	world.server(1).script = refuses;
	const caller = world.acquire("door");
	world.run(11_000);
	assert.ok(caller.error instanceof NoActiveError);
	assert.equal(dialsOfOne(world), 1);
});

test("a name that stays wrong is dialled every three seconds", () => {
	const world = start({ [ONE]: TWO });
	const caller = world.acquire("door");
	world.run(11_000);
	assert.ok(caller.error instanceof NoActiveError);
	assert.equal(caller.error.mayHaveHappened, false);
	assert.ok(caller.error.message.includes(`${ONE}: redirects to ${ONE}`), caller.error.message);
	assert.equal(dialsOfOne(world), 4);
});

test("the lifeline follows its name to another IP address", () => {
	for (const hasMoved of [false, true]) {
		const world = start({}, [ONE, THREE]);
		const links: { isReset: boolean; listed: boolean }[] = [];
		const lifelines = new Lifelines(world.machine, { name: "test", tie: "exit-tie", delayMs: 0 }, ({ listed }) => {
			const link = { isReset: false, listed };
			links.push(link);
			const reset = () => {
				link.isReset = true;
			};
			return { write: () => {}, reset };
		});
		world.machine.lifelines = lifelines;
		lifelines.use(Address.parse(ONE), true, world.now);
		world.leadsTo = hasMoved ? { [ONE]: TWO } : {};
		world.server(1).reset();
		world.run(3500);
		const current = { isReset: false, listed: true };
		assert.deepEqual(links, hasMoved ? [{ isReset: true, listed: true }, current] : [current]);
	}
});

const FRONT = "10.0.0.100:5625";
/** The client's dials of the nodes' own addresses end at this server. */
const WALL = "10.0.0.4:5625";

/** Gives the role to a node. The front address follows it, but open connections stay where they are. */
function handOff(world: World, active: string, script: Script = serve): void {
	for (const server of world.servers.slice(0, 3)) {
		const redirect: Script = (line) => `M ${line.split(" ", 2).join(" ")} ${active}`;
		server.script = node(server.address === active ? script : redirect);
	}
	world.leadsTo = { ...world.leadsTo, [FRONT]: active };
}

function startBehindFront(dials: Server["dials"], connectTimeoutMs = 1000): World {
	return new World(4, { addresses: [Address.parse(FRONT)], connectTimeoutMs }, ({ world }) => {
		world.server(4).dials = dials;
		world.server(4).script = () => "E H 1 unauthorized";
		world.leadsTo = { [ONE]: WALL, [TWO]: WALL, [THREE]: WALL };
		handOff(world, ONE);
	});
}

const dialsOfFront = (world: World): number => world.dialled.filter((address) => address === FRONT).length;

for (const [name, dials, connectTimeoutMs] of [
	["refuse the hello", "accepts", 1000],
	["refuse the dial", "refuses", 1000],
	["drop the dial", "vanished", 1000],
	["drop the dial for 5 seconds", "vanished", 5000],
] as const) {
	test(`a holder follows a front address if the nodes' own addresses ${name}`, () => {
		const world = startBehindFront(dials, connectTimeoutMs);
		const holder = world.acquire("door", { lease: 0, renews: true });
		for (const active of [ONE, TWO, ONE]) {
			handOff(world, active);
			world.run(60_000);
		}
		assert.ok(holder.grant);
		assert.equal(holder.lostAt, Number.POSITIVE_INFINITY);
	});

	test(`a waiter and a release follow a front address if the nodes' own addresses ${name}`, () => {
		const world = startBehindFront(dials, connectTimeoutMs);
		const neverGrants = but("A", () => undefined);
		handOff(world, ONE, neverGrants);
		const waiter = world.acquire("door");
		world.run(5000);
		handOff(world, TWO);
		world.server(1).say(`M A door ${TWO}`, waiter.call.request?.conn);
		world.run(1000);
		assert.ok(waiter.grant, String(waiter.error));
		world.run(5000);
		handOff(world, ONE);
		const release = world.release(waiter);
		world.run(1000);
		assert.equal(release.error, undefined);
		assert.ok(release.endedAt < world.now);
	});
}

test("a front address that picks any node is dialled every three seconds, until it leads to the active node", () => {
	const world = startBehindFront("refuses");
	handOff(world, TWO);
	world.leadsTo = { ...world.leadsTo, [FRONT]: THREE };
	const caller = world.acquire("door");
	world.run(8000);
	assert.equal(dialsOfFront(world), 2 * 3);
	handOff(world, TWO);
	world.run(1900);
	assert.ok(caller.grant, String(caller.error));
	assert.equal(dialsOfFront(world), 2 * 4);
});

test("a client that lists the nodes' own addresses resets nothing in a failover", () => {
	// The second list spells the addresses in another way than the hellos.
	for (const addresses of [[ONE, TWO, THREE], [1, 2, 3].map((n) => `[::ffff:10.0.0.${n}]:5625`)]) {
		const leadsTo = Object.fromEntries(addresses.map((address, i) => [address, `10.0.0.${i + 1}:5625`]));
		const world = start(leadsTo, addresses);
		world.run(5000);
		world.server(1).down();
		const caller = world.acquire("door");
		world.run(4000);
		handOff(world, TWO);
		world.run(1000);
		assert.ok(caller.grant, String(caller.error));
		assert.deepEqual(
			world.dialled.filter((address) => address !== addresses[0]),
			addresses.slice(1),
		);
	}
});

test("after a failback with a connection at each node, steady calls cause no dials", () => {
	const world = startBehindFront("refuses");
	const call = (): void => {
		const caller = world.acquire(`door${world.now}`);
		world.run(100);
		assert.ok(caller.grant, String(caller.error));
	};
	handOff(world, TWO);
	world.act(() => world.server(1).conns.pop()?.fail("connection reset", world.now));
	world.run(5000);
	call();
	call();
	handOff(world, ONE);
	call();
	// The client forgets the addresses from the redirects.
	world.run(40_000);
	const dials = world.dialled.length;
	for (let i = 0; i < 20; i++) {
		call();
	}
	assert.deepEqual(world.dialled.slice(dials), []);
	assert.equal(dialsOfFront(world), 3);
});
