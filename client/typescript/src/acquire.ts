/** One acquire, from the call to its end: SPEC.md 13.6, 13.7, 13.10, and the start of the lease in 13.11. */

import type { Conn, Owner, Place, Request } from "./conn.js";
import { type Endpoint, PAUSE_MAX, pauseAfter } from "./endpoint.js";
import { NoActiveError, NoConnectionError, NotGrantedError, type StileError, UnsupportedError } from "./errors.js";
import { Call, Delivery, Grant, type HeldHost, type Notify, refused } from "./held.js";
import { MAX_ACQUIRES, MAX_SAME_KEY } from "./pool.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

const ANSWER_GRACE = 200; // time for an answer to arrive after the wait has ended
export const RETRY_FOR = 10_000; // how long to retry while servers answer but none is active
const HELD_BY_SERVER = 3000; // a node that is not active holds a request for less than this
const MAX_RESTARTS = 10;

/** What an acquire needs of the machine. */
export interface AcquireHost extends HeldHost {
	readonly acquires: Set<Acquire>;
	readonly waitingForConnection: Set<Acquire>;
	readonly waitingForCapacity: Set<Acquire>;
	readonly retryForMs: number | undefined;
	readonly dialsEnded: number;
	nonce(): string;
	knows(token: string): boolean;
}

const placeOf = ({ chain, order }: Request): Place => ({ chain, order });

/**
 * One call of acquire, which may take several requests. Its states: a request is pending (`request`), a keep is confirming a
 * late grant (`unconfirmed`), it waits for a connection or for capacity, or it is done.
 */
export class Acquire extends Call<AcquireHost> implements Owner {
	grant: Grant | undefined;

	private deadline = Number.POSITIVE_INFINITY;
	private readonly limit = new Timer(this.machine.timers, (now) => this.onLimit(now));
	private request: Request | undefined;
	private unconfirmed: Grant | undefined;
	/** Requests with the same nonce that are pending on connections that fell silent. The first grant counts. */
	private readonly asked = new Set<Request>();

	private nonce = "";
	private movedFrom: Place | undefined;
	/** A server may have queued or granted the nonce. */
	private known = false;
	/** An answer was lost, so a failed call must cancel its nonce. */
	private dangling = false;
	private cancelled = false;
	private restarts = 0;

	// A round asks every live connection once.
	private readonly tried = new Set<Conn>();
	private target: Endpoint | undefined; // where a redirect leads
	private rounds = 0;
	private roundDials = 0; // Machine.dialsEnded at the start of the round
	private readonly again = new Timer(this.machine.timers, (now) => this.nextRound(now));
	private unservedSince = 0; // the start of the call, or when it last left a server's queue
	private declined = false; // since then a server has answered that it is not active
	private reasons: Map<string, string> | undefined;
	private answerLost = false;

	/**
	 * The numbers are as on the wire. A wait of 0 has no limit and -1 tries once; a lease of 0 is the server's default; a share
	 * of 0 allows any number of holders.
	 */
	constructor(
		machine: AcquireHost,
		readonly key: string,
		private readonly waitMs: number,
		private readonly leaseMs: number,
		notify: Notify,
		private readonly share = 1,
	) {
		super(machine, notify);
	}

	get triesOnce(): boolean {
		return this.waitMs === wire.NO_QUEUE;
	}

	get mayHaveHappened(): boolean {
		return this.answerLost || this.request !== undefined;
	}

	start(now: number): void {
		if (this.done) {
			return;
		}
		this.unservedSince = now;
		this.roundDials = this.machine.dialsEnded;
		if (this.waitMs) {
			this.deadline = now + Math.max(0, this.waitMs);
			this.limit.set(this.triesOnce ? now + ANSWER_GRACE : this.deadline);
		}
		this.route(now);
	}

	// Routing

