/** The options of the client and of its calls, and their validation. */
import { type ConnectionOptions, createSecureContext } from "node:tls";
import { inspect } from "node:util";
import type { Log, Secret } from "./driver.js";
import * as wire from "./wire.js";

/** What `connect` may be told. */
export interface ConnectOptions {
	/**
	 * What the servers ask for: the secret itself, the URL of a file, or a function. The file (its first line) is read, and the
	 * function called, at each connection. Without `tls` the secret is sent in clear text.
	 */
	secret?: Secret | undefined;
	/** True for the certificate authorities that Node knows, or options for `tls.connect` such as `ca`, `cert` and `key`. */
	tls?: boolean | ConnectionOptions | undefined;
	/** How the client appears in the servers' logs. */
	name?: string | undefined;
	/**
	 * How long an acquire goes on, within its wait, when no server serves. Left out: 10 seconds while any server answers, as
	 * during a failover, and not at all if none can be reached.
	 */
	retryForMs?: number | undefined;
	/** Refuses redirects to servers that are not among the addresses. */
	onlyListed?: boolean | undefined;
	/**
	 * Hears what happens in the background. Left out: warnings are process warnings, and the rest is shown with
	 * NODE_DEBUG=stile-lock.
	 */
	log?: Log | undefined;
}

/** What every acquire may be told. */
export interface LeaseOptions {
	/**
	 * After how long a server takes the lock back if this program dies. Left out: the server's default, usually 30 seconds. The
	 * lease is renewed as long as the lock is held.
	 */
	leaseMs?: number | undefined;
	/**
	 * How many clients may hold the key at the same time, this one included, as with the permits of a semaphore: 1 to 9999. Where
	 * the numbers differ, the smallest one counts. Everybody waits in one line, in the order of the calls.
	 */
	share?: number | undefined;
}

export interface TryOptions extends LeaseOptions {
	/**
	 * Lets any number of clients hold the key at the same time, as readers. An acquire without it is the writer: it waits for all
	 * readers, and later readers wait behind it.
	 */
	shared?: boolean | undefined;
}

export interface AcquireOptions extends TryOptions {
	/** How long to stand in the queue at most. Left out: no limit. 0: try once. */
	waitMs?: number | undefined;
	/** Ends the wait: the promise is rejected with the signal's reason, and no lock is left behind. */
	signal?: AbortSignal | undefined;
	/** False lets the lease run out unless you call `keep`. */
	renew?: boolean | undefined;
}

export type LeadOptions = LeaseOptions & Pick<AcquireOptions, "signal">;
export type OnceOptions = LeadOptions & Pick<AcquireOptions, "waitMs">;

export const CONNECT_OPTIONS = ["secret", "tls", "name", "retryForMs", "onlyListed", "log"];
export const ACQUIRE_OPTIONS = ["waitMs", "leaseMs", "signal", "renew", "share", "shared"];

/** Catches the typos of JavaScript callers: `{ wait: 100 }` would wait without limit. */
export function checkOptions(options: object, known: readonly string[]): void {
	if (typeof options !== "object") {
		throw new TypeError(`the options are ${inspect(options)}: pass an object with any of ${known.join(", ")}`);
	}
	for (const name in options) {
		if (!known.includes(name)) {
			throw new TypeError(`unknown option "${name}": use ${known.join(", ")}`);
		}
	}
}

/** Parses the certificates now, so that `connect` reports a mistake in them. */
export function toTls(tls: ConnectOptions["tls"]): ConnectionOptions | undefined {
	if (!tls) {
		return undefined;
	}
	const options = tls === true ? {} : tls;
	try {
		createSecureContext(options);
	} catch (cause) {
		throw new TypeError(`invalid tls options (ca, cert and key take contents, not paths): ${cause}`, { cause });
	}
	return options;
}

export function toMs(value: number, what: string): number {
	if (typeof value !== "number" || !(value >= 0 && value <= wire.MAX_MS)) {
		throw new RangeError(`${what} is ${inspect(value)}: it must be a number of milliseconds from 0 to 999999999999`);
	}
	return Math.ceil(value);
}

export function toLease(leaseMs: number | undefined): number {
	if (leaseMs === 0) {
		throw new RangeError("leaseMs is 0: leave it out for the server's default, usually 30 seconds");
	}
	return leaseMs === undefined ? 0 : toMs(leaseMs, "leaseMs");
}

/** How many may hold the key, as on the wire: 0 is any number. */
export function toShare({ share = 1, shared = false }: TryOptions): number {
	if (!(Number.isInteger(share) && share >= 1 && share <= wire.MAX_SHARE)) {
		throw new RangeError(`share is ${inspect(share)}: it must be a whole number from 1 to ${wire.MAX_SHARE}`);
	}
	if (typeof shared !== "boolean") {
		throw new TypeError(`shared is ${inspect(shared)}: it must be true or false; use share for a number of permits`);
	}
	if (shared && share !== 1) {
		throw new TypeError("share and shared exclude each other: shared lets any number of clients hold the key");
	}
	return shared ? 0 : share;
}

export function toKey(key: string): string {
	const bytes = typeof key === "string" ? wire.encode(key) : undefined;
	if (bytes === undefined || !wire.isKey(bytes)) {
		const rule = 'a key is 1 to 255 bytes without spaces and control characters, and not "?"';
		throw new TypeError(`${JSON.stringify(key)} is no key: ${rule}`);
	}
	return bytes;
}
