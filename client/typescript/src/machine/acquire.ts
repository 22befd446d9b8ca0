/** One acquire, from the call to its end: SPEC.md 13.6, 13.10, 13.17, and the start of the lease in 13.11. */

import { NoActiveError, NotGrantedError, type StileError } from "../errors.js";
import { type Notify, refused } from "./call.js";
import type { Conn, Place, Request } from "./conn.js";
import { Delivery } from "./delivery.js";
import { Grant } from "./grant.js";
import { SmallSet } from "./list.js";
import { type Caller, Order } from "./order.js";
import { ANSWER_GRACE, HELD_BY_SERVER, RETRY_FOR, Search, type SearchHost } from "./route.js";
import { AwaitableDelivery } from "./second-try.js";
import { withLength } from "./shortened.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

const MAX_RESTARTS = 10;
const TRY_FOR = 2000; // how long after its start a try waits for a slow answer (SPEC.md 13.7)
const SLOW_ANSWER_GRACE = 1000; // the least time after the wait for a call that waits for its answer (SPEC.md 13.7)

/** What an acquire needs of the machine. */
export interface AcquireHost extends SearchHost {
	readonly orders: Map<string, Order>;
	/** When the event loop last came back from being blocked. */
	readonly unblockedAt: number;
	calls: number;
	waitBegan(since: number): void;
	nonce(): string;
	knows(token: string): boolean;
}

/** A call of the user that may take several acquires. Its wait is logged if it gets long (SPEC.md 13.27). */
export interface Wait {
	/** Infinity if there is nothing to log. */
	waitsSince: number;
	done: boolean;
}

// How well a connection suits an acquire, by the last request for its key there.
const CLASHES = 1;
const HOLDS_BACK = 2; // an earlier request with a longer wait would delay the answer (SPEC.md 3.3)
const SUITS = 3;

const isQueued = ({ conn, barrier }: Request): boolean => conn.isUsable && (barrier === "passed" || !conn.resumes);

const placeOf = ({ chain, order }: Request): Place => ({ chain, order });

/**
 * One call of acquire, which may take several requests. Its states: a request is pending (`request`), a keep is confirming a
 * late grant (`unconfirmed`), it waits for a connection or for an earlier call, or it is done.
 */
export class Acquire extends Search<AcquireHost> implements Caller {
	grant: Grant | undefined;
	partOf: Wait | undefined;
	waitsSince = Number.POSITIVE_INFINITY;
	number = ++this.machine.calls;
	/** Set for one of several tries in one write. It is sent once, on this connection, and never moves on. */
	only: Conn | undefined;
	/** Set for a call that skips work: its 200 ms don't end it while its request is pending (SPEC.md 13.7). */
	awaitsAnswer = false;
	/** Set for a try that also waits for a node beyond its 200 ms, but still never for the key (SPEC.md 13.7). */
	awaitsNode = false;
	/** Set for a try that has only its 200 ms, because it is not the caller's try (SPEC.md 13.7). */
	isBrief = false;
	/** Set if the key is the client's own: a claim, or the probe of once. */
	isInternal = false;
	/** The connection that has answered the call, or else the one that was asked last. */
	askedOn: Conn | undefined;
	/** Set if the call has failed while a server may have its nonce. */
	cancel: AwaitableDelivery | undefined;

	private began = 0;
	private deadline = Number.POSITIVE_INFINITY;
	private limit: Timer | undefined;
	private isExtended = false;
	private readonly order: Order;
	/** The call's place in `order.unsent`. */
	private readonly turn: Timer;
	private wasSent = false;
	private awaitedBarrier = false;
	private unconfirmed: Grant | undefined;
	/** Requests with the same nonce that are pending on connections that fell silent. The first grant counts. */
	private readonly asked = new SmallSet<Request>();

