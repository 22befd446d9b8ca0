/** Several locks that are taken and released together (SPEC.md 13.21). */
import { LeaseLostError } from "./errors.js";
import type { Emit } from "./events.js";
import type { Lock } from "./lock.js";

/** The locks of `acquireAll` or `lockAll`. They are renewed until they are released, as long as you keep this object. */
export class LockSet implements AsyncDisposable {
	readonly #locks: Lock[] = [];
	readonly #tokens = new Map<string, bigint>();
	readonly #loss = new AbortController();
	#released: Promise<void> | undefined;

	/** @internal */
	add(lock: Lock): void {
		this.#locks.push(lock);
		this.#tokens.set(lock.key, lock.token);
		forward(lock.signal, this.#loss);
	}

	/** @internal */
	observe(emit: Emit, began: number): void {
		for (const lock of this.#locks) {
			lock.observe(emit, began);
		}
	}

	/** The fencing token of each key. */
	get tokens(): ReadonlyMap<string, bigint> {
		return this.#tokens;
	}

	/** Aborted when any of the locks is lost, with a LeaseLostError as the reason. */
	get signal(): AbortSignal {
		return this.#loss.signal;
	}

	/** Whether all of the locks are held. */
	get held(): boolean {
		return this.#locks.every((lock) => lock.held);
	}

	/** @internal */
	get firstKey(): string {
		return this.#locks[0]?.key ?? "";
	}

	/** @internal */
	get lossAtRelease(): LeaseLostError | undefined {
		return this.#locks.find((lock) => lock.lossAtRelease)?.lossAtRelease;
	}

	/**
	 * Releases all locks, even if some fail.
	 *
	 * @throws what `Lock.release` throws, a LeaseLostError before any other. Further errors are in its `cause`
	 */
	release(): Promise<void> {
		this.#released ??= allReleased(this.#locks.map((lock) => lock.release()));
		this.#released.catch(() => {}); // no unhandled rejection if the caller does not wait
		return this.#released;
	}

	/** @internal */
	endBlock(): Promise<void> {
		return this.#released ?? allReleased(this.#locks.map((lock) => lock.endBlock()));
	}

	/** Releases the locks at the end of `await using`. As with a single lock, it throws LeaseLostError after a loss. */
	async [Symbol.asyncDispose](): Promise<void> {
		await allReleased(this.#locks.map((lock) => lock[Symbol.asyncDispose]()));
	}
}

async function allReleased(releases: Promise<void>[]): Promise<void> {
	const results = await Promise.allSettled(releases);
	const errors: Error[] = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
	const first = errors.find((error) => error instanceof LeaseLostError) ?? errors[0];
	if (first && errors.length > 1) {
		first.cause = new AggregateError(errors.filter((error) => error !== first));
	}
	if (first) {
		throw first;
	}
}

/** The listener must not refer to the set, or forgotten locks would never be collected. */
function forward(signal: AbortSignal, to: AbortController): void {
	if (signal.aborted) {
		to.abort(signal.reason);
	}
	signal.addEventListener("abort", () => to.abort(signal.reason));
}
