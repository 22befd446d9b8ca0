/** Limits the warnings that one cause gives for many locks or calls (SPEC.md 13.34). */

const MAX_SIMILAR = 10;
const PERIOD = 10_000;

export class SimilarWarnings {
	/** By text. All periods have the same length, so the first entry ends first. */
	private readonly periods = new Map<string, { ends: number; count: number }>();

	constructor(private readonly warn: (message: string) => void) {}

	/** Counts a warning, and returns whether it is logged. `text` is the same for every lock. */
	admit(text: string, now: number): boolean {
		this.expire(now);
		const period = this.periods.get(text) ?? { ends: now + PERIOD, count: 0 };
		this.periods.set(text, period);
		period.count++;
		return period.count <= MAX_SIMILAR;
	}

	/** When the next count is due; Infinity if no warning was left out. */
	next(): number {
		return [...this.periods.values()].find(({ count }) => count > MAX_SIMILAR)?.ends ?? Number.POSITIVE_INFINITY;
	}

	/** Logs the counts of the periods that have ended. */
	expire(now: number): void {
		for (const [text, { ends, count }] of this.periods) {
			if (now < ends) {
				return;
			}
			this.periods.delete(text);
			if (count > MAX_SIMILAR) {
				this.warn(`${count - MAX_SIMILAR} similar warnings were left out: ${text}`);
			}
		}
	}
}
