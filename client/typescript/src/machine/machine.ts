/**
 * The protocol as a state machine without I/O or a clock (SPEC.md 13). It owns the connections, the calls and the held locks;
 * each of these parts declares what it needs of the machine. biome.json says what this folder may import.
 *
 * Its inputs are calls, received bytes and the time. Its effects collect in `dials`, `writes`, `resets`, `callbacks` and
 * `logs`, which the driver drains after each input. The driver calls `tick` when the next timer is due.
 *
 * The machine itself:
 *
 * - machine.ts: the state, the inputs, and the closing (13.31)
 * - settings.ts: the options of a client and of a call
 * - call.ts: the wait of a caller, and its result
 * - effects.ts: the work for the driver
 * - warning.ts: the count in place of many similar warnings (13.34)
 * - timers.ts: what is due
 * - list.ts: a list and a set that allocate little
 * - token-map.ts: a table of tokens
 * - past-tokens.ts: the tokens of the last grants that have ended
 * - wire.ts: the lines of the protocol (2 to 5), and what an answer says of a holder (4.9)
 *
 * Connections:
 *
 * - address.ts: an address, and when two are the same
 * - pool.ts: all endpoints, and the rotation (13.1, 13.4, 13.5)
 * - endpoint.ts: one address, its dial, and when it is dialled again (13.2)
 * - redirect.ts: which redirects are followed (13.8, 13.9)
 * - astray.ts: connections to a standby whose address may lead to another node now (13.9)
 * - further.ts: further connections to an address whose own is full (13.16)
 * - conn.ts: one connection (13.13), with its pending requests (3.2), hello (13.20), silence (13.3) and backlog (13.16)
 * - lifeline.ts: when lifelines are dialled, pinged and given up (13.29)
 *
 * Acquires:
 *
 * - acquire.ts: the call and its requests (13.6, 13.10), its nonce (9.8, 9.9), and the keep that confirms a short grant (13.11)
 * - route.ts: which connection a call asks next, and when it gives up (13.7)
 * - order.ts: the order of one client's calls for a key (13.17); acquire.ts picks the connection that keeps this order
 * - second-try.ts: an acquire that the client's own released lock has refused, and the fast releases that it waits for (13.24)
 * - several.ts: the tries for several keys (13.21); `Client.acquireAll` has the later steps
 * - query.ts: the question who holds a key (13.20)
 * - long-wait.ts: the warning that names the holder (13.27)
 *
 * Locks:
 *
 * - grant.ts: a lock from its grant to its end, the count of its lease (13.11), and the limit on holding (13.28)
 * - shortened.ts: the warning of a lease that is shorter than the user asked for (13.33)
 * - keep.ts: one keep on its way (13.11), or the record of a job that runs once per period (13.23)
 * - renewal.ts: renewal in the background, and the check after a lost connection (13.18, 13.32)
 * - delivery.ts: a release or a cancel on its way (13.12)
 * - resume.ts: passing a lock on (13.22)
 * - claim.ts: the claim of a resumed lock (13.22)
 *
 * The release (13.12) and the fast release (13.24) have no files. They are the methods `release` and `mayReleaseFast` in
 * grant.ts, which a resumed lock overrides. ../lock.ts gives the caller their result. `Machine.releaseByToken` needs no handle.
 */
import { ClosedError, TooManyCallsError } from "../errors.js";
import { Acquire, type AcquireHost } from "./acquire.js";
import type { Address } from "./address.js";
import type { Notify } from "./call.js";
import { ResumedGrant } from "./claim.js";
import { Conn, type ConnHost } from "./conn.js";
import { Delivery } from "./delivery.js";
import { Effects } from "./effects.js";
import type { Endpoint, EndpointHost } from "./endpoint.js";
import type { Grant } from "./grant.js";
import type { Keep } from "./keep.js";
import type { Lifelines } from "./lifeline.js";
import { List } from "./list.js";
import { LongWaits } from "./long-wait.js";
import type { Order } from "./order.js";
import { PAST_GRANTS, PastTokens } from "./past-tokens.js";
import { Pool } from "./pool.js";
import { verify } from "./renewal.js";
import type { Search } from "./route.js";
import { FastRelease, FastReleases } from "./second-try.js";
import type { Settings } from "./settings.js";
import { ShortenedLeases } from "./shortened.js";
import { Timer, Timers } from "./timers.js";
import { TokenMap } from "./token-map.js";
import * as wire from "./wire.js";

const MAX_CALLS = 100_000;

