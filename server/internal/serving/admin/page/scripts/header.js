// The title and the header of the page say how old the data is, and whether the connection is lost.

import { $, set } from "./dom.js";
import { feed, staleAfter } from "./feed.js";
import { duration } from "./format.js";

/**
 * The header tells only the age of the overview. Returns the words for other data that is too old to count as live,
 * or an empty string.
 * @param {number} age in milliseconds
 */
export const asOf = (age) => (age > staleAfter ? `as of ${duration(Math.floor(age / 1000))} ago` : "");

export function drawTitle() {
	const { state, overview } = feed;
	const isCurrent = state === "live" || state === "paused"; // a pause stops only the drawing
	const role = overview && isCurrent ? overview.role : state;
	document.title = `${role} · ${overview?.node ?? location.host} · Stile`;
}

/** @param {number} drawnAt when the data on the page was requested */
export function drawAge(drawnAt) {
	const now = performance.now();
	const old = duration(Math.floor((now - drawnAt) / 1000));
	const texts = {
		connecting: "Connecting",
		live: "Live, data under 2 s old",
		stale: `Delayed, data ${old} old`,
		paused: `Paused, data ${old} old`,
		lost: feed.overview ? `Lost, data ${old} old` : "Not connected",
		auth: "Secret needed",
	};
	set($("feed-text"), texts[feed.state]);
	if (feed.state !== "lost") return;
	const wait = Math.max(1, Math.ceil((feed.retryAt - now) / 1000));
	const next = feed.retryAt ? `Next attempt in ${duration(wait)}.` : "Connecting now.";
	const seen = feed.overview ? ` The data is ${old} old.` : "";
	set($("lost-text"), `Connection lost: ${feed.problem}.${seen} ${next}`);
}
