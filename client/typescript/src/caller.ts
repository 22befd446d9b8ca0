/** The promise through which a caller waits for a call of the machine. */
import type { Driver } from "./driver/driver.js";
import { ClosedError, StileError } from "./errors.js";
import { onAbort } from "./foreign.js";
import type { Notify } from "./machine/call.js";
import type { Entry } from "./machine/list.js";
import type { Machine } from "./machine/machine.js";
import type { Search } from "./machine/route.js";

export const gaveUp = (): ClosedError => new ClosedError("the caller gave up");

/** Waits for a call, or for the failure of the client. The first result counts. */
export class Caller<T> {
	readonly promise: Promise<T>;
	private settle: ((result: T | Promise<never>) => void) | undefined;
	/** Its place among the callers that the failure of the client ends. */
	private entry: Entry<{ reject(error: unknown): void }> | undefined;

	constructor(protected readonly driver: Driver) {
		this.promise = new Promise((resolve) => {
			this.settle = resolve;
		});
	}

	/** Comes before the call begins. If the client has failed already, it rejects the promise and returns false. */
	enlist(): boolean {
		const { failure } = this.driver;
		if (failure.thrown && failure.signal.aborted) {
			this.reject(failure.error(false));
			return false;
		}
		this.entry = failure.callers.add(this);
		return true;
	}

	resolve(value: T): void {
		this.leave()?.(value);
	}

	reject(error: unknown): void {
		this.leave()?.(throwTraced(error));
	}

	/** Returns the function that settles the promise, but only once. */
	private leave(): typeof this.settle {
		const { settle } = this;
		this.driver.failure.callers.delete(this.entry);
		this.settle = undefined;
		return settle;
	}
}

/** Gives the error the stack trace of the functions that await the promise. */
async function throwTraced(error: unknown): Promise<never> {
	// The caller's promise takes one microtask to follow this one, and V8 finds those functions only after that.
	await Promise.resolve().then();
	if (error instanceof StileError) {
		Error.captureStackTrace(error, throwTraced);
	}
	throw error;
}

/** Waits for a call that `begin` starts at once. */
export function ended<T>(
	driver: Driver,
	begin: (resolve: (value: T) => void, reject: (error: unknown) => void) => void,
): Promise<T> {
	const caller = new Caller<T>(driver);
	try {
		if (caller.enlist()) {
			begin(caller.resolve.bind(caller), caller.reject.bind(caller));
		}
	} catch (error) {
		caller.reject(error);
	}
	return caller.promise;
}

/** Waits for a search until it ends or the signal is aborted. Its steps are bound methods, which are smaller than closures. */
export class SearchCaller<S extends Search, T> extends Caller<T> {
	/** It stays undefined if the caller's stack overflows in `start`. */
	private search: S | undefined;
	private unlisten: (() => void) | undefined;

	/** `take` runs as soon as the search has succeeded. */
	constructor(
		driver: Driver,
		private readonly signal: AbortSignal | undefined,
		private readonly make: (notify: Notify) => S,
		private readonly take: (search: S) => T,
	) {
		super(driver);
	}

	start(): Promise<T> {
		this.signal?.throwIfAborted();
		this.unlisten = this.signal && onAbort(this.signal, this.giveUp.bind(this));
		this.driver.postpone(this.enter.bind(this));
		return this.promise;
	}

	private enter(): void {
		if (this.enlist()) {
			this.driver.act(this.begin.bind(this));
		}
	}

	private begin(machine: Machine, now: number): void {
		this.search = this.make(this.notify.bind(this));
		machine.begin(this.search, now);
	}

	private giveUp(): void {
		this.driver.postpone(() => this.driver.act((_, now) => this.search?.giveUp(gaveUp(), now)));
	}

	private notify(error: StileError | undefined): void {
		if (error) {
			this.reject(this.signal?.aborted ? this.signal.reason : error);
		} else {
			this.unlisten?.();
			this.resolve(this.take(this.search as S));
		}
	}

	override reject(error: unknown): void {
		this.unlisten?.();
		super.reject(error);
	}
}
