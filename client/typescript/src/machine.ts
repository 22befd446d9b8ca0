/**
 * The protocol as a state machine without I/O: rotation and redirects (SPEC.md 13.1, 13.4, 13.5, 13.8, 13.9).
 *
 * Its inputs are calls, received bytes and the time. Its effects collect in `dials`, `writes`, `resets`, `callbacks` and
 * `logs`, which the driver drains after each input. The driver calls `tick` when the next timer is due.
 */
import type { Acquire } from "./acquire.js";
import { Address } from "./address.js";
import { Conn, hello } from "./conn.js";
import { DIAL_ON_DEMAND, Endpoint, RECONNECT_EVERY } from "./endpoint.js";
import { ClosedError, type StileError } from "./errors.js";
import type { Delivery, Grant, Keep } from "./held.js";
import { Timer, Timers } from "./timers.js";
import * as wire from "./wire.js";

// A server may close a connection with more than 1,024 unanswered requests. Acquires stop earlier, so that there is room for
// the releases that they wait for.
const MAX_UNANSWERED = 1000;
export const MAX_WITH_KEEPS = 1020; // a flood of releases or cancels must not delay a renewal
export const MAX_ACQUIRES = 900;
export const MAX_SAME_KEY = 800; // the waiters of one key must not keep its holder from a second key
const MAX_UNLISTED = 16;
const PAST_GRANTS = 1024;

export interface Settings {
	addresses: readonly Address[];
	name: string;
	onlyListed: boolean;
	/** How long a call retries while no server is active; undefined for the rule of SPEC.md 13.7. */
	retryForMs: number | undefined;
	/** The beginning of all nonces: 16 random characters. */
	nonces: string;
	/** Between 0 and 1. */
	random: () => number;
}

export type Level = "debug" | "info" | "warn";

export class Machine {
	// Effects, for the driver.
	readonly dials: { endpoint: Endpoint; attempt: number }[] = [];
	readonly writes: Conn[] = []; // connections with bytes in `out`
	readonly resets: Conn[] = [];
	readonly callbacks: (() => void)[] = []; // a call has ended, or a lock is lost
	readonly logs: { level: Level; message: string }[] = [];

	/** The ends of leases, and their renewals. They come before everything else that is due. */
	readonly leases = new Timers();
	readonly timers = new Timers();
	readonly endpoints: Endpoint[] = [];
	readonly random: () => number;
	readonly retryForMs: number | undefined;
	closed = false;
	words = 0;
	dialsEnded = 0;

	acquires = new Set<Acquire>();
	readonly waitingForConnection = new Set<Acquire>();
	readonly waitingForCapacity = new Set<Acquire>();
	deliveries = new Set<Delivery>();
	readonly keeps = new Set<Keep>(); // only those that a caller waits for
	grants = new Map<string, Grant>(); // held locks, by token

	// The tokens of recently ended grants, in two generations: removing the oldest entry of a Set is slow.
	private past = new Set<string>();
	private olderPast = new Set<string>();
	private nonces = 0;
	private cursor = 0;
	// An acquire that tries once has 200 ms. On a new client that time starts with the first connection.
	private ready = false;
	private readonly early: Acquire[] = [];
	private readonly getReady = new Timer(this.timers, (now) => this.onReady(now));

	constructor(
		private readonly settings: Settings,
		now: number,
	) {
		this.random = settings.random;
		this.retryForMs = settings.retryForMs;
		const listed = [...new Map(settings.addresses.map((address) => [address.id, address])).values()];
		if (listed.length === 1) {
			listed.push(...listed); // so that a call has somewhere to go when one connection ends
		}
		for (const address of listed) {
			this.endpoints.push(new Endpoint(this, address, true));
		}
		for (const endpoint of this.endpoints) {
			endpoint.dial(RECONNECT_EVERY, now);
		}
		this.getReady.set(now + DIAL_ON_DEMAND);
	}

	log(level: Level, message: string): void {
		this.logs.push({ level, message });
	}

	next(): number {
		return Math.min(this.leases.next(), this.timers.next());
	}

	/** Runs the timers that are due. */
	tick(now: number): void {
		this.leases.run(now);
		this.timers.run(now);
	}

