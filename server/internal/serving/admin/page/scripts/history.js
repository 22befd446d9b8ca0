// The past holders of the keys that match the search.

/** @import { History } from "./answers.js" */
import { ask } from "./api.js";
import { $, set } from "./dom.js";
import { endedList } from "./ended.js";
import { feed } from "./feed.js";
import { Poll } from "./poll.js";
import { prefixParameter, prefixProblem, search } from "./search.js";

const mostEnded = 20;

const list = endedList($("ended"), { withKeys: true });
/** @type {Poll<History>} */
const poll = new Poll(drawHistory);

export function drawHistory() {
	if (!feed.overview) return;
	const parameters = { limit: mostEnded, ...prefixParameter(search) };
	if (prefixProblem()) poll.reset();
	else poll.update(JSON.stringify(parameters), (signal) => ask("history", parameters, signal));
	const past = poll.problem ? undefined : poll.answer;
	list.show(past?.grants ?? []);
	const such = search.prefix ? " with this prefix" : "";
	let none = past ? `This node remembers no past holder of any key${such}.` : "Searching…";
	if (poll.problem) none = `No history: ${poll.problem}.`;
	if (prefixProblem()) none = "Correct the prefix to search.";
	set($("history-empty"), none);
	$("history-empty").hidden = list.rows.size > 0;
	const more = past?.more ? `: the latest ${mostEnded}; “stile history” shows more` : "";
	set($("history-note"), `past holders of keys${such}, seen by this node${past ? poll.ageNote() : ""}${more}`);
}

export const forgetHistory = () => poll.reset();
