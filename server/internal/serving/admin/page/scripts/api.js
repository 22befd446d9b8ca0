// Requests to the admin API. No request stays open: a browser has at most six connections to a server, for all of its tabs.

/** @import { Key } from "./answers.js" */
import { showsActive } from "./address.js";
import { duration } from "./format.js";

const timeout = 15_000;

let secret = "";

export const hasSecret = () => secret !== "";

/** @param {string} entered */
export function setSecret(entered) {
	secret = entered;
}

/**
 * @param {Key} key
 * @returns {Record<string, string>}
 */
export const keyParameter = ({ key = "", key_hex }) => (key_hex === undefined ? { key } : { key_hex });

/** An error response. */
export class Refused extends Error {
	/**
	 * @param {string} code is empty if the response is not from a node
	 * @param {string} message
	 * @param {number} retryAfter in seconds
	 */
	constructor(code, message, retryAfter) {
		super(message);
		this.code = code;
		this.retryAfter = retryAfter;
	}
}

/**
 * @template Answer
 * @param {string} route
 * @param {Record<string, string | number>} parameters
 * @param {AbortSignal} [abort]
 * @returns {Promise<Answer>}
 */
export async function ask(route, parameters, abort) {
	// fetch refuses URLs with a password, which the address of the page may have for a proxy.
	const url = new URL(route, location.origin + location.pathname);
	for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, String(value));
	// With Prefer, a node with a large table answers from its last scan instead of waiting for the next.
	const headers = new Headers({ Prefer: "wait=0" });
	// The node then refuses a secret without the status 401, which would make the browser forget the password of a proxy.
	headers.set("Stile-Page", "1");
	// The secret has a header of its own: behind a proxy with a password, the browser sends
	// that in Authorization. Header values are bytes, so the secret is encoded as UTF-8.
	if (secret) headers.set("Stile-Secret", String.fromCharCode(...new TextEncoder().encode(secret)));
	if (showsActive()) headers.set("Stile-Node", "active");
	const deadline = AbortSignal.timeout(timeout);
	const signal = abort ? AbortSignal.any([abort, deadline]) : deadline;
	const response = await fetch(url, { headers, cache: "no-store", redirect: "manual", signal });
	if (!response.ok) throw await refusalOf(response);
	return response.json();
}

/** @param {Response} response */
async function refusalOf(response) {
	/** @type {{ error?: string, message?: string } | null} */
	const body = await response.json().catch(() => null);
	const code = body?.error ?? "";
	let message = body?.message || `the node responded with ${response.status}`;
	// Nodes never redirect.
	const wantsLogin = response.status === 401 || response.type === "opaqueredirect";
	if (!code && wantsLogin) message = "a proxy in front of the node needs a login: reload this page";
	return new Refused(code, message, Number(response.headers.get("Retry-After")) || 0);
}

/**
 * Says why a request has failed.
 * @param {unknown} error
 */
export function problemOf(error) {
	if (error instanceof TypeError) return "the node is unreachable";
	if (!(error instanceof Error)) return String(error);
	return error.name === "TimeoutError" ? `no answer for ${duration(timeout / 1000)}` : error.message;
}
