/** A job that runs on one machine per period (SPEC.md 13.23). */
import { randomBytes } from "node:crypto";
import { NoConnectionError, NotGrantedError, StileError, UnsupportedError } from "./errors.js";
import { checkFinished, checkResult } from "./lazy.js";
import { COUNTED } from "./machine/grant.js";
import { RECORD_LIMITS } from "./machine/keep.js";
import { UNCONFIRMED_RELEASE } from "./machine/second-try.js";
import { type AcquireOptions, cut, type OnceOptions, toMs } from "./options.js";
import { type Every, longestRecord, type Period, periodAt } from "./period.js";
import { SignOfLife } from "./sign-of-life.js";

const GUARANTEED_LEASE = 60_000; // every server allows leases of this length
const WAIT = 5000; // allows for machines that start a job at slightly different times
const GRANT_TAKES = 1000; // at most so much of the time until the grant counts as part of a duration
const FAR_OFF = 30_000; // a record's clock that is further ahead is reported
const RESTART_PAUSE = 250; // between two looks while the servers may be restarting
const NOT_RECORDED = "the job ran, but that is not recorded";

/** What `runOnce` found. */
export type OnceResult =
	| { outcome: "ran" }
	/** The client named `by` finished the job at `at`, for the period that ends at `until`. */
	| { outcome: "skipped"; by: string; at: Date; until: Date }
	/** Another machine runs the job now, or the key is held without a record. */
	| { outcome: "busy" };

/** What a job needs of its lock. */
export interface JobLock {
	readonly expiresInMs: number;
	readonly isGivenUp: boolean;
	run(work: () => Promise<void>): Promise<void>;
	leave(leaseMs: number, record?: string): Promise<void>;
	release(): Promise<void>;
}

/** What a job needs of the client and the clocks. */
export interface JobHost<L extends JobLock> {
	readonly name: string;
	readonly retryForMs: number;
	wall(): number;
	monotonic(): number;
	/** Whether the calls that queue now go on by default, although no server can be reached. */
	awaitsRestart(): boolean;
	/** `text` is the same for every job. */
	warn(message: string, text: string): void;
	warnOfLazyResult(warning: string): void;
	sleep(ms: number): Promise<void>;
	holder(): Promise<{ token: bigint; value: string | undefined; expiresInMs: number } | null>;
	/** The tokens of the key whose release by this client was unanswered at the call. */
	readonly released?: readonly bigint[] | undefined;
	/** `isRepeated` says that the job repeats the acquire while no node serves, so that the acquire does not wait for one. */
	acquire(key: string, options: AcquireOptions, isRepeated?: boolean): Promise<L>;
	/** Releases a record. */
	remove(token: bigint): Promise<void>;
}

export function parseRecord(value = ""): { by: string; at: Date; until: Date } | undefined {
	const [kind, ...fields] = value.split(" ");
	const field = (name: string) => fields.find((text) => text.startsWith(`${name}=`))?.slice(name.length + 1) ?? "";
	const [at, until] = [new Date(field("at")), new Date(field("until"))];
	const isExact = at.toJSON() === field("at") && until.toJSON() === field("until");
	return kind === "once" && isExact ? { by: field("by"), at, until } : undefined;
}

/** One call of `runOnce`. */
export class Job<L extends JobLock> {
	private period: Period;
	private readonly waitMs: number;
	private readonly horizon: number;
	private readonly began: number;
	/** An extra wait moves it. */
	private waitEnds: number;
	/** A wait that the user has given is never extended. */
	private readonly signOfLife: SignOfLife | undefined;
	/** The earliest start of a duration: the call, or the end of a record that it has waited for. */
	private notBefore: number;
	private hasWarnedOfClock = false;

	constructor(
		private readonly host: JobHost<L>,
		private readonly key: string,
		private readonly every: Every,
		private readonly work: (lock: L) => unknown,
		private readonly options: OnceOptions,
	) {
		const now = host.wall();
		this.period = periodAt(every, now);
		this.waitMs = Math.min(toMs(options.waitMs ?? WAIT, "waitMs"), Math.ceil((this.period.until - now) / 2));
		this.horizon = this.period.horizon ?? now + this.waitMs;
		this.began = host.monotonic();
		this.waitEnds = this.began + this.waitMs;
		const hasOwnWait = typeof options.waitMs === "number";
		this.signOfLife = hasOwnWait ? undefined : new SignOfLife(this.began, this.period.until - now);
		this.notBefore = now;
	}

