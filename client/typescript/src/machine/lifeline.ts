/** The option freeAfterExitMs: when lifelines are dialled, pinged and given up (SPEC.md 13.29). There is no I/O here. */
import { randomBytes } from "node:crypto";
import type { Address } from "./address.js";
import type { Level } from "./conn.js";
import { BACKGROUND_CONNECT_TIMEOUT } from "./endpoint.js";
import { Timer, type Timers } from "./timers.js";
import * as wire from "./wire.js";

const FIRST_PAUSE = 250;
const MAX_PAUSE = 3000; // the longest pause before a lifeline is dialled again (SPEC.md 13.29)
const REFUSED_PAUSE = 60_000;
const PING_EVERY = 15_000;
const PING_WITHIN = 2000;
const UNTIE_EVERY = 200;
const MAX_OWED = 10_000;
const MAX_UNANSWERED = 900; // SPEC.md 3.6

export const LEASE_DECIDES = "freeAfterExitMs: the lease decides after a crash";
const REFUSALS = new Map([
	["indirect", "a proxy or address translation is between this client and the server"],
	["unknown-op", "the server does not offer the profile exit"],
	["limit", "the server has reached a limit on connections"],
]);

/** What lifelines need of the machine. */
export interface LifelineHost {
	readonly timers: Timers;
	readonly connectTimeoutMs: number;
	log(level: Level, message: string): void;
}

/** The connection of a lifeline, from the start of its dial. */
export interface Link {
	write(bytes: string): void;
	/** Resets the connection before it returns. No event follows. */
	reset(): void;
}

/** The lifelines of one client, and the unties that it owes. */
export class Lifelines {
	/** The key of each token. */
	readonly owed = new Map<string, string>();
	private readonly lines = new Map<string, Lifeline>();
	/** The addresses that are never dialled again: enough tries would find a port that matches by chance. */
	private readonly indirect = new Set<string>();
	private isClosed = false;
	private hasWarned = false;

	/** `dial` leads to a later call of `Lifeline.connected` or `Lifeline.lost`. */
	constructor(
		readonly host: LifelineHost,
		readonly terms: { name: string; tie: string; delayMs: number },
		readonly dial: (line: Lifeline) => Link,
	) {}

	/** Whether a lifeline is on its way that has not failed so far. None is open while an untie is owed. */
	get areOpening(): boolean {
		return [...this.lines.values()].some((line) => line.failures === 0 && !line.isOpen);
	}

	use(address: Address, listed: boolean, now: number): void {
		if (!this.lines.has(address.id) && !this.indirect.has(address.id) && !this.isClosed) {
			this.lines.set(address.id, new Lifeline(this, address, listed, now));
		}
	}

	/** An ordinary connection is live again, so the server may have restarted. */
	check({ id }: Address, now: number): void {
		this.lines.get(id)?.check(now);
	}

	drop({ id }: Address): void {
		this.lines.get(id)?.reset();
		this.lines.delete(id);
	}

	giveUp(address: Address): void {
		this.indirect.add(address.id);
		this.drop(address);
	}

	close(): void {
		this.isClosed = true;
		for (const { address } of this.lines.values()) {
			this.drop(address);
		}
		this.owed.clear();
	}

	/** When this returns, the exit of the process proves nothing until the grant is untied. */
	owe(key: string, token: string, now: number): void {
		if (this.isClosed) {
			return;
		}
		this.owed.set(token, key);
		if (this.owed.size > MAX_OWED) {
			this.host.log("warn", `${LEASE_DECIDES}: no server has confirmed 10,000 detached locks, so the option is now off`);
			this.close();
		}
		for (const line of this.lines.values()) {
			line.withdraw(now);
		}
	}

	untied(token: string, now: number): void {
		if (this.owed.delete(token) && this.owed.size === 0) {
			for (const line of this.lines.values()) {
				line.step(now);
			}
		}
	}

	warn(why: string): void {
		if (!this.hasWarned) {
			this.hasWarned = true;
			this.host.log("warn", `${LEASE_DECIDES}: ${why}`);
		}
	}
}

/** The state of an established connection. */
class Session {
	readonly input = new wire.Lines();
	/** For the answers to H, X and P. */
	readonly deadlines = new Map<string, number>();
	readonly unties: { key: string; token: string }[] = []; // the unanswered ones
	isAnnounced = false; // X was sent
	untieAt = 0;

	constructor(
		readonly local: string,
		/** Of the server. */
		readonly ip: string,
		public pingAt: number,
	) {}
}

/**
 * The lifeline to one address. While an untie is owed, its connection carries no X.
 *
 * Each attempt begins with a probe, because behind a proxy the ports of one connection can be equal by chance.
 */
export class Lifeline {
	/** The time for an attempt, as in SPEC.md 13.2. */
	readonly withinMs: number;
	failures = 0;
	/** Where the probe of this attempt was direct. Until then the link is the probe. */
	probedIp: string | undefined;
	private link: Link | undefined;
	private session: Session | undefined;
	private dialAt: number;
	private readonly timer: Timer;

	constructor(
		private readonly owner: Lifelines,
		readonly address: Address,
		readonly listed: boolean,
		now: number,
	) {
		this.withinMs = Math.max(owner.host.connectTimeoutMs, BACKGROUND_CONNECT_TIMEOUT);
		this.timer = new Timer(owner.host.timers, (now) => this.step(now));
		this.dialAt = now;
		this.step(now);
	}

	get isOpen(): boolean {
		return this.session?.isAnnounced === true && !this.session.deadlines.has("X");
	}

