/** The options of a client and of a call, as the machine gets them after their validation. */
import type { Emit } from "../events.js";
import type { Address } from "./address.js";

export interface Settings {
	addresses: readonly Address[];
	name: string;
	/** The default name of this process. The warning about a long wait tells if the holder has that name. */
	processName?: string;
	onlyListed: boolean;
	/** Whether the secret may leave this machine without TLS. */
	plaintext?: boolean;
	/** How long a call retries while no server is active; undefined for the rule of SPEC.md 13.7. */
	retryForMs: number | undefined;
	/** For TCP, TLS and the hello at one IP address. */
	connectTimeoutMs: number;
	/** The beginning of all nonces: 16 random characters, or a tie (SPEC.md 4.10). */
	nonces: string;
	/** Between 0 and 1. */
	random: () => number;
	freeAfterExitMs?: number | undefined;
	emit?: Emit | undefined;
}

/** What an acquire asks for, as on the wire. */
export interface Terms {
	readonly leaseMs: number;
	readonly share: number;
	readonly value: string;
	readonly maxHoldMs?: number | undefined;
}
