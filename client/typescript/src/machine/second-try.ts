/** Keeps a lock that was released without waiting from refusing the client's next acquire of its key (SPEC.md 13.24). */

import { NotGrantedError, type StileError, UndeliveredError } from "../errors.js";
import { onAbort } from "../foreign.js";
import type { Notify } from "./call.js";
import type { Conn, Request } from "./conn.js";
import { Delivery } from "./delivery.js";
import type { Grant } from "./grant.js";
import type * as wire from "./wire.js";

export const UNCONFIRMED_RELEASE = "no server has confirmed this client's own release of the key";

/** The unanswered releases of a client that are fast, or held up. A shared key can have many. */
export class FastReleases {
	private byKey = new Map<string, Set<FastRelease>>();

	add(key: string, release: FastRelease): void {
		const releases = this.byKey.get(key) ?? new Set();
		this.byKey.set(key, releases.add(release));
	}

	delete(key: string, release: FastRelease): void {
		const releases = this.byKey.get(key);
		releases?.delete(release);
		if (releases?.size === 0) {
			this.byKey.delete(key);
		}
	}

	/** See Machine.copyTables. */
	copyTables(): void {
		this.byKey = new Map(this.byKey);
	}

	/** Returns those of the key that are unanswered now, or undefined if there are none. */
	of(key: string): FastRelease[] | undefined {
		const releases = this.byKey.get(key);
		return releases && [...releases];
	}
}

/** A release or a cancel that a second try can wait for. */
export class AwaitableDelivery extends Delivery {
	private waiters: (() => void)[] | undefined;

	override end(error?: StileError): boolean {
		if (this.waiters) {
			this.machine.callbacks.push(...this.waiters.splice(0));
		}
		return super.end(error);
	}

	/** Waits until it has ended, which takes 5 seconds at most, or until the signal is aborted. */
	async ended(signal: AbortSignal | undefined): Promise<void> {
		if (this.done || signal?.aborted) {
			return;
		}
		let unlisten: (() => void) | undefined;
		await new Promise<void>((resolve) => {
			this.waiters ??= [];
			this.waiters.push(resolve);
			unlisten = onAbort(signal, resolve);
		});
		unlisten?.();
	}
}

/**
 * A release whose caller may go on before the answer. Without `isFast` the caller waits at first, though a block does so for only a
 * second. Such a release is listed once it is held up, so that the usual release costs no entry.
 */
export class FastRelease extends AwaitableDelivery {
	private first: Request | undefined;
	/** The connection on which the first copy was answered `R` or `not-held`. */
	private confirmedOn: Conn | undefined;
	private isListed = false;

	constructor(
		private readonly unanswered: FastReleases,
		grant: Grant,
		notify: Notify | undefined,
		readonly isFast = true,
	) {
		super(grant.machine, "R", grant.key, grant.token, grant.conn, notify);
	}

	override start(now: number, expires?: number): void {
		if (this.isFast) {
			this.list();
		}
		super.start(now, expires);
		this.first = this.firstCopy; // a later copy may have left after an acquire
	}

	protected override onTimer(now: number): void {
		this.list();
		super.onTimer(now);
	}

	list(): void {
		if (!this.isListed) {
			this.isListed = true;
			this.unanswered.add(this.key, this);
		}
	}

	override answered(request: Request, answer: wire.Answer, now: number): void {
		const wasConfirmed = this.isConfirmed;
		super.answered(request, answer, now);
		if (request === this.first && this.isConfirmed && !wasConfirmed) {
			this.confirmedOn = request.conn;
		}
	}

	override end(error?: StileError): boolean {
		const isOwed = error instanceof UndeliveredError;
		if (this.isListed && !isOwed) {
			this.unanswered.delete(this.key, this);
		}
		return super.end(error);
	}

	/** Whether it is certain that the release took effect before an acquire that was later sent on this connection. */
	preceded(conn: Conn | undefined): boolean {
		return conn !== undefined && conn === this.confirmedOn;
	}
}

/** An acquire that has failed. */
export interface Failure {
	readonly error: unknown;
	/** The connection on which it was asked last. */
	readonly conn: Conn | undefined;
	/** The cancel of its nonce, if a server may have granted it. */
	readonly cancel?: AwaitableDelivery | undefined;
	/** The releases of its key that were unanswered when it began. */
	readonly releases: readonly FastRelease[];
}

/** Waits for the cancel of an acquire that has failed with `error`, because its grant would refuse a second try. */
export async function awaitCancel(
	cancel: AwaitableDelivery | undefined,
	error: StileError,
	signal?: AbortSignal,
): Promise<void> {
	await cancel?.ended(signal);
	signal?.throwIfAborted();
	if (cancel?.error && !cancel.machine.closed) {
		throw new NotGrantedError(`${error.message}, and no server has confirmed that it is cancelled`, true, true);
	}
}

/** Calls `tryOnce` if a released lock may have made the acquire time out. Otherwise it throws the acquire's error. */
export async function retryAfterReleases<T>(
	{ error, conn, cancel, releases }: Failure,
	signal: AbortSignal | undefined,
	tryOnce: () => Promise<T>,
): Promise<T> {
	if (!(error instanceof NotGrantedError)) {
		throw error;
	}
	// An unserved call takes no key for busy. It waits only in place of a block that did not wait.
	if (error.unserved && !releases.some(({ isFast }) => isFast)) {
		throw error;
	}
	for (const release of releases) {
		await release.ended(signal);
	}
	signal?.throwIfAborted();
	if (releases.every((release) => release.preceded(conn))) {
		throw error;
	}
	await awaitCancel(cancel, error, signal);
	const isReleased = releases.every((release) => release.isConfirmed);
	try {
		return await tryOnce();
	} catch (again) {
		if (isReleased || !(again instanceof NotGrantedError)) {
			throw again;
		}
		const message = `${again.message}, and ${UNCONFIRMED_RELEASE}`;
		throw Object.assign(new NotGrantedError(message, again.mayHaveHappened, true), again, { unserved: true });
	}
}
