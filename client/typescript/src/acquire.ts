/** One acquire, from the call to its end: SPEC.md 13.6, 13.7, 13.10, and the start of the lease in 13.11. */

import type { Conn, Owner, Place, Request } from "./conn.js";
import { type Endpoint, PAUSE_MAX, pauseAfter } from "./endpoint.js";
import { NoActiveError, NoConnectionError, NotGrantedError, type StileError, UnsupportedError } from "./errors.js";
import { Call, Delivery, Grant, type Notify, refused } from "./held.js";
import { type Machine, MOST_ACQUIRES } from "./machine.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

const ANSWER_WAY = 200; // what an answer may take on top of the limit
const GO_ON = 10_000; // while servers answer and none serves
const HELD_BY_SERVER = 3000; // a server that does not serve holds a request for less
const MOST_ANEW = 10;

const placeOf = ({ conn, order }: Request): Place => ({ conn, order });

/**
 * It is always in one of these states: a request is pending (`request`), a keep confirms the grant (`unsure`), it waits in
 * Machine.unconnected or Machine.crowded, or it is done.
 */
export class Acquire extends Call implements Owner {
	grant: Grant | undefined;

	private deadline = Number.POSITIVE_INFINITY;
	private readonly limit = new Timer(this.machine.timers, (now) => this.onLimit(now));
	private request: Request | undefined;
	private unsure: Grant | undefined;
	/** Requests with the same nonce that are pending on connections that fell silent. The first grant counts. */
	private readonly asked = new Set<Request>();

	private nonce = "";
	private movedFrom: Place | undefined;
	/** A server may have a place in its queue for the nonce, or a grant. */
	private known = false;
	/** A request was lost unanswered, so that the nonce must be cancelled at the end. */
	private dangling = false;
	private cancelled = false;
	private anew = 0;

	// A round asks every live connection once.
	private readonly tried = new Set<Conn>();
	private target: Endpoint | undefined; // where a redirect leads
	private rounds = 0;
	private roundDials = 0; // Machine.dialsEnded when it began
	private readonly again = new Timer(this.machine.timers, (now) => this.nextRound(now));
	private unservedSince = 0; // the call, or the end of its last place in a queue
	private declined = false; // since then a server said that it does not serve
	private reasons: Map<string, string> | undefined;
	private answerLost = false;

