/** What is left to do for a client that can't go on (SPEC.md 13.34). */
import { ClosedError } from "../errors.js";
import { explain, messageOf } from "../foreign.js";
import { List } from "../machine/list.js";
import type { Machine } from "../machine/machine.js";

const FAILED = "the client has stopped after an internal error";

/** An error inside the machine or the driver leaves their state unknown, so the client is not used again. */
export class Failure {
	/** Is set at once, while `tell` waits for the next tick: the error may be a stack overflow. */
	thrown: { cause: unknown } | undefined;
	/** The callers that wait. The machine's own lists could miss the call in which the error occurred. */
	readonly callers = new List<{ reject(error: ClosedError): void }>();
	private readonly controller = new AbortController();

	/** Is aborted when the holders and the callers have been told. */
	get signal(): AbortSignal {
		return this.controller.signal;
	}

	get warning(): string {
		return `${FAILED}, and all its locks are lost: ${explain(this.thrown?.cause)}`;
	}

	private get why(): string {
		return `${FAILED}: ${messageOf(this.thrown?.cause)}`;
	}

	error(mayHaveHappened: boolean): ClosedError {
		const error = new ClosedError(`${this.why}; restart the program, or create a new client`, mayHaveHappened);
		return Object.assign(error, this.thrown);
	}

	/** Fails the callers first, so that a callback that is still due hands out no lock. */
	tell(machine: Machine): void {
		for (const caller of this.callers.toArray()) {
			caller.reject(this.error(true));
		}
		const { why } = this;
		for (const grant of [...machine.grants.values()]) {
			ignoringErrors(() => grant.lose(why));
		}
		for (const callback of machine.callbacks.splice(0)) {
			ignoringErrors(callback);
		}
		this.controller.abort(this.error(true));
	}
}

/** A further error must not keep the other holders from being told. The first error is the one that the log names. */
export function ignoringErrors(step: () => void): void {
	try {
		step();
	} catch {}
}
