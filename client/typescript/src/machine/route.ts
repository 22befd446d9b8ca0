/** How a call finds the node that serves: SPEC.md 13.7 to 13.9, 13.16. */

import { NoActiveError, NoConnectionError, type StileError, UnsupportedError } from "../errors.js";
import { Call } from "./call.js";
import type { Conn, Owner, Request } from "./conn.js";
import { PAUSE_MAX, pauseAfter } from "./endpoint.js";
import type { Waiter } from "./further.js";
import type { HeldHost } from "./grant.js";
import type { Entry, List } from "./list.js";
import { SmallSet } from "./list.js";
import { Timer } from "./timers.js";
import * as wire from "./wire.js";

export const ANSWER_GRACE = 200; // time for an answer to arrive after the wait has ended
export const RETRY_FOR = 10_000; // how long to retry while servers answer but none is active
export const HELD_BY_SERVER = 3000; // a node that is not active holds a request for less than this

/** What a search needs of the machine. */
export interface SearchHost extends HeldHost {
	readonly searches: List<Search>;
	readonly waitingForConnection: Set<Search>;
	readonly retryForMs: number | undefined;
	readonly dialsEnded: number;
}

/** A call that asks the servers in rounds until one serves it. A round asks every live connection once. */
export abstract class Search<Host extends SearchHost = SearchHost> extends Call<Host> implements Owner, Waiter {
	/** The request whose answer decides. */
	request: Request | undefined;
	/** Its place in `machine.searches`. */
	entry: Entry<Search> | undefined;

	protected readonly tried = new SmallSet<Conn>();
	protected target: { readonly conn: Conn | undefined } | undefined; // where a redirect leads
	protected declined = false; // since `unservedSince` a server has answered that it is not active
	protected answerLost = false;
	private hasWaited = false; // a server has kept one of its requests for more than PAUSE_MAX
	protected rounds = 0;
	private roundDials = 0; // Machine.dialsEnded at the start of the round
	private again: Timer | undefined;
	protected unservedSince = 0; // the start of the call, or when it last left a server's queue
	private notes: Map<string, string> | undefined;
	private waitsAt: Set<Waiter> | undefined; // for a further connection
	private isCrowded = false; // in this round a further connection could not be opened

	protected abstract get name(): string;
	/** Sends the request, waits for a connection, or fails. */
	abstract route(now: number): void;
	abstract answered(request: Request, answer: wire.Answer, now: number): void;
	abstract dropped(request: Request, reason: string, now: number): void;
	/** What the call needs and this server lacks, such as "share", or "". */
	protected abstract lacks(conn: Conn): string;

	get mayHaveHappened(): boolean {
		return this.answerLost || this.request !== undefined;
	}

	start(now: number): void {
		this.unservedSince = now;
		this.roundDials = this.machine.dialsEnded;
		this.route(now);
	}

	protected mayAsk(conn: Conn): boolean {
		return conn.isUsable && !this.tried.has(conn) && !this.lacks(conn);
	}

	/** The connection that a redirect named, or else the next of this round. */
	protected next(): Conn | undefined {
		const target = this.target?.conn;
		return target && this.mayAsk(target) ? target : this.machine.pool.first((conn) => this.mayAsk(conn));
	}

	/** Returns true if the active node, which a redirect has named, can't serve the call. The call then fails. */
	protected stopsAtTarget(now: number): boolean {
		const target = this.target?.conn;
		if (!target?.isUsable || !this.lacks(target)) {
			return false;
		}
		this.unsupported(this.lacks(target), now);
		return true;
	}

	protected unsupported(profile: string, now: number): void {
		const text = `${this.name}: the servers don't support ${profile}s: upgrade them`;
		this.fail(new UnsupportedError(text, this.mayHaveHappened), now);
	}

	/** Waits for a further connection to the address of one that is full. */
	protected waitForRoom(full: Conn, now: number): void {
		const { address } = full.endpoint;
		const further = this.machine.pool.further(full);
		const failure = further.failureSince(this.roundDials);
		if (failure) {
			this.note(full, `full, and no further connection: ${failure}`);
			this.tried.add(full);
			this.isCrowded = true;
			this.retryOrFail(now);
		} else {
			this.waitsAt = further.waiting.add(this);
			this.machine.pool.widen(address, this.machine.searches.size, now);
		}
	}

