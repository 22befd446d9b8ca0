// Requests to the admin API. No request stays open: a browser has at most six connections to a server, for all of its tabs.

import { showsActive } from "./address.js";

let secret = "";

export const hasSecret = () => secret !== "";

/** @param {string} entered */
export function setSecret(entered) {
	secret = entered;
}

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
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<Answer>}
 */
export async function ask(path, signal) {
	// fetch refuses URLs with a password, which the address of the page may have for a proxy.
	const url = new URL(path, location.origin + location.pathname);
	// With Prefer, a node with a large table answers from its last scan instead of waiting for the next.
	const headers = new Headers({ Prefer: "wait=0" });
	// The secret has a header of its own: behind a proxy with a password, the browser sends
	// that in Authorization. Header values are bytes, so the secret is encoded as UTF-8.
	if (secret) headers.set("Stile-Secret", String.fromCharCode(...new TextEncoder().encode(secret)));
	if (showsActive()) headers.set("Stile-Node", "active");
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
