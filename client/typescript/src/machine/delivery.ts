/** A release or a cancel on its way (SPEC.md 13.12). */
import { ClosedError, LeaseLostError, type StileError, UndeliveredError } from "../errors.js";
import { Call, type CallHost, type Notify, RESEND, RETRYABLE, refused } from "./call.js";
import type { Conn, Owner, Request } from "./conn.js";
import { pauseAfter } from "./endpoint.js";
import type { Entry, List } from "./list.js";
import { Turns } from "./pool.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

const DELIVER_FOR = 5000;
const RESEND_OWED_EVERY = 3000; // between the copies of a release that is still owed (SPEC.md 13.12)

/** What a delivery needs of the machine. */
export interface DeliveryHost extends CallHost {
	readonly deliveries: List<Delivery>;
	readonly owed: Set<Delivery>;
	wakeKey(key: string, now: number): void;
}

/** The first step in the release of a resumed lock, which makes its claim a record (SPEC.md 13.22). */
export interface ClaimRecord {
	/** Is also set if the server has no records. */
	isRecorded: boolean;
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
export class Delivery extends Call<DeliveryHost> implements Owner {
	/** Whether the next acquire of the key follows this cancel, as it follows each release. */
	isFollowed = false;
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
	private last: Conn | undefined;
	protected firstCopy: Request | undefined;
	private turns = new Turns(this.machine.pool);
	private needsConnection = false; // resend as soon as a connection is live
	private readonly timer = new Timer(this.machine.timers, this.onTimer.bind(this));

	/** proof is the token of a release, and the nonce of a cancel. */
	constructor(
		machine: DeliveryHost,
		private readonly op: "R" | "C",
		protected readonly key: string,
		readonly proof: string,
		private origin: Conn | undefined,
		notify: Notify | undefined,
	) {
		super(machine, notify);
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

	protected onTimer(now: number): void {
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
		this.again(RESEND_OWED_EVERY, now);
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
		request.isFollowed = this.isFollowed;
		this.firstCopy ??= request;
	}

	answered(request: Request, answer: wire.Answer, now: number): void {
		this.pending--;
		if (this.claimRecord && request.op === "F") {
			this.recordAnswered(this.claimRecord, request, answer, now);
			return;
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
			this.turns.target = this.machine.pool.redirects.follow(request.conn, answer.address, now);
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
			record.isRecorded = true;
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
			this.turns.target = this.machine.pool.redirects.follow(request.conn, answer.address, now);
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
