/** The lock table of the test server. */
import * as wire from "./wire.js";

const MAX_LEASE = 86_400_000; // the default of a real server
const NEVER = Number.POSITIVE_INFINITY;

interface Waiter {
	conn: object;
	key: string;
	leaseMs: number;
	limit: number;
	share: number;
	/** The key with the nonce, or "". */
	name: string;
	/** The answer, also while it has to wait for that of an older request; for a grant, its token. */
	line: string;
}

interface Held {
	key: string;
	share: number;
	token: string;
	ends: number;
	name: string;
}

/** A lock table without I/O. Any object can stand for a connection. Answers collect in `sent`. */
export class LockTable {
	readonly sent: { conn: object; line: string }[] = [];
	readonly held = new Map<string, Held>(); // by token
	private waiting: Waiter[] = [];
	private unanswered: Waiter[] = [];
	/** The nonces, with their keys, of acquires that have ended. */
	private readonly spent = new Set<string>();
	private token = BigInt(Date.now()) << 20n;

	constructor(private readonly defaultLeaseMs: number) {}

	/** When `tick` is due. */
	next(): number {
		return Math.min(...this.waiting.map(({ limit }) => limit), ...[...this.held.values()].map(({ ends }) => ends));
	}

	/** Expires waits first, then leases. */
	tick(now: number): void {
		for (const waiter of this.waiting.filter(({ limit }) => limit <= now)) {
			this.refuse(waiter, now);
		}
		for (const holder of this.held.values()) {
			if (holder.ends <= now) {
				this.free(holder, now);
			}
		}
	}

	/** Cancels the waiting requests of a closed connection. Its locks stay held. */
	dropped(conn: object, now: number): void {
		this.waiting = this.waiting.filter((waiter) => waiter.conn !== conn);
		this.unanswered = this.unanswered.filter((waiter) => waiter.conn !== conn);
		for (const { key } of this.waiting) {
			this.grantNext(key, now);
		}
	}

	/** Force-releases a key. Returns whether it was held. */
	breakLock(key: string, now: number): boolean {
		const holders = this.holders(key);
		for (const holder of holders) {
			this.free(holder, now);
		}
		return holders.length > 0;
	}

	private holders(key: string): Held[] {
		return [...this.held.values()].filter((holder) => holder.key === key);
	}

	private leaseMs(seconds: string | undefined): number {
		return Math.min(Math.round(Number(seconds) * 1000) || this.defaultLeaseMs, MAX_LEASE);
	}

	/** Carries out a request: one line without its end. */
	received(conn: object, line: string, now: number): void {
		this.tick(now);
		const [op = "", key = "", ...fields] = line.split(" ");
		const say = (text: string) => this.sent.push({ conn, line: text });
		const [token = ""] = fields;
		const grant = this.held.get(token);
		if (op === "H") {
			say("H 1 127.0.0.1:5625 keep,ping,hello,resume,share");
		} else if (op === "P") {
			say(line);
		} else if (op === "A") {
			const share = fields.at(-1)?.startsWith("/") ? Number(fields.pop()?.slice(1)) || Number.POSITIVE_INFINITY : 1;
			const waitMs = Math.round(Number(fields[0]) * 1000);
			const name = fields[2] ? `${key} ${fields[2]}` : "";
			const limit = waitMs > 0 ? now + waitMs : NEVER;
			this.acquire({ conn, key, leaseMs: this.leaseMs(fields[1]), share, limit, name, line: "" }, waitMs >= 0, now);
		} else if (op === "C") {
			this.cancel(`${key} ${token}`, now);
			say(line);
		} else if (op !== "R" && op !== "K") {
			say(`E ${op} ${key} unknown-op`);
		} else if (grant?.key !== key) {
			say(`E ${op} ${key} not-held`);
		} else if (op === "R") {
			say(line);
			this.free(grant, now);
		} else {
			const leaseMs = this.leaseMs(fields[1]);
			grant.ends = now + leaseMs;
			say(`K ${key} ${token} ${wire.formatMs(leaseMs)}`);
		}
	}

	private acquire(waiter: Waiter, queues: boolean, now: number): void {
		const { key, name } = waiter;
		const grant = this.holders(key).find((holder) => name && holder.name === name);
		const older = this.waiting.findIndex((other) => name && other.name === name);
		this.unanswered.push(waiter);
		if (this.spent.has(name)) {
			this.answer(waiter, `E A ${key} spent`, now);
		} else if (grant) {
			this.answer(waiter, grant.token, now);
		} else {
			const [replaced] = older < 0 ? [] : this.waiting.splice(older, 1, waiter);
			if (replaced) {
				this.answer(replaced, `E A ${key} superseded`, now);
			} else {
				this.waiting.push(waiter);
			}
			this.grantNext(key, now);
			if (!queues) {
				this.refuse(waiter, now);
			}
		}
	}

	private cancel(name: string, now: number): void {
		const waiter = this.waiting.find((other) => other.name === name);
		const holder = [...this.held.values()].find((other) => other.name === name);
		if (waiter) {
			this.refuse(waiter, now);
		} else if (holder) {
			this.free(holder, now);
		}
		this.spent.add(name);
	}

	private grant(waiter: Waiter, now: number): void {
		const { key, leaseMs, share, name } = waiter;
		const token = String(++this.token);
		this.held.set(token, { key, share, token, ends: now + leaseMs, name });
		this.answer(waiter, token, now);
	}

	private refuse(waiter: Waiter, now: number): void {
		if (!waiter.line) {
			this.end(waiter.name);
			this.answer(waiter, `T ${waiter.key}`, now);
			this.grantNext(waiter.key, now);
		}
	}

	private end(name: string): void {
		if (name) {
			this.spent.add(name);
		}
	}

	private free(holder: Held, now: number): void {
		this.end(holder.name);
		this.held.delete(holder.token);
		this.grantNext(holder.key, now);
	}

	/** Grants the key to the head of the queue for as long as it fits (SPEC.md 6.7). */
	private grantNext(key: string, now: number): void {
		for (const waiter of this.waiting.filter((other) => other.key === key)) {
			const all = [waiter, ...this.holders(key)];
			if (all.some(({ share }) => share < all.length)) {
				return;
			}
			this.grant(waiter, now);
		}
	}

	/** Says how much is left of a lease now, as the answer may have waited. */
	private granted({ key, line: token }: Waiter, now: number): string {
		const grant = this.held.get(token);
		return `A ${key} ${token} ${wire.formatMs(grant ? Math.floor(grant.ends - now) : 0)}`;
	}

	/** Answers for one key come in the order of the requests on a connection. */
	private answer(waiter: Waiter, line: string, now: number): void {
		waiter.line = line;
		this.waiting = this.waiting.filter((other) => other !== waiter);
		for (const other of this.unanswered.filter(({ conn, key }) => conn === waiter.conn && key === waiter.key)) {
			if (!other.line) {
				return;
			}
			this.unanswered.splice(this.unanswered.indexOf(other), 1);
			this.sent.push({ conn: other.conn, line: /^\d/.test(other.line) ? this.granted(other, now) : other.line });
		}
	}
}
