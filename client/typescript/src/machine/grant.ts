/** A granted lock: its lease, its renewal and its release (SPEC.md 13.11, 13.12). */

import {
	ClosedError,
	ForbiddenError,
	LeaseLostError,
	OverQuotaError,
	RefusedError,
	type StileError,
	UndeliveredError,
	UnsupportedError,
} from "../errors.js";
import type { Conn, Level, Owner, Request } from "./conn.js";
import { pauseAfter, RECONNECT_EVERY } from "./endpoint.js";
import type { Entry, List } from "./list.js";
import { type Pool, Turns } from "./pool.js";
import { type ShortenedLeases, withLength } from "./shortened.js";
import { Timer, type Timers } from "./timers.js";
import * as wire from "./wire.js";

/** The part of a lease that the client counts on, since its clock may be slow (SPEC.md 7.4). */
export const COUNTED = 0.99;
const RESEND = 200;
const DELIVER_FOR = 5000;
const FAST_RELEASE_NEEDS = 1000; // of the lease
const FAST_RELEASE_WITHIN = 1000; // of the last answer: a node does not announce that the active role has moved
const MAX_NOTICE = 10_000; // the longest warning that a leader gets before its lease ends

export const CLOSED = "the client was closed";

// These errors had no effect, and a retry may succeed.
const RETRYABLE = new Set(["no-active", "stopping", "limit", "queue-full"]);

export function refused(answer: wire.Answer, what: string, mayHaveHappened: boolean): RefusedError {
	const text = wire.reason(answer);
	const code = wire.show(answer.code);
	const Kind = code === "forbidden" ? ForbiddenError : code === "over-quota" ? OverQuotaError : RefusedError;
	return new Kind(`${what}: refused: ${text}`, mayHaveHappened || !wire.hadNoEffect(answer.code), code);
}

/** What a held lock and its requests need of the machine. */
export interface HeldHost {
	readonly pool: Pool;
	readonly timers: Timers;
	readonly leases: Timers;
	readonly callbacks: (() => void)[];
	readonly grants: Map<string, Grant>;
	readonly unreleased: Set<Grant>;
	readonly deliveries: List<Delivery>;
	readonly owed: Set<Delivery>;
	readonly keeps: Set<Keep>;
	readonly closed: boolean;
	readonly troubles: number;
	readonly shortened: ShortenedLeases;
	log(level: Level, message: string, text?: string): void;
	forget(token: string): void;
	untie(grant: Grant, now: number): void;
	wakeKey(key: string, now: number): void;
}

export type Notify = (error: StileError | undefined) => void;

/** An operation that a caller can wait for. */
export class Call<Host extends HeldHost = HeldHost> {
	done = false;
	error: StileError | undefined;

	/** notify is called once, when the call is done. */
	constructor(
		readonly machine: Host,
		readonly notify: Notify | undefined,
	) {}

	/** Returns false if the call had ended before. */
	end(error?: StileError): boolean {
		if (this.done) {
			return false;
		}
		this.done = true;
		this.error = error;
		this.machine.callbacks.push(() => this.notify?.(error));
		return true;
	}
}

/** A lock that this client was granted. */
export class Grant {
	/** Never lies after the server's own end of the lease. */
	expires = Number.NEGATIVE_INFINITY;
	private begins = 0;
	private length = 0; // of the lease that is counted
	/** The length that an error names. It does not shrink with the renewals under an account's max-hold (SPEC.md 13.33). */
	wholeLeaseMs = 0;
	held = true;
	/** Why the lock is no longer held. */
	why = "";
	/** The caller's Lock. The renewal stops when it was garbage-collected. */
	handle: { deref(): object | undefined } | undefined;
	/** When the caller got it. */
	since = 0;
	/** Called once, when it is no longer held. */
	onOver: (() => void) | undefined;
	/** It is the claim of a resumed lock, and outlasts the closing of the client for that lock's release (SPEC.md 13.22). */
	isClaim = false;

