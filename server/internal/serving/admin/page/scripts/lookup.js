// Finding keys: by their name, by a search, or among the top keys of the overview.

/** @import { Search } from "./address.js" */
/** @import { HeldKey, History, Key, Listing, Overview, Scan } from "./answers.js" */
import { ask, keyParameter, Refused } from "./api.js";
import { nodeTime } from "./feed.js";
import { prefixParameter } from "./search.js";
import { idOf } from "./text.js";

/**
 * A key as one answer has shown it. Its lease and its ages count from `at`, the node's time of that answer: by
 * the time of a later answer, a lease that has been renewed since would seem to have expired.
 * @typedef {{ key: Key, held: HeldKey | undefined, at: number }} Sighting
 */

/**
 * @typedef {object} Found
 * @property {Sighting[]} sightings
 * @property {boolean} more further keys match
 * @property {PageStart} [next]
 * @property {Scan} scan
 */

/** @typedef {Record<string, string> | undefined} PageStart as a parameter of a request */

const perPage = 50;
const waitersPerKey = 10;

/**
 * @param {HeldKey[]} keys
 * @param {number} at
 * @returns {Sighting[]}
 */
const sightingsOf = (keys, at) => keys.map((held) => ({ key: held, held, at }));

/** @param {Sighting[]} sightings */
const distinct = (sightings) => [...new Map(sightings.map((sighting) => [idOf(sighting.key), sighting])).values()];

/**
 * @param {Record<string, string | number>} parameters
 * @param {AbortSignal} signal
 */
async function list(parameters, signal) {
	const at = nodeTime();
	/** @type {Listing} */
	const listing = await ask("keys", { waiters: waitersPerKey, ...parameters }, signal);
	return { ...listing, sightings: sightingsOf(listing.keys, at), at };
}

/**
 * Looks up one key. That needs no scan, however many keys the node has.
 * @param {Key} key
 * @param {number} waiters
 * @param {AbortSignal} signal
 * @returns {Promise<Sighting>}
 */
export async function lookUp(key, waiters, signal) {
	const { sightings, at } = await list({ ...keyParameter(key), waiters }, signal);
	return sightings[0] ?? { key, held: undefined, at };
}

/**
 * @param {Overview} overview
 * @param {string} order
 * @returns {Found}
 */
export function topKeys(overview, order) {
	const { busiest, longest } = overview;
	// The node reuses the top keys of a small table for a while. After a scan, it looks them up for each overview.
	const at = Date.parse(overview.scan_time ? overview.time : overview.top_time);
	const keys = distinct(sightingsOf(order === "busiest" ? [...busiest, ...longest] : longest, at));
	const sightings = keys.slice(0, Math.max(busiest.length, longest.length));
	return { sightings, more: overview.held > sightings.length, scan: overview };
}

/**
 * Returns a page of the keys that match. The key that the search names in full comes first.
 * @param {Search} search
 * @param {PageStart} start
 * @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
export async function findKeys(search, start, signal) {
	const found = search.order === "key" ? await byName(search, start, signal) : await byRank(search, signal);
	const named = search.prefix && !start ? await namedKey(search, signal) : [];
	const sightings = distinct([...named, ...found.sightings, ...named]); // the place of the first, the data of the last
	return { ...found, sightings };
}

/**
 * @param {Search} search
 * @param {PageStart} start
 * @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
async function byName(search, start, signal) {
	const page = await list({ ...prefixParameter(search), ...start, limit: perPage }, signal);
	let next;
	if (page.next !== undefined) next = { after: page.next };
	if (page.next_hex !== undefined) next = { after_hex: page.next_hex };
	return { sightings: page.sightings, more: next !== undefined, next, scan: page };
}

/**
 * @param {Search} search
 * @param {AbortSignal} signal
 * @returns {Promise<Found>}
 */
async function byRank(search, signal) {
	// One key beyond the page tells whether there are more.
	/** @param {string} order */
	const top = (order) => list({ ...prefixParameter(search), order, limit: perPage + 1 }, signal);
	const first = await top(search.order);
	// The node ranks only the keys with waiters as busiest. Both orders share one scan of a large table.
	const needsRest = search.order === "busiest" && first.keys.length <= perPage;
	const last = needsRest ? await top("longest") : first;
	const sightings = distinct([...first.sightings, ...last.sightings]);
	return { sightings: sightings.slice(0, perPage), more: sightings.length > perPage, scan: last };
}

/**
 * Returns the key whose name is the whole prefix, if that key is held or the node remembers a holder.
 * @param {Search} search
 * @param {AbortSignal} signal
 * @returns {Promise<Sighting[]>}
 */
async function namedKey({ prefix, isHex }, signal) {
	const key = isHex ? { key_hex: prefix } : { key: prefix };
	const sighting = await lookUp(key, waitersPerKey, signal);
	if (sighting.held) return [sighting];
	try {
		/** @type {History} */
		const past = await ask("history", { ...keyParameter(key), limit: 1 }, signal);
		return past.grants.map((grant) => ({ ...sighting, key: grant }));
	} catch (error) {
		if (error instanceof Refused && error.code === "history-off") return [];
		throw error;
	}
}
