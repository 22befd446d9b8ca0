/** The calls of the user's hook for events (SPEC.md 13.34). */
import { AsyncResource } from "node:async_hooks";
import type { Emit, StileEvent } from "../events.js";
import { monotonic } from "./clock.js";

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
