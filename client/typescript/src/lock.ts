/** The handle of a lock that this program holds. */

import { Caller, ended } from "./caller.js";
import { clearTimeout, monotonic, setTimeout } from "./driver/clock.js";
import type { Driver } from "./driver/driver.js";
import { Report } from "./driver/hook.js";
import { warningsPrinted } from "./driver/log.js";
import { ClosedError, LeaseLostError, type StileError } from "./errors.js";
import type { Emit } from "./events.js";
import { doNothing, isError, messageOf } from "./foreign.js";
import { checkResult } from "./lazy.js";
import { ResumedGrant } from "./machine/claim.js";
import type { Grant } from "./machine/grant.js";
import { Keep } from "./machine/keep.js";
import { FastRelease } from "./machine/second-try.js";
import { toLease, toValue } from "./options.js";
import { Overrun, watchUsing } from "./overrun.js";

export const RELEASE_WAIT = 1000; // how long the end of a block waits for the server to confirm the release

/** Signals the loss of a lock. The signal is created on demand: that is slow, and not every caller uses it. */
class Loss extends Overrun {
	reason: LeaseLostError | undefined;
	report: Report | undefined;
	private controller: AbortController | undefined;

	get signal(): AbortSignal {
		if (!this.controller) {
			this.controller = new AbortController();
			if (this.reason) {
				this.controller.abort(this.reason);
			}
		}
		return this.controller.signal;
	}

	/** Aborts the signal although the lock is still held. */
	interrupt(reason: unknown): void {
		if (!this.signal.aborted) {
			this.controller?.abort(reason);
		}
	}

	/** `thrown` has the cause if the client has failed. */
	tell(grant: Grant, key: string, thrown: { cause: unknown } | undefined): void {
		const why = grant.why || grant.explain("its lease is about to end");
		this.reason = Object.assign(new LeaseLostError(`${grant.name} was lost: ${why}`), thrown);
		this.told(key);
		this.report?.lost(this.reason);
		this.controller?.abort(this.reason);
	}
}

/** A lock that this program holds. Its lease is renewed until it is released, as long as you keep this object. */
export class Lock implements AsyncDisposable {
	readonly key: string;
	/** The fencing token: greater than that of every earlier grant (SPEC.md 8). */
	readonly token: bigint;
	/** Whether this is a permit or a read lock. Pass it to `update` of `stile-lock/fence`. */
	readonly shared: boolean;

	readonly #driver: Driver;
	readonly #grant: Grant;
	readonly #loss: Loss;
	#released: Promise<void> | undefined;
	#wasLostAtRelease = false;
	/** Whether the caller has begun a release or a detach that is postponed. */
	#isEnding = false;

	/** @internal */
	constructor(
		driver: Driver,
		grant: Grant,
		key: string,
		shared: boolean,
		renew: boolean,
		leads: boolean,
		maxHoldMs?: number,
		isForBlock?: boolean,
	) {
		this.#driver = driver;
		this.#grant = grant;
		this.key = key;
		this.token = BigInt(grant.token);
		this.shared = shared;
		// The grant must not refer to this object, or it would never be collected.
		const loss = new Loss(driver);
		this.#loss = loss;
		grant.hold(renew, () => loss.tell(grant, key, driver.failure.thrown), leads, maxHoldMs);
		// A WeakRef is slow, and the lock of a block can't be forgotten: see Driver.working.
		grant.handle = isForBlock ? undefined : new WeakRef(this);
	}

