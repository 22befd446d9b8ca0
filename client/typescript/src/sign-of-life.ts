/** Tells a running job from a holder that has died (SPEC.md 13.23). Times are monotonic milliseconds. */

const EXTRA_WAIT = 1000;
const EXTRA_WAITS_END = 60_000; // after the call
const MARK = 1.25; // of the lease: a renewal adds a third, and a short outage adds less

/** What one call of `runOnce` has seen of the key's holders. */
export class SignOfLife {
	private readonly ends: number;
	private first: { token: bigint; mark: number } | undefined;
	private wasSeen = false;

	/** `restMs` is what is left of the period at the call. */
	constructor(called: number, restMs: number) {
		this.ends = called + Math.min(EXTRA_WAITS_END, restMs / 2);
	}

	/** Notes the answer to a `W`. Its lease was counted between `sent` and `answered`, so a slow answer is no sign of life. */
	note({ token, expiresInMs }: { token: bigint; expiresInMs: number }, sent: number, answered: number): void {
		this.first ??= { token, mark: answered + MARK * expiresInMs };
		this.wasSeen ||= token !== this.first.token || sent + expiresInMs > this.first.mark;
	}

	/** Returns how long the call waits before its next `W`, or 0 if the key is busy. */
	extraWait(now: number): number {
		return this.wasSeen ? 0 : Math.max(0, Math.min(EXTRA_WAIT, this.ends - now));
	}
}
