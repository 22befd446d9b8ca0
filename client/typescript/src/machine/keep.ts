/** One keep on its way (SPEC.md 13.11), which may be a check (13.18) or leave a record (13.23). */
import { type StileError, UnsupportedError } from "../errors.js";
import { Call, type CallHost, type Notify, RESEND, RETRYABLE, refused } from "./call.js";
import type { Conn, Owner, Request } from "./conn.js";
import { Turns } from "./pool.js";
import type { ShortenedLeases } from "./shortened.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

/** The settings that limit a record. */
export const RECORD_LIMITS = "the account's max-lease or, below cluster version 5, the servers' --max-lease";
const RECORD_MAY_LACK = 5000; // the machines' clocks may differ by as much

/** What a keep needs of the machine. */
export interface KeepHost extends CallHost {
	readonly keeps: Set<Keep>;
	readonly shortened: ShortenedLeases;
}

/** What a keep needs of its grant. */
export interface KeptGrant {
	readonly machine: KeepHost;
	readonly conn: Conn;
	readonly key: string;
	readonly token: string;
	readonly name: string;
	readonly leaseMs: number;
	readonly firstRenewalMs: number;
	readonly expires: number;
	readonly isClaim: boolean;
	wholeLeaseMs: number;
	check(now: number): boolean;
	lower(from: number, ms: number): void;
	noteCap(sent: number, leaseMs: number, askedMs: number): void;
	kept(request: Request, leaseMs: number, now: number): boolean;
	verified(request: Request, leaseMs: number): void;
	keepUnanswered(leaseMs: number): void;
	keepEnded(keep: Keep, now: number): void;
	loseUntilRelease(why: string): void;
}

/** One renewal, or the request that leaves a record: it is sent over any connection until it is answered, or the lease ends. */
export class Keep extends Call<KeepHost> implements Owner {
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
		private readonly grant: KeptGrant,
		leaseMs: number,
		notify: Notify | undefined,
		readonly record = "",
	) {
		super(grant.machine, notify);
		this.leaseMs = leaseMs || grant.firstRenewalMs || Math.max(1, grant.leaseMs);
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
		const suits = (conn: Conn) => (this.record ? conn.values : conn.keeps);
		const conn = this.turns.next(this.grant.conn, suits, now);
		if (!conn) {
			const usable = this.machine.pool.rotation();
			if (!this.record && usable.length > 0 && !usable.some(suits)) {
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
			this.finish(now, this.checkRecord(answer.leaseMs, now));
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
			this.turns.target = this.machine.pool.redirects.follow(request.conn, answer.address, now);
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

	/** Returns an error if the lease in the answer to the F is too short for the period. */
	private checkRecord(leaseMs: number, now: number): StileError | undefined {
		const earlyMs = (this.endsAt ?? now) - now - leaseMs;
		if (earlyMs <= RECORD_MAY_LACK) {
			return undefined;
		}
		const problem = `the server ends the record ${Math.round(earlyMs / 1000)} s before the period`;
		return new UnsupportedError(`${this.grant.name}: ${problem}: raise ${RECORD_LIMITS}`, true);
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