	private maxHoldMs: number | undefined;
	private leastNotice = 0; // a leader's notice before the leases began to shrink
	private renews = false;
	private isChecked = true; // after a lost connection
	private leads = false;
	private onLost: (() => void) | undefined; // cleared after its one call
	private readonly keeps: Keep[] = []; // the first one is under way
	// The shortest lease of keeps whose answer was lost. A server may read such a line later than a newer one.
	private least = Number.POSITIVE_INFINITY;
	private pauseUntil = 0;
	private keptAt = 0; // when the answer to the last keep was read
	private readonly troubles: number; // the machine's at the grant
	/** The next renewal, or the end of the lease. */
	private readonly timer: Timer;

	constructor(
		readonly machine: HeldHost,
		public conn: Conn,
		readonly key: string,
		readonly token: string,
		public leaseMs: number,
	) {
		this.timer = new Timer(machine.leases, this.onTimer.bind(this));
		this.troubles = machine.troubles;
		machine.grants.set(token, this);
	}

	get name(): string {
		return `lock "${wire.show(this.key)}"`;
	}

	/** It is lost, but its lease protects the work until the user's release (SPEC.md 13.28). */
	get awaitsRelease(): boolean {
		return this.machine.unreleased.has(this);
	}

	/** Until when the caller can rely on the lock. */
	get heldUntil(): number {
		return Math.min(this.expires, this.holdEnds);
	}

	/** Sets the start and the length of the lease, and so the count (SPEC.md 13.11). */
	lease(from: number, ms: number): void {
		this.begins = from;
		this.length = Math.min(ms, this.least);
		this.wholeLeaseMs = Math.max(this.wholeLeaseMs, this.length);
		this.expires = from + COUNTED * this.length;
	}

	/** Starts watching the lease for the caller. A leader is notified before the lease ends. */
	hold(renews: boolean, onLost: () => void, leads = false, maxHoldMs?: number): void {
		this.maxHoldMs = maxHoldMs;
		this.renews = renews;
		this.onLost = onLost;
		this.leads = leads;
		this.watch();
	}

	/** Lets the lease run out: no keep and no check is sent from now on. */
	stopRenewing(): void {
		this.renews = false;
		this.isChecked = false;
		this.endKeeps();
		this.watch();
	}

	private endKeeps(): void {
		for (const keep of this.keeps.splice(0)) {
			keep.end();
		}
	}

	/** When the holder is told that the lock is lost, unless it is renewed before. */
	private get notice(): number {
		if (!this.leads) {
			return this.expires;
		}
		return this.expires - Math.max(Math.min(this.length / 3, MAX_NOTICE), this.leastNotice);
	}

	private get holdEnds(): number {
		return this.since + (this.maxHoldMs ?? Number.POSITIVE_INFINITY);
	}

	/**
	 * Recognizes a renewal that an account's max-hold has kept from moving the end of the lease (SPEC.md 10.5). The leases then
	 * shrink towards 0. The pauses between renewals and a leader's notice must not shrink with them.
	 */
	noteCap(sent: number, leaseMs: number, askedMs: number): void {
		const isShorter = leaseMs < Math.min(askedMs, this.leaseMs);
		const gain = sent + leaseMs - (this.begins + this.length);
		const isCapped = isShorter && Math.abs(gain) < (sent - this.begins) / 2;
		this.leastNotice = isCapped ? this.expires - this.notice : 0;
		if (isCapped) {
			this.pauseUntil = sent + RESEND;
		}
	}

	private warn(what: string, detail: string): void {
		this.machine.log("warn", `${this.name} ${what}: ${detail}`, `a lock ${what}`);
	}

	private notifyLost(): void {
		if (this.onLost) {
			this.machine.callbacks.push(this.onLost);
			this.onLost = undefined;
		}
	}

	private watch(): void {
		if (this.held) {
			const isIdle = this.renews && this.keeps.length === 0;
			const renewal = isIdle ? this.begins + this.length / 3 : this.expires;
			const end = this.onLost ? this.notice : this.expires;
			this.timer.set(Math.min(end, this.holdEnds, Math.max(renewal, this.pauseUntil)));
		}
	}

	private onTimer(now: number): void {
		if (!this.held) {
			this.machine.unreleased.delete(this);
			return;
		}
		if (this.check(now) && now >= this.notice) {
			this.notifyLost();
		}
		this.renew(now);
	}

