/** The settings of a client from the variables that the command `stile` reads. Errors never quote a secret. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { type ConnectionOptions, createSecureContext } from "node:tls";
import { pathToFileURL } from "node:url";
import { checkSecretFile } from "./driver/secret.js";
import { countsAsUrl, invalidSetting, parseUrl, shown } from "./driver/url.js";
import { UrlSource } from "./driver/url-source.js";
import { messageOf } from "./foreign.js";
import { type Address, parseAddresses } from "./machine/address.js";
import { MAX_MS } from "./machine/wire.js";
import { type ConnectOptions, toName } from "./options.js";

type Variables = Readonly<Record<string, string | undefined>>;

export interface Environment {
	readonly addresses: string;
	readonly source: UrlSource | undefined;
	readonly options: ConnectOptions;
	/** Reads the certificates. It runs for each connection, so that they can be renewed. */
	readonly readTls: (() => Promise<ConnectionOptions>) | undefined;
}

const URL_VARIABLES = ["STILE_URL", "STILE_URL_FILE"];
const UNITS: Record<string, number> = { ns: 1e-6, us: 1e-3, µs: 1e-3, μs: 1e-3, ms: 1, s: 1000, m: 60_000, h: 3_600_000 };
const AMOUNT = /(\d+(?:\.\d*)?|\.\d+)(ns|[uµμ]s|ms|s|m|h)/gy;

/** A variable is not read if `given` has its option. */
export function readEnvironment(env: Variables, given: ConnectOptions): Environment {
	if (env.STILE_SECRET !== undefined) {
		throw new TypeError("STILE_SECRET is not a setting: write the secret to a file, and put its path in STILE_SECRET_FILE");
	}
	const source = readUrl(env);
	const addresses = source ? textOf(source.first.addresses) : readAddresses(env);
	const options = {
		...given,
		secret: given.secret ?? read(env, "STILE_SECRET_FILE", (path) => checkSecretFile(pathToFileURL(path))),
		name: given.name ?? read(env, "STILE_NAME", (name) => toName(name) && name),
		retryForMs: given.retryForMs ?? read(env, "STILE_RETRY_FOR", parseDuration),
		plaintext: given.plaintext ?? read(env, "STILE_PLAINTEXT", parseBoolean),
	};
	const hasOwnTls = source?.first.tls ? Boolean(given.tls) : given.tls !== undefined; // false has no effect on stiles://
	return { addresses, source, options, readTls: hasOwnTls ? undefined : tlsOf({ ...env }) };
}

const textOf = (addresses: readonly Address[]): string => addresses.map(({ text }) => text).join();

const idsOf = (addresses: readonly Address[]): string => [...new Set(addresses.map(({ id }) => id))].sort().join();

function readUrl(env: Variables): UrlSource | undefined {
	const names = URL_VARIABLES.filter((name) => env[name]?.trim());
	if (countsAsUrl(env.STILE_ADDRS ?? "")) {
		names.push("STILE_ADDRS");
	}
	if (names.length > 1) {
		throw new TypeError(`${names.join(" and ")} each give a URL: set only one of them`);
	}
	const [name] = names;
	if (name === undefined) {
		return undefined;
	}
	const source = read(env, name, name === "STILE_URL_FILE" ? UrlSource.ofFile : (text) => new UrlSource(parseUrl(text)));
	const listed = name === "STILE_ADDRS" ? undefined : read(env, "STILE_ADDRS", parseAddresses);
	if (source && listed && idsOf(listed) !== idsOf(source.first.addresses)) {
		const advice = "give both the same addresses, or unset STILE_ADDRS if no older client needs it";
		throw new TypeError(`${name} and STILE_ADDRS have different addresses: ${advice}`);
	}
	return source;
}

/** A mistake must not lead to the default address, where a node may grant a key that the cluster has given to another machine. */
function readAddresses(env: Variables): string {
	for (const name of Object.keys(env)) {
		const meant = meantAsAddresses(env, name);
		if (meant !== undefined) {
			throw new TypeError(`${shown(name, String)} is not a setting, and ${meant} is not set: put the servers in ${meant}`);
		}
	}
	if (env.STILE_ADDRS !== undefined) {
		read(env, "STILE_ADDRS", parseAddresses);
		return env.STILE_ADDRS.trim();
	}
	const blank = URL_VARIABLES.find((name) => env[name] !== undefined);
	if (blank !== undefined) {
		throw empty(blank);
	}
	return "127.0.0.1:5625";
}

/** An empty variable is an error: without STILE_TLS_CA, for one, TLS would be off. */
function read<T>(env: Variables, name: string, parse: (text: string) => T): T | undefined {
	const text = env[name];
	if (text === undefined) {
		return undefined;
	}
	if (text.trim() === "") {
		throw empty(name);
	}
	try {
		return parse(text);
	} catch (cause) {
		throw invalidSetting(name, text, cause);
	}
}

const empty = (name: string): TypeError => new TypeError(`${name} is empty: give it a value, or unset it`);

/** Returns the milliseconds of a duration in Go's syntax. */
export function parseDuration(text: string): number {
	const unsigned = text.replace(/^\+/, "");
	const amounts = [...unsigned.matchAll(AMOUNT)];
	const ms = amounts.reduce((sum, [, number, unit = ""]) => sum + Number(number) * (UNITS[unit] ?? Number.NaN), 0);
	const isWhole = amounts.length > 0 && amounts.map(([amount]) => amount).join("") === unsigned;
	if (!((isWhole || unsigned === "0") && ms <= MAX_MS)) {
		throw new Error(`${shown(text, JSON.stringify)} is not a duration: give a number with a unit, like 500ms, 10s or 1m30s`);
	}
	return ms;
}

