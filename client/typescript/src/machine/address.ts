/** The address of a server. */
import { isIPv6 } from "node:net";
import { URL } from "node:url"; // Jest's jsdom replaces the global one
import * as wire from "./wire.js";

export const DEFAULT_PORT = 5625;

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

/** Parses the addresses that a user gives. Here, unlike in a redirect, the port may be left out. */
export function parseAddresses(addresses: string | readonly string[]): Address[] {
	const listed = listOf(addresses ?? []).map((address) => address.trim());
	const parsed = listed.filter((address) => address !== "").map((address) => Address.parse(withPort(address)));
	if (parsed.length === 0) {
		throw new TypeError("no address was given: it must be one or more host:port, separated by commas");
	}
	return parsed;
}

/** A caller without types may pass anything. The error shows none of it, because an object of options may have a secret. */
function listOf(addresses: string | readonly string[]): readonly string[] {
	const listed = typeof addresses === "string" ? addresses.split(",") : addresses;
	if (!Array.isArray(listed) || listed.some((address) => typeof address !== "string")) {
		throw new TypeError(
			'the first argument must be the addresses, as a string or an array of strings, like connect("lock1:5625,lock2:5625"): ' +
				"the options are the second argument",
		);
	}
	return listed;
}

function withPort(text: string): string {
	const host = isIPv6(text) ? `[${text}]` : text;
	// A number alone is a port that lacks its host.
	return /^(\[.*\]|[^:/]+)$/.test(host) && !/^\d+$/.test(host) ? `${host}:${DEFAULT_PORT}` : text;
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
