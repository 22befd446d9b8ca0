/** What precedes a dial: the lookup of a name, and reading the secret and the certificates (SPEC.md 13.2, 13.31). */
import { clearTimeout, monotonic, setTimeout } from "./clock.js";

const PREPARE_WITHIN = 30_000;
const SLOW = 1000; // quicker tasks leave gaps between the dials in the background by themselves
const LOOK_EVERY = 20;
const MAX_SLOW = 1000; // redirects can name ever new hosts

/**
 * The lookups of all clients that have not ended, whether or not a dial still waits for them. The user's functions don't count,
 * because one that never ends would leave no gap for the life of the process.
 */
let lookups = 0;

/** What preparations need of the driver. */
export interface PreparationHost {
	/** Whether a call, its work or a renewal may be waiting for a connection. */
	isUrgent(): boolean;
	isConnecting(): boolean;
	isStopped(): boolean;
}

/**
 * Node can neither cancel nor unref a lookup, so slow lookups that overlap would keep a finished program alive for ever. Therefore
 * a task that was slow the last time waits for a gap, in which the process can exit. No other task waits, and none waits while
 * the client needs a connection, so this never delays a call or a renewal by more than LOOK_EVERY.
 */
export class Preparations {
	private readonly pending = new Map<string, Promise<unknown>>();
	/** The names of the tasks whose last run has not ended quickly, in the order of those runs. */
	private readonly slow = new Set<string>();
	/** Resolved when the last of the waiting tasks starts. */
	private lastTurn: Promise<void> = Promise.resolve();

	constructor(private readonly host: PreparationHost) {}

	/** Starts a task, unless one with this name is under way. */
	share<T>(name: string, task: () => Promise<T>): Promise<T> {
		let result = this.pending.get(name) as Promise<T> | undefined;
		if (!result) {
			// The user's function must not run inside `connect`, or while effects are applied.
			const turn = this.slow.has(name) ? this.nextTurn() : Promise.resolve();
			result = turn.then(() => this.runWithLimit(name, task)).finally(() => this.pending.delete(name));
			this.pending.set(name, result);
		}
		return result;
	}

	/** Is `share` for a lookup, during which no slow task starts. */
	shareLookup<T>(host: string, lookUp: () => Promise<T>): Promise<T> {
		return this.share(`the lookup of ${host}`, async () => {
			lookups++;
			try {
				return await lookUp();
			} finally {
				lookups--;
			}
		});
	}

	private async nextTurn(): Promise<void> {
		this.lastTurn = this.lastTurn.then(() => this.untilGap());
		await this.lastTurn;
		if (this.host.isStopped()) {
			throw new Error("the client is closed");
		}
	}

	/** Between two looks that find nothing under way, the event loop has had the chance to end. */
	private async untilGap(): Promise<void> {
		const { host } = this;
		let quietLooks = 0;
		while (quietLooks < 2 && !host.isUrgent() && !host.isStopped()) {
			await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY).unref());
			const isQuiet = lookups === 0 && !host.isConnecting();
			quietLooks = isQuiet ? quietLooks + 1 : 0;
		}
	}

	private runWithLimit<T>(name: string, task: () => Promise<T>): Promise<T> {
		return new Promise((resolve, reject) => {
			const timer = setTimeout(() => reject(new Error(`${name} took more than 30 seconds`)), PREPARE_WITHIN).unref();
			void this.run(name, task)
				.then(resolve, reject)
				.then(() => clearTimeout(timer));
		});
	}

	private async run<T>(name: string, task: () => Promise<T>): Promise<T> {
		const began = monotonic();
		this.slow.delete(name);
		this.slow.add(name);
		if (this.slow.size > MAX_SLOW) {
			const [oldest = ""] = this.slow;
			this.slow.delete(oldest);
		}
		try {
			return await task();
		} finally {
			if (monotonic() < began + SLOW) {
				this.slow.delete(name);
			}
		}
	}
}
