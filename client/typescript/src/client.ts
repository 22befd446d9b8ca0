import { randomBytes } from "node:crypto";
import { debuglog } from "node:util";
import { Acquire } from "./acquire.js";
import { Address } from "./address.js";
import { monotonic, sleep } from "./clock.js";
import { Driver, type Log } from "./driver.js";
import { CONNECT_TIMEOUT } from "./endpoint.js";
import { ClosedError, NotGrantedError, type StileError, UnsupportedError } from "./errors.js";
import { messageOf, onAbort } from "./foreign.js";
import { GUARANTEED_LEASE } from "./held.js";
import { ended, Lock, within } from "./lock.js";
import {
	ACQUIRE_OPTIONS,
	type AcquireOptions,
	CONNECT_OPTIONS,
	type ConnectOptions,
	checkOptions,
	defaultName,
	type LeadOptions,
	type OnceOptions,
	type TryOptions,
	toKey,
	toLease,
	toMs,
	toShare,
	toTls,
} from "./options.js";
import { RETRY_FOR } from "./search.js";
import { checkSecret, isFileUrl } from "./secret.js";
import * as wire from "./wire.js";

const LEAD_PAUSE_MIN = 100;
const LEAD_PAUSE_MAX = 30_000;
const LEAD_PAUSE_UNSERVED = 3000; // as often as the client tries to connect
const RESIGN_WITHIN = 5000; // how long close() waits for the work of a leader to end
const ONCE_WAIT = 5000; // allows for machines that start a job at slightly different times

const debug = debuglog("stile-lock");

const defaultLog: Log = (level, message) => {
	if (level === "warn") {
		process.emitWarning(message, "StileWarning");
	} else {
		debug("%s", message);
	}
};

/**
 * Connects to the servers of one cluster in the background. A server that is down is not an error. Create one client per
 * program.
 *
 * @param addresses host:port of each server, as a list or separated by commas
 * @throws TypeError or RangeError if an argument is invalid
 */
export function connect(addresses: string | readonly string[], options: ConnectOptions = {}): Client {
	return new Client(addresses, options);
}

/** The backoff before a candidate queues again. It grows while terms are short. */
export class LeadPauses {
	private next = LEAD_PAUSE_MIN;

	/** Returns the next pause. termMs is the length of the term, or undefined if the acquire failed. */
	after(termMs: number | undefined): number {
		if (termMs !== undefined && termMs > LEAD_PAUSE_MAX) {
			this.next = LEAD_PAUSE_MIN;
		}
		const pause = Math.min(this.next, termMs === undefined ? LEAD_PAUSE_UNSERVED : LEAD_PAUSE_MAX);
		this.next = pause * 2;
		return pause;
	}
}

/** The connections to one cluster. `connect` makes it. */
export class Client implements AsyncDisposable {
	readonly #driver: Driver;
	readonly #closing = new AbortController();
	readonly #terms = new Set<Promise<unknown>>();

	/** @internal */
	constructor(addresses: string | readonly string[], options: ConnectOptions) {
		checkOptions(options, CONNECT_OPTIONS);
		const listed = (typeof addresses === "string" ? addresses.split(",") : (addresses ?? [])).map((address) => address.trim());
		const parsed = listed.filter((address) => address !== "").map((address) => Address.parse(address));
		if (parsed.length === 0) {
			throw new TypeError("no address was given: it must be one or more host:port, separated by commas");
		}
		const name = wire.encode(options.name ?? defaultName());
		if (name === undefined || !wire.isName(name)) {
			throw new TypeError(`"${options.name}" is not a valid name: it is 1 to 64 bytes without spaces and control characters`);
		}
		if (options.secret !== undefined && typeof options.secret !== "function" && !isFileUrl(options.secret)) {
			checkSecret(options.secret);
		}
		if (options.connectTimeoutMs === 0) {
			throw new RangeError("connectTimeoutMs is 0: leave it out for the default of 1 second");
		}
		const settings = {
			addresses: parsed,
			name,
			onlyListed: options.onlyListed ?? false,
			retryForMs: options.retryForMs === undefined ? undefined : toMs(options.retryForMs, "retryForMs"),
			connectTimeoutMs: toMs(options.connectTimeoutMs ?? CONNECT_TIMEOUT, "connectTimeoutMs"),
			nonces: randomBytes(12).toString("base64url"),
			random: Math.random,
		};
		this.#driver = new Driver(settings, options.secret, toTls(options.tls), options.log ?? defaultLog);
	}