	private renew(now: number): void {
		if (this.held && this.renews && this.keeps.length === 0) {
			if (this.handle && !this.handle.deref()) {
				this.renews = false;
				this.warn("was never released, and nothing refers to it", "its lease runs out");
			} else {
				this.keep(new Keep(this, 0, undefined), now);
			}
		}
		this.watch();
	}

	/** Asks whether the server still has the lock, because it may have restarted (SPEC.md 13.18). */
	verify(now: number): void {
		if (this.renews) {
			this.renew(now);
		} else if (this.isChecked && this.onLost && this.keeps.length === 0) {
			const keep = new Keep(this, 0, undefined);
			keep.onlyVerifies = true;
			this.keep(keep, now);
		}
	}

	/** Ends an expired lease, and returns whether the lock is still held. */
	check(now: number): boolean {
		if (this.held && this.holdEnds <= Math.min(now, this.expires)) {
			const why = `it was held for longer than its maxHoldMs of ${this.maxHoldMs}`;
			this.warn("is no longer renewed", why);
			this.loseUntilRelease(why);
		}
		if (now >= this.expires) {
			this.lose(withLength("its lease ended before it was renewed", this.wholeLeaseMs));
		}
		return this.held;
	}

	lose(why: string): void {
		if (this.held) {
			this.notifyLost();
			this.over(why);
		}
	}

	/** Reports the loss. The lock stays outstanding until its release, or until its count ends (SPEC.md 13.31). */
	loseUntilRelease(why: string): void {
		if (this.held) {
			this.lose(why);
			this.machine.unreleased.add(this);
			this.timer.set(this.expires);
		}
	}

	/** The client is closed. The record of a job that is done is still sent. */
	close(_now: number): void {
		const isRecording = this.keeps.some(({ record, done }) => record && !done);
		if (!this.isClaim && !isRecording) {
			this.loseUntilRelease(CLOSED);
		}
	}

	protected over(why: string): void {
		this.held = false;
		this.why = why;
		this.machine.forget(this.token);
		this.timer.stop();
		if (this.onOver) {
			this.machine.callbacks.push(this.onOver);
		}
		for (const keep of [...this.keeps]) {
			keep.end(new LeaseLostError(`${this.name} was lost: ${why}`, keep.isUnsure));
		}
	}

	/** Begins a keep, or has it wait for the one that is under way. */
	keep(keep: Keep, now: number): void {
		if (!this.check(now)) {
			keep.end(new LeaseLostError(`${this.name} was lost: ${this.why}`));
		} else if (this.keeps.push(keep) === 1) {
			keep.step(now);
		}
	}

	/** Renews the lease a last time and then lets it expire. */
	leave(keep: Keep, now: number): void {
		this.renews = false;
		this.maxHoldMs = undefined; // the job has ended
		keep.isLast = true;
		this.keep(keep, now);
	}

	/** Turns the grant into a record, before its lease ends. No release and no keep may follow (SPEC.md 13.23). */
	finish(keep: Keep, now: number): void {
		this.endKeeps();
		this.leave(keep, now);
		this.watch();
	}

	/** Forgets the lock without a word to the server. Returns false if it is not held. */
	detach(now: number): boolean {
		if (!this.check(now)) {
			return false;
		}
		this.over("it was detached");
		return true;
	}

	/** Counts on this lease if it ends sooner. */
	lower(from: number, ms: number): void {
		if (from + COUNTED * ms < this.expires) {
			this.lease(from, ms);
			this.watch();
		}
	}

	/** Records a keep that a server may still read. */
	keepUnanswered(leaseMs: number): void {
		this.least = Math.min(this.least, leaseMs);
	}

	/** A server has renewed the lease. Returns false if that came too late. */
	kept(request: Request, leaseMs: number, now: number): boolean {
		if (this.check(now)) {
			this.leaseMs = leaseMs;
			this.conn = request.conn;
			this.keptAt = now;
			this.lease(request.sent, leaseMs);
			if (this.check(now)) {
				this.watch();
				return true;
			}
		}
		return false;
	}

	/** A server still has the lock, with so much of its lease left. */
	verified(request: Request, leaseMs: number): void {
		this.conn = request.conn;
		this.lower(request.sent, leaseMs);
	}