	/**
	 * Reports the lock to the hook from now on, and the wait that began at this time.
	 *
	 * @internal
	 */
	observe(emit: Emit, began?: number): void {
		const { key, token } = this;
		if (began !== undefined) {
			emit({ kind: "wait", key, token, durationMs: monotonic() - began });
		}
		const report = new Report(this.#driver, emit, key, token, this.#grant.since);
		this.#loss.report = report;
		if (this.#loss.reason) {
			report.lost(this.#loss.reason);
		}
		if (this.#grant.held) {
			this.#grant.onOver = report.ended.bind(report); // a closure could keep this object from being collected
		} else {
			report.ended();
		}
	}

	/**
	 * Aborted when the lock is lost, with a LeaseLostError as the reason. In `lead` it is also aborted when the leader must
	 * stop. Once you have read this property, the renewal goes on even if nothing refers to this object.
	 */
	get signal(): AbortSignal {
		this.pin();
		return this.#loss.signal;
	}

	/**
	 * Keeps the renewal going without this object. V8 may free a variable after its last use, and work may have only the signal.
	 *
	 * @internal
	 */
	pin(): void {
		this.#grant.handle = undefined;
	}

	/**
	 * The signal for the client's own listeners, which must not pin the lock.
	 *
	 * @internal
	 */
	get lossSignal(): AbortSignal {
		return this.#loss.signal;
	}

	/** Whether the lock is held: neither released nor lost. */
	get held(): boolean {
		return this.expiresInMs > 0;
	}

	/**
	 * The rest of the lease, or of `maxHoldMs` if that ends first. It is 0 if the lock is not held. The server's lease does not
	 * expire sooner.
	 */
	get expiresInMs(): number {
		return this.#isEnding ? 0 : this.#grant.leftMs(monotonic());
	}

	/**
	 * Renews the lease now. A new duration also applies to later renewals (SPEC.md 13.11).
	 *
	 * @throws LeaseLostError if the lock is not held, as after `close()`, or if no server answers before the lease ends; also
	 * UnsupportedError, RefusedError, or ClosedError if the client is closed during the call
	 */
	async keep(leaseMs?: number): Promise<void> {
		const ms = toLease(leaseMs);
		this.#driver.enter();
		const grant = this.#grant;
		if (!(grant instanceof ResumedGrant && this.held)) {
			return await this.#keep(grant, ms);
		}
		// The claim gets the same lease. Its failure matters only if that loses the lock (SPEC.md 13.22).
		await Promise.all([this.#keep(grant, ms), this.#keep(grant.claim, ms).catch(() => {})]);
		if (this.#loss.reason) {
			throw this.#loss.reason;
		}
	}

	#keep(grant: Grant, leaseMs: number): Promise<void> {
		return ended<void>(this.#driver, (resolve, reject) => {
			const keep = new Keep(grant, leaseMs, (error) => (error ? reject(error) : resolve()));
			this.#driver.act((_, now) => grant.keep(keep, now));
		});
	}

	/** @internal */
	beginWork(): void {
		this.#loss.beginWork();
	}

	/** @internal */
	get firstKey(): string {
		return this.key;
	}

	/**
	 * Whether the user has released or detached the lock.
	 *
	 * @internal
	 */
	get isGivenUp(): boolean {
		return this.#isEnding || this.#released !== undefined;
	}

	/**
	 * The error of the release, if the lock was lost before. It is known before a closed client has its answer.
	 *
	 * @internal
	 */
	get lossAtRelease(): LeaseLostError | undefined {
		return this.#wasLostAtRelease ? this.#loss.reason : undefined;
	}

	/**
	 * Sets a final lease, perhaps with a record, and gives up the handle. The key stays held even if the program exits.
	 *
	 * @internal
	 */
	async leave(leaseMs: number, record?: string): Promise<void> {
		this.#driver.act((_, now) => this.#grant.check(now));
		if (this.#grant.awaitsRelease) {
			await this.release(); // throws the loss
		}
		if (!record && this.#grant.held) {
			this.#untie();
		}
		this.#released = Promise.resolve();
		this.#loss.endWork();
		await ended<void>(this.#driver, (resolve, reject) => {
			const keep = new Keep(this.#grant, leaseMs, (error) => (error ? reject(error) : resolve()), toValue(record));
			this.#driver.act((_, now) => (record ? this.#grant.finish(keep, now) : this.#grant.leave(keep, now)));
		});
	}

	/**
	 * Stops the renewal and forgets the lock without a release, so that another process can `resume` it before the lease ends.
	 * The token is a string, which JSON can carry.
	 *
	 * A resumed lock can be detached again. This call then writes the release of its claim (SPEC.md 13.22). Over TLS or after a
	 * lost connection that write can be delayed, so await `close()` before you call `process.exit()`.
	 *
	 * @throws LeaseLostError if the lock is not held
	 */
	detach(): { key: string; token: string } {
		const mayWrite = this.#driver.machine.lifelines !== undefined || this.#grant instanceof ResumedGrant;
		if (mayWrite || !this.held || this.#released) {
			this.#detachAtOnce();
		} else {
			this.#postponeEnd(() => this.#driver.act((_, now) => this.#grant.detach(now)));
			this.#released = Promise.resolve();
		}
		this.#loss.endWork();
		return { key: this.key, token: String(this.token) };
	}

	#detachAtOnce(): void {
		this.#driver.enter();
		if (this.#released || !this.#driver.act((_, now) => this.#grant.detach(now))) {
			throw new LeaseLostError(`${this.#grant.name} is not held: ${this.#grant.why || "it was given up"}`);
		}
		this.#released = Promise.resolve();
		this.#untie();
		if (this.#grant instanceof ResumedGrant) {
			this.#driver.flush(); // the process may exit before the next tick
		}
	}

	/**
	 * Releases the lock and waits for the server to confirm. A second call returns the same promise. The client keeps sending
	 * the release until a server answers or the lease ends, whether or not you wait for it (SPEC.md 13.12). After `close()` the
	 * lock counts as lost, but the call still releases it before it throws, unless it is a resumed lock.
	 *
	 * @throws LeaseLostError if the lock was already lost; UndeliveredError if no server has confirmed the release within 5
	 * seconds; also RefusedError or ClosedError
	 */
	release(): Promise<void> {
		if (!this.held || this.#released) {
			this.#driver.enter(); // after a loss the process may end, so that release can't wait
			const released = this.#releaseOnce(false);
			released.catch(doNothing); // no unhandled rejection if the caller does not wait
			return released;
		}
		const released = this.#endSoon(() => this.#release(false));
		// After a stack overflow nothing is postponed, and the caller may try again.
		if (this.#isEnding) {
			this.#released = released;
			released.catch(doNothing);
		}
		return released;
	}

	/** Postpones a caller's release until its stack is empty. */
	#endSoon(end: () => Promise<void>): Promise<void> {
		return new Promise((resolve) => this.#postponeEnd(() => resolve(end())));
	}

	/** The hold ends at this call, however late the step runs. */
	#postponeEnd(step: () => void): void {
		const now = monotonic();
		this.#driver.postpone(step);
		// After `leave` no release follows, and the grant must still expire.
		if (!this.#released) {
			this.#isEnding = true;
			this.#grant.giveUp(now);
		}
	}