function parseBoolean(text: string): boolean {
	if (!/^(true|1|yes|on|false|0|no|off)$/i.test(text)) {
		throw new Error(`${shown(text, JSON.stringify)} is not valid: give true or false`);
	}
	return /^([t1y]|on)/i.test(text);
}

function tlsOf(env: Variables): Environment["readTls"] {
	const { ca, cert } = parseTls(env, (path) => readFileSync(path, "utf8"));
	return read(env, "STILE_TLS", parseBoolean) || ca || cert ? () => readTls(env) : undefined;
}

/** A file that hangs must not block the event loop, which renews the locks (SPEC.md 13.34). */
async function readTls(env: Variables): Promise<ConnectionOptions> {
	const contents = new Map<string, string>();
	for (const name of ["STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY"]) {
		const path = env[name];
		if (path !== undefined) {
			const pem = await readFile(path, "utf8").catch((cause) => Promise.reject(invalidSetting(name, path, cause)));
			contents.set(path, pem);
		}
	}
	return parseTls(env, (path) => contents.get(path) ?? "");
}

function parseTls(env: Variables, contentOf: (path: string) => string): ConnectionOptions {
	const certificates = (path: string) => checkCertificates(path, contentOf(path));
	const ca = read(env, "STILE_TLS_CA", certificates);
	const cert = read(env, "STILE_TLS_CERT", certificates);
	if (!cert !== (env.STILE_TLS_KEY === undefined)) {
		throw new TypeError("STILE_TLS_CERT and STILE_TLS_KEY belong together: set both, or neither");
	}
	const key = read(env, "STILE_TLS_KEY", (path) => checkKey(path, contentOf(path), cert));
	return { ca, cert, key };
}

function checkCertificates(path: string, pem: string): string {
	try {
		new X509Certificate(pem); // Node would ignore a `ca` that has none
	} catch {
		throw new Error(`${shown(path, String)} has no certificate: give a PEM file, saved as UTF-8`);
	}
	return pem;
}

function checkKey(path: string, key: string, cert: string | undefined): string {
	try {
		createSecureContext({ cert, key });
	} catch (error) {
		throw new Error(
			`${shown(path, String)} must be the key of STILE_TLS_CERT, as PEM without a password (${messageOf(error)})`,
		);
	}
	return key;
}

// Variables that look like a misspelt setting (SPEC.md 13.26).

const VARIABLES = [
	"STILE_ADDRS",
	"STILE_SECRET_FILE",
	"STILE_TLS",
	"STILE_TLS_CA",
	"STILE_TLS_CERT",
	"STILE_TLS_KEY",
	"STILE_NAME",
	"STILE_RETRY_FOR",
	"STILE_PLAINTEXT",
	...URL_VARIABLES,
];
const OF_THE_SERVER = "STILE_TLS_CRL";
const MAX_LENGTH = 64;
const MAX_DISTANCE = 2;

/** Returns the variable for the addresses in whose place this name stands, unless some variable gives the addresses. */
function meantAsAddresses(env: Variables, name: string): string | undefined {
	const hasAddresses = env.STILE_ADDRS !== undefined || URL_VARIABLES.some((variable) => env[variable]?.trim());
	if (hasAddresses || !name.startsWith("STILE_")) {
		return undefined;
	}
	const meant = name.toUpperCase().startsWith("STILE_ADDR") ? "STILE_ADDRS" : meantVariable(name);
	return ["STILE_ADDRS", ...URL_VARIABLES].find((variable) => variable === meant);
}

/** Returns a warning for each name that looks misspelt, unless that name is an error. */
export function misspeltWarnings(env: Variables): string[] {
	return Object.keys(env).flatMap((name) => {
		const meant = meantAsAddresses(env, name) ? undefined : meantVariable(name);
		return meant
			? [`the environment variable ${shown(name, String)} is not a setting, and is ignored: did you mean ${meant}?`]
			: [];
	});
}

/** Returns the variable that was probably meant, or undefined if the name is correct or may be another program's. */
export function meantVariable(name: string): string | undefined {
	const isKnown = VARIABLES.includes(name) || name === OF_THE_SERVER;
	if (!name.startsWith("STILE_") || isKnown || [...name].length > MAX_LENGTH) {
		return undefined;
	}
	const upper = name.toUpperCase();
	const distances = VARIABLES.map((variable) => distance(upper, variable));
	const least = Math.min(...distances);
	const hasSuffix = VARIABLES.some((variable) => variable !== "STILE_TLS" && upper.startsWith(variable));
	const nearest = VARIABLES.filter((_, index) => distances[index] === least);
	// STILE_ULR is as near to STILE_TLS as to STILE_URL. The same characters decide, or it would lead to the local node.
	const meant = nearest.find((variable) => charactersOf(variable) === charactersOf(upper)) ?? nearest[0];
	return least <= MAX_DISTANCE || hasSuffix ? meant : undefined;
}

const charactersOf = (name: string): string => [...name].sort().join("");

/** The Levenshtein distance. `row` has the distances from the part of `name` read so far to each prefix of `variable`. */
function distance(name: string, variable: string): number {
	let row = Array.from({ length: variable.length + 1 }, (_, length) => length);
	for (const character of name) {
		const above = row;
		row = [];
		for (const [length, deleted] of above.entries()) {
			const inserted = row[length - 1] ?? Number.POSITIVE_INFINITY;
			const replaced = above[length - 1] ?? Number.POSITIVE_INFINITY;
			row.push(Math.min(deleted + 1, inserted + 1, replaced + Number(character !== variable[length - 1])));
		}
	}
	return row[variable.length] as number;
}
