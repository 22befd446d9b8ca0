/** The lock table of the test server. */
import * as wire from "./machine/wire.js";

const MAX_LEASE = 86_400_000; // the default of a real server
const MAX_RECORD = 372 * 86_400_000; // as on a real server
const NEVER = Number.POSITIVE_INFINITY;

interface Waiter {
	conn: object;
	key: string;
	leaseMs: number;
	limit: number;
	share: number;
	/** The key with the nonce, or "". */
	name: string;
	/** The field as on the wire, or "". */
	value: string;
	/** The answer, also while it has to wait for that of an older request; for a grant, its token. */
	line: string;
}

interface Held {
	key: string;
	share: number;
	token: string;
	ends: number;
	name: string;
	value: string;
	isRecord: boolean;
	since: number;
	/** The name of its client. */
	by: string | undefined;
}

interface Watcher {
	conn: object;
	key: string;
	token: string;
	limit: number;
}

/** A lock table without I/O. Any object can stand for a connection. Answers collect in `sent`. */
export class LockTable {
	readonly sent: { conn: object; line: string }[] = [];
	readonly held = new Map<string, Held>(); // by token
	private waiting: Waiter[] = [];
	private watchers: Watcher[] = [];
	private unanswered: Waiter[] = [];
	/** The nonces, with their keys, of acquires that have ended. */
	private readonly spent = new Set<string>();
	private readonly clients = new WeakMap<object, string>(); // the name in each hello
	private token = BigInt(Date.now()) << 20n;

	constructor(private readonly defaultLeaseMs: number) {}

	/** When `tick` is due. */
	next(): number {
		return Math.min(
			...[...this.waiting, ...this.watchers].map(({ limit }) => limit),
			...[...this.held.values()].map(({ ends }) => ends),
		);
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
		this.tell(({ limit }) => limit <= now, now);
	}

	/** Answers the watchers that are due, and those whose key has another holder. */
	private tell(isDue: (watcher: Watcher) => boolean, now: number): void {
		this.watchers = this.watchers.filter((watcher) => {
			const { conn, key, token } = watcher;
			const all = this.holders(key);
			const [first] = all;
			if ((first?.token ?? "0") === token && !isDue(watcher)) {
				return true;
			}
			const held = first && `W ${key} ${first.token} ${wire.formatMs(Math.max(0, Math.floor(first.ends - now)))} ${all.length}`;
			const line = held && `${held}${first.value && " "}${first.value}${this.holding(conn, key, now)}`;
			this.sent.push({ conn, line: line || `E W ${key} not-held` });
			return false;
		});
	}

	private watch(conn: object, key: string, [token = "", wait = "-1"]: string[], now: number): void {
		const limit = wait === "0" ? NEVER : now + Number(wait) * 1000;
		this.watchers.push({ conn, key, token, limit });
		// An answer is never held back: the older ones come first (SPEC.md 4.7).
		const isAnswered = limit <= now || token !== (this.holders(key)[0]?.token ?? "0");
		this.tell((other) => isAnswered && other.conn === conn && other.key === key, now);
	}

	/** Cancels the waiting requests of a closed connection. Its locks stay held. */
	dropped(conn: object, now: number): void {
		this.waiting = this.waiting.filter((waiter) => waiter.conn !== conn);
		this.unanswered = this.unanswered.filter((waiter) => waiter.conn !== conn);
		this.watchers = this.watchers.filter((watcher) => watcher.conn !== conn);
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
		this.tell(() => false, now);
		return holders.length > 0;
	}

	private holders(key: string): Held[] {
		return [...this.held.values()].filter((holder) => holder.key === key);
	}

	/** The fields that describe the holder (SPEC.md 4.9). */
	private holding(conn: object, key: string, now: number, timedOut?: Waiter): string {
		const [first] = this.holders(key);
		if (!first || !this.clients.has(conn)) {
			return "";
		}
		const waiting = this.waiting.filter((waiter) => waiter.key === key && waiter !== timedOut).length;
		return ` held=${wire.formatMs(Math.floor(now - first.since))} waiting=${waiting}${first.by ? ` by=${first.by}` : ""}`;
	}

	private leaseMs(seconds: string | undefined, most = MAX_LEASE): number {
		return Math.min(Math.round(Number(seconds) * 1000) || this.defaultLeaseMs, most);
	}

	/** Carries out a request: one line without its end. */
	received(conn: object, line: string, now: number): void {
		this.tick(now);
		const [op = "", key = "", ...fields] = line.split(" ");
		const say = (text: string) => this.sent.push({ conn, line: text });
		const value = (fields.at(-1)?.startsWith("=") && fields.pop()) || "";
		const [token = ""] = fields;
		const grant = this.held.get(token);
		if (op === "H") {
			this.clients.set(conn, token);
			say("H 1 127.0.0.1:5625 keep,ping,hello,resume,share,value");
		} else if (op === "P") {
			say(line);
		} else if (op === "A") {
			const share = fields.at(-1)?.startsWith("/") ? Number(fields.pop()?.slice(1)) || Number.POSITIVE_INFINITY : 1;
			const waitMs = Math.round(Number(fields[0]) * 1000);
			const name = fields[2] ? `${key} ${fields[2]}` : "";
			const limit = waitMs > 0 ? now + waitMs : NEVER;
			const checksMaximum = share === Number.POSITIVE_INFINITY && key.endsWith("#max"); // SPEC.md 4.8
			const leaseMs = this.leaseMs(fields[1], checksMaximum ? MAX_RECORD : MAX_LEASE);
			this.acquire({ conn, key, leaseMs, share, limit, name, value, line: "" }, waitMs >= 0, now);
		} else if (op === "C") {
			this.cancel(`${key} ${token}`, now);
			say(line);
		} else if (op === "W") {
			this.watch(conn, key, fields, now);
		} else if (op !== "R" && op !== "K" && op !== "F") {
			say(`E ${op} ${key} unknown-op`);
		} else if (grant?.key !== key || (op === "K" && grant.isRecord)) {
			say(`E ${op} ${key} not-held`);
		} else if (op === "R") {
			say(line);
			this.free(grant, now);
		} else {
			const leaseMs = this.leaseMs(fields[1], op === "F" ? (MAX_RECORD / 12) * 13 : MAX_LEASE);
			grant.ends = now + leaseMs;
			grant.isRecord = op === "F";
			grant.value = value || grant.value;
			say(`${op} ${key} ${token} ${wire.formatMs(leaseMs)}`);
		}
		this.tell(() => false, now);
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
		} else if (holder && !holder.isRecord) {
			this.free(holder, now);
		}
		this.spent.add(name);
	}

	private grant(waiter: Waiter, now: number): void {
		const { key, leaseMs, share, name, value } = waiter;
		const token = String(++this.token);
		const by = this.clients.get(waiter.conn);
		this.held.set(token, { key, share, token, ends: now + leaseMs, name, value, isRecord: false, since: now, by });
		this.answer(waiter, token, now);
	}

	private refuse(waiter: Waiter, now: number): void {
		if (!waiter.line) {
			this.end(waiter.name);
			this.answer(waiter, `T ${waiter.key}${this.holding(waiter.conn, waiter.key, now, waiter)}`, now);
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
