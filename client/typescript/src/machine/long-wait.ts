/** The warning that tells who is in the way of a long wait (SPEC.md 13.27). */
import { Acquire, type AcquireHost } from "./acquire.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

const LONG_WAIT = 10_000;
const MAX_ASKED = 10; // within LONG_WAIT
const LOOK_EVERY = 250; // at most, since a look visits every call
const NEVER = Number.POSITIVE_INFINITY;

/** Has one timer for all calls, so that a short wait costs none. */
export class LongWaits {
	private readonly timer: Timer;
	private asked: { key: string; at: number }[] = [];

	constructor(
		private readonly machine: AcquireHost,
		private readonly processName: string | undefined,
	) {
		this.timer = new Timer(machine.timers, (now) => this.look(now));
	}

	began(since: number): void {
		if (since + LONG_WAIT < this.timer.at) {
			this.timer.set(since + LONG_WAIT);
		}
	}

	private look(now: number): void {
		let oldest = NEVER;
		this.asked = this.asked.filter(({ at }) => now < at + LONG_WAIT);
		for (const call of this.machine.searches.toArray()) {
			if (call instanceof Acquire) {
				const whole = call.partOf ?? call;
				if (now >= whole.waitsSince + LONG_WAIT) {
					whole.waitsSince = NEVER;
					this.ask(call, now);
				}
				oldest = Math.min(oldest, whole.waitsSince);
			}
		}
		this.began(Math.max(oldest, now + LOOK_EVERY - LONG_WAIT));
	}

	private ask(call: Acquire, now: number): void {
		const { key } = call;
		if (this.asked.length >= MAX_ASKED || this.asked.some((asked) => asked.key === key)) {
			return;
		}
		const conn = [call.request?.conn, ...this.machine.pool.rotation()].find((conn) => conn?.isUsable && conn.values);
		if (conn) {
			this.asked.push({ key, at: now });
			conn.send("W", key, wire.who(key), { answered: (_, answer) => this.tell(call, answer), dropped: () => {} }, now);
		}
	}

	private tell(call: Acquire, answer: wire.Answer): void {
		const holding = wire.parseHolding(answer.line);
		if (!holding || call.grant || (call.partOf ?? call).done) {
			return;
		}
		const hint = this.hintAt(holding, answer.token);
		this.machine.log("warn", `still waiting for "${wire.show(call.key)}": ${wire.describe(holding)}${hint}`);
	}

	/** Only the token proves who holds a key. Containers and restarts repeat a host's name and a process id. */
	private hintAt(holding: wire.Holding, token: string): string {
		if (this.machine.grants.has(token)) {
			return "; the holder is this process";
		}
		const hasOwnName = holding.name !== "" && wire.factsOf(holding).by === this.processName;
		return hasOwnName ? "; the holder has the name of this process" : "";
	}
}