	/** Sends the acquire to the next connection, waits for one, or fails. */
	route(now: number): void {
		for (const request of this.asked) {
			if (request.conn.isUsable) {
				// The silent connection has recovered, and the acquire is still queued there.
				this.asked.delete(request);
				this.request = request;
				return;
			}
		}
		const target = this.target?.conn;
		this.target = undefined;
		if (target?.isUsable && !this.supports(target)) {
			this.failWithoutShares(now);
			return;
		}
		if (target?.isUsable && this.mayAsk(target) && this.hasRoom(target)) {
			this.send(target, now);
			return;
		}
		const { best, isFull } = this.pick();
		if (best) {
			this.machine.pool.passCursor(best);
			this.send(best, now);
		} else if (isFull) {
			this.machine.waitingForCapacity.add(this);
		} else {
			this.retryOrFail(now);
		}
	}

	/** Returns the next connection of this round, and whether one was skipped because it is full. */
	private pick(): { best: Conn | undefined; isFull: boolean } {
		let best: Conn | undefined;
		let bestFit = 0;
		let isFull = false;
		for (const conn of this.machine.pool.rotation()) {
			if (!this.mayAsk(conn)) {
				continue;
			}
			if (conn.endpoint.spare && best) {
				break;
			}
			if (!this.hasRoom(conn)) {
				isFull = true;
				continue;
			}
			const last = conn.acquires(this.key).at(-1);
			if (!last) {
				return { best: conn, isFull };
			}
			// An earlier request with a longer wait would delay the answer (SPEC.md 3.3).
			const fit = this.clashes(last) ? 1 : last.latest > this.deadline ? 2 : 3;
			if (fit > bestFit) {
				best = conn;
				bestFit = fit;
			}
		}
		return { best, isFull };
	}

	hasRoom(conn: Conn): boolean {
		const count = conn.unanswered.size;
		return count < MAX_SAME_KEY || (count < MAX_ACQUIRES && conn.acquires(this.key).length === 0);
	}

	/**
	 * Excludes connections that were tried in this round, and those that would need a new nonce while a silent server may still
	 * grant the old one.
	 */
	private mayAsk(conn: Conn): boolean {
		const last = this.asked.size > 0 ? conn.acquires(this.key).at(-1) : undefined;
		return !this.tried.has(conn) && this.supports(conn) && !(last && this.clashes(last));
	}

	/** Whether the server supports the request. A plain lock is no substitute for a share. */
	private supports(conn: Conn): boolean {
		return this.share === 1 || conn.shares;
	}

	private failWithoutShares(now: number): void {
		const text = "the servers don't support shares: upgrade them";
		this.fail(new UnsupportedError(`${this.name}: ${text}`, this.answerLost), now);
	}

	/**
	 * Whether repeating the nonce behind this request could deadlock (SPEC.md 9.9).
	 *
	 * A server answers requests for one key in order. If the nonce holds the lock, its answer would wait for requests that wait
	 * for the same lock. It is safe only if those requests moved from the same chain and were older.
	 */
	private clashes({ movedFrom }: Request): boolean {
		const own = this.movedFrom;
		const isBehind = movedFrom && own && movedFrom.chain === own.chain && movedFrom.order < own.order;
		return this.known && !isBehind;
	}

	/**
	 * Schedules another round after every live connection has failed, and dials the other addresses. Without a live connection,
	 * the acquire fails when all dials have failed.
	 */
	private retryOrFail(now: number): void {
		const { machine } = this;
		let isConnected = false;
		let isDialling = false;
		let isAble = false;
		for (const endpoint of machine.pool.endpoints) {
			if (endpoint.conn?.live) {
				isConnected = true;
				isAble ||= this.supports(endpoint.conn);
			} else if (endpoint.ended <= this.roundDials) {
				endpoint.demand(now);
				isDialling = true;
			}
		}
		if (isConnected && !isDialling && !isAble) {
			this.failWithoutShares(now);
			return;
		}
		const pause = isConnected && isDialling ? PAUSE_MAX : pauseAfter(this.rounds);
		if (this.again.at > now + pause) {
			const goesOn = isConnected || (machine.retryForMs !== undefined && !isDialling);
			const limit = this.unservedSince + (machine.retryForMs ?? RETRY_FOR);
			if (goesOn && now + pause <= limit) {
				this.again.set(now + pause);
			} else if (!isDialling || now > Math.max(limit, this.unservedSince + RETRY_FOR)) {
				const text = isConnected ? "no server is active" : "no server could be reached";
				const Kind = isConnected ? NoActiveError : NoConnectionError;
				this.fail(new Kind(`${this.name}: ${text} (${machine.pool.reasons(this.reasons)})`, this.answerLost), now);
				return;
			}
		}
		machine.waitingForConnection.add(this);
	}

