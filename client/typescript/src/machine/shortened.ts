/** Names the length of a lease, so that a user finds a wrong unit (SPEC.md 13.33). */

import * as wire from "./wire.js";

const MAX_WARNINGS = 10; // a program may compute another lease for each call

export function withLength(why: string, leaseMs: number): string {
	return `${why} (the lease was ${leaseMs} ms)`;
}

/** Warns once of each length that a user has asked for and a server has not granted. */
export class ShortenedLeases {
	private readonly warned = new Set<number>();

	constructor(private readonly warn: (message: string) => void) {}

	/** An answer tells only what is left of a lease, so all the time since the call may be missing from it. */
	check(key: string, askedMs: number, grantedMs: number, elapsedMs: number): void {
		const isShortened = grantedMs + elapsedMs + 1 < 0.99 * askedMs;
		if (!isShortened || this.warned.has(askedMs) || this.warned.size >= MAX_WARNINGS) {
			return;
		}
		this.warned.add(askedMs);
		const what = `the node has shortened the lease of "${wire.show(key)}" from ${askedMs} ms to ${grantedMs} ms`;
		this.warn(`${what}: check its unit, the node's max-lease and the account's limits`);
	}
}
