// The feed requests /overview once a second, and knows how old the page's data is.

/** @import { Overview } from "./answers.js" */
import { ask, hasSecret, problemOf, Refused } from "./api.js";
import { announce } from "./dom.js";
import { clearSecretField, signIn } from "./signin.js";

/** @typedef {"connecting" | "live" | "stale" | "lost" | "paused" | "auth"} State */

const askEvery = 1_000;
// By default, a failover takes about a second.
export const staleAfter = 2_000;
const firstRetry = 500;
const lastRetry = 10_000;

/** Only this file changes the feed. Times are those of performance.now(). */
export const feed = {
	/** @type {State} */
	state: "connecting",
	/** @type {Overview | null} the latest one */
	overview: null,
	/** The overview is from a moment between these two times, so its age counts from the first. */
	askedAt: 0,
	arrivedAt: 0,
	paused: false,
	/** Why the connection was lost. */
	problem: "",
	/** The time of the next attempt to connect, or 0 while one is running. */
	retryAt: 0,
};

/**
 * @typedef {object} Listener
 * @property {() => void} onState
 * @property {(overview: Overview, before: Overview | null, afterGap: boolean) => void} onOverview
 */

/** @type {Listener} */
let listener;
let failures = 0;
let endSleep = () => {};

/** Returns a time that the node's clock has reached by now, in milliseconds. The browser's own clock may be wrong. */
export const nodeTime = () => Date.parse(feed.overview?.time ?? "") + performance.now() - feed.arrivedAt;

/** Ends the wait for the next request. */
export const askNow = () => endSleep();

/**
 * @param {number} ms
 * @returns {Promise<void>}
 */
function sleep(ms) {
	return new Promise((resolve) => {
		endSleep = resolve;
		setTimeout(resolve, ms);
	});
}

/** @param {State} state */
function enter(state) {
	if (feed.state === state) return;
	feed.state = state;
	listener.onState();
}

/** @returns {State} */
function connectedState() {
	if (feed.paused) return "paused";
	return performance.now() - feed.askedAt > staleAfter ? "stale" : "live";
}

export function togglePause() {
	feed.paused = !feed.paused;
	if (["live", "stale", "paused"].includes(feed.state)) enter(connectedState());
}

export function checkAge() {
	if (feed.state === "live") enter(connectedState());
}

/**
 * Runs for as long as the page is open.
 * @param {Listener} given
 */
export async function follow(given) {
	listener = given;
	for (;;) {
		feed.retryAt = 0;
		listener.onState();
		try {
			await pollUntilFailure();
		} catch (error) {
			await recover(error);
		}
	}
}

async function pollUntilFailure() {
	for (let afterGap = true; ; afterGap = false) {
		const askedAt = performance.now();
		/** @type {Overview} */
		const overview = await ask("overview", {});
		const before = feed.overview;
		feed.overview = overview;
		feed.askedAt = askedAt;
		feed.arrivedAt = performance.now();
		failures = 0;
		if (feed.state === "lost") announce("Connected again.");
		if (afterGap) clearSecretField();
		enter(connectedState());
		listener.onOverview(overview, before, afterGap);
		await sleep(askedAt + askEvery - performance.now());
	}
}

/**
 * Returns when it is time for the next attempt.
 * @param {unknown} error
 */
async function recover(error) {
	if (error instanceof Refused && error.code === "unauthorized") {
		feed.overview = null; // the next secret may show less
		enter("auth");
		await signIn(hasSecret() ? error.message : "");
		feed.paused = false;
		return;
	}
	feed.problem = problemOf(error);
	if (feed.state !== "lost") announce("The connection to the node is lost.");
	enter("lost");
	const backOff = Math.min(lastRetry, firstRetry * 2 ** failures) * (0.75 + Math.random() / 4);
	failures++;
	const wait = Math.max(backOff, error instanceof Refused ? error.retryAfter * 1000 : 0);
	feed.retryAt = performance.now() + wait;
	await sleep(wait);
}