	private nextRound(now: number): void {
		this.newRound();
		this.rounds++;
		if (this.machine.waitingForConnection.delete(this)) {
			this.route(now);
		}
	}

	private newRound(): void {
		this.tried.clear();
		this.target = undefined;
		this.again.stop();
		this.roundDials = this.machine.dialsEnded;
	}

	private send(conn: Conn, now: number): void {
		let { waitMs } = this;
		if (waitMs > 0) {
			waitMs = Math.ceil(Math.round((this.deadline - now) * 1000) / 1000);
			if (waitMs <= 0) {
				this.timeOut(true, now); // 0 would be no limit
				return;
			}
		}
		this.tried.add(conn);
		const last = conn.acquires(this.key).at(-1);
		if (conn.resumes) {
			if (last && this.clashes(last)) {
				new Delivery(this.machine, "C", this.key, this.nonce, conn, undefined).start(now);
				this.dropNonce();
			}
			if (!this.nonce) {
				this.nonce = this.machine.nonce();
			}
		}
		const nonce = conn.resumes ? this.nonce : "";
		const request = conn.send("A", this.key, wire.acquire(this.key, waitMs, this.leaseMs, nonce, this.share), this, now);
		request.nonce = nonce;
		request.chain = last?.chain ?? {};
		request.latest = Math.max(this.deadline, last?.latest ?? 0);
		request.movedFrom = !last || last.movedFrom?.chain === this.movedFrom?.chain ? this.movedFrom : undefined;
		this.request = request;
	}

	// Answers

	answered(request: Request, answer: wire.Answer, now: number): void {
		if (request !== this.request) {
			const counts = this.asked.delete(request) && !this.done && !this.unconfirmed && "AT".includes(answer.op);
			if (!counts) {
				this.tooLate(request, answer, now); // another request decides
				return;
			}
			// An earlier request was answered, so the current attempt is abandoned.
			if (this.request) {
				this.asked.add(this.request);
			}
			this.leaveQueues();
		}
		this.request = undefined;
		if (answer.op === "A") {
			this.granted(request, answer, now);
		} else if (answer.op === "T") {
			if (request.nonce) {
				this.answerLost = false; // the nonce is spent
				this.dangling = this.asked.size > 0;
			}
			// A node that is not active also answers T when the wait ends.
			this.timeOut(this.declined && now <= request.sent + HELD_BY_SERVER, now);
		} else if (answer.op === "M") {
			this.queueEnded(request, now);
			this.moved(request, answer, now);
		} else if (answer.code === "superseded" && this.dangling) {
			// A server has read an older request of this call after this one (SPEC.md 13.10).
			this.note(request.conn, "answered superseded");
			this.moveOn(request, now);
		} else if (answer.code === "spent") {
			this.restart(request.conn, refused(answer, this.name, this.answerLost), now);
		} else if (["no-active", "stopping", "limit"].includes(answer.code)) {
			this.queueEnded(request, now);
			this.declined = true;
			this.note(request.conn, `answered ${answer.code}`);
			this.route(now);
		} else {
			const error = refused(answer, this.name, this.answerLost);
			this.dangling ||= error.mayHaveHappened && request.nonce !== "";
			this.fail(error, now);
		}
	}

	asksTwice(request: Request): boolean {
		return request !== this.request;
	}

