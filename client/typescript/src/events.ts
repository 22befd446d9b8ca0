/** The hook for metrics and traces. */

/** What `onEvent` receives. */
export type StileEvent =
	/**
	 * An acquire has ended, with a token or an error. A call for several keys has one for each, or one for its failure. `resume`
	 * has none, and `runOnce` has one for each time that it asks for the key, so a skipped call may have none.
	 */
	| { kind: "wait"; key: string; durationMs: number; token?: bigint; error?: unknown }
	/** A lock has ended, in whatever way. The duration begins with the grant. */
	| { kind: "hold"; key: string; durationMs: number; token: bigint }
	/** A lock was lost, or its fast release has failed. This comes before its `hold`, unless only the release tells. */
	| { kind: "loss"; key: string; token: bigint; error: Error }
	/** A lost connection is back. The duration is that of the outage. */
	| { kind: "reconnect"; address: string; durationMs: number };

export type Emit = (event: StileEvent) => void;