	#untie(): void {
		this.#driver.act((machine, now) => machine.untie(this.#grant, now));
	}

	#releaseOnce(isFast: boolean): Promise<void> {
		this.#released ??= this.#release(isFast);
		return this.#released;
	}

	/**
	 * Releases the lock at the end of a block. With `fastRelease` it waits only for the write (SPEC.md 13.24).
	 *
	 * @internal
	 */
	endBlock(): Promise<void> {
		const { fastRelease } = this.#driver;
		if (!fastRelease || this.#released || !this.#grant.mayReleaseFast(monotonic())) {
			return this.#releaseOnce(fastRelease); // a block that waits may end before the answer too, after RELEASE_WAIT
		}
		return this.#releaseFast();
	}

	#releaseFast(): Promise<void> {
		return new Promise((resolve, reject) => {
			let isWritten = false;
			this.#releaseOnce(true).then(resolve, (error: StileError) => (isWritten ? this.#failedLate(error) : reject(error)));
			this.#driver.whenWritten(this.#grant.conn, () => {
				isWritten = true;
				resolve();
			});
		});
	}

	#failedLate(error: StileError): void {
		this.#loss.report?.lost(error);
		this.#driver.releaseFailed(error);
	}

	/**
	 * Runs work and then releases the lock. `stop` aborts the lock's signal early.
	 *
	 * @internal
	 */
	async run<T>(work: (lock: Lock) => T | Promise<T>, stop?: AbortSignal): Promise<T> {
		const interrupt = () => {
			// A leader that is stopped by its own signal keeps its lock, but closing takes the lock away.
			if (stop?.reason instanceof ClosedError) {
				this.#loss.told(this.key);
			}
			this.#loss.interrupt(stop?.reason);
		};
		stop?.addEventListener("abort", interrupt);
		try {
			const unlessStopped = () => {
				stop?.throwIfAborted();
				return work(this);
			};
			return await runAndRelease(this.#driver, this, unlessStopped, () => this.release());
		} finally {
			stop?.removeEventListener("abort", interrupt);
		}
	}

	/** Lets JSON.stringify log a lock. The token becomes a string, because a JSON number would round it. */
	toJSON(): { key: string; token: string; shared: boolean } {
		return { key: this.key, token: String(this.token), shared: this.shared };
	}

	#release(isFast: boolean): Promise<void> {
		this.#loss.endWork();
		const held = this.#grant.leftMs(monotonic()) > 0;
		if (this.#grant.isReleasedByToken) {
			this.#wasLostAtRelease = true;
			// The loss is told when this input ends, and the error may end the process.
			return Promise.resolve().then(() => {
				this.#driver.flush();
				throw this.#loss.reason;
			});
		}
		const caller = new Caller<void>(this.#driver);
		if (caller.enlist()) {
			const { fastReleases } = this.#driver.machine;
			// The R of a resumed lock waits for its claim's record, so the next acquire can't follow it (SPEC.md 13.22).
			const mayBePassed = isFast || this.#grant instanceof ResumedGrant;
			const delivery = new FastRelease(fastReleases, this.#grant, (error) => this.#delivered(caller, error), mayBePassed);
			if (!held) {
				delivery.list(); // the caller hears of the loss without waiting
			}
			this.#driver.act((_, now) => this.#grant.release(delivery, now));
		}
		const released = caller.promise;
		if (held) {
			return released;
		}
		this.#wasLostAtRelease = true;
		this.#driver.flush(); // the error may end the process
		const attempted = released.catch(doNothing);
		const reportLoss = () => Promise.reject(this.#loss.reason);
		// The caller of a closed client waits, because its process is about to exit (SPEC.md 13.31).
		return this.#driver.machine.closed ? attempted.then(reportLoss) : reportLoss();
	}

	#delivered(caller: Caller<void>, error: StileError | undefined): void {
		if (!error) {
			caller.resolve();
			return;
		}
		if (error instanceof LeaseLostError) {
			this.#loss.report?.lost(error);
		}
		caller.reject(error);
	}

	/**
	 * Releases the lock at the end of `await using`. It takes at most a second, and logs a release that fails.
	 *
	 * @throws LeaseLostError if the lock was lost, unless you have released or detached it. If your code has failed too, JavaScript
	 * throws a SuppressedError, with the loss in `error` and your error in `suppressed`
	 */
	async [Symbol.asyncDispose](): Promise<void> {
		const wasGivenUp = this.isGivenUp;
		let loss: LeaseLostError | undefined;
		await this.#endSoon(() => this.#driver.within(RELEASE_WAIT, this.endBlock())).catch((error: unknown) => {
			// A loss is logged too, because the message of a SuppressedError would not tell of it (SPEC.md 13.32).
			this.#driver.releaseFailed(error);
			loss = error instanceof LeaseLostError ? error : undefined;
		});
		loss ??= this.lossAtRelease;
		if (loss && !wasGivenUp) {
			await warningsPrinted();
			throw loss;
		}
	}
}