	/** Releases a late grant, unless it is the lock that the call returned. */
	private tooLate(request: Request, answer: wire.Answer, now: number): void {
		if (answer.op === "A" && !this.cancelled && !this.machine.knows(answer.token)) {
			this.releaseGrant(answer.token, request.conn, now);
		}
	}

	private releaseGrant(token: string, conn: Conn, now: number): void {
		this.machine.forget(token);
		new Delivery(this.machine, "R", this.key, token, conn, undefined).start(now);
	}

	private leaveQueues(): void {
		this.machine.waitingForConnection.delete(this);
		this.machine.waitingForCapacity.delete(this);
	}

	/** Restarts the retry period if the request had waited in a server's queue (SPEC.md 13.7). */
	private queueEnded(request: Request, now: number): void {
		if (now > request.sent + HELD_BY_SERVER) {
			this.unservedSince = now;
			this.declined = false;
			this.rounds = 0;
		}
	}

	private moved(request: Request, answer: wire.Answer, now: number): void {
		this.known ||= this.nonce !== ""; // a node that hands off the role also passes on its queue
		this.movedFrom = request.op === "A" ? placeOf(request) : undefined;
		this.target = this.machine.pool.follow(request.conn, answer.address, now);
		this.note(request.conn, `redirects to ${wire.show(answer.address)}`);
		this.route(now);
	}

	private dropNonce(): void {
		this.nonce = "";
		this.movedFrom = undefined;
		this.known = this.dangling = false;
		this.asked.clear();
	}

	private restart(conn: Conn, error: StileError, now: number): void {
		this.dropNonce();
		if (++this.restarts > MAX_RESTARTS) {
			this.fail(error, now);
		} else if (conn.live) {
			this.send(conn, now);
		} else {
			this.route(now);
		}
	}

	dropped(request: Request, reason: string, now: number): void {
		this.note(request.conn, reason);
		this.asked.delete(request);
		if (!this.done && request === this.request) {
			this.moveOn(request, now);
		}
	}

	/** Sends the acquire to another server as well. The nonce prevents a second grant. */
	silent(request: Request, now: number): void {
		if (request === this.request && request.nonce) {
			this.note(request.conn, "silent");
			this.asked.add(request);
			this.moveOn(request, now);
		}
	}

	private moveOn(request: Request, now: number): void {
		this.request = undefined;
		this.answerLost = true;
		this.known ||= request.nonce !== "";
		this.movedFrom = placeOf(request);
		this.dangling ||= request.nonce !== "";
		this.queueEnded(request, now);
		if (now > request.sent + PAUSE_MAX) {
			this.newRound(); // the answers of the other servers are outdated
		}
		this.route(now);
	}

	// The grant

	private granted(request: Request, answer: wire.Answer, now: number): void {
		const { conn } = request;
		const grant = new Grant(this.machine, conn, this.key, answer.token, answer.leaseMs);
		// The lease began after the last answered request was sent (SPEC.md 13.11).
		grant.lease(Math.max(request.sent, conn.answeredSent), answer.leaseMs);
		const left = grant.expires - now;
		// A repeated grant reports only the rest of its lease.
		const isShort = 2 * left < Math.max(answer.leaseMs, this.known ? this.leaseMs : 0);
		if (left > 0 && !(isShort && conn.keeps)) {
			this.handOut(grant);
		} else if (conn.keeps) {
			this.unconfirmed = grant;
			const line = wire.keep(this.key, grant.token, this.leaseMs);
			const owner = { answered: this.confirmed.bind(this), dropped: this.notConfirmed.bind(this) };
			this.request = conn.send("K", this.key, line, owner, now);
			this.request.token = grant.token;
		} else {
			this.releaseGrant(grant.token, conn, now);
			this.restart(conn, this.noLeaseLeft(), now);
		}
	}

	private noLeaseLeft(): StileError {
		return new NotGrantedError(`${this.name}: each lease had ended when its grant arrived`, false, true);
	}

