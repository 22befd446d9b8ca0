import { brand } from "./foreign.js";

/** The base of all errors that concern a server. */
export class StileError extends Error {
	/**
	 * False if the request certainly changed nothing. A failed acquire never leaves you with the lock: a late grant is released
	 * in the background.
	 */
	readonly mayHaveHappened: boolean;

	constructor(message: string, mayHaveHappened = false) {
		super(message);
		this.mayHaveHappened = mayHaveHappened;
	}
}

/** The wait timed out. */
export class NotGrantedError extends StileError {
	declare name: "NotGrantedError";
	static {
		NotGrantedError.prototype.name = "NotGrantedError";
	}

	/** True if no active server answered in time, so the key may be free. */
	readonly unserved: boolean;
	/** The holder, as in `Holder`. These fields are missing if the server did not tell. */
	declare readonly by?: string | undefined;
	declare readonly heldForMs?: number | undefined;
	declare readonly waiting?: number | undefined;

	constructor(message: string, mayHaveHappened: boolean, unserved: boolean) {
		super(message, mayHaveHappened);
		this.unserved = unserved;
	}
}

/**
 * The lock is not held, so another client may hold it now. For example, its lease has ended, an operator has broken it, its
 * `maxHoldMs` has passed, the client was closed, or the lock was released before this call.
 */
export class LeaseLostError extends StileError {
	declare name: "LeaseLostError";
	static {
		LeaseLostError.prototype.name = "LeaseLostError";
	}
}

/** Another caller has resumed this lock, but may have died since (SPEC.md 13.22). Its `name` stays "LeaseLostError". */
export class AlreadyResumedError extends LeaseLostError {}

/**
 * No server could be reached, none has accepted the secret, or the secret needs TLS or the option `plaintext`. The message has the
 * reason for each address.
 */
export class NoConnectionError extends StileError {
	declare name: "NoConnectionError";
	static {
		NoConnectionError.prototype.name = "NoConnectionError";
	}
}

/** Servers answered, but none is active. The message has the reason for each address. */
export class NoActiveError extends StileError {
	declare name: "NoActiveError";
	static {
		NoActiveError.prototype.name = "NoActiveError";
	}
}

/**
 * No server confirmed a release within 5 seconds. If the lock was this client's own, the client keeps sending the release until
 * the lease ends. If the release never arrives, the lease ends the lock.
 */
export class UndeliveredError extends StileError {
	declare name: "UndeliveredError";
	static {
		UndeliveredError.prototype.name = "UndeliveredError";
	}
}

/** A server refused the request. */
export class RefusedError extends StileError {
	declare name: "RefusedError";
	static {
		RefusedError.prototype.name = "RefusedError";
	}

	/** The protocol's error code, such as "queue-full" (SPEC.md 5). */
	readonly code: string;

	constructor(message: string, mayHaveHappened: boolean, code: string) {
		super(message, mayHaveHappened);
		this.code = code;
	}
}

/** The client's account has no right to this key (SPEC.md 10.5). Its `name` stays "RefusedError". */
export class ForbiddenError extends RefusedError {}

/** The client's account holds or waits for as much as it may. A later call can succeed. Its `name` stays "RefusedError". */
export class OverQuotaError extends RefusedError {}

/** The server does not support this feature. */
export class UnsupportedError extends StileError {
	declare name: "UnsupportedError";
	static {
		UnsupportedError.prototype.name = "UnsupportedError";
	}
}

/** 100,000 calls of this client are waiting already. */
export class TooManyCallsError extends StileError {
	declare name: "TooManyCallsError";
	static {
		TooManyCallsError.prototype.name = "TooManyCallsError";
	}
}

/** The client was closed, or an internal error has stopped it. That error is then the `cause`. */
export class ClosedError extends StileError {
	declare name: "ClosedError";
	static {
		ClosedError.prototype.name = "ClosedError";
	}
}

brand({
	StileError,
	NotGrantedError,
	LeaseLostError,
	AlreadyResumedError,
	NoConnectionError,
	NoActiveError,
	UndeliveredError,
	RefusedError,
	ForbiddenError,
	OverQuotaError,
	UnsupportedError,
	TooManyCallsError,
	ClosedError,
});
