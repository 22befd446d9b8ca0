/** One URL for the addresses, the secret and the CAs (SPEC.md 13.36). No error quotes any part of it. */
import { isUtf8 } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { inspect } from "node:util";
import { messageOf } from "../foreign.js";
import { Address, DEFAULT_PORT } from "../machine/address.js";
import * as wire from "../machine/wire.js";

export const MAX_URL = 65_536;
const MAX_ADDRESSES = 64;
const MAX_CAS = 2;
const HIDDEN = "<not shown, as it may be a URL with a secret>";

const SCHEME = /^(stiles?):\/\//i;
const WITHOUT_SPACES_AROUND = /[^ \t\r\n](.*[^ \t\r\n])?/s;
const ADDRESS = /^([\w.-]{1,255}|\[[0-9a-f:.]{2,45}\])(?::([1-9]\d{0,4}))?$/i;
const BASE64URL = /^(?:[\w-]{4})*(?:[\w-]{2}(?:==)?|[\w-]{3}=?)?$/;

export interface Url {
	readonly tls: boolean;
	readonly addresses: readonly Address[];
	/** The secret's bytes, or an empty string. A function, so that no printed object shows them. */
	readonly secret: () => string;
	/** As PEM. */
	readonly cas: readonly string[];
}

export const hasScheme = (text: string): boolean => SCHEME.test(text.trimStart());

export const countsAsUrl = (text: string): boolean => text.includes("@") || text.split(",").some(hasScheme);

/** Returns a setting as an error may show it, since a URL may stand there by mistake. */
export function shown(value: unknown, format: (value: unknown) => string = inspect): string {
	return countsAsUrl(messageOf(value)) ? HIDDEN : format(value);
}

/** Says why a setting can't be used. Node's errors about a file have its path in their message, stack and properties. */
export function invalidSetting(what: string, text: string, cause: unknown): TypeError {
	if (!countsAsUrl(text)) {
		return new TypeError(`${what}: ${messageOf(cause)}`, { cause });
	}
	const { code } = cause as NodeJS.ErrnoException;
	return new TypeError(`${what}: ${code ? `${code}: cannot read the file ${HIDDEN}` : messageOf(cause)}`);
}

/** Returns the URL that stands in the place of addresses, or undefined if there is none. */
export function urlAmong(addresses: string | readonly string[]): Url | undefined {
	const entries: unknown[] = [addresses].flat(); // a caller without types may pass anything
	const text = entries.find((entry): entry is string => typeof entry === "string" && countsAsUrl(entry));
	if (text !== undefined && entries.length > 1) {
		throw new TypeError("a URL is one of several entries: give the URL alone, with all addresses in it");
	}
	return text === undefined ? undefined : parseUrl(text);
}

export function parseUrl(padded: string): Url {
	const text = WITHOUT_SPACES_AROUND.exec(padded)?.[0] ?? "";
	if (text.length > MAX_URL) {
		throw new TypeError("the URL has more than 64 KiB: give only the URL");
	}
	const scheme = SCHEME.exec(text)?.[0].toLowerCase();
	if (!scheme) {
		throw new TypeError("the URL must begin with stiles:// or stile://, like stiles://SECRET@lock1,lock2,lock3");
	}
	const tls = scheme === "stiles://";
	const at = text.lastIndexOf("@");
	const secret = at < 0 ? "" : parseSecrets(text.slice(scheme.length, at));
	const rest = text.slice(at < 0 ? scheme.length : at + 1);
	const [hosts = ""] = rest.split("?", 1);
	const query = rest.slice(hosts.length);
	const addresses = parseHosts(hosts.replace(/\/$/, ""));
	return { tls, addresses, secret: () => secret, cas: query ? parseQuery(query, tls) : [] };
}

/** Returns the first secret. The second is for the admin port, which a client does not use. */
function parseSecrets(text: string): string {
	const secrets = text.split(":");
	if (secrets.length > 2) {
		throw new TypeError("the URL has more than two secrets: write a colon in a secret as %3A");
	}
	const [first = ""] = secrets.map(decodeSecret);
	return first;
}

function decodeSecret(text: string): string {
	if (/%(?![0-9a-f]{2})/i.test(text)) {
		throw new TypeError("a secret in the URL has a % without two hex digits: write a percent sign as %25");
	}
	const bytes = (wire.encode(text) ?? "").replace(/%(..)/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
	if (!wire.isSecret(bytes) || !isUtf8(Buffer.from(bytes, "latin1"))) {
		const rule = "a secret is 1 to 255 bytes of UTF-8 without spaces and control characters";
		throw new TypeError(`a secret in the URL is not valid: ${rule}`);
	}
	return bytes;
}

function parseHosts(text: string): Address[] {
	const entries = text.split(",");
	if (entries.length > MAX_ADDRESSES) {
		throw new TypeError(`the URL has more than ${MAX_ADDRESSES} addresses: list only the nodes of one cluster`);
	}
	const addresses = entries.map(parseHost);
	return addresses.filter(({ id }, index) => addresses.findIndex((other) => other.id === id) === index);
}

function parseHost(text: string, index: number): Address {
	const [, host = "", port = DEFAULT_PORT] = ADDRESS.exec(text) ?? [];
	const address = `${host}:${port}`;
	if (/^\d*$/.test(host) || !wire.splitAddress(address)) {
		const advice = "write host, host:port or [v6]:port, with commas between them, and the secret before an @";
		throw new TypeError(`address ${index + 1} of the URL is not valid: ${advice}`);
	}
	return Address.parse(address);
}

function parseQuery(text: string, tls: boolean): string[] {
	if (!text.startsWith("?ca=")) {
		throw new TypeError("the URL has an unknown parameter: only ?ca= may follow the addresses");
	}
	if (!tls) {
		throw new TypeError("the URL has a CA, but no TLS: begin it with stiles://");
	}
	const entries = text.slice("?ca=".length).split(",");
	if (entries.length > MAX_CAS) {
		throw new TypeError("the URL has more than two CAs: give one, or the new and the old one");
	}
	return entries.map(parseCa);
}

function parseCa(text: string, index: number): string {
	const pem = BASE64URL.test(text) ? toPem(Buffer.from(text, "base64url")) : undefined;
	if (pem === undefined) {
		const advice = "copy the whole URL, in which a CA is a certificate in DER, as base64url";
		throw new TypeError(`CA ${index + 1} of the URL is not valid: ${advice}`);
	}
	return pem;
}

function toPem(der: Buffer): string | undefined {
	try {
		const certificate = new X509Certificate(der);
		return certificate.raw.equals(der) ? certificate.toString() : undefined; // Node also takes PEM, and bytes behind the end
	} catch {
		return undefined;
	}
}