	async run(): Promise<OnceResult> {
		const { host } = this;
		let hasTriedLate = false;
		// Several holders can't be told by one record.
		while ((this.options.share ?? 1) === 1) {
			const sent = host.monotonic();
			const holder = await host.holder().catch((error) => this.excuse(error));
			if (holder === "unsupported") {
				break;
			}
			if (holder === "restart") {
				await host.sleep(RESTART_PAUSE);
				continue;
			}
			const record = parseRecord(holder?.value);
			if (holder && record) {
				this.checkClock(record, holder.expiresInMs);
			}
			if (holder && record && record.until.getTime() > this.horizon) {
				this.checkPeriod(record, holder.token);
				return { outcome: "skipped", ...record };
			}
			const isOfAnother = holder !== null && !record && !host.released?.includes(holder.token);
			if (isOfAnother) {
				this.extendWait(holder, sent);
			}
			const isLast = sent >= this.waitEnds;
			if (holder && record) {
				await host.sleep(record.until.getTime() - host.wall());
				await host.remove(holder.token); // an outage may have extended its lease
				this.notBefore = Math.max(this.notBefore, record.until.getTime());
			} else if (isOfAnother && isLast) {
				return { outcome: "busy" };
			} else if (holder && isLast && hasTriedLate) {
				// The client's own released lock never makes the key busy. An acquire follows its release (SPEC.md 13.24).
				throw new NotGrantedError(`once "${this.key}": ${UNCONFIRMED_RELEASE}`, false, true);
			} else {
				hasTriedLate = isLast;
				const left = Math.max(0, this.waitEnds - host.monotonic());
				const lock = await this.take(Math.min(left, WAIT), this.waitEnds - this.began + host.retryForMs);
				if (typeof lock === "object") {
					return await this.runUnder(lock, true);
				}
			}
		}
		return await this.runWithoutRecord();
	}

	/** Tells why the call goes on after a `W` that has failed, or throws its error. */
	private excuse(error: unknown): "unsupported" | "restart" {
		if (error instanceof UnsupportedError) {
			return "unsupported";
		}
		const hasTime = this.host.monotonic() + RESTART_PAUSE <= this.waitEnds;
		if (error instanceof NoConnectionError && hasTime && this.host.awaitsRestart()) {
			return "restart";
		}
		throw error;
	}

	/** Adds an extra wait if the wait is over and no holder has shown a sign of life. `sent` is the time of the `W`. */
	private extendWait(holder: { token: bigint; expiresInMs: number }, sent: number): void {
		const now = this.host.monotonic();
		this.signOfLife?.note(holder, sent, now);
		const extraWait = this.signOfLife?.extraWait(now) ?? 0;
		if (sent >= this.waitEnds && extraWait > 0) {
			this.waitEnds = now + extraWait;
		}
	}

	/** The server counts a record's lease on its own clock, so a short lease shows a wrong clock. An outage makes a long one. */
	private checkClock({ by, until }: { by: string; until: Date }, leaseMs: number): void {
		const difference = until.getTime() - this.host.wall() - leaseMs;
		if (difference <= FAR_OFF || this.hasWarnedOfClock) {
			return;
		}
		this.hasWarnedOfClock = true;
		const seconds = Math.round(difference / 1000);
		const cause = `the clock of this machine or of ${by} is off by ${seconds} s`;
		const what = `the record ends at ${until.toISOString()}, but its lease ends in ${Math.round(leaseMs / 1000)} s`;
		this.host.warn(`once "${this.key}": ${what}: ${cause}. Check the clocks of both machines`, "once: check the clocks");
	}

	/** Refuses a record that this call's period can't explain. Both times come from the writer's clock, so no other clock counts. */
	private checkPeriod({ at, until }: { at: Date; until: Date }, token: bigint): void {
		if (until.getTime() - at.getTime() <= longestRecord(this.every)) {
			return;
		}
		const command = `stile release --token ${token} -- '${this.key.replaceAll("'", "'\\''")}'`;
		const what = `the job can't run, because the key has the record of a longer period, until ${until.toISOString()}`;
		throw new RangeError(`once "${this.key}": ${what}. To end that record, run: ${command}`);
	}

