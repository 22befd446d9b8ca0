/** The lists and tables that every call passes through. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Conn, Request } from "../src/machine/conn.js";
import { type Entry, List, SmallSet } from "../src/machine/list.js";
import { PAST_GRANTS, PastTokens } from "../src/machine/past-tokens.js";
import { Turns } from "../src/machine/pool.js";
import { FastRelease } from "../src/machine/second-try.js";
import { Timer, Timers } from "../src/machine/timers.js";
import { TokenMap } from "../src/machine/token-map.js";
import { dice, World } from "./world.js";

test("a List and a SmallSet have the items of a Set, in the same order", () => {
	const roll = dice(1);
	const items: { id: number; entry?: Entry<object> }[] = [{ id: 0 }, { id: 1 }, { id: 2 }, { id: 3 }];
	const expected = new Set<object>();
	const list = new List<object>();
	const small = new SmallSet<object>();
	for (let step = 0; step < 1000; step++) {
		const item = items[roll(items.length)];
		assert.ok(item);
		assert.equal(small.has(item), expected.has(item));
		if (roll(2) === 0) {
			list.delete(item.entry);
			assert.equal(item.entry?.next ?? item.entry?.previous, undefined);
			assert.equal(small.delete(item), expected.delete(item));
		} else {
			if (!expected.has(item)) {
				item.entry = list.add(item);
			}
			small.add(item);
			expected.add(item);
		}
		assert.deepEqual([list.size, list.toArray()], [expected.size, [...expected]]);
		assert.deepEqual([small.size, small.items], [expected.size, [...expected]]);
	}
});

test("a TokenMap has the entries of a Map, also of tokens that end in the same digits", () => {
	const roll = dice(3);
	const tokens = ["7", "100000007", "200000007", "18446744073700000007", "8", "100000008"];
	const expected = new Map<string, number>();
	const map = new TokenMap<number>();
	for (let step = 0; step < 1000; step++) {
		const token = tokens[roll(tokens.length)] as string;
		if (roll(2) === 0) {
			map.delete(token);
			expected.delete(token);
		} else {
			map.set(token, step);
			expected.set(token, step);
		}
		map.copyTables();
		for (const token of tokens) {
			assert.deepEqual([map.has(token), map.get(token)], [expected.has(token), expected.get(token)]);
		}
		assert.deepEqual([map.size, new Set(map.values())], [expected.size, new Set(expected.values())]);
	}
});

test("PastTokens has exactly the last tokens, also of those that end in the same digits", () => {
	const roll = dice(4);
	const heads = ["", "1", "184467440736", "184467440735"];
	const draw = () => `${heads[roll(heads.length)]}${10_000_000 + 256 * roll(500)}`;
	const added: string[] = [];
	const past = new PastTokens();
	for (let step = 0; step < 4 * PAST_GRANTS; step++) {
		for (const token of [draw(), added.at(-PAST_GRANTS) ?? draw(), added.at(-PAST_GRANTS - 1) ?? draw()]) {
			assert.equal(past.has(token), added.includes(token, -PAST_GRANTS), token);
		}
		const token = draw();
		added.push(token);
		past.add(token);
	}
});

test("timers run in the order of their times, and then of their setting", () => {
	const roll = dice(5);
	const timers = new Timers();
	const ran: number[] = [];
	const all = Array.from({ length: 20 }, (_, id) => new Timer(timers, () => ran.push(id)));
	const expected = new Map<number, number>();
	for (let now = 0; now < 2000; now++) {
		for (let changes = roll(4); changes > 0; changes--) {
			const id = roll(all.length);
			expected.delete(id);
			if (roll(3) === 0) {
				all[id]?.stop();
			} else {
				const at = now + roll(30) - 3;
				expected.set(id, at);
				all[id]?.set(at);
			}
		}
		assert.ok(timers.next() <= Math.min(...expected.values()));
		const due = [...expected].filter(([, at]) => at <= now).sort(([, a], [, b]) => a - b);
		const ids = due.map(([id]) => id);
		timers.run(now);
		assert.deepEqual(ran.splice(0), ids);
		assert.ok(timers.next() > now);
		for (const id of ids) {
			expected.delete(id);
		}
	}
	assert.equal(timers.size, expected.size);
});

test("the first connection that suits follows the order of the rotation", () => {
	const roll = dice(2);
	const { pool } = new World(4).machine;
	const conns = pool.rotation();
	for (let step = 0; step < 1000; step++) {
		for (const endpoint of pool.endpoints) {
			assert.ok(endpoint.conn);
			endpoint.spare = roll(2) === 0;
			endpoint.conn.silent = roll(4) === 0;
		}
		pool.passCursor(conns[roll(conns.length)] as Conn);
		const suitable = conns.filter(() => roll(3) > 0);
		const suits = (conn: Conn) => suitable.includes(conn);
		assert.equal(pool.first(suits), pool.rotation().find(suits));
	}
});

test("turns begin at the origin, reach every node, and then skip a silent one", () => {
	const world = new World(3);
	const { pool } = world.machine;
	const conns = pool.rotation();
	const origin = conns[1];
	assert.ok(origin);
	const turns = new Turns(pool);
	const next = () => conns.indexOf(turns.next(origin, () => true, world.now) as Conn);
	assert.deepEqual([next(), next(), next()], [1, 0, 2]);
	origin.silent = true;
	assert.deepEqual([next(), next(), next()], [0, 2, 0]);
});

test("an answer with another token than its request resets the connection", () => {
	for (const op of ["R", "K", "F"]) {
		const world = new World(1);
		const [conn] = world.machine.pool.rotation();
		assert.ok(conn);
		for (const token of ["7", "8"]) {
			conn.send(op, "door", `${op} door 7\n`, undefined, world.now).token = "7";
			conn.received(`${op} door ${token} 10\n`, world.now);
			assert.equal(conn.dead, token !== "7", `${op} ${token}`);
		}
	}
});

test("each answer makes room for one of the keeps that wait for a place", () => {
	const world = new World(1);
	const [conn] = world.machine.pool.rotation();
	assert.ok(conn);
	const line = "K door 7 10\n";
	for (let i = 0; i < 3000; i++) {
		conn.send("K", "door", line, undefined, world.now).token = "7";
	}
	conn.out = "";
	conn.received(line, world.now);
	assert.equal(conn.out, line);
});

test("the requests of a silent or lost connection move on in the order in which they were sent", () => {
	const world = new World(1);
	world.server(1).script = () => undefined;
	const [conn] = world.machine.pool.rotation();
	assert.ok(conn);
	const silent: string[] = [];
	const dropped: string[] = [];
	const owner = {
		answered() {},
		silent: ({ op, key }: Request) => silent.push(op + key),
		dropped: ({ op, key }: Request) => dropped.push(op + key),
	};
	const names = ["Ax", "Ry", "Ay", "Kx", "Ax", "Rx", "Ay"];
	for (const name of names) {
		world.act(() => conn.send(name.charAt(0), name.charAt(1), `${name}\n`, owner, world.now));
	}
	conn.copyTables();
	world.server(1).say("T x", conn);
	world.run(5000);
	assert.deepEqual(silent, names.slice(1));
	assert.deepEqual(dropped, names.slice(1));
	assert.equal(conn.unanswered, 0);
});

test("a fast release is known until its answer, although the tables are copied", () => {
	const world = new World(1);
	const { machine } = world;
	const caller = world.acquire("door");
	world.run(10);
	const { grant } = caller;
	assert.ok(grant);
	const release = new FastRelease(machine.fastReleases, grant, undefined);
	world.act(() => grant.release(release, world.now));
	for (let i = 0; i < 3000; i++) {
		machine.forget(String(1_000_000 + i));
	}
	assert.deepEqual(machine.fastReleases.of("door"), [release]);
	world.run(10);
	assert.equal(machine.fastReleases.of("door"), undefined);
	assert.ok(release.isConfirmed && !machine.isBusy);
});
