/** Servers and a network without sockets, in virtual time. */

import type { StileError } from "../src/errors.js";
import { Acquire } from "../src/machine/acquire.js";
import { Address } from "../src/machine/address.js";
import type { Conn } from "../src/machine/conn.js";
import type { Grant } from "../src/machine/grant.js";
import { Keep } from "../src/machine/keep.js";
import { Machine } from "../src/machine/machine.js";
import type { Settings } from "../src/machine/settings.js";
import { Lines } from "../src/machine/wire.js";

export interface Received {
	at: number;
	server: Server;
	conn: Conn;
	line: string;
}

/** What a server says to a line: undefined for nothing, "reset" to hang up. */
export type Script = (line: string, server: Server) => string | undefined;

/** Numbers that are random, and the same for the same seed. */
export function dice(seed: number): (sides: number) => number {
	let state = seed;
	return (sides) => {
		state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
		return Math.floor((state / 2 ** 32) * sides);
	};
}

let tokens = 100;

export const serve: Script = (line) => {
	const [op, key, , lease] = line.split(" ");
	if (op === "W") {
		return `E W ${key} not-held`;
	}
	if (op === "F") {
		return line.split(" ", 4).join(" ");
	}
	return op === "H"
		? "H 1 10.0.0.9:5625 core,keep,ping,hello,resume,share,value"
		: op === "A"
			? `A ${key} ${++tokens} ${lease === "0" ? 30 : lease}`
			: line;
};

/** Serves, but for one op. */
export const but =
	(op: string, script: Script): Script =>
	(line, server) =>
		(line.startsWith(op) ? script : serve)(line, server);

export class Server {
	/** "refuses" a connection, "accepts" it, or does not answer at all ("vanished"). */
	dials: "refuses" | "accepts" | "vanished" = "accepts";
	script: Script = serve;
	/** Hears of each line, for servers that answer later. */
	read: ((line: string, conn: Conn) => void) | undefined;
	readonly conns: Conn[] = [];
	constructor(
		readonly world: World,
		readonly address: string,
	) {}

	/** Resets all its connections, and refuses new ones. */
	down(): void {
		this.dials = "refuses";
		this.reset();
	}

	reset(): void {
		for (const conn of this.conns.splice(0)) {
			this.world.act(() => conn.fail("connection reset", this.world.now));
		}
	}

	say(line: string, conn = this.conns[0]): void {
		if (conn) {
			this.world.later(() => conn.received(`${line}\n`, this.world.now));
		}
	}
}

export class Caller {
	error: StileError | undefined;
	grant: Grant | undefined;
	endedAt = Number.POSITIVE_INFINITY;
	lostAt = Number.POSITIVE_INFINITY;
}

export class World {
	now = 0;
	/** What a line or a dial takes, in ms. */
	way = 1;
	readonly servers: Server[] = [];
	readonly received: Received[] = [];
	readonly logs: string[] = [];
	readonly dialled: string[] = [];
	/** The other servers to which the lookup of an address leads, separated by spaces. */
	leadsTo: Record<string, string> | undefined;
	readonly machine: Machine;
	private readonly events: { at: number; run: () => void }[] = [];
	private readonly lines = new Map<Conn, Lines>();

	constructor(count: number, settings: Partial<Settings> = {}, prepare: (...servers: Server[]) => void = () => {}) {
		for (let i = 1; i <= count; i++) {
			this.servers.push(new Server(this, `10.0.0.${i}:5625`));
		}
		prepare(...this.servers);
		this.machine = new Machine(
			{
				addresses: this.servers.map(({ address }) => Address.parse(address)),
				name: "test",
				onlyListed: false,
				retryForMs: undefined,
				connectTimeoutMs: 1000,
				nonces: "nonce-",
				random: () => 0.5,
				...settings,
			},
			0,
		);
		this.settle();
		this.run(10);
	}

	server(n: number): Server {
		const server = this.servers[n - 1];
		if (!server) {
			throw new Error(`no server ${n}`);
		}
		return server;
	}

	/** The lines of these ops that servers have read, as "server: line". */
	seen(ops: string): string[] {
		return this.received
			.filter(({ line }) => ops.includes(line.charAt(0)))
			.map(({ server, line }) => `${this.servers.indexOf(server) + 1}: ${line}`);
	}