	/** Removes a finished keep and starts the next. */
	keepEnded(keep: Keep, now: number): void {
		this.keeps.splice(this.keeps.indexOf(keep), 1);
		if (!this.held) {
			return;
		}
		if (keep.isLast && (!keep.error || keep.record)) {
			this.over("it is held until its lease ends");
			return;
		}
		if (keep.error && !keep.notify) {
			// No caller waits for a background renewal, so its error is logged.
			this.renews &&= !(keep.error instanceof UnsupportedError);
			this.pauseUntil = now + (keep.error instanceof ForbiddenError ? RECONNECT_EVERY : RESEND);
			this.warn("cannot be renewed", keep.error.message);
		}
		this.keeps[0]?.step(now);
		this.watch();
	}

	/** Whether a release would go straight to `conn`, and its answer can be taken for granted (SPEC.md 13.24). */
	mayReleaseFast(now: number): boolean {
		const isCalm = this.troubles === this.machine.troubles && this.conn.isUsable;
		const isRecent = now - Math.max(this.since, this.keptAt) <= FAST_RELEASE_WITHIN;
		return this.held && isCalm && isRecent && this.conn.hasRoom && this.heldUntil - now >= FAST_RELEASE_NEEDS;
	}

	delivery(notify: Notify | undefined): Delivery {
		return new Delivery(this.machine, "R", this.key, this.token, this.conn, notify);
	}

	/** Releases the lock. The renewal ends first. */
	release(delivery: Delivery, now: number): void {
		if (this.check(now)) {
			this.over("it was released");
		} else if (this.awaitsRelease) {
			this.machine.unreleased.delete(this);
			this.timer.stop();
		} else if (this.machine.closed) {
			delivery.end(); // the lease is over, and the connections may be gone
			return;
		}
		delivery.start(now, this.expires);
	}
}

/** The first step in the release of a resumed lock, which makes its claim a record (SPEC.md 13.22). */
export interface ClaimRecord {
	readonly isRecorded: boolean;
	sendRecord(conn: Conn, release: Delivery, now: number): void;
	recorded(request: Request, leaseMs: number, now: number): void;
	/** A server has answered not-held. Returns the error of the release. */
	recordRefused(): LeaseLostError;
}

const servesRelease = (): boolean => true;
const servesCancel = (conn: Conn): boolean => conn.resumes;

/**
 * A release, or the cancel of a nonce.
 *
 * While no live connection owes its answer, it is resent every 200 ms for 5 s; sooner if another server is available.
 * After that a release is still owed, and is resent every 3 s until the lease ends.
 */
export class Delivery extends Call implements Owner {
	/** Whether the next acquire of the key follows it. */
	isFollowed: boolean;
	/** Whether a server has answered that the lock is released, or not held. */
	isConfirmed = false;
	/** Called once, with that answer, even if it comes after the call has ended. */
	onConfirmed: ((now: number) => void) | undefined;
	/** No copy is sent while this returns false. */
	mayBeSent: ((now: number) => boolean) | undefined;
	/** Until the claim is a record, each copy is an F in place of an R. */
	claimRecord: ClaimRecord | undefined;
	private entry: Entry<Delivery> | undefined; // in machine.deliveries
	private ends = 0;
	private expires = 0;
	private copies = 0;
	private pending = 0;
	private retries = 0;
	protected last: Conn | undefined;
	private turns = new Turns(this.machine.pool);
	private needsConnection = false; // resend as soon as a connection is live
	private readonly timer = new Timer(this.machine.timers, this.onTimer.bind(this));

	/** proof is the token of a release, and the nonce of a cancel. */
	constructor(
		machine: HeldHost,
		private readonly op: "R" | "C",
		protected readonly key: string,
		private readonly proof: string,
		private origin: Conn | undefined,
		notify: Notify | undefined,
	) {
		super(machine, notify);
		this.isFollowed = op === "R";
	}

	private get name(): string {
		return `release of "${wire.show(this.key)}"`;
	}

	/** expires is the end of the lease, if the caller had the lock. */
	start(now: number, expires = Number.NEGATIVE_INFINITY): void {
		this.ends = now + DELIVER_FOR;
		this.expires = expires;
		this.entry = this.machine.deliveries.add(this);
		this.write(now);
	}

	override end(error?: StileError): boolean {
		this.timer.stop();
		this.machine.deliveries.delete(this.entry);
		this.machine.owed.delete(this);
		return super.end(error);
	}

