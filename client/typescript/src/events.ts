/** The hook for metrics and traces. */

/**
 * What `onEvent` receives.
 *
 * `resume` has no `wait`. `runOnce` has a `wait` for each time that it asks for the key, so a skipped call may have none. A fast
 * release that fails also counts as a `loss`, which then comes after its `hold`.
 */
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