	later(run: () => void, after = this.way): void {
		const at = this.now + after;
		this.events.splice(this.events.findLastIndex((event) => event.at <= at) + 1, 0, { at, run });
	}

	act(what: () => void): void {
		this.machine.leases.run(this.now);
		what();
		this.settle();
	}

	/** When the next thing happens. */
	next(): number {
		return Math.min(this.events[0]?.at ?? Number.POSITIVE_INFINITY, this.machine.next());
	}

	/** Lets time pass. */
	run(ms: number): void {
		const end = this.now + ms;
		for (;;) {
			const event = this.events[0];
			const next = Math.max(this.now, this.next());
			if (next > end) {
				break;
			}
			this.now = next;
			if (event && event.at <= next) {
				this.events.shift();
				this.act(event.run);
			} else {
				this.act(() => this.machine.tick(this.now));
			}
		}
		this.now = end;
	}

	acquire(
		key: string,
		{ wait = 0, lease = 30_000, renews = false, share = 1, leads = false, awaitsNode = false, skips = false } = {},
	): Caller & { call: Acquire } {
		const caller = new Caller();
		const onEnd = (error: StileError | undefined) => {
			caller.error = error;
			caller.grant = call.grant;
			caller.endedAt = this.now;
			const onLost = () => {
				caller.lostAt = this.now;
			};
			call.grant?.hold(renews, onLost, leads);
		};
		const call = new Acquire(this.machine, key, wait, lease, onEnd, share);
		call.awaitsNode = awaitsNode;
		if (skips) {
			call.markAsSkipping();
		}
		this.act(() => this.machine.begin(call, this.now));
		return Object.assign(caller, { call });
	}

	/** Releases, or keeps, the lock of a caller. */
	release({ grant }: Caller): Caller {
		const caller = new Caller();
		const delivery = grant?.delivery((error) => Object.assign(caller, { error, endedAt: this.now }));
		this.act(() => delivery && grant?.release(delivery, this.now));
		return caller;
	}

	keep({ grant }: Caller, leaseMs: number): Caller {
		const caller = new Caller();
		if (grant) {
			const keep = new Keep(grant, leaseMs, (error) => Object.assign(caller, { error, endedAt: this.now }));
			this.act(() => grant.keep(keep, this.now));
		}
		return caller;
	}

	private settle(): void {
		const { machine } = this;
		for (let tell = machine.callbacks.shift(); tell; tell = machine.callbacks.shift()) {
			tell();
		}
		this.logs.push(...machine.logs.splice(0).map(({ level, message }) => `${level}: ${message}`));
		for (const conn of machine.resets.splice(0)) {
			for (const { conns } of this.servers) {
				conns.splice(0, conns.length, ...conns.filter((other) => other !== conn));
			}
		}
		for (const { endpoint, attempt, target } of machine.dials.splice(0)) {
			const { text } = endpoint.address;
			if (this.leadsTo && !target) {
				const targets = (this.leadsTo[text] ?? text).split(" ").map((ip) => ({ ip, secret: "" }));
				this.dialled.push(text);
				this.later(() => endpoint.prepared(attempt, targets, this.now), 0);
				continue;
			}
			const server = this.servers.find(({ address }) => address === (target?.ip ?? text));
			if (server?.dials !== "vanished") {
				this.later(() => {
					if (server?.dials !== "accepts") {
						endpoint.failed(attempt, "connection refused", this.now);
						return;
					}
					const conn = machine.dialled(endpoint, attempt, endpoint.address, "", this.now);
					if (conn) {
						server.conns.push(conn);
					}
				});
			}
		}
		for (const conn of machine.writes.splice(0)) {
			const data = conn.takeOutput();
			this.later(() => this.deliver(conn, data));
		}
	}

	private deliver(conn: Conn, data: string): void {
		const server = this.servers.find(({ conns }) => conns.includes(conn));
		const lines = this.lines.get(conn) ?? new Lines();
		this.lines.set(conn, lines);
		for (const line of server ? lines.feed(data) : []) {
			if (!server?.conns.includes(conn)) {
				return;
			}
			this.received.push({ at: this.now, server, conn, line });
			server.read?.(line, conn);
			const answer = server.script(line, server);
			if (answer === "reset") {
				server.conns.splice(server.conns.indexOf(conn), 1);
				conn.fail("connection reset", this.now);
			} else if (answer !== undefined) {
				server.say(answer, conn);
			}
		}
	}
}
