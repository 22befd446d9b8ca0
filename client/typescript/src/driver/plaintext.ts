/** Keeps a secret on this machine unless the connection has TLS (SPEC.md 13.35). */
import { Address } from "../machine/address.js";
import { NEEDS_TLS } from "../machine/endpoint.js";

/** The rule of a client that has a secret, and neither TLS nor the option `plaintext`. */
export class PlaintextRule {
	/** The ids of addresses that the user has given. */
	private readonly warnedOf = new Set<string>();

	constructor(private readonly warn: (message: string) => void) {}

	/** Returns the IP addresses that may get the secret in clear text. It throws if it has refused them all. */
	allowed(address: Address, ips: string[]): string[] {
		const local = ips.filter(isLocal);
		if (local.length === ips.length) {
			return ips;
		}
		if (!this.warnedOf.has(address.id)) {
			this.warnedOf.add(address.id);
			this.warn(`${address.text}: an address beyond loopback is skipped: ${NEEDS_TLS}`);
		}
		if (local.length === 0) {
			throw new Error(NEEDS_TLS);
		}
		return local;
	}
}

/** A connection to the unspecified address leads to this machine, too. */
function isLocal(ip: string): boolean {
	const withoutZone = ip.replace(/%.*/, "");
	const { isLoopback, isUnspecified } = Address.parse(ip.includes(":") ? `[${withoutZone}]:1` : `${ip}:1`);
	return isLoopback || isUnspecified;
}
