// The past holders of an unfolded key.

/** @import { History, Key } from "./answers.js" */
import { element, set } from "./dom.js";
import { endedList } from "./ended.js";
import { shellWord } from "./shell.js";

// As history.PerKey in the node.
const mostRemembered = 10;

export class PastHolders {
	#list = endedList(element("ol", "ended"), { withKeys: false });
	#note = element("p", "soft");

	/** @param {Key} key */
	constructor(key) {
		const command = element("p", "mono command", `stile history --exact -- ${shellWord(key)}`);
		const hint = element("p", "soft", "To ask all nodes, run:");
		this.element = element("div", "past", element("h3", "", "Past holders"), this.#list.parent, this.#note, hint, command);
	}

	/** @param {History | string} past the answer, or why there is none; an empty string until the node has answered */
	draw(past) {
		this.#list.show(typeof past === "string" ? [] : past.grants);
		set(this.#note, noteOf(past));
	}
}

/** @param {History | string} past */
function noteOf(past) {
	if (typeof past === "string") return past ? `No history: ${past}.` : "Searching…";
	if (past.grants.length === 0) return "This node remembers none.";
	return past.grants.length < mostRemembered ? "" : `A node remembers only the latest ${mostRemembered} holders of a key.`;
}
