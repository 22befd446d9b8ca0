/** A lock from its grant to its end: the count of its lease, and the start of its release (SPEC.md 13.11, 13.12, 13.28). */

import { LeaseLostError } from "../errors.js";
import { type Notify, RESEND } from "./call.js";
import type { Conn, Request } from "./conn.js";
import { Delivery, type DeliveryHost } from "./delivery.js";
import type { Keep, KeepHost } from "./keep.js";
import { nextRenewal, type RenewedGrant, renew, renewalFailed } from "./renewal.js";
import { withLength } from "./shortened.js";
import { Timer, type Timers } from "./timers.js";
import type { TokenMap } from "./token-map.js";
import * as wire from "./wire.js";

/** The part of a lease that the client counts on, since its clock may be slow (SPEC.md 7.4). */
export const COUNTED = 0.99;
const FAST_RELEASE_NEEDS = 1000; // of the lease
const FAST_RELEASE_WITHIN = 1000; // of the last answer: a node does not announce that the active role has moved
const MAX_NOTICE = 10_000; // the longest warning that a leader gets before its lease ends

export const CLOSED = "the client was closed";

/** What a held lock and its requests need of the machine. */
export interface HeldHost extends DeliveryHost, KeepHost {
	readonly leases: Timers;
	readonly grants: TokenMap<Grant>;
	readonly unreleased: Set<Grant>;
	readonly troubles: number;
	forget(token: string): void;
	untie(grant: Grant, now: number): void;
}

/** A lock that this client was granted. */
export class Grant implements RenewedGrant {
	/** Never lies after the server's own end of the lease. */
	expires = Number.NEGATIVE_INFINITY;
	begins = 0;
	length = 0; // of the lease that is counted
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
	/** Its holder's own release then sends nothing, because that could overtake the first release and make it fail. */
	isReleasedByToken = false;

	/** The lease of the acquire, until a keep is answered. A grant names only what was left (SPEC.md 13.22). */
	firstRenewalMs = 0;

	private maxHoldMs: number | undefined;
	private givenUpAt = Number.POSITIVE_INFINITY;
	private leastNotice = 0; // a leader's notice before the leases began to shrink
	renews = false;
	isChecked = true; // after a lost connection
	private leads = false;
	onLost: (() => void) | undefined; // cleared after its one call
	readonly keeps: Keep[] = []; // the first one is under way
	// The shortest lease of keeps whose answer was lost. A server may read such a line later than a newer one.
	private least = Number.POSITIVE_INFINITY;
	pauseUntil = 0;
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

	/** How long the caller can still rely on the lock, or could when it gave the lock up. */
	leftMs(now: number): number {
		return this.held ? Math.max(0, this.heldUntil - Math.min(now, this.givenUpAt)) : 0;
	}

	/**
	 * Notes that the caller has ended the hold, and that `release` or `detach` follows. The caller may block until then, and that
	 * time must neither renew the lock nor lose it. This runs on the caller's stack, so it touches no timer.
	 */
	giveUp(now: number): void {
		this.givenUpAt = Math.min(this.givenUpAt, now);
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
		if (!this.held) {
			this.notifyLost(); // it was lost on its way to the caller
		}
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

	warn(what: string, detail: string): void {
		this.machine.log("warn", `${this.name} ${what}: ${detail}`, `a lock ${what}`);
	}

	private notifyLost(): void {
		if (this.onLost) {
			this.machine.callbacks.push(this.onLost);
			this.onLost = undefined;
		}
	}

	watch(): void {
		if (this.held) {
			const end = this.onLost ? this.notice : this.expires;
			this.timer.set(Math.min(end, this.holdEnds, nextRenewal(this)));
		}
	}

	private onTimer(now: number): void {
		if (!this.held) {
			this.machine.unreleased.delete(this);
			return;
		}
		if (now >= this.givenUpAt) {
			return;
		}
		if (this.check(now) && now >= this.notice) {
			this.notifyLost();
		}
		renew(this, now);
	}

	/** Ends an expired lease, and returns whether the lock is still held. */
	check(now: number): boolean {
		const usedUntil = Math.min(now, this.givenUpAt);
		if (this.held && this.holdEnds <= Math.min(usedUntil, this.expires)) {
			const why = `it was held for longer than its maxHoldMs of ${this.maxHoldMs}`;
			this.warn("is no longer renewed", why);
			this.loseUntilRelease(why);
		}
		if (usedUntil >= this.expires) {
			this.lose(this.explain("its lease ended before it was renewed"));
		}
		return this.held;
	}

	/** Adds the usual causes of a lease that runs out: its length, and failed connections (SPEC.md 13.33). */
	explain(why: string): string {
		return withLength(why, this.wholeLeaseMs) + this.machine.pool.outage();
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
			this.firstRenewalMs = 0;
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
			renewalFailed(this, keep.error, now);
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
		if (this.machine.grants.has(this.token)) {
			delivery.end(); // this client has resumed the lock since its loss (SPEC.md 13.22)
			return;
		}
		delivery.start(now, this.expires);
	}
}