watchUsing(Lock.prototype);

type Held = Pick<Lock, "held" | "signal" | "release"> & {
	readonly firstKey: string;
	readonly lossAtRelease: LeaseLostError | undefined;
	beginWork(): void;
	endBlock(): Promise<void>;
};

export const endBlock = (lock: Held): Promise<void> => lock.endBlock();

/**
 * The block form, for one lock or several.
 *
 * @internal
 */
export async function runAndRelease<L extends Held, T>(
	driver: Driver,
	lock: L,
	work: (lock: L) => T | Promise<T>,
	release: (lock: L) => Promise<void>,
): Promise<T> {
	const entry = driver.working.add(lock);
	driver.settle();
	let result: T;
	try {
		if (!lock.held) {
			await lock.release(); // throws: the event loop was blocked since the grant
		}
		lock.beginWork();
		result = await work(lock);
		const warning = checkResult(result);
		if (warning) {
			driver.warnOfLazyResult(lock.firstKey, warning);
		}
	} catch (error) {
		// The error may end the process, so the release has to leave first.
		const failure = await driver.within(RELEASE_WAIT, release(lock)).catch((failure: unknown) => failure);
		if (isLoss(error, lock)) {
			throw lock.signal.reason;
		}
		await logHiddenLoss(driver, error, failure instanceof LeaseLostError ? failure : lock.signal.reason);
		throw error;
	} finally {
		driver.working.delete(entry);
		driver.settle();
	}
	await driver.within(RELEASE_WAIT, release(lock));
	if (lock.lossAtRelease) {
		throw lock.lossAtRelease;
	}
	return result;
}

/** Logs the loss of a lock whose block ends with the work's own error (SPEC.md 13.32). */
async function logHiddenLoss(driver: Driver, error: unknown, loss: unknown): Promise<void> {
	if (loss instanceof LeaseLostError && !messageOf(error).includes(loss.message)) {
		driver.warn("a lock was lost, and its work has failed", `${loss.message}; its work has failed too`);
		await warningsPrinted();
	}
}

/** Waits for a promise, for at most `ms`. */
export function within(ms: number, promise: Promise<unknown>): Promise<unknown> {
	return new Promise((resolve, reject) => {
		const timer = setTimeout(resolve, ms);
		void promise.then(resolve, reject).then(() => clearTimeout(timer));
	});
}

/** Whether work ended because its lock was lost. */
const isLoss = (error: unknown, { signal }: Held): boolean =>
	signal.aborted && (error === signal.reason || (isError(error) && error.name === "AbortError"));
