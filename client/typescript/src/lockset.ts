/** Several locks that are taken and released together (SPEC.md 13.21). */
import type { Driver } from "./driver/driver.js";
import { LeaseLostError } from "./errors.js";
import type { Emit } from "./events.js";
import type { Lock } from "./lock.js";
import { Overrun, watchUsing } from "./overrun.js";

/** The locks of `acquireAll` or `lockAll`. They are renewed until they are released, as long as you keep this object. */
export class LockSet implements AsyncDisposable {
	readonly #locks: Lock[] = [];
	readonly #tokens = new Map<string, bigint>();
	readonly #loss = new AbortController();
	readonly #overrun: Overrun;
	#released: Promise<void> | undefined;
	#isPinned = false;

	/** @internal */
	constructor(driver: Driver) {
		this.#overrun = new Overrun(driver);
	}

	/** @internal */
	add(lock: Lock): void {
		this.#locks.push(lock);
		this.#tokens.set(lock.key, lock.token);
		forward(lock, this.#loss, this.#overrun);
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

	/**
	 * Aborted when any of the locks is lost, with a LeaseLostError as the reason. Once you have read this property, the renewal
	 * goes on even if nothing refers to this object.
	 */
	get signal(): AbortSignal {
		if (!this.#isPinned) {
			this.#isPinned = true;
			for (const lock of this.#locks) {
				lock.pin();
			}
		}
		return this.#loss.signal;
	}

	/** @internal */
	get lossSignal(): AbortSignal {
		return this.#loss.signal;
	}

	/** Whether all of the locks are held. */
	get held(): boolean {
		return this.#locks.every((lock) => lock.held);
	}

	/** @internal */
	beginWork(): void {
		this.#overrun.beginWork();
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
		this.#overrun.endWork();
		this.#released ??= allReleased(this.#locks.map((lock) => lock.release()));
		this.#released.catch(() => {}); // no unhandled rejection if the caller does not wait
		return this.#released;
	}

	/** @internal */
	endBlock(): Promise<void> {
		this.#overrun.endWork();
		return this.#released ?? allReleased(this.#locks.map((lock) => lock.endBlock()));
	}

	/** Releases the locks at the end of `await using`. As with a single lock, it throws LeaseLostError after a loss. */
	async [Symbol.asyncDispose](): Promise<void> {
		this.#overrun.endWork();
		await allReleased(this.#locks.map((lock) => lock[Symbol.asyncDispose]()));
	}
}

watchUsing(LockSet.prototype);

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
function forward({ key, lossSignal: signal }: Lock, to: AbortController, overrun: Overrun): void {
	const tell = () => {
		overrun.told(key);
		to.abort(signal.reason);
	};
	if (signal.aborted) {
		tell();
	}
	signal.addEventListener("abort", tell);
}
