/** The hook for metrics and traces. */
import { AsyncResource } from "node:async_hooks";
import { monotonic } from "./driver/clock.js";

/** What `onEvent` receives. */
export type StileEvent =
	/** A call for a lock has ended, with a token or an error. A call for several keys has one for each, or one for its failure. */
	| { kind: "wait"; key: string; durationMs: number; token?: bigint; error?: unknown }
	/** A lock has ended, in whatever way. The duration begins with the grant. */
	| { kind: "hold"; key: string; durationMs: number; token: bigint }
	/** A lock was lost. This comes before its `hold`, unless only the answer to the release tells. */
	| { kind: "loss"; key: string; token: bigint; error: Error }
	/** A lost connection is back. The duration is that of the outage. */
	| { kind: "reconnect"; address: string; durationMs: number };

export type Emit = (event: StileEvent) => void;

/** Returns a function that calls the user's hook, and passes its errors to `failed`. */
export function guarded(hook: (event: StileEvent) => unknown, failed: (error: unknown) => void): Emit {
	return (event) => {
		try {
			const result = hook(event);
			if (result) {
				Promise.resolve(result).catch(failed);
			}
		} catch (error) {
			failed(error);
		}
	};
}

/** Reports the end of one lock in the async context of its caller, also if a timer or a socket ends it. */
export class Report {
	private readonly context = new AsyncResource("stile-lock");
	private isLost = false;

	constructor(
		private readonly driver: { report(emit: () => void): void },
		private readonly emit: Emit,
		private readonly key: string,
		private readonly token: bigint,
		private readonly grantedAt: number,
	) {}

	lost(error: Error): void {
		if (!this.isLost) {
			this.isLost = true;
			this.send({ kind: "loss", key: this.key, token: this.token, error });
		}
	}

	ended(): void {
		this.send({ kind: "hold", key: this.key, token: this.token, durationMs: monotonic() - this.grantedAt });
	}

	private send(event: StileEvent): void {
		this.driver.report(() => this.context.runInAsyncScope(this.emit, undefined, event));
	}
}
