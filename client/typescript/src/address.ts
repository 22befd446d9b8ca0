/** The address of a server. */
import * as wire from "./wire.js";

/** host:port or [v6]:port. Different spellings of one address have the same id; names are not resolved. */
export class Address {
	readonly id: string;
	readonly isLoopback: boolean;
	readonly isUnspecified: boolean;

	private constructor(
		readonly text: string,
		readonly host: string,
		readonly port: number,
	) {
		const name = canonicalHost(host);
		this.id = `${name}:${port}`;
		this.isLoopback = /^(127\.|\[::1\]$|(.*\.)?localhost$)/.test(name);
		this.isUnspecified = name === "0.0.0.0" || name === "[::]";
	}

	/** Throws a TypeError that says what is wrong. */
	static parse(text: string): Address {
		const parts = wire.splitAddress(wire.encode(text) ?? "");
		if (!parts?.port) {
			throw new TypeError(`"${text}" is not a valid address: it must be host:port or [v6]:port, like 10.0.0.1:5625`);
		}
		return new Address(text, parts.host, parts.port);
	}
}

/** Normalizes the spelling of a host, including IPv4-mapped IPv6 addresses. */
function canonicalHost(host: string): string {
	if (!/^[\w.:-]+$/.test(host)) {
		return host.toLowerCase();
	}
	const url = `http://${host.includes(":") ? `[${host}]` : host}`;
	const name = (URL.canParse(url) ? new URL(url).hostname : host.toLowerCase()).replace(/\.$/, "");
	const mapped = /^\[::ffff:([0-9a-f]+):([0-9a-f]+)\]$/.exec(name);
	if (!mapped) {
		return name;
	}
	const [high, low] = [Number.parseInt(mapped[1] ?? "", 16), Number.parseInt(mapped[2] ?? "", 16)];
	return [high >> 8, high & 255, low >> 8, low & 255].join(".");
}