export class Machine extends Effects implements ConnHost, EndpointHost, AcquireHost {
	/** The ends of leases, and their renewals. They come before everything else that is due. */
	readonly leases = new Timers();
	readonly timers = new Timers();
	readonly pool: Pool;
	readonly random: () => number;
	readonly retryForMs: number | undefined;
	readonly connectTimeoutMs: number;
	/** They are told which addresses are in use. */
	lifelines: Lifelines | undefined;
	closed = false;
	unblockedAt = Number.NEGATIVE_INFINITY;
	calls = 0;
	words = 0;
	dialsEnded = 0;
	/** Counts lost connections, silences and redirects. */
	troubles = 0;

	readonly searches = new List<Search>();
	orders = new Map<string, Order>(); // by key
	readonly waitingForConnection = new Set<Search>();
	readonly deliveries = new List<Delivery>();
	readonly owed = new Set<Delivery>(); // releases whose callers have had their error
	readonly fastReleases = new FastReleases();
	readonly keeps = new Set<Keep>(); // only those that a caller waits for
	readonly grants = new TokenMap<Grant>(); // held locks
	readonly unreleased = new Set<Grant>(); // lost locks whose release is still to come
	readonly shortened = new ShortenedLeases((message) => this.log("warn", message));

	private readonly past = new PastTokens();
	private nonces = 0;
	private readonly longWaits: LongWaits;
	// An acquire that tries once has 200 ms to find a node. On a new client they start with the first connection.
	private ready = false;
	private readonly early: Acquire[] = [];
	private readonly getReady = new Timer(this.timers, (now) => this.onReady(now));

	constructor(
		private readonly settings: Settings,
		now: number,
	) {
		super();
		this.random = settings.random;
		this.retryForMs = settings.retryForMs;
		this.connectTimeoutMs = settings.connectTimeoutMs;
		this.longWaits = new LongWaits(this, settings.processName);
		this.pool = new Pool(this, settings.addresses, settings.onlyListed, now);
		this.getReady.set(now + this.connectTimeoutMs);
	}

	next(): number {
		return Math.min(this.leases.next(), this.timers.next());
	}

	/** Runs the timers that are due. */
	tick(now: number): void {
		this.leases.run(now);
		this.timers.run(now);
	}

	/** No handshake and no request can progress while the event loop is blocked, so that time is not held against the server. */
	wasBlocked(now: number): void {
		this.unblockedAt = now;
		for (const endpoint of this.pool.withFurther()) {
			endpoint.extendDial(now);
		}
		if (!this.ready) {
			this.getReady.set(now + this.connectTimeoutMs);
		}
	}

	/** Whether a call or a release is pending. */
	get isBusy(): boolean {
		return this.searches.size > 0 || this.deliveries.size > 0 || this.keeps.size > 0;
	}

	/** Whether a lock is outstanding, apart from the releases that make the machine busy (SPEC.md 13.31). */
	get hasOutstanding(): boolean {
		return this.grants.size + this.unreleased.size + this.owed.size > 0;
	}

	/** Registers a new connection and sends the hello, unless the dial has timed out. */
	dialled(endpoint: Endpoint, attempt: number, peer: Address | undefined, secret: string, now: number): Conn | undefined {
		if (attempt !== endpoint.attempt || !endpoint.dialling || endpoint.conn) {
			return undefined;
		}
		endpoint.conn = new Conn(this, endpoint, peer, now);
		endpoint.conn.greet(wire.hello(this.settings.name, secret), now);
		return endpoint.conn;
	}

	private onReady(now: number): void {
		this.getReady.stop();
		this.ready = true;
		for (const acquire of this.early.splice(0)) {
			acquire.startClock(now);
		}
	}

	/** A connection is live. */
	connected(endpoint: Endpoint, wasUnreachable: boolean, now: number): void {
		if (!this.ready) {
			this.onReady(now);
		}
		// Releases go first, so that the acquires of their keys follow them.
		for (const delivery of this.deliveries.toArray()) {
			delivery.connected(now);
		}
		for (const delivery of wasUnreachable && !endpoint.isFurther ? [...this.owed] : []) {
			delivery.remind(now);
		}
		this.wake(now);
		if (endpoint.isFurther) {
			return;
		}
		this.lifelines?.use(endpoint.address, endpoint.listed, now);
		if (wasUnreachable) {
			this.lifelines?.check(endpoint.address, now);
		}
		for (const grant of endpoint.conn?.keeps ? [...this.grants.values()] : []) {
			if (grant.conn.dead && grant.conn.endpoint.address.id === endpoint.address.id) {
				verify(grant, now);
			}
		}
	}

	removed(address: Address): void {
		this.lifelines?.drop(address);
	}

	waitBegan(since: number): void {
		this.longWaits.began(since);
	}

	reconnected(address: Address, durationMs: number, now: number): void {
		this.lifelines?.check(address, now);
		const { emit } = this.settings;
		if (emit) {
			this.callbacks.push(() => emit({ kind: "reconnect", address: address.text, durationMs }));
		}
	}

