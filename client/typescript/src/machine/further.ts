/** Further connections, which the client opens to an address while the first connection to that address is full (SPEC.md 13.16). */
import type { Address } from "./address.js";
import type { Conn } from "./conn.js";
import { Endpoint, type EndpointHost } from "./endpoint.js";
import { Timer } from "./timers.js";

const CLOSE_IDLE_AFTER = 10_000;

/** A call that waits until a connection can take another request. */
export interface Waiter {
	route(now: number): void;
}

/** The further connections to one address, and the calls that wait for them. */
export class FurtherConnections {
	readonly waiting = new Set<Waiter>();
	/** An endpoint whose dial has failed is used again, so that its backoff applies. */
	readonly endpoints: Endpoint[] = [];
	private readonly sweep: Timer;

	constructor(
		private readonly machine: EndpointHost,
		readonly address: Address,
		private readonly listed: boolean,
	) {
		this.sweep = new Timer(machine.timers, (now) => this.closeIdle(now));
	}

	get isDialling(): boolean {
		return this.endpoints.some(({ dialling }) => dialling);
	}

	/** How many connections are open or being opened. */
	get size(): number {
		return this.endpoints.filter(({ conn, dialling }) => conn || dialling).length;
	}

	/**
	 * Returns the error of a dial that has failed after a given moment. Returns undefined if no dial has failed, or if a dial
	 * is still under way and may succeed.
	 *
	 * @param dialsEnded the value that the counter `Machine.dialsEnded` had at that moment
	 */
	failureSince(dialsEnded: number): string | undefined {
		if (this.isDialling) {
			return undefined;
		}
		const failed = this.endpoints.find(({ failures, ended }) => failures > 0 && ended > dialsEnded);
		return failed?.state;
	}

	find(suits: (conn: Conn) => boolean): Conn | undefined {
		return this.endpoints.find(({ conn }) => conn && suits(conn))?.conn;
	}

	open(now: number): void {
		let endpoint = this.endpoints.find(({ conn, dialling }) => !conn && !dialling);
		if (!endpoint) {
			endpoint = new Endpoint(this.machine, this.address, this.listed, undefined);
			this.endpoints.push(endpoint);
		}
		endpoint.demand(now);
		this.sweep.set(Math.min(this.sweep.at, now + CLOSE_IDLE_AFTER));
	}

	private closeIdle(now: number): void {
		for (const { conn, dialling } of this.endpoints) {
			const due = (conn?.idleSince ?? now) + CLOSE_IDLE_AFTER;
			if (due <= now) {
				conn?.fail("not needed any more", now);
			} else if (conn || dialling) {
				this.sweep.set(Math.min(this.sweep.at, due));
			}
		}
	}
}