	/**
	 * Schedules another round after every live connection has failed, and dials the other addresses. Without a live connection,
	 * the call fails when all dials have failed, unless it awaits a restart.
	 */
	protected retryOrFail(now: number): void {
		const { machine } = this;
		machine.pool.astray.askedInVain(now);
		let isConnected = false;
		let isDialling = false;
		let wasReached = false; // a dial of this round succeeded, but its connection is lost
		let isAble = false;
		let lacking = "";
		for (const endpoint of machine.pool.endpoints) {
			if (endpoint.conn?.live) {
				isConnected = true;
				lacking = this.lacks(endpoint.conn);
				isAble ||= !lacking;
			} else if (endpoint.ended <= this.roundDials) {
				endpoint.demand(now);
				isDialling = true;
			} else {
				wasReached ||= endpoint.failures === 0;
			}
		}
		if (isConnected && !isDialling && !isAble) {
			this.unsupported(lacking, now);
			return;
		}
		const pause = isConnected && isDialling ? PAUSE_MAX : pauseAfter(this.rounds);
		this.again ??= new Timer(machine.timers, (now) => this.nextRound(now));
		if (this.again.at > now + pause) {
			const dialsAgain = machine.retryForMs !== undefined || (this.hasWaited && wasReached) || this.awaitsRestart(now);
			const goesOn = isConnected || (dialsAgain && !isDialling && !machine.pool.needsTls);
			const limit = this.unservedSince + (machine.retryForMs ?? RETRY_FOR);
			// A call that has not reached a server yet waits for a slow lookup or secret, however long that takes.
			const isOverdue = (isConnected || this.answerLost) && now > Math.max(limit, this.unservedSince + RETRY_FOR);
			if (goesOn && now + pause <= limit) {
				this.again.set(now + pause);
			} else if (!isDialling || isOverdue) {
				this.fail(this.unserved(isConnected), now);
				return;
			}
		}
		machine.waitingForConnection.add(this);
	}

	/** Whether the call goes on by default, although no server can be reached (SPEC.md 13.7). */
	protected awaitsRestart(_now: number): boolean {
		return false;
	}

	protected unserved(isConnected: boolean): StileError {
		const { pool } = this.machine;
		const whyUnreached = pool.needsTls ? "every address is skipped" : "no server could be reached";
		const whyUnconnected = pool.isUnauthorized ? "the secret is missing or wrong" : whyUnreached;
		const whyUnserved = isConnected ? "no server is active" : whyUnconnected;
		const text = this.isCrowded ? "the connections are full" : whyUnserved;
		const Kind = isConnected && !this.isCrowded ? NoActiveError : NoConnectionError;
		return new Kind(`${this.name}: ${text} (${this.reasons})`, this.mayHaveHappened);
	}

	private nextRound(now: number): void {
		this.newRound();
		this.rounds++;
		if (this.machine.waitingForConnection.delete(this)) {
			this.route(now);
		}
	}

	protected newRound(): void {
		this.tried.clear();
		this.target = undefined;
		this.isCrowded = false;
		this.again?.stop();
		this.roundDials = this.machine.dialsEnded;
	}

	/** Moves on if the answer says that this node doesn't serve. Returns whether it did. */
	protected passedOn(request: Request, answer: wire.Answer, now: number): boolean {
		if (answer.op !== "M" && !["no-active", "stopping", "limit"].includes(answer.code)) {
			return false;
		}
		this.queueEnded(request, now);
		if (answer.op === "M") {
			this.target = this.machine.pool.redirects.follow(request.conn, answer.address, now);
			this.note(request.conn, `redirects to ${wire.show(answer.address)}`);
		} else {
			this.declined = true;
			this.note(request.conn, `answered ${wire.reason(answer)}`);
		}
		this.route(now);
		return true;
	}

	/** Gives up the request on a lost or silent connection. The call goes on at the next `Machine.wake`. */
	protected moveOn(request: Request, now: number): void {
		this.request = undefined;
		this.answerLost = true;
		this.queueEnded(request, now);
		if (now > request.sent + PAUSE_MAX) {
			this.newRound(); // the answers of the other servers are outdated
		}
		this.machine.waitingForConnection.add(this);
	}

	/** Restarts the retry period if the request had waited in a server's queue (SPEC.md 13.7). */
	protected queueEnded(request: Request, now: number): void {
		this.hasWaited ||= now > request.sent + PAUSE_MAX;
		if (now > request.sent + HELD_BY_SERVER) {
			this.unservedSince = now;
			this.declined = false;
			this.rounds = 0;
		}
	}

	protected stopWaiting(): void {
		this.machine.waitingForConnection.delete(this);
		this.waitsAt?.delete(this);
		this.waitsAt = undefined;
	}

	/** Ends the call for its caller's sake. */
	giveUp(error: StileError, now: number): void {
		if (!this.done) {
			this.fail(error, now);
		}
	}

	protected fail(error: StileError, now: number): void {
		this.finish(error, now);
	}

	protected finish(error: StileError | undefined, _now: number): void {
		this.stopWaiting();
		this.request = undefined;
		this.again?.stop();
		this.machine.searches.delete(this.entry);
		this.end(error);
	}

	protected note(conn: Conn, what: string): void {
		this.notes ??= new Map();
		this.notes.set(conn.endpoint.address.text, what);
	}

	protected get reasons(): string {
		return this.machine.pool.reasons(this.notes);
	}
}
