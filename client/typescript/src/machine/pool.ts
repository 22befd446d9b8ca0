/** The client's addresses: rotation and redirects (SPEC.md 13.1, 13.4, 13.5, 13.8, 13.9). */
import { Address } from "./address.js";
import { type Conn, MAX_WAITING, type Request } from "./conn.js";
import { Endpoint, type EndpointHost } from "./endpoint.js";
import { Further } from "./further.js";
import * as wire from "./wire.js";

const MAX_UNLISTED = 16;
const FORWARD_ADVICE = "If clients can't reach each node directly, connect them to stiled --listen-forward";

export class Pool {
	readonly endpoints: Endpoint[] = [];
	readonly furthers = new Map<string, Further>(); // by the id of the address
	/** The latest redirect, with its target, or with the reason why it was not followed. */
	private redirect: { sender: string; to: string; found: Endpoint | string } | undefined;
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
			endpoint.dialInBackground(now);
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

	/** The first connection of the rotation that suits. Every acquire asks for it, so this builds no list. */
	first(suits: (conn: Conn) => boolean): Conn | undefined {
		let spare: Conn | undefined;
		for (let i = 0; i < this.endpoints.length; i++) {
			const conn = this.endpoints[(this.cursor + i) % this.endpoints.length]?.conn;
			if (conn?.isUsable && suits(conn)) {
				if (!conn.endpoint.spare) {
					return conn;
				}
				spare ??= conn;
			}
		}
		return spare;
	}

	/** The next acquire begins behind this one. */
	passCursor(conn: Conn): void {
		this.cursor = (this.endpoints.findIndex((endpoint) => endpoint.conn === conn) + 1) % this.endpoints.length;
	}

	/** The unanswered releases of a key that an acquire follows, one for each connection (SPEC.md 13.17). */
	releasesOf(key: string): Request[] {
		const found: Request[] = [];
		addReleases(found, this.endpoints, key);
		for (const { endpoints } of this.furthers.values()) {
			addReleases(found, endpoints, key);
		}
		return found;
	}

	/** A connection to this address that has room for a request that may wait. */
	withRoom({ id }: Address, suits: (conn: Conn) => boolean = () => true): Conn | undefined {
		const fits = (conn: Conn) => conn.hasRoom && conn.isUsable && suits(conn);
		const own = this.endpoints.find(({ address, conn }) => address.id === id && conn && fits(conn));
		return own?.conn ?? this.furthers.get(id)?.find(fits);
	}

	further({ endpoint: { address, listed } }: Conn): Further {
		const further = this.furthers.get(address.id) ?? new Further(this.machine, address, listed);
		this.furthers.set(address.id, further);
		return further;
	}

	/** Opens a further connection, unless one is being opened; more at once if this many calls need them. */
	widen({ id }: Address, calls: number, now: number): void {
		const further = this.furthers.get(id);
		if (further && !further.isDialling) {
			const open = [...this.furthers.values()].reduce((sum, { size }) => sum + size, this.endpoints.length);
			for (let n = Math.max(1, Math.ceil(calls / MAX_WAITING) - open); n > 0; n--) {
				further.open(now);
			}
		}
	}

	/** Resumes the calls that wait for a place, as far as there are places. Without a dial to wait for, all go on. */
	fill(now: number): void {
		for (const further of this.furthers.values()) {
			let left = further.waiting.size; // a call may come back
			for (const waiter of further.waiting) {
				if (left-- === 0 || (further.isDialling && !this.withRoom(further.address))) {
					break;
				}
				further.waiting.delete(waiter);
				waiter.route(now);
			}
		}
	}

	demandAll(now: number): void {
		for (const endpoint of this.endpoints) {
			endpoint.demand(now);
		}
	}