	private get isUndelivered(): boolean {
		return this.pending === 0 || this.last?.silent === true;
	}

	private onTimer(now: number): void {
		if (this.done) {
			this.remind(now);
		} else if (now >= this.ends) {
			const why = `not confirmed within 5 seconds (${this.machine.pool.reasons()})`;
			const Kind = this.machine.closed ? ClosedError : UndeliveredError;
			this.giveUp(new Kind(`${this.name}: ${why}`, true), now);
		} else if (this.isUndelivered) {
			this.write(now);
		} else {
			this.again(RESEND, now);
		}
	}

	/** The closing has waited in vain. The process may exit before the release has failed, so the log must hear of it now. */
	warnAtClose(): void {
		if (!this.done && this.notify) {
			const what = "not confirmed before the client closed";
			this.machine.log("warn", `${this.name}: ${what}: it is sent for up to 5 seconds`, `a release was ${what}`);
		}
	}

	/** Ends the call. A release is still owed. */
	private giveUp(error: StileError, now: number): void {
		if (!this.done) {
			this.end(error);
			this.machine.owed.add(this);
			this.rest(now);
		}
	}

	private again(pause: number, now: number): void {
		this.timer.set(this.done ? now + pause : Math.min(now + pause, this.ends));
	}

	/** Sends a release that is still owed, if a connection is live. */
	remind(now: number): void {
		this.retries = 0;
		if (this.rest(now) && this.isUndelivered && this.machine.pool.rotation().length > 0) {
			this.write(now);
			this.rest(now);
		}
	}

	/** Schedules the next reminder. Returns false if the release is owed no longer. */
	private rest(now: number): boolean {
		if (now >= this.expires) {
			this.end();
			return false;
		}
		this.again(RECONNECT_EVERY, now);
		return true;
	}

	connected(now: number): void {
		if (this.needsConnection && this.isUndelivered) {
			this.write(now);
		}
	}

	private write(now: number): void {
		this.again(RESEND, now);
		if (this.mayBeSent?.(now) === false) {
			return;
		}
		const conn = this.turns.next(this.origin, this.op === "R" ? servesRelease : servesCancel, now);
		this.needsConnection = !conn;
		if (!conn) {
			return;
		}
		this.pending++;
		this.last = conn;
		if (this.claimRecord?.isRecorded === false && conn.values) {
			this.claimRecord.sendRecord(conn, this, now);
			return;
		}
		this.copies++;
		const line = this.op === "R" ? wire.release(this.key, this.proof) : wire.cancel(this.key, this.proof);
		const request = conn.send(this.op, this.key, line, this, now);
		request.token = request.nonce = this.proof;
		if (this.isFollowed) {
			conn.releases.set(this.key, request);
		}
	}

	answered(request: Request, answer: wire.Answer, now: number): void {
		this.pending--;
		if (this.claimRecord && request.op === "F") {
			this.recordAnswered(this.claimRecord, request, answer, now);
			return;
		}
		if (request.conn.releases.get(this.key) === request) {
			request.conn.releases.delete(this.key);
		}
		if (this.done) {
			this.answeredLate(request, answer, now);
		} else if (answer.op === this.op) {
			this.end();
		} else if (answer.code === "not-held" && this.op === "R") {
			this.notHeld(now);
		} else {
			this.copies--; // this copy had no effect
			this.notServed(request, answer, now);
		}
		const confirms = answer.op === "R" || answer.code === "not-held";
		if (confirms && !this.isConfirmed) {
			this.isConfirmed = true;
			this.onConfirmed?.(now);
		}
		if (request.isAwaited) {
			this.machine.wakeKey(this.key, now);
		}
	}

	private notServed(request: Request, answer: wire.Answer, now: number): void {
		if (answer.op === "M") {
			this.turns.target = this.machine.pool.follow(request.conn, answer.address, now);
			this.needsConnection = this.turns.target !== undefined && !this.turns.target.conn?.live;
			this.soon(now);
		} else if (RETRYABLE.has(answer.code)) {
			this.soon(now);
		} else {
			this.end(refused(answer, this.name, this.copies > 0));
		}
	}