	private nonce = "";
	private movedFrom: Place | undefined;
	/** A server may have queued or granted the nonce. */
	private known = false;
	/** An answer was lost, so a failed call must cancel its nonce. */
	private dangling = false;
	/** A request with the nonce will never be answered, or has left a grant. */
	private requestLost = false;
	/** The grants whose confirming keep was lost. */
	private doubted: Grant[] | undefined;
	private restarts = 0;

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
		private readonly value = "",
	) {
		super(machine, notify);
		this.order = machine.orders.get(key) ?? new Order(key);
		this.turn = new Timer(this.order.unsent, this.step.bind(this));
	}

	get triesOnce(): boolean {
		return this.waitMs === wire.NO_QUEUE;
	}

	/** Marks the call as one that skips work if the key is busy (SPEC.md 13.7). One that is repeated waits for no node. */
	markAsSkipping(isRepeated = false): void {
		this.awaitsAnswer = true;
		this.awaitsNode = this.triesOnce && !isRepeated;
	}

	override start(now: number): void {
		this.machine.orders.set(this.key, this.order);
		this.order.calls++;
		this.began = now;
		this.waitsSince = now;
		this.machine.waitBegan((this.partOf ?? this).waitsSince);
		if (this.waitMs) {
			this.deadline = now + Math.max(0, this.waitMs);
			if (!this.triesOnce) {
				this.setLimit(this.deadline);
			}
		}
		super.start(now);
	}

	/** Starts the 200 ms of an acquire that tries once. */
	startClock(now: number): void {
		if (!this.done) {
			this.setLimit(now + ANSWER_GRACE);
		}
	}

	private setLimit(at: number): void {
		this.limit ??= new Timer(this.machine.timers, (now) => this.onLimit(now));
		this.limit.set(at);
	}

	// Routing

	route(now: number): void {
		this.turn.set(this.number);
		this.order.advance(now);
	}

	/** Runs while this is the oldest call for its key without a request out. */
	private step(now: number): void {
		this.stopWaiting();
		if (this.only) {
			if (this.wasSent) {
				this.fail(new NoActiveError(`${this.name}: the server did not serve it`, this.mayHaveHappened), now);
			} else {
				this.send(this.only, now);
			}
			return;
		}
		if (this.machine.closed || this.returnsToSilent() || this.stopsAtTarget(now)) {
			return;
		}
		if (this.awaitsSilentAnswer(now)) {
			this.machine.waitingForConnection.add(this);
			return;
		}
		const earlier = this.order.before(this);
		if (earlier.some(({ conn }) => !conn.isUsable)) {
			this.machine.waitingForConnection.add(this); // a request without a nonce stays on a silent connection
			return;
		}
		const lead = earlier[0] && this.mayRepeat(earlier[0].conn) ? earlier[0] : undefined;
		if (!lead && this.followsRelease(earlier, now)) {
			return;
		}
		const chosen = lead ? this.beside(lead) : this.pick();
		if (!chosen) {
			this.retryOrFail(now);
			return;
		}
		if (this.awaitsBarriers(earlier, chosen, now)) {
			return;
		}
		if (chosen !== lead?.conn && chosen !== this.target?.conn) {
			this.machine.pool.passCursor(chosen);
		}
		const conn = chosen.hasRoom ? chosen : this.machine.pool.withRoom(chosen.endpoint.address, (c) => this.mayRepeat(c));
		if (conn) {
			this.tried.add(chosen);
			this.send(conn, now);
		} else {
			this.waitForRoom(chosen, now);
		}
	}

	/** Waits on a silent connection again if that has recovered: the acquire is still queued there. */
	private returnsToSilent(): boolean {
		for (const request of this.asked.items) {
			if (request.conn.isUsable) {
				this.asked.delete(request);
				this.request = request;
				this.turn.stop();
				return true;
			}
		}
		return false;
	}

	/**
	 * Goes behind the client's unanswered release of the key, or waits for its answer. On another connection the acquire could
	 * overtake it, and find the key taken (SPEC.md 13.17). Returns false if there is none to follow.
	 */
	private followsRelease(earlier: readonly Request[], now: number): boolean {
		const releases = this.machine.pool.releasesOf(this.key);
		if (releases.length === 0 || this.target) {
			return false;
		}
		const { conn } = releases.reduce((a, b) => (b.sent >= a.sent ? b : a));
		// A server with resume soon answers an abandoned acquire, because it was cancelled.
		if (!this.mayAsk(conn) || this.fit(conn) < (conn.resumes ? HOLDS_BACK : SUITS)) {
			return false;
		}
		if (!conn.hasRoom || (this.triesOnce && releases.length > 1)) {
			for (const release of releases) {
				release.isAwaited = true;
			}
			this.machine.waitingForConnection.add(this);
		} else if (!this.awaitsBarriers(earlier, conn, now)) {
			this.tried.add(conn);
			this.send(conn, now);
		}
		return true;
	}

	/** Chooses the connection when no earlier call for the key has a request out. */
	private pick(): Conn | undefined {
		const next = this.next();
		return next && next !== this.target?.conn ? this.improve(next) : next;
	}

	/** Chooses between following the request of the youngest earlier call, and leaving its connection (SPEC.md 13.17). */
	private beside({ conn, barrier }: Request): Conn {
		if (barrier === "impossible") {
			return conn;
		}
		const next = this.wasSent && !this.target ? undefined : this.next();
		const leaves = next && next.endpoint.address.id !== conn.endpoint.address.id;
		return leaves && (!this.wasSent || next === this.target?.conn) ? next : this.improve(conn);
	}

	/** Returns a connection of the rotation that suits better, or else the same. */
	private improve(conn: Conn): Conn {
		if (this.fit(conn) === SUITS) {
			return conn;
		}
		let best = conn;
		for (const other of this.machine.pool.rotation()) {
			if (!other.endpoint.spare && other.hasRoom && this.mayAsk(other) && this.fit(other) > this.fit(best)) {
				best = other;
			}
		}
		return best;
	}

	private fit(conn: Conn): number {
		const last = conn.acquires(this.key).at(-1);
		return !last ? SUITS : this.clashes(last) ? CLASHES : last.latest > this.deadline ? HOLDS_BACK : SUITS;
	}

	/** Whether earlier requests, which this one would not be sent behind, may not have reached the queue yet. */
	private awaitsBarriers(earlier: readonly Request[], chosen: Conn, now: number): boolean {
		let awaits = false;
		for (const request of earlier) {
			const follows = request.conn === chosen && chosen.hasRoom && (!request.probes || request.barrier === "impossible");
			if (request.barrier !== "passed" && !follows) {
				awaits = this.awaitedBarrier = true;
				if (request.barrier === "none") {
					this.order.sendBarrier(request, this.machine.nonce(), now);
				}
			}
		}
		return awaits;
	}

	protected override awaitsRestart(now: number): boolean {
		const queues = !this.triesOnce && !this.isInternal;
		return queues && this.machine.retryForMs === undefined && this.machine.pool.mayBeRestarting(now);
	}

	/** Whether the call does not queue, and would have failed already, were it not behind a call that awaits a restart. */
	private isHeldUpByRestart(now: number): boolean {
		const { pool, retryForMs } = this.machine;
		const failsAtOnce = this.triesOnce && retryForMs === undefined;
		const isBehind = !this.request && this.order.unsent.first !== this.turn;
		return failsAtOnce && isBehind && pool.mayBeRestarting(now) && pool.isUnreachable;
	}

	protected override mayAsk(conn: Conn): boolean {
		return super.mayAsk(conn) && this.mayRepeat(conn);
	}

	/** Also excludes a connection that would need a new nonce while a silent server may still grant the old one. */
	private mayRepeat(conn: Conn): boolean {
		return !this.lacks(conn) && !(this.asked.size > 0 && this.fit(conn) === CLASHES);
	}

	/** A plain lock is no substitute for a share. */
	lacks(conn: Conn): string {
		return this.share !== 1 && !conn.shares ? "share" : this.value && !conn.values ? "value" : "";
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

	private send(conn: Conn, now: number): void {
		let { waitMs } = this;
		// A quick barrier takes nothing off the caller's limit (SPEC.md 13.6). The answer still has half of its grace.
		const isWhole = this.awaitedBarrier && !this.wasSent && now < this.deadline - waitMs + Math.min(waitMs, ANSWER_GRACE / 2);
		if (waitMs > 0 && !isWhole) {
			waitMs = Math.ceil(Math.round((this.deadline - now) * 1000) / 1000);
			if (waitMs <= 0) {
				this.timeOut(true, now); // 0 would be no limit
				return;
			}
		}
		this.target = undefined;
		this.wasSent = true;
		this.askedOn = conn;
		this.turn.stop();
		this.order.conns.add(conn);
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
		const request = conn.send(
			"A",
			this.key,
			wire.acquire(this.key, waitMs, this.leaseMs, nonce, this.share, this.value),
			this,
			now,
		);
		request.nonce = nonce;
		request.barrier = conn.resumes ? "none" : "impossible";
		request.probes = this.declined && !last;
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
			this.stopWaiting();
			this.turn.stop();
		}
		this.request = undefined;
		if (answer.op === "A") {
			this.granted(request, answer, now);
			this.order.advance(now);
		} else if (answer.op === "T") {
			this.askedOn = request.conn;
			if (request.nonce) {
				// A node that holds requests knows nothing of the other requests with this nonce (SPEC.md 13.6).
				const hasOthers = this.requestLost || this.asked.size > 0;
				this.answerLost = hasOthers && !this.triesOnce;
				this.dangling = this.answerLost || this.asked.size > 0;
			}
			// A node that is not active also answers T when a wait ends, but names no holder. A try has no wait (SPEC.md 13.7).
			const holding = wire.parseHolding(answer.line);
			const isFromActive = this.triesOnce || holding !== undefined;
			const mayBeHeld = this.declined && now <= request.sent + HELD_BY_SERVER;
			this.timeOut(mayBeHeld && !isFromActive, now, holding);
		} else if (answer.op === "M") {
			this.moved(request, answer, now);
		} else if (answer.code === "superseded" && this.dangling) {
			// A server has read an older request of this call after this one (SPEC.md 13.10).
			this.note(request.conn, "answered superseded");
			this.requestLost = true;
			this.moveOn(request, now);
			this.route(now);
		} else if (answer.code === "spent") {
			this.queueEnded(request, now);
			this.restart(request.conn, refused(answer, this.name, this.answerLost), now);
		} else if (answer.code === "bad-request" && this.value) {
			this.unsupported("value", now);
		} else if (!this.passedOn(request, answer, now)) {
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
		if (answer.op === "A" && !this.cancel && answer.token !== this.grant?.token && !this.machine.knows(answer.token)) {
			this.releaseGrant(answer.token, request.conn, now);
			if (this.unconfirmed) {
				this.dropNonce(); // with this nonce, the call could be told of the released grant (SPEC.md 13.10)
			}
		}
	}

	private releaseGrant(token: string, conn: Conn, now: number): void {
		this.machine.forget(token);
		new Delivery(this.machine, "R", this.key, token, conn, undefined).start(now);
	}

	private moved(request: Request, answer: wire.Answer, now: number): void {
		this.known ||= this.nonce !== ""; // a node that hands off the role also passes on its queue
		this.movedFrom = request.op === "A" ? placeOf(request) : undefined;
		this.passedOn(request, answer, now);
	}

	private dropNonce(): void {
		this.nonce = "";
		this.movedFrom = undefined;
		this.known = this.dangling = this.requestLost = false;
		this.asked.clear();
	}

	private restart(conn: Conn, error: StileError, now: number): void {
		this.dropNonce();
		if (++this.restarts > MAX_RESTARTS) {
			this.fail(error, now);
		} else {
			this.tried.delete(conn);
			this.target = { conn };
			this.route(now);
		}
	}

	dropped(request: Request, reason: string, now: number): void {
		this.note(request.conn, reason);
		const wasAsked = this.asked.delete(request);
		this.requestLost ||= wasAsked || request === this.request;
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

	protected override moveOn(request: Request, now: number): void {
		this.known ||= request.nonce !== "";
		this.movedFrom = placeOf(request);
		this.dangling ||= request.nonce !== "";
		super.moveOn(request, now);
		this.turn.set(this.number);
	}

	// The grant

	private granted(request: Request, answer: wire.Answer, now: number): void {
		const { conn } = request;
		const grant = new Grant(this.machine, conn, this.key, answer.token, answer.leaseMs);
		grant.firstRenewalMs = this.leaseMs;
		if (!this.isInternal) {
			this.machine.shortened.check(this.key, this.leaseMs, answer.leaseMs, now - this.began);
		}
		if (this.doubted) {
			// A server may still read those keeps (SPEC.md 13.11).
			for (const earlier of this.doubted.filter(({ token }) => token === grant.token)) {
				grant.keepUnanswered(this.confirmingMs(earlier));
			}
		}
		// The lease began after the last answered request was sent (SPEC.md 13.11).
		grant.lease(Math.max(request.sent, conn.answeredSent), answer.leaseMs);
		const left = grant.expires - now;
		// A repeated grant reports only the rest of its lease.
		const isShort = 2 * left < Math.max(answer.leaseMs, this.known ? this.leaseMs : 0);
		if (left > 0 && !(isShort && conn.keeps)) {
			this.handOut(grant, now);
		} else if (conn.keeps) {
			this.queueEnded(request, now);
			this.unconfirmed = grant;
			const line = wire.keep(this.key, grant.token, this.confirmingMs(grant));
			const owner = { answered: this.confirmed.bind(this), dropped: this.notConfirmed.bind(this) };
			this.request = conn.send("K", this.key, line, owner, now);
			this.request.token = grant.token;
		} else {
			this.queueEnded(request, now);
			this.releaseGrant(grant.token, conn, now);
			this.restart(conn, this.noLeaseLeft(), now);
		}
	}

	/** The lease that the confirming keep asks for. It is never 0, whose length the client doesn't know. */
	private confirmingMs(grant: Grant): number {
		return this.leaseMs || Math.max(1, grant.leaseMs);
	}

	private noLeaseLeft(): StileError {
		const text = `${this.name}: each lease had ended when its grant arrived`;
		return new NotGrantedError(this.leaseMs ? withLength(text, this.leaseMs) : text, false, true);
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
			this.handOut(grant, now);
		} else if (answer.op === "M" && this.nonce) {
			// Asking again with the same nonce gives the same token.
			this.machine.grants.delete(grant.token);
			this.dangling = this.answerLost = this.requestLost = true;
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
			this.known = this.dangling = this.requestLost = true;
			this.doubted = [...(this.doubted ?? []), grant];
			this.movedFrom = undefined;
		} else {
			this.releaseGrant(grant.token, request.conn, now);
		}
		this.turn.set(this.number);
		this.machine.waitingForConnection.add(this);
	}

	private takeUnconfirmed(): Grant | undefined {
		const grant = this.unconfirmed;
		if (grant) {
			this.request = this.unconfirmed = undefined;
		}
		return grant;
	}

	// The end

	private handOut(grant: Grant, now: number): void {
		this.grant = grant;
		grant.since = now;
		this.finish(undefined, now);
	}

	/** Ends the wait. A pending answer gets a little more time to arrive. */
	private onLimit(now: number): void {
		if (!this.request && this.awaitsRestart(now)) {
			this.fail(this.unserved(false), now); // as if it had not waited for the restart
			return;
		}
		if (this.isHeldUpByRestart(now)) {
			this.fail(this.unserved(false), now);
			return;
		}
		const goesOn = this.awaitsNode ? this.stillAwaitsNode(now) : this.awaitsAnswer && this.stillAwaitsAnswer(now);
		if (goesOn) {
			this.setLimit(now + ANSWER_GRACE);
			return;
		}
		if (this.request && this.tryGoesOn(this.request, now)) {
			this.setLimit(Math.min(now + ANSWER_GRACE, this.began + TRY_FOR));
			return;
		}
		const extended = this.machine.unblockedAt + ANSWER_GRACE;
		if (now < extended && (this.request || this.triesOnce) && !this.isExtended) {
			// The request may have left only when the event loop came back. Only once, so that the call ends.
			this.isExtended = true;
			this.setLimit(extended);
			return;
		}
		if (this.request && now < this.deadline + ANSWER_GRACE) {
			this.setLimit(this.deadline + ANSWER_GRACE);
			return;
		}
		if (this.request && this.isOverdue(this.request, now)) {
			this.note(this.request.conn, "no answer in time");
			this.timeOut(true, now);
			return;
		}
		this.timeOut(!this.request && !this.order.before(this).some(isQueued), now);
	}

	/** Whether the call is a try that waits for a slow answer after its 200 ms (SPEC.md 13.7). */
	private tryGoesOn(request: Request, now: number): boolean {
		const isTry = this.triesOnce && !this.isBrief && !this.awaitsAnswer;
		if (!isTry || now >= this.began + TRY_FOR) {
			return false;
		}
		const isRetry = this.rounds > 0 || this.answerLost;
		const isLateRetry = isRetry && request.sent >= this.began + ANSWER_GRACE;
		return request.conn.isUsable && !isLateRetry && !this.isHeldBack(request, now);
	}

	/** Whether no older request for the key explains the missing answer. */
	private isOverdue(request: Request, now: number): boolean {
		if (this.awaitsAnswer) {
			return !this.isHeldBack(request, now);
		}
		const first = request.conn.acquires(this.key).find(({ owner }) => !(owner as Acquire).done);
		return !this.unconfirmed && first === request;
	}

	/** The longer limit is for a node that answers pings, and never the request. */
	private stillAwaitsAnswer(now: number): boolean {
		const { request } = this;
		const graceEnds = this.deadline + SLOW_ANSWER_GRACE;
		if (!request) {
			return this.awaitsSilentAnswer(now) && now < graceEnds;
		}
		const retryEnds = this.began + (this.machine.retryForMs ?? RETRY_FOR);
		const limit = request.conn.isUsable ? Math.max(graceEnds, retryEnds) : graceEnds;
		return now < limit && !this.isHeldBack(request, now);
	}

	/**
	 * Whether the wait is over, and only a silent connection can still answer. A slow connection falls silent after each ping,
	 * until the answer to that ping arrives (SPEC.md 13.3).
	 */
	private awaitsSilentAnswer(now: number): boolean {
		return this.awaitsAnswer && !this.awaitsNode && now >= this.deadline && this.asked.size > 0;
	}

	/** The search ends such a call. The limit here is only for a node that answers pings, and never the request. */
	private stillAwaitsNode(now: number): boolean {
		const limit = this.unservedSince + Math.max(this.machine.retryForMs ?? 0, RETRY_FOR) + HELD_BY_SERVER;
		return now < limit && !this.isBehindOwnWait(now);
	}

	/** Whether an earlier call of this client waits for the key, and so holds this one back (SPEC.md 3.3). */
	private isBehindOwnWait(now: number): boolean {
		const { request } = this;
		if (!request) {
			return this.order.before(this).some(isQueued);
		}
		return now >= request.sent + ANSWER_GRACE && this.isHeldBack(request, now);
	}

	/** Whether an older request that still waits stands before this one on its connection (SPEC.md 3.3). */
	private isHeldBack(request: Request, now: number): boolean {
		if (this.unconfirmed) {
			return false;
		}
		const older = request.conn.acquires(this.key).filter(({ order }) => order < request.order);
		// Without resume, a call that was given up stays in the queue.
		const stillWaits = (call: Acquire): boolean => now < call.deadline && !(call.done && request.conn.resumes);
		return older.some(({ owner }) => owner instanceof Acquire && stillWaits(owner));
	}

	private timeOut(isUnserved: boolean, now: number, holding?: wire.Holding): void {
		const text = isUnserved ? `no server granted or refused it in time (${this.reasons})` : "not granted in time";
		const message = `${this.name}: ${text}${holding ? `: ${wire.describe(holding)}` : ""}`;
		const error = new NotGrantedError(message, this.mayHaveHappened, isUnserved);
		this.fail(Object.assign(error, holding && wire.factsOf(holding)), now);
	}

	/** Fails the acquire, and cancels or releases what a server may still have of it. */
	protected override fail(error: StileError, now: number): void {
		const { request, unconfirmed } = this;
		this.dangling ||= request !== undefined && request.nonce !== "";
		if (unconfirmed) {
			this.releaseGrant(unconfirmed.token, unconfirmed.conn, now);
		} else if (this.dangling && this.nonce) {
			this.cancel = new AwaitableDelivery(this.machine, "C", this.key, this.nonce, request?.conn, undefined);
			this.cancel.isFollowed = this.only !== undefined; // the key may be granted, and the caller asks for it again
			this.cancel.start(now);
		}
		this.finish(error, now);
	}

	protected override finish(error: StileError | undefined, now: number): void {
		this.unconfirmed = undefined;
		this.limit?.stop();
		this.turn.stop();
		super.finish(error, now);
		if (--this.order.calls === 0) {
			this.machine.orders.delete(this.key);
		}
		this.order.advance(now);
	}

	protected get name(): string {
		return `acquire of "${wire.show(this.key)}"`;
	}
}
