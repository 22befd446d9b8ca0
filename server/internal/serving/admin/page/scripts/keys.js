// The list of keys.

/** @import { HeldKey, Listing, Overview, Scan } from "./answers.js" */
import { ask, Refused } from "./api.js";
import { $, byId, set } from "./dom.js";
import { feed } from "./feed.js";
import { duration, number, secondsBetween } from "./format.js";
import { KeyRow } from "./key.js";
import { List } from "./list.js";
import { prefixParameter, prefixProblem, search } from "./search.js";
import { idOf } from "./text.js";

const perPage = 50;
const refreshEvery = 2_000;

/** @type {Record<string, string> | null} the start of the page, as a parameter */
let after = null;
/** @type {{ query: string, answer: Listing } | null} the latest response */
let listed = null;
/** @type {AbortController | null} of the running request */
let running = null;
let listedAt = 0;
let took = 0;
let complaint = "";

/** @type {List<HeldKey, KeyRow>} */
const list = new List($("list"), idOf, (/** @type {HeldKey} */ key) => new KeyRow(key));

// The overview has the top keys of all accounts together, so it may lack those of one.
const fromOverview = () => search.order !== "key" && search.prefix === "" && !feed.overview?.account;

function keysQuery() {
	const choice = search.order === "key" ? after : { order: search.order };
	return String(new URLSearchParams({ limit: String(perPage), waiters: "10", ...prefixParameter(), ...choice }));
}

/** @param {boolean} atOnce */
async function refresh(atOnce) {
	if (fromOverview() || feed.state === "auth") return;
	if (prefixProblem()) {
		running?.abort();
		running = null;
		return;
	}
	// Ask a slow node less often, and one whose scan is under way with each overview.
	const pause = Math.max(listed?.answer.scan_pending ? 0 : refreshEvery, 10 * took);
	if (!atOnce && (running || performance.now() - listedAt < pause)) return;
	running?.abort();
	const mine = new AbortController();
	running = mine;
	const query = keysQuery();
	const start = performance.now();
	try {
		/** @type {Listing} */
		const answer = await ask(`keys?${query}`, AbortSignal.any([mine.signal, AbortSignal.timeout(30_000)]));
		if (running !== mine) return;
		listed = { query, answer };
		complaint = "";
	} catch (error) {
		if (running !== mine) return;
		// A lost connection is shown elsewhere.
		complaint = error instanceof Refused ? error.message : "";
	}
	running = null;
	listedAt = performance.now();
	took = listedAt - start;
	if (feed.paused && !atOnce) return;
	set($("filter-error"), complaint);
	drawList();
}

export function drawKeys() {
	drawList();
	void refresh(false);
	for (const row of list.rows.values()) void row.refresh(false);
}

export function drawPrefixProblem() {
	complaint = prefixProblem();
	set($("filter-error"), complaint);
}

/** @param {Record<string, string> | null} start */
function showPage(start) {
	after = start;
	drawPrefixProblem();
	drawList();
	void refresh(true);
}

export const showFirstPage = () => showPage(null);
export const showNextPage = () => showPage(nextOf(listed?.answer));

/**
 * @param {Listing | undefined} listing
 * @returns {Record<string, string> | null}
 */
function nextOf(listing) {
	if (listing?.next !== undefined) return { after: listing.next };
	return listing?.next_hex === undefined ? null : { after_hex: listing.next_hex };
}

/** @param {Overview} overview */
function topKeys({ busiest, longest }) {
	if (search.order === "longest") return longest;
	const waited = new Set(busiest.map(idOf));
	return [...busiest, ...longest.filter((key) => !waited.has(idOf(key)))].slice(0, Math.max(busiest.length, longest.length));
}

function drawList() {
	const { overview } = feed;
	if (!overview) return;
	const current = !fromOverview() && listed?.query === keysQuery() ? listed.answer : undefined;
	const keys = fromOverview() ? topKeys(overview) : (current?.keys ?? []);
	const scan = fromOverview() ? overview : current;
	list.show(keys);
	set($("empty"), keys.length ? "" : whyEmpty(scan, overview));
	$("empty").hidden = keys.length > 0;
	set($("keys-note"), noteOf(keys, scan, overview));
	$("pages").hidden = search.order !== "key" || !(after || nextOf(current));
	byId("first", HTMLButtonElement).disabled = !after;
	byId("next", HTMLButtonElement).disabled = !nextOf(current);
}

/**
 * @param {Scan | undefined} scan
 * @param {Overview} overview
 */
function whyEmpty(scan, overview) {
	if (!scan && prefixProblem()) return "Correct the prefix to search.";
	if (!scan && complaint) return "No answer.";
	if (!scan || scan.scan_pending) return "Searching…";
	const such = search.prefix ? " with this prefix" : "";
	const byQueue = search.order === "busiest";
	if (scan.scan_time && !byQueue) return `The last scan found no key${such} that is still held.`;
	if (byQueue && overview.held > 0) return `No client waits for a key${such}. The other orders show keys without waiters.`;
	return `No key${such} is held.`;
}

/**
 * @param {HeldKey[]} keys
 * @param {Scan | undefined} scan
 * @param {Overview} overview
 */
function noteOf(keys, scan, overview) {
	/** @type {Record<string, string>} */
	const orders = {
		busiest: keys.some((key) => !key.waiting) ? "longest queue first, then held longest" : "longest queue first",
		longest: "held longest first",
		key: "in bytewise order",
	};
	const amount = keys.length ? `: ${number(keys.length)} of ${number(Math.max(overview.held, keys.length))}` : "";
	const chosen = scan?.scan_time ? `, chosen ${duration(secondsBetween(scan.scan_time, overview.time))} ago` : "";
	const copy = overview.role === "active" ? "" : ", from this node’s copy; the active node’s page knows more of the clients";
	return `${orders[search.order]}${amount}${chosen}${copy}`;
}
