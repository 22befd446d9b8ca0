import { firstDigits, lastDigits } from "./token-map.js";

export const PAST_GRANTS = 1024;

/**
 * The tokens of the last grants that have ended. They are kept as numbers in a ring, so a new one allocates nothing, and keeps
 * no string alive.
 */
export class PastTokens {
	/** How many tokens were ever added. The first has the number 1. */
	count = 0;
	private readonly firsts = new Float64Array(PAST_GRANTS);
	private readonly lasts = new Int32Array(PAST_GRANTS);
	/** The number of the newest token of each hash. */
	private readonly newest = new Float64Array(PAST_GRANTS);
	/** For each token, the number of the previous one with its hash. */
	private readonly older = new Float64Array(PAST_GRANTS);

	add(token: string): void {
		this.count++;
		const place = this.count % PAST_GRANTS;
		const last = lastDigits(token);
		const hash = last % PAST_GRANTS;
		this.firsts[place] = firstDigits(token);
		this.lasts[place] = last;
		this.older[place] = this.newest[hash] as number;
		this.newest[hash] = this.count;
	}

	has(token: string): boolean {
		const last = lastDigits(token);
		const forgotten = Math.max(0, this.count - PAST_GRANTS);
		let number = this.newest[last % PAST_GRANTS] as number;
		while (number > forgotten) {
			const place = number % PAST_GRANTS;
			if (this.lasts[place] === last && this.firsts[place] === firstDigits(token)) {
				return true;
			}
			number = this.older[place] as number;
		}
		return false;
	}
}
