/** A resumed lock, and the claim which shows that no other caller has resumed it (SPEC.md 13.22). */

import { LeaseLostError } from "../errors.js";
import type { Conn, Request } from "./conn.js";
import type { ClaimRecord, Delivery } from "./delivery.js";
import { CLOSED, Grant } from "./grant.js";
import * as wire from "./wire.js";

const KEY_IN_CLAIM = 226; // leaves room for the suffix with the longest token

/** The key and the result are bytes. */
export function claimKey(key: string, token: string): string {
	let length = KEY_IN_CLAIM;
	while (length > 0 && isContinuation(key.charCodeAt(length))) {
		length--;
	}
	return `${key.slice(0, length)}#resumed-${token}`;
}

const isContinuation = (byte: number): boolean => byte >= 0x80 && byte <= 0xbf;

const CLAIM_LOST = "its claim has ended, so another caller may have resumed it";

/** A lock that counts as held only while its claim is held. Without the claim, nothing is sent for it. */
export class ResumedGrant extends Grant implements ClaimRecord {
	isRecorded = false;
	private releasing: Delivery | undefined;

	constructor(
		readonly claim: Grant,
		conn: Conn,
		key: string,
		token: string,
		leaseMs: number,
	) {
		super(claim.machine, conn, key, token, leaseMs);
		claim.hold(true, () => this.claimLost());
	}

	override get heldUntil(): number {
		return Math.min(super.heldUntil, this.claim.expires);
	}

	override check(now: number): boolean {
		super.check(now);
		if (!this.claim.check(now)) {
			this.lose(this.explain(CLAIM_LOST));
		}
		return this.held;
	}

	private claimLost(): void {
		this.lose(this.explain(CLAIM_LOST));
		this.releasing?.end(new LeaseLostError(`${this.name} was lost: ${CLAIM_LOST}`, true));
	}

	protected override over(why: string): void {
		super.over(why);
		this.claim.stopRenewing();
	}

	/** The claim outlasts the release, because the next caller could renew the lock until then. */
	override release(delivery: Delivery, now: number): void {
		if (!this.claim.check(now)) {
			this.lose(this.explain(CLAIM_LOST));
			this.machine.unreleased.delete(this);
			delivery.end(new LeaseLostError(`${this.name} was lost: ${this.why}`));
			return;
		}
		this.releasing = delivery;
		// After a stall, an answer may come before the callback that ends the release.
		delivery.mayBeSent = (now) => now < this.claim.expires;
		delivery.claimRecord = this;
		delivery.onConfirmed = (now) => this.releaseClaim(now);
		super.release(delivery, now);
	}

	/** The release has several steps (SPEC.md 13.24). */
	override mayReleaseFast(): boolean {
		return false;
	}

	/** The record outlasts the lock's lease, so a late R can't end the lock of the next caller. */
	sendRecord(conn: Conn, release: Delivery, now: number): void {
		const { key, token, leaseMs } = this.claim;
		const recordMs = Math.min(2 * Math.max(this.leaseMs, leaseMs), wire.MAX_MS);
		const request = conn.send("F", key, wire.finish(key, token, recordMs, "released"), release, now);
		request.token = token;
	}

	recorded(request: Request, leaseMs: number, now: number): void {
		this.isRecorded = true;
		if (now < this.claim.expires) {
			this.claim.lease(request.sent, leaseMs);
		}
	}

	recordRefused(): LeaseLostError {
		this.claim.lose("the server no longer has it");
		return new LeaseLostError(`${this.name} was lost: ${CLAIM_LOST}`);
	}

	override detach(now: number): boolean {
		const wasHeld = super.detach(now);
		if (wasHeld) {
			this.releaseClaim(now);
		}
		return wasHeld;
	}

	/** The client can't know of a block that holds a resumed lock, so it leaves the lock to the next caller (SPEC.md 13.31). */
	override close(now: number): void {
		this.lose(CLOSED);
		this.machine.untie(this, now);
		this.releaseClaim(now);
	}

	private releaseClaim(now: number): void {
		this.claim.release(this.claim.delivery(undefined), now);
	}
}
