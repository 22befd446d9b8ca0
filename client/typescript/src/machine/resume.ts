/** One call of `resume`: it takes the claim, and then renews the lock (SPEC.md 13.22). */

import { AlreadyResumedError, LeaseLostError, NotGrantedError, type StileError } from "../errors.js";
import { Acquire } from "./acquire.js";
import { claimKey, ResumedGrant } from "./claim.js";
import type { Grant } from "./grant.js";
import type { Machine } from "./machine.js";
import { Query } from "./query.js";
import type { Search } from "./route.js";
import * as wire from "./wire.js";

const CLAIM_WAIT = 1000; // lets the release of an earlier claim arrive
const CLAIM_FOR = 5000; // how long to ask again while no server serves that wait

/** What `Resume` needs of the driver. */
export interface ResumeHost {
	readonly machine: Machine;
	act(what: (machine: Machine, now: number) => void): void;
}

function claimLost(call: string): StileError {
	return new LeaseLostError(`${call}: its claim ended before a server had renewed the lock`, true);
}

function heldAlready(call: string): TypeError {
	return new TypeError(`${call}: this client holds that lock already`);
}

/** The keep that resumes the lock. After a stall, an answer may come before the callback that reports the end of the claim. */
class FirstKeep extends Query {
	constructor(
		private readonly claim: Grant,
		...query: ConstructorParameters<typeof Query>
	) {
		super(...query);
	}

	override route(now: number): void {
		if (this.claim.check(now)) {
			super.route(now);
		} else {
			this.giveUp(claimLost(this.name), now);
		}
	}
}

/** Each step begins in the callback of the one before, so that closing the client can't come between two and strand the claim. */
export class Resume {
	private search: Search | undefined;
	private asksUntil = 0;
	private stopped: StileError | undefined;

	/** The key is bytes. `notify` is called once. */
	constructor(
		private readonly host: ResumeHost,
		private readonly key: string,
		private readonly token: string,
		private readonly leaseMs: number,
		private readonly notify: (result: ResumedGrant | Error) => void,
	) {}

	private get name(): string {
		return `resume of "${wire.show(this.key)}"`;
	}

	/** This client's own lock with the token. A keep would change its lease behind its count (SPEC.md 13.15). */
	private get own(): Grant | undefined {
		return this.host.machine.heldGrant(this.key, this.token);
	}

	start(now: number): void {
		// For a lock that this client has resumed, the claim decides, as it does for any other caller.
		if (this.own && !(this.own instanceof ResumedGrant)) {
			this.notify(heldAlready(this.name));
			return;
		}
		this.asksUntil = now + Math.max(CLAIM_FOR, this.host.machine.retryForMs ?? 0);
		this.askForClaim(now);
	}

	giveUp(error: StileError, now: number): void {
		this.stopped ??= error;
		this.search?.giveUp(error, now);
	}

	private begin(search: Search, now: number): void {
		this.search = search;
		this.host.machine.begin(search, now);
		if (this.stopped) {
			search.giveUp(this.stopped, now);
		}
	}

	private askForClaim(now: number): void {
		const next = () => this.host.act((_, now) => this.claimAnswered(call, now));
		const call: Acquire = new Acquire(this.host.machine, claimKey(this.key, this.token), CLAIM_WAIT, this.leaseMs, next);
		call.isInternal = true;
		this.begin(call, now);
	}

	private claimAnswered({ grant, error }: Acquire, now: number): void {
		if (grant && this.own) {
			grant.release(grant.delivery(undefined), now);
			this.notify(heldAlready(this.name));
		} else if (grant) {
			this.renewLock(grant, now);
		} else if (!(error instanceof NotGrantedError)) {
			this.notify(error as StileError);
		} else if (!error.unserved) {
			const what = `another caller has already resumed the lock with the token ${this.token}`;
			this.notify(new AlreadyResumedError(`${this.name}: ${what}: try again later, in case that caller has died`));
		} else if (now < this.asksUntil) {
			this.askForClaim(now);
		} else {
			this.notify(error);
		}
	}

	private renewLock(claim: Grant, now: number): void {
		const next = () => this.host.act((_, now) => this.lockAnswered(claim, query, now));
		const line = wire.keep(this.key, this.token, this.leaseMs);
		const query: Query = new FirstKeep(claim, this.host.machine, "K", this.key, this.token, line, next);
		claim.isClaim = true;
		claim.hold(true, () => this.host.act((_, now) => this.giveUp(claimLost(this.name), now)));
		this.begin(query, now);
	}

	private lockAnswered(claim: Grant, query: Query, now: number): void {
		const result = this.grantOf(claim, query, now);
		if (!(result instanceof ResumedGrant)) {
			claim.release(claim.delivery(undefined), now);
		}
		this.notify(result);
	}

	private grantOf(claim: Grant, { result, error, mayHaveHappened }: Query, now: number): ResumedGrant | Error {
		if (error) {
			return error;
		}
		if (result?.answer.op !== "K") {
			return new LeaseLostError(`${this.name}: the token ${this.token} doesn't hold it`);
		}
		if (this.host.machine.grants.has(this.token)) {
			// An acquire of this client was granted the lock while the keep was on its way.
			this.own?.loseUntilRelease("a call of resume has changed its lease");
			return heldAlready(this.name);
		}
		if (!claim.check(now)) {
			return claimLost(this.name);
		}
		const { request, answer } = result;
		this.host.machine.shortened.check(this.key, this.leaseMs, answer.leaseMs, now - request.sent);
		const grant = new ResumedGrant(claim, request.conn, this.key, this.token, answer.leaseMs);
		grant.lease(request.sent, answer.leaseMs);
		grant.since = request.sent;
		if (mayHaveHappened) {
			// An earlier copy may still arrive. With 0, it has asked for the lease in this answer (SPEC.md 13.11).
			grant.keepUnanswered(this.leaseMs || answer.leaseMs);
		}
		return grant;
	}
}