	/** A handshake can't progress while the event loop is blocked, so that time is not held against the server. */
	wasBlocked(now: number): void {
		for (const endpoint of this.endpoints) {
			endpoint.extendDial(now);
		}
		if (!this.ready) {
			this.getReady.set(now + DIAL_ON_DEMAND);
		}
	}

	/** Whether a call or a release is pending. */
	get isBusy(): boolean {
		return this.acquires.size > 0 || this.deliveries.size > 0 || this.keeps.size > 0;
	}

	/** Registers a new connection and sends the hello, unless the dial has timed out. */
	dialled(endpoint: Endpoint, attempt: number, peer: Address | undefined, secret: string, now: number): Conn | undefined {
		if (attempt !== endpoint.attempt || !endpoint.dialling || endpoint.conn) {
			return undefined;
		}
		endpoint.conn = new Conn(this, endpoint, peer, now);
		endpoint.conn.send("H", "1", wire.hello(this.settings.name, secret), hello, now);
		return endpoint.conn;
	}

	private onReady(now: number): void {
		this.getReady.stop();
		this.ready = true;
		for (const acquire of this.early.splice(0)) {
			acquire.start(now);
		}
	}

	/** A connection is live. */
	connected(now: number): void {
		if (!this.ready) {
			this.onReady(now);
		}
		this.wake(now);
		for (const delivery of [...this.deliveries]) {
			delivery.connected(now);
		}
	}

	/** Resumes the acquires that wait for a connection. */
	wake(now: number): void {
		if (!this.ready && this.endpoints.every((endpoint) => endpoint.ended)) {
			this.onReady(now);
		}
		for (const acquire of [...this.waitingForConnection]) {
			if (this.waitingForConnection.delete(acquire)) {
				acquire.route(now);
			}
		}
	}

	/** Resumes the acquires that wait for capacity. */
	fill(now: number): void {
		for (let n = this.waitingForCapacity.size; n > 0; n--) {
			const [first] = this.waitingForCapacity;
			if (!first || !this.endpoints.some(({ conn }) => conn?.isUsable && first.hasRoom(conn))) {
				return;
			}
			this.waitingForCapacity.delete(first);
			first.route(now);
		}
	}

	/** The usable connections from the cursor on, spares last. */
	rotation(): Conn[] {
		const serving: Conn[] = [];
		const spares: Conn[] = [];
		for (let i = 0; i < this.endpoints.length; i++) {
			const conn = this.endpoints[(this.cursor + i) % this.endpoints.length]?.conn;
			if (conn?.isUsable) {
				(conn.endpoint.spare ? spares : serving).push(conn);
			}
		}
		return spares.length > 0 ? [...serving, ...spares] : serving;
	}

	/** The next acquire begins behind this one. */
	passCursor(endpoint: Endpoint): void {
		this.cursor = (this.endpoints.indexOf(endpoint) + 1) % this.endpoints.length;
	}

	/**
	 * Chooses the connection for a release, keep or cancel: the origin of the grant, else the next in the rotation. `avoid` has
	 * just refused, and is the last resort.
	 */
	pick(
		origin: Conn | undefined,
		avoid: Conn | undefined,
		suits: (conn: Conn) => boolean,
		limit = MAX_UNANSWERED,
	): Conn | undefined {
		const isFit = (conn: Conn) => suits(conn) && conn.unanswered.size < limit;
		if (origin?.isUsable && origin !== avoid && isFit(origin)) {
			return origin;
		}
		const found = this.rotation().filter(isFit);
		return found.find((conn) => conn !== avoid) ?? found[0];
	}

	demandAll(now: number): void {
		for (const endpoint of this.endpoints) {
			endpoint.demand(now);
		}
	}

	/** Finds the endpoint that a redirect names, undefined if it is refused. Its sender becomes a spare. */
	follow(conn: Conn, bytes: string, now: number): Endpoint | undefined {
		conn.endpoint.spare = true;
		conn.endpoint.scheduleRemoval(now);
		const found = this.named(conn, Buffer.from(bytes, "latin1").toString());
		if (typeof found === "string") {
			const warning = `${conn.endpoint.address.text}: redirect to ${wire.show(bytes)} refused: ${found}`;
			if (conn.endpoint.warning !== warning) {
				conn.endpoint.warning = warning; // log it once, not for every request
				this.log("warn", warning);
			}
			return undefined;
		}
		found.demand(now);
		return found;
	}