	/** Whether the calls that queue now go on by default, although no server can be reached. */
	awaitsRestart(now: number): boolean {
		return this.retryForMs === undefined && this.pool.mayBeRestarting(now);
	}

	/** Resumes the calls that wait for a connection. */
	wake(now: number): void {
		if (!this.ready && this.pool.endpoints.every((endpoint) => endpoint.ended)) {
			this.onReady(now);
		}
		for (const search of [...this.waitingForConnection]) {
			if (this.waitingForConnection.delete(search)) {
				search.route(now);
			}
		}
		this.fill(now);
	}

	/** Resumes the calls that wait for the answer to a release of this key. */
	wakeKey(key: string, now: number): void {
		this.orders.get(key)?.advance(now);
	}

	fill(now: number): void {
		this.pool.fill(now);
	}

	nonce(): string {
		this.nonces++;
		// A tie leaves only 11 characters. V8 would also put decimal digits into a cache, which keeps them from dying young.
		return this.settings.nonces + this.nonces.toString(36);
	}

	/** Whether a call has already received this grant. */
	knows(token: string): boolean {
		return this.grants.has(token) || this.past.has(token);
	}

	/** Returns the lock with this key and token, if this client holds it. */
	heldGrant(key: string, token: string): Grant | undefined {
		const grant = this.grants.get(token);
		return grant?.key === key ? grant : undefined;
	}

	/** Removes a grant. Its token is remembered for a while, in case a server sends it twice. */
	forget(token: string): void {
		this.grants.delete(token);
		this.past.add(token);
		if (this.past.count % PAST_GRANTS === 0) {
			this.copyTables();
		}
	}

	/** Lets the grant outlive the process, from now on (SPEC.md 13.29). */
	untie({ key, token }: Grant, now: number): void {
		this.lifelines?.owe(key, token, now);
	}

	/**
	 * Replaces the tables that change with every call by copies. V8 rehashes a long-lived Set or Map inside its old generation,
	 * where each discarded table keeps finished calls alive. Under load, a third of the time went to collecting them.
	 */
	private copyTables(): void {
		if (this.searches.size + this.deliveries.size + this.owed.size + this.grants.size > PAST_GRANTS) {
			return; // large tables are rarely rehashed, and slow to copy
		}
		this.orders = new Map(this.orders);
		this.grants.copyTables();
		this.fastReleases.copyTables();
		for (const { conn } of this.pool.endpoints) {
			conn?.copyTables();
		}
	}

	begin(search: Search, now: number): void {
		if (this.closed) {
			search.end(new ClosedError("the client is closed"));
			return;
		}
		if (this.searches.size >= MAX_CALLS) {
			search.end(new TooManyCallsError("100,000 calls are waiting, which is the limit of one client: start fewer at once"));
			return;
		}
		search.entry = this.searches.add(search);
		search.start(now);
		if (search instanceof Acquire && search.triesOnce) {
			if (this.ready) {
				search.startClock(now);
			} else {
				this.early.push(search);
			}
		}
	}

	/** Releases a lock by its key and token. If it is this client's own lock, its holder is told first (SPEC.md 13.12). */
	releaseByToken(key: string, token: string, notify: Notify, now: number): void {
		const grant = this.heldGrant(key, token);
		if (!grant) {
			new Delivery(this, "R", key, token, undefined, notify).start(now);
			return;
		}
		// The R of a resumed lock waits for its claim's record, so the next acquire can't follow it (SPEC.md 13.22).
		const delivery = new FastRelease(this.fastReleases, grant, notify, grant instanceof ResumedGrant);
		grant.loseUntilRelease("it was released by its key and token");
		grant.release(delivery, now);
		grant.isReleasedByToken = true;
	}

	/** Ends every call, and reports every lock as lost. Releases and records under way go on (SPEC.md 13.31). */
	close(now: number): void {
		this.closed = true;
		for (const search of this.searches.toArray()) {
			search.giveUp(new ClosedError("the client was closed", search.mayHaveHappened), now);
		}
		const renewals = [...this.keeps].filter(({ record }) => !record);
		this.closeLocks(renewals, now);
	}

	/** The closing has waited in vain. Records end, but these releases keep their 5 seconds (SPEC.md 13.31). */
	abandon(deliveries: readonly Delivery[], now: number): void {
		for (const delivery of deliveries) {
			delivery.warnAtClose();
		}
		this.closeLocks([...this.keeps], now);
	}

	private closeLocks(keeps: readonly Keep[], now: number): void {
		for (const keep of keeps) {
			keep.end(new ClosedError("the client was closed", true));
		}
		for (const grant of [...this.grants.values()]) {
			grant.close(now);
		}
	}
}
