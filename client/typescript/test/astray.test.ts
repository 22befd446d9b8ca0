/** Names that lead to another node, in virtual time (SPEC.md 13.9). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NoActiveError } from "../src/errors.js";
import { Address } from "../src/machine/address.js";
import { Lifelines } from "../src/machine/lifeline.js";
import { NO_QUEUE } from "../src/machine/wire.js";
import { type Script, serve, World } from "./world.js";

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
