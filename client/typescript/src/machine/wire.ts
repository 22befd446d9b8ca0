/**
 * The lines of Stile's protocol, version 1: SPEC.md 2 to 5.
 *
 * Bytes are strings here in which each character is one byte ("latin1"). Tokens are strings of digits, and durations whole
 * milliseconds.
 */
import { isIPv6 } from "node:net";

export const MAX_LINE = 1024;
export const MAX_MS = 999_999_999_999;
export const MAX_SHARE = 9999;
export const MAX_VALUE = 255;
export const NO_QUEUE = -1;

const BYTE = "[\\x21-\\x7e\\x80-\\xff]";
const FIELDS = new RegExp(`^${BYTE}+(?: ${BYTE}+)*$`);
const KEY = new RegExp(`^${BYTE}{1,255}$`);
const NAME = new RegExp(`^${BYTE}{1,64}$`);
const HOST = new RegExp(`^(?:(?![:[\\]])${BYTE})+$`);
const ASCII = /^[ -~]*$/;
const NONCE = /^[A-Za-z0-9_-]{1,32}$/;
const TOKEN = "[1-9][0-9]{0,19}";
const SECONDS = "(?:0|[1-9][0-9]{0,8})(?:\\.[0-9]{1,3})?";
/** A grant, a keep, a record or a release: op, key, token and, except in a release, the lease. Later fields are ignored. */
const WITH_TOKEN = new RegExp(`^(?:R ${BYTE}{1,255} ${TOKEN}|[AKF] ${BYTE}{1,255} ${TOKEN} ${SECONDS})(?: ${BYTE}+)*$`);
/** A holder: key, token, lease, number of holders, and perhaps a value. */
const HOLDER = new RegExp(`^W (${BYTE}{1,255}) (${TOKEN}) (${SECONDS}) ([1-9][0-9]{0,8})(?: (=${BYTE}*))?(?: ${BYTE}+)*$`);
const VALUE = /^=(?:[^~]|~[>-`]){1,255}$/;
const PORT = /^(?:0|[1-9][0-9]{0,4})$/;
const NO_PROFILES: readonly string[] = [];
const MAX_TOKEN = "18446744073709551615";

/** The codes that say that a request changed nothing. Any other, also an unknown one, may have had an effect. */
const NO_EFFECT = new Set(
	[
		"bad-request bad-key unknown-op not-held spent queue-full limit unauthorized version no-active stopping",
		"no-room forbidden over-quota",
	].flatMap((codes) => codes.split(" ")),
);

export const hadNoEffect = (code: string): boolean => NO_EFFECT.has(code);
export const isKey = (bytes: string): boolean => bytes !== "?" && KEY.test(bytes);
export const isName = (bytes: string): boolean => NAME.test(bytes);
export const isSecret = (bytes: string): boolean => KEY.test(bytes);

const fits64Bits = (digits: string): boolean => digits.length < MAX_TOKEN.length || digits <= MAX_TOKEN;
export const isToken = (text: string): boolean => /^[1-9][0-9]{0,19}$/.test(text) && fits64Bits(text);

export function splitAddress(bytes: string): { host: string; port: number } | undefined {
	const colon = bytes.lastIndexOf(":");
	const port = bytes.slice(colon + 1);
	let host = bytes.slice(0, Math.max(0, colon));
	if (bytes.length > 261 || !PORT.test(port) || Number(port) > 65535) {
		return undefined;
	}
	if (host.startsWith("[") && host.endsWith("]")) {
		host = host.slice(1, -1);
		return isIPv6(host) && !host.includes("%") ? { host, port: Number(port) } : undefined;
	}
	return HOST.test(host) ? { host, port: Number(port) } : undefined;
}

/** Returns the UTF-8 bytes of a text, or undefined if it has a lone surrogate. */
export function encode(text: string): string | undefined {
	if (ASCII.test(text)) {
		return text;
	}
	return text.isWellFormed() ? Buffer.from(text).toString("latin1") : undefined;
}

/** Decodes bytes for a message, and escapes control characters. */
export function show(bytes: string): string {
	const text = Buffer.from(bytes, "latin1").toString();
	return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (c) => `\\u{${c.codePointAt(0)?.toString(16)}}`);
}

/** Returns the code and text of an error answer, for a message. */
export const reason = ({ code, text }: Answer): string => show(`${code} ${text}`.trimEnd());

export function formatMs(ms: number): string {
	return ms % 1000 === 0 ? String(ms / 1000) : (ms / 1000).toFixed(3).replace(/0+$/, "");
}

const flip = (byte: string): string => String.fromCharCode(byte.charCodeAt(0) ^ 0x40);

/** The field of a value, with the space before it (SPEC.md 2.9). */
const valueField = (value: string): string => value && ` =${value.replace(/[^!-}\x80-\xff]/g, (byte) => `~${flip(byte)}`)}`;

/** nonce is empty for a server without the profile "resume". share is how many may hold the key, 0 for any number. */
export function acquire(key: string, waitMs: number, leaseMs: number, nonce: string, share = 1, value = ""): string {
	const wait = waitMs === NO_QUEUE ? "-1" : formatMs(waitMs);
	return `A ${key} ${wait} ${formatMs(leaseMs)}${nonce && " "}${nonce}${share === 1 ? "" : ` /${share}`}${valueField(value)}\n`;
}

export const release = (key: string, token: string): string => `R ${key} ${token}\n`;
export const keep = (key: string, token: string, leaseMs: number): string => `K ${key} ${token} ${formatMs(leaseMs)}\n`;
export const finish = (key: string, token: string, leaseMs: number, value: string): string =>
	`F ${key} ${token} ${formatMs(leaseMs)}${valueField(value)}\n`;
/** With a token, "0" for a free key, the answer waits for another holder. */
export const who = (key: string, token = "", waitMs = 0): string =>
	`W ${key}${token && ` ${token} ${waitMs === NO_QUEUE ? "-1" : formatMs(waitMs)}`}\n`;
export const cancel = (key: string, nonce: string): string => `C ${key} ${nonce}\n`;
export const ping = (word: string): string => `P ${word}\n`;
export const hello = (name: string, secret: string): string => `H 1 ${name}${secret && " "}${secret}\n`;

/** Splits a stream into lines, and buffers an incomplete last line. */
export class Lines {
	pending = "";
	tooLong = false;

	/** Returns the lines that are complete now, without the empty ones. */
	feed(data: string): string[] {
		const lines: string[] = [];
		if (this.tooLong) {
			return lines;
		}
		const all = this.pending + data;
		let start = 0;
		for (let end = all.indexOf("\n"); end >= 0 && end - start < MAX_LINE; end = all.indexOf("\n", start)) {
			const line = all.slice(start, all[end - 1] === "\r" && end > start ? end - 1 : end);
			if (line) {
				lines.push(line);
			}
			start = end + 1;
		}
		this.pending = all.slice(start);
		this.tooLong = this.pending.length >= MAX_LINE;
		return lines;
	}
}

/** One line from a server. Fields that its op does not have keep their defaults. */
export class Answer {
	token = "";
	leaseMs = 0;
	holders = 0;
	value = "";
	nonce = "";
	address = "";
	profiles = NO_PROFILES;
	code = "";
	text = "";
	/** Of T and W, whose further fields may describe the holder. */
	line = "";

	/** request is the op that it answers. It and the key are "?" if the server could not tell. */
	constructor(
		readonly op: string,
		readonly request: string,
		readonly key: string,
	) {}
}

const isOp = (field: string | undefined): field is string => field !== undefined && /^[A-Z]$/.test(field);

/** Returns undefined for a malformed line. */
export function parseAnswer(line: string): Answer | undefined {
	// The fields are cut out by hand, because `exec` would allocate an array for them.
	if (!WITH_TOKEN.test(line)) {
		return parseRare(line);
	}
	const op = line.charAt(0);
	const keyEnd = line.indexOf(" ", 2);
	const tokenEnd = endOfField(line, keyEnd + 1);
	const answer = new Answer(op, op, line.slice(2, keyEnd));
	answer.token = line.slice(keyEnd + 1, tokenEnd);
	if (op !== "R") {
		const lease = line.slice(tokenEnd + 1, endOfField(line, tokenEnd + 1));
		answer.leaseMs = Math.round(Number(lease) * 1000);
	}
	return answer.key !== "?" && fits64Bits(answer.token) ? answer : undefined;
}

function endOfField(line: string, start: number): number {
	const space = line.indexOf(" ", start);
	return space < 0 ? line.length : space;
}

function parseRare(line: string): Answer | undefined {
	if (line.startsWith("E ")) {
		return parseError(line);
	}
	if (line.startsWith("W ")) {
		return parseHolder(line);
	}
	if (!FIELDS.test(line)) {
		return undefined;
	}
	const [op = "", first = "", second, third] = line.split(" ");
	if (op === "M") {
		if (!isOp(first) || !second || !isKey(second) || !third || !splitAddress(third)) {
			return undefined;
		}
		const moved = new Answer(op, first, second);
		moved.address = third;
		return moved;
	}
	if (!isKey(first)) {
		return undefined;
	}
	const answer = new Answer(op, op === "T" ? "A" : op, first);
	switch (op) {
		case "T":
		case "P":
			answer.line = line;
			return answer;
		case "C":
			answer.nonce = second ?? "";
			return NONCE.test(answer.nonce) ? answer : undefined;
		case "H":
			if (first !== "1" || !second || !splitAddress(second) || !third) {
				return undefined;
			}
			answer.address = second;
			answer.profiles = third === "-" ? [] : third.split(",");
			return answer.profiles.includes("") ? undefined : answer;
		default:
			return undefined;
	}
}

function parseHolder(line: string): Answer | undefined {
	const [, key = "", token = "", lease, holders, value = ""] = HOLDER.exec(line) ?? [];
	if (!isKey(key) || !isToken(token) || (value && !VALUE.test(value))) {
		return undefined;
	}
	const answer = new Answer("W", "W", key);
	answer.token = token;
	answer.leaseMs = Math.round(Number(lease) * 1000);
	answer.holders = Number(holders);
	answer.line = line;
	answer.value = value.slice(1).replace(/~(.)/g, (_, byte) => flip(byte));
	return answer;
}

function parseError(line: string): Answer | undefined {
	const [, request, key, code] = line.split(" ", 4);
	if (!(request === "?" || isOp(request)) || !key || !code || !FIELDS.test(code)) {
		return undefined;
	}
	if (key !== "?" && (request === "?" || !isKey(key))) {
		return undefined;
	}
	const answer = new Answer("E", request, key);
	answer.code = code;
	answer.text = line.slice(`E ${request} ${key} ${code} `.length);
	return answer;
}

/** What the answers T and W say of a key's holder (SPEC.md 4.9, 13.27). */
export interface Holding {
	/** Bytes; empty if the name is unknown. */
	name: string;
	heldForMs: number;
	waiting: number;
}

/** Returns undefined if the answer tells of no holder. A malformed field is ignored. */
export function parseHolding(line: string): Holding | undefined {
	const holding = { name: "", heldForMs: -1, waiting: 0 };
	for (const field of line.split(" ").slice(2)) {
		const text = field.slice(field.indexOf("=") + 1);
		if (/^held=(0|[1-9]\d{0,8})(\.\d{1,3})?$/.test(field)) {
			holding.heldForMs = Math.round(Number(text) * 1000);
		} else if (/^waiting=(0|[1-9]\d{0,8})$/.test(field)) {
			holding.waiting = Number(text);
		} else if (field.startsWith("by=") && isName(text)) {
			holding.name = text;
		}
	}
	return holding.heldForMs < 0 ? undefined : holding;
}

/** Returns the fields that the user gets. */
export function factsOf({ name, heldForMs, waiting }: Holding): { by: string | undefined; heldForMs: number; waiting: number } {
	return { by: Buffer.from(name, "latin1").toString() || undefined, heldForMs, waiting };
}

export function describe({ name, heldForMs, waiting }: Holding): string {
	const by = name && ` by ${name.replace(/[^!-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)}`;
	return `held${by} for ${Math.floor(heldForMs / 1000)} s${waiting > 0 ? `, ${waiting} waiting` : ""}`;
}
