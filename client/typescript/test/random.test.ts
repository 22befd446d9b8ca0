import assert from "node:assert/strict";
import { test } from "node:test";
import { ClosedError } from "../src/errors.js";
import type { Conn } from "../src/machine/conn.js";
import { LockTable } from "../src/table.js";
import { type Caller, dice, type Server, World } from "./world.js";

/** Three servers with one table, as if its copies were perfect. One of them serves. */
class Cluster {
	readonly table = new LockTable(30_000);
	world: World;
	active = 0;
	/** What servers that stand still have not read yet. */
	private readonly frozen = new Map<Server, (() => void)[]>();

	constructor(private readonly roll: (sides: number) => number) {
		this.world = new World(3, {}, (...servers) => {
			for (const server of servers) {
				this.world = server.world;
				server.script = () => undefined;
				server.read = (line, conn) => this.read(server, conn, line);
			}
		});
	}

	private read(server: Server, conn: Conn, line: string): void {
		const unread = this.frozen.get(server);
		if (unread) {
			unread.push(() => this.read(server, conn, line));
			return;
		}
		const [op, key] = line.split(" ");
		if (conn.dead) {
			return;
		}
		if (server === this.world.servers[this.active] || op === "H" || op === "P") {
			this.table.received(conn, line, this.world.now);
			this.send();
		} else {
			const active = this.world.servers[this.active]?.address;
			server.say(this.roll(4) ? `M ${op} ${key} ${active}` : `E ${op} ${key} no-active`, conn);
		}
	}

	private send(): void {
		for (const { conn, line } of this.table.sent.splice(0)) {
			this.world.later(() => (conn as Conn).received(`${line}\n`, this.world.now));
		}
	}

	/** Something goes wrong at one of the servers. */
	fault(): void {
		const server = this.world.server(1 + this.roll(3));
		switch (this.roll(3)) {
			case 0:
				for (const conn of server.conns) {
					this.table.dropped(conn, this.world.now);
				}
				server.reset();
				break;
			case 1:
				if (!this.frozen.has(server)) {
					this.frozen.set(server, []);
					this.world.later(() => this.thaw(server), 300 + this.roll(2500));
				}
				break;
			default:
				this.active = this.roll(3);
				for (const { conns } of this.world.servers) {
					for (const conn of conns) {
						this.table.dropped(conn, this.world.now);
					}
				}
				for (const other of this.world.servers) {
					other.reset();
				}
		}
	}

	private thaw(server: Server): void {
		const unread = this.frozen.get(server) ?? [];
		this.frozen.delete(server);
		for (const read of unread) {
			read();
		}
	}

	run(ms: number): void {
		for (let passed = 0; passed < ms; passed += 10) {
			this.world.run(10);
			this.table.tick(this.world.now);
			this.send();
		}
	}
}

test("whatever fails, nobody believes in a lock that another has, and none is left behind", () => {
	for (let seed = 1; seed <= 100; seed++) {
		const roll = dice(seed);
		const cluster = new Cluster(roll);
		const { world, table } = cluster;
		// Short leases show whose clock is right, long ones what is left behind.
		const lease = seed % 2 ? 500 : 3_600_000;
		world.way = 1 + roll(40);
		const callers: (Caller & { key: string; call: ReturnType<World["acquire"]>["call"] })[] = [];
		const check = () => {
			for (const { grant, key } of callers) {
				if (grant?.held && world.now < grant.expires) {
					assert.equal(table.held.get(grant.token)?.key, key, `seed ${seed} at ${world.now}: ${key}`);
				}
			}
		};
		for (let step = 0; step < 150; step++) {
			const caller = callers[roll(callers.length || 1)];
			const choice = roll(12);
			if (choice < 6) {
				const key = `k${roll(3)}`;
				const wait = [0, -1, 1 + roll(4000)][roll(3)] ?? 0;
				callers.push(Object.assign(world.acquire(key, { wait, lease, renews: roll(2) === 0 }), { key }));
			} else if (choice < 10 && caller) {
				if (caller.grant?.held) {
					world.release(caller);
				} else {
					world.act(() => caller.call.giveUp(new ClosedError("gone"), world.now));
				}
				if (roll(3) === 0) {
					cluster.run(10 * roll(3));
					cluster.fault();
				}
			} else if (choice === 10) {
				cluster.fault();
			}
			cluster.run(10 * roll(30));
			check();
		}
		for (const caller of callers) {
			world.act(() => caller.call.giveUp(new ClosedError("gone"), world.now));
			if (caller.grant?.held) {
				world.release(caller);
			}
		}
		cluster.run(9000);
		assert.ok(!world.machine.isBusy, `seed ${seed}: calls are left`);
		assert.deepEqual([...table.held.keys()], [], `seed ${seed}: locks are left`);
	}
});