	private named(conn: Conn, text: string): Endpoint | string {
		let address: Address;
		try {
			address = Address.parse(text);
		} catch {
			return "the address is invalid";
		}
		if (address.isUnspecified) {
			return "it is the unspecified address";
		}
		if (address.id === conn.endpoint.address.id || address.id === conn.peer?.id) {
			return "it leads back to the server that sent it";
		}
		if (address.isLoopback && !conn.peer?.isLoopback) {
			return "it is a loopback address of another machine";
		}
		const same = this.endpoints.filter((endpoint) => endpoint.address.id === address.id);
		for (const endpoint of same) {
			endpoint.named();
		}
		const known = same.find((endpoint) => endpoint.conn?.isUsable) ?? same[0];
		if (known) {
			return known;
		}
		if (this.settings.onlyListed) {
			return "it is not among the addresses that the client was given";
		}
		if (this.endpoints.filter((endpoint) => !endpoint.listed).length >= MAX_UNLISTED) {
			return `${MAX_UNLISTED} addresses that the client was not given are in use already`;
		}
		const endpoint = new Endpoint(this, address, false);
		this.endpoints.push(endpoint);
		return endpoint;
	}

	remove(endpoint: Endpoint, now: number): void {
		const place = this.endpoints.indexOf(endpoint);
		this.endpoints.splice(place, 1);
		if (this.cursor > place) {
			this.cursor--;
		}
		this.cursor %= this.endpoints.length;
		endpoint.removed(now);
	}

	nonce(): string {
		return this.settings.nonces + ++this.nonces;
	}

	/** Whether a call has already received this grant. */
	knows(token: string): boolean {
		return this.grants.has(token) || this.past.has(token) || this.olderPast.has(token);
	}

	/** Removes a grant. Its token is remembered for a while, in case a server sends it twice. */
	forget(token: string): void {
		this.grants.delete(token);
		this.past.add(token);
		if (this.past.size > PAST_GRANTS) {
			this.olderPast = this.past;
			this.past = new Set();
			this.copyTables();
		}
	}

	/**
	 * Replaces the tables that change with every call by copies. V8 rehashes a long-lived Set or Map inside its old generation,
	 * where each discarded table keeps finished calls alive. Under load, a third of the time went to collecting them.
	 */
	private copyTables(): void {
		if (this.acquires.size + this.deliveries.size + this.grants.size > PAST_GRANTS) {
			return; // large tables are rarely rehashed, and slow to copy
		}
		this.acquires = new Set(this.acquires);
		this.deliveries = new Set(this.deliveries);
		this.grants = new Map(this.grants);
		for (const { conn } of this.endpoints) {
			conn?.copyTables();
		}
	}

	begin(acquire: Acquire, now: number): void {
		if (this.closed) {
			acquire.end(new ClosedError("the client is closed"));
			return;
		}
		this.acquires.add(acquire);
		if (acquire.triesOnce && !this.ready) {
			this.early.push(acquire);
		} else {
			acquire.start(now);
		}
	}

	/** Lists the state of each address, for an error message. */
	reasons(own: ReadonlyMap<string, string> = new Map()): string {
		const all = new Map(this.endpoints.map((endpoint) => [endpoint.address.text, endpoint.state]));
		return [...new Map([...all, ...own])].map(([address, reason]) => `${address}: ${reason}`).join("; ");
	}

	/** Ends the releases and cancels that are still unanswered when the connections close. */
	abandonDeliveries(): void {
		for (const delivery of [...this.deliveries]) {
			delivery.end(new ClosedError("the client was closed before a server confirmed the release", true));
		}
	}

	/** Ends every call and every lock. Releases under way go on. */
	close(now: number): void {
		this.closed = true;
		const closed: StileError = new ClosedError("the client was closed", true);
		for (const acquire of [...this.acquires]) {
			acquire.giveUp(new ClosedError("the client was closed", acquire.mayHaveHappened), now);
		}
		for (const keep of [...this.keeps]) {
			keep.end(closed);
		}
		for (const grant of [...this.grants.values()]) {
			grant.lose("the client was closed");
		}
	}
}