	/** Handles the answer to the keep that confirms a late grant. */
	private confirmed(request: Request, answer: wire.Answer, now: number): void {
		const grant = this.takeUnconfirmed();
		if (!grant) {
			return;
		}
		const { conn } = request;
		if (answer.op === "K") {
			grant.leaseMs = answer.leaseMs;
			grant.lease(request.sent, answer.leaseMs);
		}
		if ((answer.op === "K" || answer.code === "unknown-op") && now < grant.expires) {
			this.handOut(grant);
		} else if (answer.op === "M" && this.nonce) {
			// Asking again with the same nonce gives the same token.
			this.machine.grants.delete(grant.token);
			this.newRound();
			this.moved(request, answer, now);
		} else {
			if (answer.code === "not-held") {
				this.machine.forget(grant.token);
			} else {
				this.releaseGrant(grant.token, conn, now);
			}
			this.restart(conn, this.noLeaseLeft(), now);
		}
	}

	private notConfirmed(request: Request, reason: string, now: number): void {
		const grant = this.takeUnconfirmed();
		if (!grant) {
			return;
		}
		this.answerLost = true;
		this.note(request.conn, reason);
		if (this.nonce) {
			this.machine.grants.delete(grant.token);
			this.known = this.dangling = true;
			this.movedFrom = undefined;
		} else {
			this.releaseGrant(grant.token, request.conn, now);
		}
		this.route(now);
	}

	private takeUnconfirmed(): Grant | undefined {
		const grant = this.unconfirmed;
		if (grant) {
			this.request = this.unconfirmed = undefined;
		}
		return grant;
	}

	// The end

	private handOut(grant: Grant): void {
		this.grant = grant;
		this.finish(undefined);
	}

	/** Ends the wait. A pending answer gets a little more time to arrive. */
	private onLimit(now: number): void {
		if (this.request && now < this.deadline + ANSWER_GRACE) {
			this.limit.set(this.deadline + ANSWER_GRACE);
			return;
		}
		if (this.request && !this.unconfirmed) {
			// An older request for the key may explain the missing answer.
			const first = this.request.conn.acquires(this.key).find(({ owner }) => !(owner as Acquire).done);
			if (first === this.request) {
				this.note(this.request.conn, "no answer in time");
				this.timeOut(true, now);
				return;
			}
		}
		const { machine } = this;
		const isUnserved = machine.waitingForCapacity.has(this)
			? machine.pool.rotation().every((conn) => conn.acquires(this.key).length === 0)
			: machine.waitingForConnection.has(this);
		this.timeOut(isUnserved, now);
	}

	private timeOut(isUnserved: boolean, now: number): void {
		const text = isUnserved
			? `no server granted or refused it in time (${this.machine.pool.reasons(this.reasons)})`
			: "not granted in time";
		this.fail(new NotGrantedError(`${this.name}: ${text}`, this.mayHaveHappened, isUnserved), now);
	}

	/** Cancels the acquire. A grant that arrives later is released. */
	giveUp(error: StileError, now: number): void {
		if (!this.done) {
			this.fail(error, now);
		}
	}

	/** Fails the acquire, and cancels or releases what a server may still have of it. */
	private fail(error: StileError, now: number): void {
		const { request, unconfirmed } = this;
		this.dangling ||= request !== undefined && request.nonce !== "";
		this.finish(error);
		if (unconfirmed) {
			this.releaseGrant(unconfirmed.token, unconfirmed.conn, now);
		} else if (this.dangling && this.nonce) {
			this.cancelled = true;
			new Delivery(this.machine, "C", this.key, this.nonce, request?.conn, undefined).start(now);
		}
	}

	private finish(error: StileError | undefined): void {
		this.leaveQueues();
		this.request = this.unconfirmed = undefined;
		this.limit.stop();
		this.again.stop();
		this.machine.acquires.delete(this);
		this.end(error);
	}

	private get name(): string {
		return `acquire of "${wire.show(this.key)}"`;
	}

	private note(conn: Conn, what: string): void {
		this.reasons ??= new Map();
		this.reasons.set(conn.endpoint.address.text, what);
	}
}