	/**
	 * Waits for the lock and returns it. Release it, or write `await using lock = …` (SPEC.md 13.6).
	 *
	 * The queue is first in, first out. Locks are not reentrant: a holder that acquires its key again waits.
	 *
	 * @param key 1 to 255 bytes without spaces or control characters
	 * @throws NotGrantedError if the wait timed out; NoConnectionError or NoActiveError if no server is reachable or active;
	 * UnsupportedError if the servers don't support shares; RefusedError; ClosedError; the reason of the signal; TypeError or
	 * RangeError for invalid arguments
	 */
	async acquire(key: string, options: AcquireOptions = {}): Promise<Lock> {
		return await this.#acquire(key, options, false);
	}

	async #acquire(key: string, options: AcquireOptions, leads: boolean): Promise<Lock> {
		checkOptions(options, ACQUIRE_OPTIONS);
		const { waitMs, leaseMs, signal, renew = true } = options;
		const share = toShare(options);
		const bytes = toKey(key);
		const wait = waitMs === undefined ? 0 : toMs(waitMs, "waitMs") || wire.NO_QUEUE;
		const lease = toLease(leaseMs);
		signal?.throwIfAborted();
		return await ended((resolve, reject) => {
			const onEnd = (error: StileError | undefined) => {
				unlisten();
				if (call.grant) {
					resolve(new Lock(this.#driver, call.grant, key, share !== 1, renew, leads));
				} else {
					reject(signal?.aborted ? signal.reason : error);
				}
			};
			const call = new Acquire(this.#driver.machine, bytes, wait, lease, onEnd, share);
			const abort = () => this.#driver.act((_, now) => call.giveUp(new ClosedError("the caller gave up"), now));
			const unlisten = onAbort(signal, abort);
			this.#driver.act((machine, now) => machine.begin(call, now));
		});
	}

	/**
	 * Returns the lock, or null if it is taken.
	 *
	 * @throws the errors of `acquire`, and NotGrantedError if a connected server did not answer within 200 ms
	 */
	async tryAcquire(key: string, options: TryOptions = {}): Promise<Lock | null> {
		return await this.#acquireUnlessTaken(key, { ...options, waitMs: 0 }, 0);
	}

	/** Returns null if the key is taken. A wait that no server answered is repeated until `retryUntil`. */
	async #acquireUnlessTaken(key: string, options: AcquireOptions, retryUntil: number): Promise<Lock | null> {
		for (;;) {
			try {
				return await this.acquire(key, options);
			} catch (error) {
				if (error instanceof NotGrantedError && !error.unserved) {
					return null;
				}
				if (!(error instanceof NotGrantedError) || monotonic() >= retryUntil) {
					throw error;
				}
			}
		}
	}

	/**
	 * Waits for the lock, runs `work` while it is held, and releases it. Returns what `work` returned.
	 *
	 * When the lock is lost, its signal is aborted; `work` should end soon then.
	 *
	 * @throws what `acquire` throws, what `work` throws, and LeaseLostError if the lock was lost while `work` ran
	 */
	async lock<T>(key: string, work: (lock: Lock) => T | Promise<T>, options: AcquireOptions = {}): Promise<T> {
		return await (await this.acquire(key, options)).run(work);
	}

	/**
	 * Runs `work` whenever this client is the leader, until the client is closed or `options.signal` is aborted. The lock's
	 * token is the term.
	 *
	 * `work` must end when `lock.signal` is aborted. That happens in both cases above, and when renewals fail and only a third
	 * of the lease is left (10 seconds at most), so that `work` can stop before another leader starts.
	 *
	 * When `work` ends, the client releases the lock, logs any error, and queues again after a pause. The pause doubles from 0.1
	 * to 30 seconds while terms are shorter than 30 seconds.
	 *
	 * @throws the reason of `options.signal`; UnsupportedError if the servers don't support shares; TypeError or RangeError
	 */
	async lead(key: string, work: (lock: Lock) => unknown, options: LeadOptions = {}): Promise<void> {
		const { signal } = options;
		const pauses = new LeadPauses();
		const stop = AbortSignal.any(signal ? [signal, this.#closing.signal] : [this.#closing.signal]);
		while (!stop.aborted) {
			let began: number | undefined;
			try {
				const lock = await this.#acquire(key, options, true);
				began = monotonic();
				// The term is registered before the work starts, which may call close().
				const term = Promise.resolve().then(() => lock.run(work, stop));
				this.#terms.add(term);
				await term.finally(() => this.#terms.delete(term));
			} catch (error) {
				const isFinal = [UnsupportedError, TypeError, RangeError].some((kind) => error instanceof kind);
				if (began === undefined && isFinal) {
					throw error;
				}
				if (!stop.aborted) {
					const what = began === undefined ? "cannot lead" : "the term has ended";
					this.#driver.log("warn", `lead "${key}": ${what}: ${messageOf(error)}`);
				}
			}
			const pause = pauses.after(began === undefined ? undefined : monotonic() - began);
			await sleep(pause, stop);
		}
		signal?.throwIfAborted();
	}

	/**
	 * Runs `work` on one machine per period, and returns whether it ran here. Use it for a cron job in replicas.
	 *
	 * The key stays held until the period ends, even if this program exits. The period starts with the call. If the
	 * work fails, the next caller runs it. If its machine dies, the key is free when the lease ends.
	 *
	 * A call that finds the key held waits for `waitMs` (5 seconds by default, half the period at most) and then gives up.
	 * An outage of the servers extends the period, so 23 hours is the safer period for a daily job.
	 *
	 * The work can run twice after a restart of all servers, a failover or a partition. Use the token if it must not.
	 *
	 * @throws the errors of `acquire` and of `work`, and RangeError if the period exceeds the servers' --max-lease
	 * (24 hours by default). LeaseLostError means that another machine may repeat the work
	 */
	async once(key: string, periodMs: number, work: (lock: Lock) => unknown, options: OnceOptions = {}): Promise<boolean> {
		const began = monotonic();
		const period = toMs(periodMs, "periodMs");
		if (period === 0) {
			throw new RangeError("periodMs is 0: it must be 1 or more");
		}
		const waitMs = Math.min(options.waitMs ?? ONCE_WAIT, Math.ceil(period / 2));
		// The wait is for other machines. It must not cut short the search for a server.
		const retryFor = Math.min(this.#driver.machine.retryForMs ?? RETRY_FOR, period / 2 - waitMs);
		const lock = await this.#acquireUnlessTaken(key, { ...options, waitMs }, began + retryFor);
		if (!lock) {
			return false;
		}
		await lock.run(async () => {
			await this.#checkLongest(period);
			await work(lock);
			const left = Math.floor(began + period - monotonic());
			if (left > 0) {
				await lock.leave(left);
			}
		});
		return true;
	}

	/**
	 * Refuses a period that exceeds the servers' longest lease, which an acquire reveals. It uses a random key: with the
	 * caller's key, a crash would leave that held.
	 */
	async #checkLongest(period: number): Promise<void> {
		if (period <= GUARANTEED_LEASE) {
			return;
		}
		const asked = monotonic();
		const probe = await this.acquire(`once/${randomBytes(12).toString("base64url")}`, { leaseMs: period, renew: false });
		const longest = probe.expiresInMs + monotonic() - asked;
		void probe.release();
		if (longest < period - 1) {
			const most = `the servers let a key be held for ${Math.round(longest / 1000)} s at most`;
			throw new RangeError(`periodMs is ${period}, but ${most}: raise their --max-lease`);
		}
	}

	/**
	 * Closes the connections and fails pending calls with ClosedError.
	 *
	 * A leader first gets 5 seconds to stop and release its lock. Other locks are not released, because their work may still be
	 * running: they count as lost, and their leases expire.
	 */
	async close(): Promise<void> {
		this.#closing.abort(new ClosedError("the client was closed"));
		if (this.#terms.size > 0) {
			await within(RESIGN_WITHIN, Promise.allSettled(this.#terms));
		}
		await this.#driver.close();
	}

	[Symbol.asyncDispose](): Promise<void> {
		return this.close();
	}
}
