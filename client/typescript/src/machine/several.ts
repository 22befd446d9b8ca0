/** The first step of a call for several keys: it tries them all in one write (SPEC.md 13.21). */

import { ClosedError, type StileError } from "../errors.js";
import { Acquire } from "./acquire.js";
import { type Conn, MAX_WAITING } from "./conn.js";
import type { Grant } from "./grant.js";
import type { Machine } from "./machine.js";
import { awaitCancel } from "./second-try.js";
import type { Terms } from "./settings.js";
import { NO_QUEUE } from "./wire.js";

export class Tries {
	private readonly tries: Acquire[];
	private granted = 0;
	private onDecided: (() => void) | undefined;
	private endReservation: ((now: number) => void) | undefined;

	/** The keys are ascending. With isBrief, the caller has a wait, which slow tries must not exceed. */
	constructor(
		private readonly machine: Machine,
		keys: readonly string[],
		{ leaseMs, share, value }: Terms,
		isBrief = false,
	) {
		const notify = () => {
			while (this.tries[this.granted]?.grant) {
				this.granted++;
			}
			if (this.tries[this.granted]?.done ?? true) {
				this.onDecided?.();
			}
		};
		this.tries = keys.map((key) => new Acquire(machine, key, NO_QUEUE, leaseMs, notify, share, value));
		for (const call of this.tries) {
			call.isBrief = isBrief;
		}
	}

	/** The place of the call among the client's calls for the first key. */
	get number(): number | undefined {
		return this.tries[0]?.number;
	}

	/**
	 * onDecided is called when all keys are granted, or the first that is not granted is known. Returns false, and sends nothing,
	 * if the keys must be acquired one after the other.
	 */
	start(onDecided: () => void, now: number): boolean {
		const conn = this.choose();
		if (!conn) {
			return false;
		}
		this.onDecided = onDecided;
		for (const call of this.tries) {
			call.only = conn;
			this.machine.begin(call, now);
		}
		// The call may still have to queue for its first key, and later calls must not get there first (SPEC.md 13.17).
		const [first] = this.tries;
		this.endReservation = first && this.machine.orders.get(first.key)?.reserve(first.number, this.machine);
		return true;
	}

	/** The connection on which the tries were sent. */
	get conn(): Conn | undefined {
		return this.tries[0]?.only;
	}

	private choose(): Conn | undefined {
		const { machine, tries } = this;
		if (machine.closed || tries.some(({ key }) => machine.orders.has(key))) {
			return undefined;
		}
		const suits = (conn: Conn) =>
			conn.resumes && !conn.endpoint.spare && conn.unanswered + tries.length <= MAX_WAITING && !tries[0]?.lacks(conn);
		const [releasing, another] = new Set(tries.flatMap(({ key }) => machine.pool.releasesOf(key).map(({ conn }) => conn)));
		if (releasing) {
			return !another && suits(releasing) ? releasing : undefined;
		}
		const conn = machine.pool.first(suits);
		if (conn) {
			machine.pool.passCursor(conn);
		}
		return conn;
	}

	/**
	 * Returns the grants before the first key that was not granted, and that key's error. The later keys are given back: to wait
	 * with them could deadlock. onReleased is called when their releases have ended.
	 */
	conclude(onReleased: () => void, now: number): { grants: Grant[]; error: StileError | undefined } {
		const grants: Grant[] = [];
		for (const { grant } of this.tries) {
			if (!grant?.check(now)) {
				break;
			}
			grants.push(grant);
		}
		const rest = this.tries.slice(grants.length);
		const error = rest[0]?.error;
		let pending = 1;
		const released = () => --pending === 0 && onReleased();
		for (const call of rest) {
			call.giveUp(new ClosedError("an earlier key was not granted"), now);
			if (call.grant?.held || call.grant?.awaitsRelease) {
				pending++;
				call.grant.release(call.grant.delivery(released), now);
			}
		}
		released();
		return { grants, error };
	}

	/** Waits for the cancel of the try with this index, if it has one (SPEC.md 13.24). */
	async cancelled(index: number, signal: AbortSignal): Promise<void> {
		const call = this.tries[index];
		if (call?.error) {
			await awaitCancel(call.cancel, call.error, signal);
		}
	}

	/** Lets later calls for the first key go out. */
	yieldTurn(now: number): void {
		this.endReservation?.(now);
		this.endReservation = undefined;
	}
}