	private recordAnswered(record: ClaimRecord, request: Request, answer: wire.Answer, now: number): void {
		const isOver = this.done && !this.machine.owed.has(this);
		if (isOver || record.isRecorded) {
			return;
		}
		if (answer.op === "F") {
			record.recorded(request, answer.leaseMs, now);
			this.goOnAt(request.conn, now);
		} else if (answer.code === "unknown-op") {
			request.conn.refusedValue(request, now);
			this.goOnAt(request.conn, now);
		} else if (answer.code === "not-held") {
			this.end(record.recordRefused());
		} else if (this.done) {
			this.answeredLate(request, answer, now);
		} else {
			this.notServed(request, answer, now);
		}
	}

	/** Sends the R at once, over the connection that has just answered. */
	private goOnAt(conn: Conn, now: number): void {
		this.origin = conn;
		this.turns = new Turns(this.machine.pool);
		if (!this.done) {
			this.write(now);
		} else if (this.rest(now)) {
			this.write(now);
			this.rest(now);
		}
	}

	private answeredLate(request: Request, answer: wire.Answer, now: number): void {
		if (answer.op === "M" && this.machine.owed.has(this)) {
			this.turns.target = this.machine.pool.follow(request.conn, answer.address, now);
			// One redirect is followed at once. Nodes that name each other must not cause a flood.
			if (this.retries++ === 0 && this.turns.target?.conn?.isUsable && this.rest(now)) {
				this.write(now);
				this.rest(now);
			}
		} else if (!RETRYABLE.has(answer.code)) {
			this.end();
		}
	}

	/** Treats not-held as success if an earlier copy must have released the lock. */
	private notHeld(now: number): void {
		const isEcho = this.copies > 1 && now < this.expires;
		this.end(isEcho ? undefined : new LeaseLostError(`${this.name}: it was not held any more`, this.copies > 1));
	}

	dropped(request: Request, _reason: string, now: number): void {
		this.pending--;
		const elsewhere = this.machine.pool.rotation().some((conn) => conn.endpoint.address !== request.conn.endpoint.address);
		if (!this.done && this.pending === 0 && elsewhere) {
			this.soon(now);
		}
	}

	private soon(now: number): void {
		this.again(Math.min(pauseAfter(this.retries++), RESEND), now);
	}
}

/** One renewal, or the request that leaves a record: it is sent over any connection until it is answered, or the lease ends. */
export class Keep extends Call implements Owner {
	/** The handle is given up after this keep. */
	isLast = false;
	/**
	 * It only checks the lock, and never raises the count (SPEC.md 13.18). It sends W where it can, since a late K could shorten
	 * the lease of a process that the lock was passed on to.
	 */
	onlyVerifies = false;
	private leaseMs: number;
	private readonly askedMs: number; // by the user; 0 for a renewal
	private request: Request | undefined;
	private answerLost = false;
	private isWhoRefused = false; // a server has listed the profile value, and lacks W
	private sent = Number.NEGATIVE_INFINITY;
	private readonly turns = new Turns(this.machine.pool);
	private readonly timer = new Timer(this.machine.timers, (now) => this.step(now));

	private endsAt: number | undefined; // of a record

	/** leaseMs 0 renews the lease as it is. */
	constructor(
		private readonly grant: Grant,
		leaseMs: number,
		notify: Notify | undefined,
		readonly record = "",
	) {
		super(grant.machine, notify);
		this.leaseMs = leaseMs || Math.max(1, grant.leaseMs);
		this.askedMs = leaseMs;
	}

	/** Whether a server may have renewed the lease, or may do so yet. */
	get isUnsure(): boolean {
		return this.request !== undefined || this.answerLost;
	}

	override end(error?: StileError): boolean {
		if (!super.end(error)) {
			return false;
		}
		this.abandonRequest();
		this.timer.stop();
		this.machine.keeps.delete(this);
		return true;
	}

	/** A server may still read a request that is left unanswered. */
	private abandonRequest(): void {
		if (this.request?.op === "K") {
			this.grant.keepUnanswered(this.leaseMs);
		}
	}

	private finish(now: number, error?: StileError): void {
		if (this.end(error)) {
			this.grant.keepEnded(this, now);
		}
	}

