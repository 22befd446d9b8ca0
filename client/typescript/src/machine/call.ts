/** The wait of a caller, and its result. */
import { ForbiddenError, OverQuotaError, RefusedError, type StileError } from "../errors.js";
import type { Level } from "./conn.js";
import type { Pool } from "./pool.js";
import type { Timers } from "./timers.js";
import * as wire from "./wire.js";

export const RESEND = 200;

// These errors had no effect, and a retry may succeed.
export const RETRYABLE = new Set(["no-active", "stopping", "limit", "queue-full"]);

export function refused(answer: wire.Answer, what: string, mayHaveHappened: boolean): RefusedError {
	const text = wire.reason(answer);
	const code = wire.show(answer.code);
	const Kind = code === "forbidden" ? ForbiddenError : code === "over-quota" ? OverQuotaError : RefusedError;
	return new Kind(`${what}: refused: ${text}`, mayHaveHappened || !wire.hadNoEffect(answer.code), code);
}

/** What every call needs of the machine. */
export interface CallHost {
	readonly pool: Pool;
	readonly timers: Timers;
	readonly callbacks: (() => void)[];
	readonly closed: boolean;
	log(level: Level, message: string, text?: string): void;
}

export type Notify = (error: StileError | undefined) => void;

/** An operation that a caller can wait for. */
export class Call<Host extends CallHost = CallHost> {
	done = false;
	error: StileError | undefined;

	/** notify is called once, when the call is done. */
	constructor(
		readonly machine: Host,
		readonly notify: Notify | undefined,
	) {}

	/** Returns false if the call had ended before. */
	end(error?: StileError): boolean {
		if (this.done) {
			return false;
		}
		this.done = true;
		this.error = error;
		this.machine.callbacks.push(() => this.notify?.(error));
		return true;
	}
}
