/** Which redirects are followed (SPEC.md 13.8, 13.9). */
import { Address } from "./address.js";
import type { Astray } from "./astray.js";
import type { Conn } from "./conn.js";
import type { Endpoint, EndpointHost } from "./endpoint.js";
import * as wire from "./wire.js";

const MAX_UNLISTED = 16;
const FORWARD_ADVICE = "If clients can't reach each node directly, connect them to stiled --listen-forward";

export class Redirects {
	/** The latest redirect, with its target, or with the reason why it was not followed. */
	private redirect: { sender: string; to: string; found: Endpoint | string } | undefined;

	/** `endpoints` is the pool's own list, which `addUnlisted` extends. */
	constructor(
		private readonly machine: EndpointHost,
		private readonly endpoints: readonly Endpoint[],
		private readonly astray: Astray,
		private readonly onlyListed: boolean,
		private readonly addUnlisted: (address: Address) => Endpoint,
	) {}

	/** Finds the endpoint that a redirect names, undefined if it is refused. Its sender becomes a spare. */
	follow(conn: Conn, bytes: string, now: number): Endpoint | undefined {
		// A further connection speaks for its address.
		const own = this.endpoints.filter((endpoint) => endpoint.conn === conn);
		const senders = own.length > 0 ? own : this.endpoints.filter(({ address }) => address.id === conn.endpoint.address.id);
		for (const endpoint of senders) {
			endpoint.spare = true;
			endpoint.scheduleRemoval(now);
		}
		this.recallSpares(conn, bytes);
		this.astray.mark(conn, bytes, now);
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

	/** Behind a load balancer, only its hello shows that a spare leads to the node which a redirect names (SPEC.md 13.5). */
	private recallSpares(sender: Conn, to: string): void {
		for (const endpoint of this.endpoints) {
			if (endpoint.conn !== sender && endpoint.conn?.node === to) {
				endpoint.named();
			}
		}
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
		return this.addUnlisted(address);
	}

	/** `all` has a reason for each address. If the latest redirect can't be used, its sender's reason is changed to say why. */
	explain(all: Map<string, string>): void {
		if (this.redirect && all.get(this.redirect.sender)?.startsWith("redirects")) {
			const { sender, to, found } = this.redirect;
			const why = typeof found === "string" ? found : this.whyUnusable(found);
			if (why) {
				all.set(sender, `redirects to ${wire.show(to)}, but the client can't use that redirect: ${why}. ${FORWARD_ADVICE}`);
			}
		}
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