	/** Sends the keep now, or schedules it. */
	step(now: number): void {
		if (this.done || !this.grant.check(now)) {
			return;
		}
		if (this.notify) {
			this.machine.keeps.add(this);
		}
		if (this.request && !this.request.conn.silent) {
			return;
		}
		this.timer.set(Math.max(now, this.sent) + RESEND);
		if (now < this.sent + RESEND) {
			return;
		}
		const suits = (conn: Conn) => conn.keeps;
		const conn = this.turns.next(this.grant.conn, suits, now);
		if (!conn) {
			const usable = this.machine.pool.rotation();
			if (usable.length > 0 && !usable.some(suits)) {
				this.finish(now, new UnsupportedError(`${this.grant.name}: the server doesn't support renewals`, this.isUnsure));
			}
			return;
		}
		this.abandonRequest(); // the one on the silent connection
		if (this.onlyVerifies) {
			this.leaseMs = Math.max(1, Math.floor(this.grant.expires - now));
		}
		const { key, token } = this.grant;
		if (this.record) {
			this.endsAt ??= now + this.leaseMs;
			const line = wire.finish(key, token, Math.max(1, Math.round(this.endsAt - now)), this.record);
			this.request = conn.send("F", key, line, this, now);
		} else if (this.onlyVerifies && conn.values && !this.isWhoRefused) {
			this.request = conn.send("W", key, wire.who(key), this, now);
		} else {
			this.request = conn.send("K", key, wire.keep(key, token, this.leaseMs), this, now);
			if (this.askedMs) {
				this.grant.wholeLeaseMs = Math.min(this.grant.wholeLeaseMs, this.askedMs);
			}
			this.grant.lower(now, this.leaseMs); // a server may read the keep at any time from now on
		}
		this.request.token = token;
		this.sent = now;
	}

	answered(request: Request, answer: wire.Answer, now: number): void {
		if (this.done) {
			return; // a later keep may have replaced the lease that this answer tells of (SPEC.md 13.11)
		}
		const isLatest = request === this.request;
		if (isLatest) {
			this.request = undefined;
		}
		if (answer.op === "F") {
			this.finish(now);
		} else if (this.onlyVerifies && answer.op === request.op) {
			this.verified(request, answer, now);
		} else if (answer.op === "K") {
			if (!this.isLast && !this.grant.isClaim) {
				this.machine.shortened.check(this.grant.key, this.askedMs, answer.leaseMs, now - request.sent);
			}
			this.grant.noteCap(request.sent, answer.leaseMs, this.leaseMs);
			if (this.grant.kept(request, answer.leaseMs, now)) {
				this.finish(now);
			}
		} else if (!isLatest) {
			return; // a later one decides
		} else if (answer.op === "M") {
			this.turns.target = this.machine.pool.follow(request.conn, answer.address, now);
			this.step(now);
		} else if (answer.code === "not-held") {
			this.notHeld();
		} else if (RETRYABLE.has(answer.code)) {
			this.step(now);
		} else if (answer.code === "unknown-op" && request.op === "W") {
			this.isWhoRefused = true;
			this.step(now);
		} else if (answer.code === "unknown-op") {
			this.finish(
				now,
				new UnsupportedError(`${this.grant.name}: the server doesn't support ${this.record ? "records" : "renewals"}`),
			);
		} else {
			this.finish(now, refused(answer, this.grant.name, this.answerLost));
		}
	}

	private verified(request: Request, { token, leaseMs, holders }: wire.Answer, now: number): void {
		const isOwn = token === this.grant.token;
		// W names only the oldest holder of a share.
		const isOlderHolder = holders > 1 && BigInt(token) < BigInt(this.grant.token);
		if (!isOwn && !isOlderHolder) {
			this.notHeld();
			return;
		}
		this.grant.verified(request, isOwn ? leaseMs : Number.POSITIVE_INFINITY);
		this.finish(now);
	}

	private notHeld(): void {
		this.grant.loseUntilRelease("the server no longer has it");
	}

	silent(_request: Request, now: number): void {
		this.step(now);
	}

	dropped(request: Request, _reason: string, now: number): void {
		if (request === this.request) {
			this.abandonRequest();
			this.request = undefined;
			this.answerLost = true;
			this.step(now);
		}
	}
}