	/**
	 * waitMs, leaseMs and share are as on the wire: 0 is no limit, -1 tries once; 0 is the server's default lease; share is how
	 * many may hold the key, 0 for any number.
	 */
	constructor(
		machine: Machine,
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
			this.limit.set(this.triesOnce ? now + ANSWER_WAY : this.deadline);
		}
		this.route(now);
	}

	// Where next

	/** Goes on with an acquire that is not pending anywhere: asks a connection, waits for one, or ends. */
	route(now: number): void {
		for (const request of this.asked) {
			if (request.conn.isUsable) {
				// It speaks again, and the acquire has kept its place there.
				this.asked.delete(request);
				this.request = request;
				return;
			}
		}
		const target = this.target?.conn;
		this.target = undefined;
		if (target?.isUsable && !this.speaks(target)) {
			this.failWithoutShares(now);
			return;
		}
		if (target?.isUsable && this.mayAsk(target) && target.unanswered.size < MOST_ACQUIRES) {
			this.send(target, now);
			return;
		}
		const { best, isFull } = this.pick();
		if (best) {
			this.machine.passCursor(best.endpoint);
			this.send(best, now);
		} else if (isFull) {
			this.machine.crowded.add(this);
		} else {
			this.noneServes(now);
		}
	}

	/** The next connection of this round, and whether there is one that only has no room. */
	private pick(): { best: Conn | undefined; isFull: boolean } {
		let best: Conn | undefined;
		let bestFit = 0;
		let isFull = false;
		for (const conn of this.machine.rotation()) {
			if (!this.mayAsk(conn)) {
				continue;
			}
			if (conn.endpoint.spare && best) {
				break;
			}
			if (conn.unanswered.size >= MOST_ACQUIRES) {
				isFull = true;
				continue;
			}
			const last = conn.acquires(this.key).at(-1);
			if (!last) {
				return { best: conn, isFull };
			}
			// Behind a request that may wait for longer, its own answer could come too late.
			const fit = this.clashes(last) ? 1 : last.latest > this.deadline ? 2 : 3;
			if (fit > bestFit) {
				best = conn;
				bestFit = fit;
			}
		}
		return { best, isFull };
	}

	/** Whether a connection is new in this round. A nonce that a silent server may still grant is not given up for it. */
	private mayAsk(conn: Conn): boolean {
		const last = this.asked.size > 0 ? conn.acquires(this.key).at(-1) : undefined;
		return !this.tried.has(conn) && this.speaks(conn) && !(last && this.clashes(last));
	}

	/** Whether the server knows what is asked for: a lock in place of a share would be something else. */
	private speaks(conn: Conn): boolean {
		return this.share === 1 || conn.shares;
	}

	private failWithoutShares(now: number): void {
		const text = "the servers know only locks, not shares: upgrade them";
		this.fail(new UnsupportedError(`${this.name}: ${text}`, this.answerLost), now);
	}

	/**
	 * Whether the nonce can't be repeated behind this request: SPEC.md 9.9. A server answers equal keys in the order of the
	 * requests. If the nonce has the lock, its answer would wait for requests that wait for this very lock. That can't be if all
	 * those were moved from the same connection, and stood before this one there.
	 */
	private clashes({ movedFrom }: Request): boolean {
		const isBehind = movedFrom && movedFrom.conn === this.movedFrom?.conn && movedFrom.order < this.movedFrom.order;
		return this.known && !isBehind;
	}

	/**
	 * Every live connection was asked in vain. While there is one, all are asked again after a pause; else the acquire ends as
	 * soon as every address was dialled in vain. A connection that comes up is asked at once.
	 */
	private noneServes(now: number): void {
		const { machine } = this;
		let isConnected = false;
		let isDialling = false;
		let isAble = false;
		for (const endpoint of machine.endpoints) {
			if (endpoint.conn?.live) {
				isConnected = true;
				isAble ||= this.speaks(endpoint.conn);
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
			const limit = this.unservedSince + (machine.retryForMs ?? GO_ON);
			if (goesOn && now + pause <= limit) {
				this.again.set(now + pause);
			} else if (!isDialling || now > Math.max(limit, this.unservedSince + GO_ON)) {
				const text = isConnected ? "no server serves" : "no server could be reached";
				const Kind = isConnected ? NoActiveError : NoConnectionError;
				this.fail(new Kind(`${this.name}: ${text} (${machine.reasons(this.reasons)})`, this.answerLost), now);
				return;
			}
		}
		machine.unconnected.add(this);
	}

	private nextRound(now: number): void {
		this.newRound();
		this.rounds++;
		if (this.machine.unconnected.delete(this)) {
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
				this.timeOut(false, now); // 0 would be no limit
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
		request.latest = Math.max(this.deadline, last?.latest ?? 0);
		request.movedFrom = !last || last.movedFrom?.conn === this.movedFrom?.conn ? this.movedFrom : undefined;
		this.request = request;
	}

	// What servers say

	answered(request: Request, answer: wire.Answer, now: number): void {
		if (request !== this.request) {
			const counts = this.asked.delete(request) && !this.done && !this.unsure && "AT".includes(answer.op);
			if (!counts) {
				this.tooLate(request, answer, now); // another request decides
				return;
			}
			// Whatever the acquire does now is not needed any more.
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
			// A server that only holds requests says the same when the limit passes.
			this.timeOut(this.declined && now <= request.sent + HELD_BY_SERVER, now);
		} else if (answer.op === "M") {
			this.queueEnded(request, now);
			this.moved(request, answer, now);
		} else if (answer.code === "spent") {
			this.startAnew(request.conn, refused(answer, this.name, this.answerLost), now);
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

	/** Releases a grant that nobody waits for, unless it is the lock that the call has. */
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
		this.machine.unconnected.delete(this);
		this.machine.crowded.delete(this);
	}

	/** Whoever stood in a queue has again all the time to find another server. */
	private queueEnded(request: Request, now: number): void {
		if (now > request.sent + HELD_BY_SERVER) {
			this.unservedSince = now;
			this.declined = false;
			this.rounds = 0;
		}
	}

	private moved(request: Request, answer: wire.Answer, now: number): void {
		this.known ||= this.nonce !== ""; // a server that handed over has handed over its queue, too
		this.movedFrom = request.op === "A" ? placeOf(request) : undefined;
		this.target = this.machine.follow(request.conn, answer.address, now);
		this.note(request.conn, `redirects to ${wire.show(answer.address)}`);
		this.route(now);
	}

	private dropNonce(): void {
		this.nonce = "";
		this.movedFrom = undefined;
		this.known = this.dangling = false;
		this.asked.clear();
	}

	private startAnew(conn: Conn, error: StileError, now: number): void {
		this.dropNonce();
		if (++this.anew > MOST_ANEW) {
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

	/** The same nonce may be sent twice, so it is asked elsewhere as well. */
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
			this.newRound(); // what other servers said before is too old
		}
		this.route(now);
	}

	// The grant

	private granted(request: Request, answer: wire.Answer, now: number): void {
		const { conn } = request;
		const grant = new Grant(this.machine, conn, this.key, answer.token, answer.leaseMs);
		// When the server read a request that was answered before, it had not granted this one yet.
		grant.lease(Math.max(request.sent, conn.answeredSent), answer.leaseMs);
		const left = grant.expires - now;
		// A grant that is told again may have had a longer lease.
		const isShort = 2 * left < Math.max(answer.leaseMs, this.known ? this.leaseMs : 0);
		if (left > 0 && !(isShort && conn.keeps)) {
			this.handOut(grant);
		} else if (conn.keeps) {
			this.unsure = grant;
			const line = wire.keep(this.key, grant.token, this.leaseMs);
			const owner = { answered: this.confirmed.bind(this), dropped: this.notConfirmed.bind(this) };
			this.request = conn.send("K", this.key, line, owner, now);
			this.request.token = grant.token;
		} else {
			this.releaseGrant(grant.token, conn, now);
			this.startAnew(conn, this.noLeaseLeft(), now);
		}
	}

	private noLeaseLeft(): StileError {
		return new NotGrantedError(`${this.name}: each lease had ended when its grant arrived`, false, true);
	}

	/** Handles the answer to the keep that confirms a late grant. */
	private confirmed(request: Request, answer: wire.Answer, now: number): void {
		const grant = this.takeUnsure();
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
			this.startAnew(conn, this.noLeaseLeft(), now);
		}
	}

	private notConfirmed(request: Request, reason: string, now: number): void {
		const grant = this.takeUnsure();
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

	private takeUnsure(): Grant | undefined {
		const grant = this.unsure;
		if (grant) {
			this.request = this.unsure = undefined;
		}
		return grant;
	}

	// The end

	private handOut(grant: Grant): void {
		this.grant = grant;
		this.finish(undefined);
	}

	/** The caller's limit has passed. An answer that is on its way gets a moment more. */
	private onLimit(now: number): void {
		if (this.request && now < this.deadline + ANSWER_WAY) {
			this.limit.set(this.deadline + ANSWER_WAY);
			return;
		}
		if (this.request && !this.unsure) {
			// A server that serves may owe this answer because of an older request.
			const first = this.request.conn.acquires(this.key).find(({ owner }) => !(owner as Acquire).done);
			if (first === this.request) {
				this.note(this.request.conn, "no answer in time");
				this.timeOut(true, now);
				return;
			}
		}
		this.timeOut(this.machine.unconnected.has(this), now);
	}

	private timeOut(isUnserved: boolean, now: number): void {
		const text = isUnserved
			? `no server granted or refused it in time (${this.machine.reasons(this.reasons)})`
			: "not granted in time";
		this.fail(new NotGrantedError(`${this.name}: ${text}`, this.mayHaveHappened, isUnserved), now);
	}

	/** Ends the acquire for its caller. A grant that comes yet is released. */
	giveUp(error: StileError, now: number): void {
		if (!this.done) {
			this.fail(error, now);
		}
	}

	/** Ends the acquire without a lock, and leaves nothing behind at the servers. */
	private fail(error: StileError, now: number): void {
		const { request, unsure } = this;
		this.dangling ||= request !== undefined && request.nonce !== "";
		this.finish(error);
		if (unsure) {
			this.releaseGrant(unsure.token, unsure.conn, now);
		} else if (this.dangling && this.nonce) {
			this.cancelled = true;
			new Delivery(this.machine, "C", this.key, this.nonce, request?.conn, undefined).start(now);
		}
	}

	private finish(error: StileError | undefined): void {
		this.leaveQueues();
		this.request = this.unsure = undefined;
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
