/** Renewal in the background, and the check after a lost connection (SPEC.md 13.18, 13.32). */
import { ForbiddenError, type StileError, UnsupportedError } from "../errors.js";
import { RESEND } from "./call.js";
import { Keep, type KeptGrant } from "./keep.js";

const RETRY_FORBIDDEN = 3000; // the pause after a renewal that was answered "forbidden"

/** What the renewal needs of its grant. */
export interface RenewedGrant extends KeptGrant {
	readonly held: boolean;
	readonly begins: number;
	readonly length: number;
	readonly handle: { deref(): object | undefined } | undefined;
	readonly isChecked: boolean;
	readonly onLost: (() => void) | undefined;
	readonly keeps: readonly Keep[];
	renews: boolean;
	pauseUntil: number;
	keep(keep: Keep, now: number): void;
	watch(): void;
	warn(what: string, detail: string): void;
}

export function nextRenewal(grant: RenewedGrant): number {
	const isIdle = grant.renews && grant.keeps.length === 0;
	const renewal = isIdle ? grant.begins + grant.length / 3 : grant.expires;
	return Math.max(renewal, grant.pauseUntil);
}

export function renew(grant: RenewedGrant, now: number): void {
	if (grant.held && grant.renews && grant.keeps.length === 0) {
		if (grant.handle && !grant.handle.deref()) {
			grant.renews = false;
			grant.warn("was never released, and nothing refers to it", "its lease runs out");
		} else {
			grant.keep(new Keep(grant, 0, undefined), now);
		}
	}
	grant.watch();
}

/** Asks whether the server still has the lock, because it may have restarted (SPEC.md 13.18). */
export function verify(grant: RenewedGrant, now: number): void {
	if (grant.renews) {
		renew(grant, now);
	} else if (grant.isChecked && grant.onLost && grant.keeps.length === 0) {
		const keep = new Keep(grant, 0, undefined);
		keep.onlyVerifies = true;
		grant.keep(keep, now);
	}
}

/** No caller waits for a background renewal, so its error is logged. */
export function renewalFailed(grant: RenewedGrant, error: StileError, now: number): void {
	grant.renews &&= !(error instanceof UnsupportedError);
	grant.pauseUntil = now + (error instanceof ForbiddenError ? RETRY_FORBIDDEN : RESEND);
	grant.warn("cannot be renewed", error.message);
}
