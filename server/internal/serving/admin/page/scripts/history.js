// The past holders of the keys that match the search.

/** @import { History } from "./answers.js" */
import { ask, Refused } from "./api.js";
import { $, set } from "./dom.js";
import { endedList } from "./ended.js";
import { feed } from "./feed.js";
import { prefixParameter, prefixProblem, search } from "./search.js";

const mostEnded = 20;
const shortestPause = 2_000;
const longestPause = 10_000;

const list = endedList($("ended"));

/** @type {{ query: string, answer?: History, error?: string } | null} the latest response */
let past = null;
/** @type {AbortController | null} of the running request */
let running = null;
let dueAt = 0;

const historyQuery = () => String(new URLSearchParams({ limit: String(mostEnded), ...prefixParameter() }));

/** @param {boolean} atOnce */
export async function refreshHistory(atOnce) {
	const isDue = atOnce || (!running && performance.now() >= dueAt);
	if (feed.state === "auth" || prefixProblem() || !isDue) return;
	running?.abort();
	const mine = new AbortController();
	running = mine;
	const start = performance.now();
	/** @type {NonNullable<typeof past>} */
	const got = { query: historyQuery() };
	try {
		got.answer = await ask(`history?${got.query}`, AbortSignal.any([mine.signal, AbortSignal.timeout(30_000)]));
	} catch (error) {
		got.error = error instanceof Refused ? error.message : "the node did not answer";
	}
	if (running !== mine) return;
	running = null;
	past = got;
	// Ask a busy node less often.
	dueAt = performance.now() + Math.min(Math.max(shortestPause, 20 * (performance.now() - start)), longestPause);
	if (!feed.paused || atOnce) drawHistory();
}

export function drawHistory() {
	const current = past?.query === historyQuery() ? past : null;
	const grants = current?.answer?.grants ?? [];
	list.show(grants);
	const such = search.prefix ? " with this prefix" : "";
	let none = `This node remembers no past holder of any key${such}.`;
	if (!current) none = prefixProblem() ? "Correct the prefix to search." : "Searching…";
	else if (current.error) none = `No history: ${current.error}.`;
	set($("history-empty"), none);
	$("history-empty").hidden = grants.length > 0;
	const more = current?.answer?.more ? `: the latest ${mostEnded}; “stile history” shows more` : "";
	set($("history-note"), `past holders of keys${such}, seen by this node${more}`);
}