	check(now: number): void {
		this.dialAt = now;
		if (this.session) {
			this.session.pingAt = now;
		}
		this.timer.set(now);
	}

	/** Takes an X back. Node can't set SO_LINGER, so that needs a reset. */
	withdraw(now: number): void {
		if (this.session?.isAnnounced) {
			this.reset();
			this.step(now);
		}
	}

	connected(local: string, ip: string, secret: string, now: number): void {
		this.session = new Session(local, ip, now + PING_EVERY);
		this.session.deadlines.set("H", now + this.withinMs);
		const hello = wire.hello(this.owner.terms.name, secret);
		if (this.probedIp) {
			this.send(this.session, hello, now);
		} else {
			this.probe(this.session, hello, now);
		}
	}

	/** No nonce has the tie of a probe, so its end proves nothing. */
	private probe(session: Session, hello: string, now: number): void {
		const tie = `exit-${randomBytes(12).toString("base64url")}`;
		session.deadlines.set("X", now + this.withinMs);
		this.timer.set(now + this.withinMs);
		this.link?.write(hello + this.exitLine(session, tie));
	}

	private exitLine({ local }: Session, tie: string): string {
		return `X ${local} ${tie} ${wire.formatMs(this.owner.terms.delayMs)}\n`;
	}

	private probePassed({ ip }: Session): void {
		this.reset();
		this.probedIp = ip;
		this.link = this.owner.dial(this);
	}

	lost(why: string, now: number, pause = Math.min(FIRST_PAUSE * 2 ** this.failures, MAX_PAUSE)): void {
		this.owner.host.log("debug", `${this.address.text}: no lifeline: ${why}`);
		this.reset();
		this.failures++;
		this.dialAt = now + pause;
		this.timer.set(this.dialAt);
	}

	reset(): void {
		this.timer.stop();
		this.link?.reset();
		this.link = this.session = this.probedIp = undefined;
	}

	step(now: number): void {
		const { session } = this;
		if (session && now >= Math.min(...session.deadlines.values())) {
			this.lost("no answer in time", now);
		} else if (session && this.probedIp) {
			this.send(session, "", now);
		} else if (session) {
			this.timer.set(Math.min(...session.deadlines.values())); // a probe only waits for its answer
		} else if (now < this.dialAt) {
			this.timer.set(this.dialAt);
		} else if (!this.link) {
			this.dialAt = now + FIRST_PAUSE; // many detached locks must not cause as many dials
			this.link = this.owner.dial(this);
		}
	}

	private send(session: Session, hello: string, now: number): void {
		const { owed, terms } = this.owner;
		let out = hello;
		if (owed.size === 0 && !session.isAnnounced) {
			session.isAnnounced = true;
			session.deadlines.set("X", now + this.withinMs);
			out += this.exitLine(session, terms.tie);
		}
		if (now >= session.pingAt) {
			session.pingAt = now + PING_EVERY;
			if (!session.deadlines.has("P")) {
				session.deadlines.set("P", now + PING_WITHIN);
				out += wire.ping("alive");
			}
		}
		if (now >= session.untieAt) {
			session.untieAt = now + UNTIE_EVERY;
			for (const [token, key] of [...owed].slice(0, MAX_UNANSWERED - session.unties.length)) {
				session.unties.push({ key, token });
				out += `U ${key} ${token}\n`;
			}
		}
		const due = Math.min(session.pingAt, ...session.deadlines.values());
		this.timer.set(owed.size > 0 ? Math.min(due, session.untieAt) : due);
		if (out) {
			this.link?.write(out);
		}
	}

	received(bytes: string, now: number): void {
		for (const line of this.session?.input.feed(bytes) ?? []) {
			if (this.session) {
				this.answered(this.session, line, now);
			}
		}
		if (this.session?.input.tooLong) {
			this.lost("the server sent a line of more than 1,024 bytes", now);
		}
	}

	private answered(session: Session, line: string, now: number): void {
		const [op, key, result] = parseReply(line);
		const untie = op === "U" && session.unties.find((untie) => untie.key === key);
		if (untie && result !== "unknown-op") {
			session.unties.splice(session.unties.indexOf(untie), 1);
			if ([untie.token, "not-held", "forbidden"].includes(result)) {
				this.untied(session, untie.token, now);
			}
		} else if (REFUSALS.has(result)) {
			this.owner.warn(`${this.address.text}: ${REFUSALS.get(result)}`);
			this.lost(result, now, REFUSED_PAUSE);
			if (result === "indirect") {
				this.owner.giveUp(this.address);
			}
		} else if (result !== (op === "X" ? "direct" : "") || !session.deadlines.delete(op)) {
			this.lost(`the server answered ${wire.show(line)}`, now);
		} else if (op === "X" && !this.probedIp) {
			this.probePassed(session);
		} else if (op === "X") {
			this.failures = 0;
			this.owner.host.log("debug", `${this.address.text}: the lifeline is open`);
		}
	}

	private untied(session: Session, token: string, now: number): void {
		if (session.unties.length === 0) {
			session.untieAt = now; // this node serves, so later unties need not wait
			this.timer.set(now);
		}
		this.owner.untied(token, now);
	}
}

/** Returns the op and key of the request, and the result: an error code, or the third field of X and U. */
function parseReply(line: string): [string, string, string] {
	const [op, key, third] = line.split(" ");
	if ((op === "X" || op === "U") && key && third) {
		return [op, key, third];
	}
	const answer = wire.parseAnswer(line);
	return answer ? [answer.request, answer.key, answer.op === "M" ? "moved" : answer.code] : ["?", "?", "malformed"];
}