	/** Takes a held key for a job that is done, or under way. */
	private async runWithoutRecord(): Promise<OnceResult> {
		// The wait is for other machines. It must not cut short the search for a server.
		const retryFor = Math.min(this.host.retryForMs, this.period.leaseMs / 2 - this.waitMs);
		// A node that stands still also lets the dials fail.
		const forgiveDials = (error: unknown): "unserved" => {
			if (error instanceof NoConnectionError && this.host.monotonic() < this.began + retryFor) {
				return "unserved";
			}
			throw error;
		};
		let lock = await this.take(this.waitMs, retryFor, true);
		while (lock === "unserved") {
			lock = await this.take(this.waitMs, retryFor, true).catch(forgiveDials);
		}
		return lock === "taken" ? { outcome: "busy" } : await this.runUnder(lock, false);
	}

	/** A wait that no server has served is an error once the call is `retryFor` old. */
	private async take(waitMs: number, retryFor: number, isRepeated = false): Promise<L | "taken" | "unserved"> {
		try {
			return await this.host.acquire(this.key, { ...this.options, waitMs }, isRepeated);
		} catch (error) {
			if (error instanceof NotGrantedError && (!error.unserved || this.host.monotonic() < this.began + retryFor)) {
				return error.unserved ? "unserved" : "taken";
			}
			throw error;
		}
	}

	private async runUnder(lock: L, records: boolean): Promise<OnceResult> {
		this.period = this.periodAtGrant(this.host.wall());
		let isDone = false;
		let isGivenUp = false;
		try {
			await lock.run(async () => {
				await this.checkLongest(records);
				await this.runWork(lock);
				isDone = true;
				isGivenUp = lock.isGivenUp;
				if (!isGivenUp) {
					await this.holdForPeriod(lock, records);
				}
			});
		} catch (error) {
			if (isDone && error instanceof StileError) {
				// The class stays, because programs catch it.
				error.message = `once "${this.key}": ${NOT_RECORDED}: ${error.message}`;
				Error.captureStackTrace(error);
			}
			throw error;
		}
		if (isGivenUp) {
			this.host.warn(
				`once "${this.key}": ${NOT_RECORDED}: the job gave up its own lock, so the next caller runs it again`,
				NOT_RECORDED,
			);
		}
		return { outcome: "ran" };
	}

	private periodAtGrant(now: number): Period {
		if (typeof this.every === "object") {
			return periodAt(this.every, now); // the record of a machine whose clock is ahead ends early, so the horizon applies again
		}
		const allowance = Math.min(Math.floor(this.period.leaseMs / 100), GRANT_TAKES);
		return periodAt(this.every, Math.max(this.notBefore, now - allowance));
	}

	/** Returns only if the job is done. */
	private async runWork(lock: L): Promise<void> {
		const { signal } = this.options;
		if (lock.expiresInMs <= 0) {
			await lock.release(); // throws: the lock was lost while the maximum was checked
		}
		signal?.throwIfAborted();
		const result = await this.work(lock);
		checkFinished(this.key, result);
		const warning = checkResult(result);
		if (warning) {
			this.host.warnOfLazyResult(warning);
		}
		signal?.throwIfAborted(); // a job that was asked to stop may have done half of its work
	}

	private async holdForPeriod(lock: L, records: boolean): Promise<void> {
		const [at, until] = [new Date(this.host.wall()), new Date(this.period.until)];
		if (at < until) {
			const record = `once until=${until.toISOString()} at=${at.toISOString()} by=${this.host.name}`;
			await lock.leave(until.getTime() - at.getTime(), records ? record : undefined);
		}
	}

	/**
	 * Refuses a period that exceeds the servers' maximum, which an acquire reveals. A crash leaves that key held, so it is
	 * taken as a reader, or else has a random name.
	 */
	private async checkLongest(hasShares: boolean): Promise<void> {
		const { leaseMs } = this.period;
		if (leaseMs <= GUARANTEED_LEASE) {
			return;
		}
		const suffix = hasShares ? "#max" : `#max-${randomBytes(12).toString("base64url")}`;
		const asked = this.host.monotonic();
		const options = { leaseMs, renew: false, shared: hasShares, signal: this.options.signal };
		const probe = await this.host.acquire(cut(this.key, 255 - suffix.length) + suffix, options);
		const longest = (probe.expiresInMs + this.host.monotonic() - asked) / COUNTED;
		void probe.release();
		if (longest < leaseMs - 1) {
			const what = typeof this.every === "number" ? `periodMs is ${leaseMs}` : `the period is "${this.every.every}"`;
			const most = `the servers let a key be held for ${Math.round(longest / 1000)} s at most`;
			const limits = hasShares ? RECORD_LIMITS : "their --max-lease or the account's max-lease";
			throw new RangeError(`${what}, but ${most}: raise ${limits}`);
		}
	}
}