	/** Finds the endpoint that a redirect names, undefined if it is refused. Its sender becomes a spare. */
	follow(conn: Conn, bytes: string, now: number): Endpoint | undefined {
		// A further connection speaks for its address.
		const own = this.endpoints.filter((endpoint) => endpoint.conn === conn);
		const senders = own.length > 0 ? own : this.endpoints.filter(({ address }) => address.id === conn.endpoint.address.id);
		for (const endpoint of senders) {
			endpoint.spare = true;
			endpoint.scheduleRemoval(now);
		}
		const [sender] = senders;
		const found = this.named(conn, Buffer.from(bytes, "latin1").toString());
		this.redirect = { sender: conn.endpoint.address.text, to: bytes, found };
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
		this.machine.removed(endpoint.address);
		if (this.furthers.get(endpoint.address.id)?.size === 0) {
			this.furthers.delete(endpoint.address.id);
		}
	}

	/** Whether servers have refused the secret, and none has accepted it. */
	get isUnauthorized(): boolean {
		const refuses = ({ state }: Endpoint) => state.includes("hello refused: unauthorized");
		return this.endpoints.some(refuses) && !this.endpoints.some(({ conn }) => conn?.live);
	}

	/** Lists the state of each address, for an error message. */
	reasons(own: ReadonlyMap<string, string> = new Map()): string {
		const states = new Map(this.endpoints.map((endpoint) => [endpoint.address.text, endpoint.state]));
		const all = new Map([...states, ...own]);
		if (this.redirect && all.get(this.redirect.sender)?.startsWith("redirects")) {
			const { sender, to, found } = this.redirect;
			const why = typeof found === "string" ? found : this.whyUnusable(found);
			if (why) {
				all.set(sender, `redirects to ${wire.show(to)}, but the client can't use that redirect: ${why}. ${FORWARD_ADVICE}`);
			}
		}
		return [...all].map(([address, reason]) => `${address}: ${reason}`).join("; ");
	}

	/** Says why a redirect that was followed leads to no server, in the words of SPEC.md 13.9. */
	private whyUnusable(target: Endpoint): string | undefined {
		if (this.endpoints.some(({ address, conn }) => address.id === target.address.id && conn?.live)) {
			return undefined;
		}
		return target.needsWithheldSecret
			? "without TLS, the secret is sent only to addresses that the client was given"
			: "there is no connection to that address";
	}
}

function addReleases(found: Request[], endpoints: readonly Endpoint[], key: string): void {
	for (const { conn, spare } of endpoints) {
		const release = conn?.releases.get(key);
		if (release?.conn.isUsable && !spare) {
			found.push(release);
		}
	}
}

/** Chooses the connections for one release, keep or cancel, so that every node gets its turn (SPEC.md 13.4). */
export class Turns {
	/** Where a redirect leads. */
	target: Endpoint | undefined;
	private last: Conn | undefined;
	private failed: Set<Conn> | undefined; // in the order of their last failures

	constructor(private readonly pool: Pool) {}

	/** Begins with the origin of the grant. A connection is asked for again only if the last one has failed. */
	next(origin: Conn | undefined, suits: (conn: Conn) => boolean, now: number): Conn | undefined {
		if (this.last) {
			this.failed ??= new Set();
			this.failed.delete(this.last);
			this.failed.add(this.last);
		}
		const target = this.target?.conn;
		this.target = undefined;
		if (target?.isUsable && suits(target)) {
			this.last = target;
		} else if (origin?.isUsable && suits(origin) && !this.failed?.has(origin)) {
			this.last = origin;
		} else {
			this.last = this.another(suits, now);
		}
		return this.last;
	}

	/** A connection that has not failed, or else the one whose failure is the oldest. */
	private another(suits: (conn: Conn) => boolean, now: number): Conn | undefined {
		const untried = this.pool.first((conn) => suits(conn) && !this.failed?.has(conn));
		if (untried) {
			return untried;
		}
		this.pool.demandAll(now);
		this.failed = new Set([...(this.failed ?? [])].filter(({ dead }) => !dead));
		return [...this.failed].find((conn) => conn.isUsable && suits(conn));
	}
}
