/** Warns of work that goes on after the loss of its lock (SPEC.md 13.32). */
import { clearTimeout, monotonic, nextTick, setTimeout } from "./driver/clock.js";
import type { Driver } from "./driver/driver.js";

const STILL_RUNS = "still runs after the loss of its lock";
const ADVICE = "pass lock.signal to the calls of the work, and end its loops when that signal is aborted";

/** Knows whether work runs under a lock, or under a set of locks. It refers to no lock, so a forgotten lock is collected. */
export class Overrun {
	/** The time that work has to stop. A test may shorten it. */
	static stopWithinMs = 5000;

	private work: "unknown" | "runs" | "over" = "unknown";
	private lostKey: string | undefined;
	/** Not one of the machine's timers, because those stop when the client is closed. */
	private timer: NodeJS.Timeout | undefined;
	private warnsAt = Number.POSITIVE_INFINITY;

	constructor(private readonly driver: Pick<Driver, "warn">) {}

	beginWork(): void {
		if (this.work === "unknown") {
			this.work = "runs";
			this.schedule();
		}
	}

	/** The work was told of the loss. Only the first notice counts. */
	told(key: string): void {
		if (this.lostKey === undefined) {
			this.lostKey = key;
			this.schedule();
		}
	}

	/** The block has ended, or its user has given the lock up. */
	endWork(): void {
		this.work = "over";
		if (!this.timer) {
			return;
		}
		clearTimeout(this.timer);
		this.timer = undefined;
		// Work that blocks the event loop keeps the timer from firing. The log may block too, so the release goes first.
		if (monotonic() >= this.warnsAt) {
			nextTick(() => this.warn());
		}
	}

	private schedule(): void {
		if (this.work === "runs" && this.lostKey !== undefined) {
			this.warnsAt = monotonic() + Overrun.stopWithinMs;
			this.timer = setTimeout(() => this.warn(), Overrun.stopWithinMs).unref();
		}
	}

	private warn(): void {
		this.timer = undefined;
		const message = `the work under "${this.lostKey}" ${STILL_RUNS}, perhaps beside the next holder: ${ADVICE}`;
		this.driver.warn(`work ${STILL_RUNS}`, message);
	}
}

/** Has `await using` begin the work. That statement shows itself only by fetching the method that it will call at its end. */
export function watchUsing<T extends AsyncDisposable & { beginWork(): void }>(prototype: T): void {
	const dispose = prototype[Symbol.asyncDispose];
	Object.defineProperty(prototype, Symbol.asyncDispose, {
		get(this: T) {
			if (this !== prototype) {
				this.beginWork();
			}
			return dispose;
		},
		// A test may replace the method with a spy.
		set(this: T, value: unknown) {
			Object.defineProperty(this, Symbol.asyncDispose, { value, writable: true, configurable: true });
		},
	});
}
