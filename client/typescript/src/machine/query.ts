/** A request that may be repeated freely: who holds a key (SPEC.md 13.20), or the keep that resumes a lock (13.22). */

import { type Notify, refused } from "./call.js";
import type { Conn, Request } from "./conn.js";
import { Search, type SearchHost } from "./route.js";
import * as wire from "./wire.js";

export class Query extends Search {
	/** The answer, which may be not-held, and its request. */
	result: { answer: wire.Answer; request: Request } | undefined;

	constructor(
		machine: SearchHost,
		private readonly op: "W" | "K",
		private readonly key: string,
		private readonly token: string,
		private readonly line: string,
		notify: Notify,
	) {
		super(machine, notify);
	}

	protected get name(): string {
		return `${this.op === "W" ? "holder" : "resume"} of "${wire.show(this.key)}"`;
	}

	override get mayHaveHappened(): boolean {
		return this.op === "K" && super.mayHaveHappened;
	}

	protected lacks(conn: Conn): string {
		return (this.op === "W" ? conn.values : conn.keeps) ? "" : this.feature;
	}

	private get feature(): string {
		return this.op === "W" ? "value" : "renewal";
	}

	route(now: number): void {
		this.stopWaiting();
		if (this.stopsAtTarget(now)) {
			return;
		}
		const chosen = this.next();
		const conn =
			!chosen || chosen.hasRoom ? chosen : this.machine.pool.withRoom(chosen.endpoint.address, (c) => !this.lacks(c));
		if (!chosen) {
			this.retryOrFail(now);
		} else if (!conn) {
			this.waitForRoom(chosen, now);
		} else {
			this.tried.add(chosen);
			this.target = undefined;
			this.request = conn.send(this.op, this.key, this.line, this, now);
			this.request.token = this.token;
		}
	}

	answered(request: Request, answer: wire.Answer, now: number): void {
		if (request !== this.request) {
			return;
		}
		this.request = undefined;
		if (answer.op === this.op || answer.code === "not-held") {
			this.result = { answer, request };
			this.finish(undefined, now);
		} else if (answer.code === "unknown-op") {
			this.unsupported(this.feature, now);
		} else if (!this.passedOn(request, answer, now)) {
			this.fail(refused(answer, this.name, this.mayHaveHappened), now);
		}
	}

	dropped(request: Request, reason: string, now: number): void {
		if (request === this.request) {
			this.note(request.conn, reason);
			this.moveOn(request, now);
		}
	}

	silent(request: Request, now: number): void {
		this.dropped(request, "silent", now);
	}
}
