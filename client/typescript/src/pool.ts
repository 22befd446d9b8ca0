/** The client's addresses: rotation and redirects (SPEC.md 13.1, 13.4, 13.5, 13.8, 13.9). */
import { Address } from "./address.js";
import type { Conn } from "./conn.js";
import { Endpoint, type EndpointHost, RECONNECT_EVERY } from "./endpoint.js";
import * as wire from "./wire.js";

// A server may close a connection with more than 1,024 unanswered requests. Acquires stop earlier, so that there is room for
// the releases that they wait for.
const MAX_UNANSWERED = 1000;
export const MAX_WITH_KEEPS = 1020; // a flood of releases or cancels must not delay a renewal
export const MAX_ACQUIRES = 900;
export const MAX_SAME_KEY = 800; // the waiters of one key must not keep its holder from a second key
const MAX_UNLISTED = 16;

export class Pool {
	readonly endpoints: Endpoint[] = [];
	private cursor = 0;

	constructor(
		private readonly machine: EndpointHost,
		addresses: readonly Address[],
		private readonly onlyListed: boolean,
		now: number,
	) {
		const listed = [...new Map(addresses.map((address) => [address.id, address])).values()];
		if (listed.length === 1) {
			listed.push(...listed); // so that a call has somewhere to go when one connection ends
		}
		for (const address of listed) {
			this.add(address, true);
		}
		for (const endpoint of this.endpoints) {
			endpoint.dial(RECONNECT_EVERY, now);
		}
	}

	private add(address: Address, listed: boolean): Endpoint {
		const endpoint = new Endpoint(this.machine, address, listed, (endpoint, now) => this.remove(endpoint, now));
		this.endpoints.push(endpoint);
		return endpoint;
	}

	/** The usable connections from the cursor on, spares last. */
	rotation(): Conn[] {
		const serving: Conn[] = [];
		const spares: Conn[] = [];
		for (let i = 0; i < this.endpoints.length; i++) {
			const conn = this.endpoints[(this.cursor + i) % this.endpoints.length]?.conn;
			if (conn?.isUsable) {
				(conn.endpoint.spare ? spares : serving).push(conn);
			}
		}
		return spares.length > 0 ? [...serving, ...spares] : serving;
	}

	/** The next acquire begins behind this one. */
	passCursor(conn: Conn): void {
		this.cursor = (this.endpoints.findIndex((endpoint) => endpoint.conn === conn) + 1) % this.endpoints.length;
	}

	/**
	 * Chooses the connection for a release, keep or cancel: the origin of the grant, else the next in the rotation. `avoid` has
	 * just refused, and is the last resort.
	 */
	pick(
		origin: Conn | undefined,
		avoid: Conn | undefined,
		suits: (conn: Conn) => boolean,
		limit = MAX_UNANSWERED,
	): Conn | undefined {
		const isFit = (conn: Conn) => suits(conn) && conn.unanswered.size < limit;
		if (origin?.isUsable && origin !== avoid && isFit(origin)) {
			return origin;
		}
		const found = this.rotation().filter(isFit);
		return found.find((conn) => conn !== avoid) ?? found[0];
	}

	demandAll(now: number): void {
		for (const endpoint of this.endpoints) {
			endpoint.demand(now);
		}
	}

	/** Finds the endpoint that a redirect names, undefined if it is refused. Its sender becomes a spare. */
	follow(conn: Conn, bytes: string, now: number): Endpoint | undefined {
		const sender = this.endpoints.find((endpoint) => endpoint.conn === conn);
		if (sender) {
			sender.spare = true;
			sender.scheduleRemoval(now);
		}
		const found = this.named(conn, Buffer.from(bytes, "latin1").toString());
		if (typeof found === "string") {
			const warning = `${conn.endpoint.address.text}: redirect to ${wire.show(bytes)} refused: ${found}`;
			if (sender && sender.warning !== warning) {
				sender.warning = warning; // log it once, not for every request
				this.machine.log("warn", warning);
			}
			return undefined;
		}
		found.demand(now);
		return found;
	}

	private named(conn: Conn, text: string): Endpoint | string {
		let address: Address;
		try {
			address = Address.parse(text);
		} catch {
			return "the address is invalid";
		}
		if (address.isUnspecified) {
			return "it is the unspecified address";
		}
		if (address.id === conn.endpoint.address.id || address.id === conn.peer?.id) {
			return "it leads back to the server that sent it";
		}
		if (address.isLoopback && !conn.peer?.isLoopback) {
			return "it is a loopback address of another machine";
		}
		const same = this.endpoints.filter((endpoint) => endpoint.address.id === address.id);
		for (const endpoint of same) {
			endpoint.named();
		}
		const known = same.find((endpoint) => endpoint.conn?.isUsable) ?? same[0];
		if (known) {
			return known;
		}
		if (this.onlyListed) {
			return "it is not among the addresses that the client was given";
		}
		if (this.endpoints.filter((endpoint) => !endpoint.listed).length >= MAX_UNLISTED) {
			return `${MAX_UNLISTED} addresses that the client was not given are in use already`;
		}
		return this.add(address, false);
	}

	private remove(endpoint: Endpoint, now: number): void {
		const place = this.endpoints.indexOf(endpoint);
		this.endpoints.splice(place, 1);
		if (this.cursor > place) {
			this.cursor--;
		}
		this.cursor %= this.endpoints.length;
		endpoint.removed(now);
	}

	/** Lists the state of each address, for an error message. */
	reasons(own: ReadonlyMap<string, string> = new Map()): string {
		const all = new Map(this.endpoints.map((endpoint) => [endpoint.address.text, endpoint.state]));
		return [...new Map([...all, ...own])].map(([address, reason]) => `${address}: ${reason}`).join("; ");
	}
}
