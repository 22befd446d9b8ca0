// The past holders of an unfolded key.

/** @import { History, Key } from "./answers.js" */
import { element, set } from "./dom.js";
import { endedList } from "./ended.js";
import { shellWord } from "./shell.js";

export class PastHolders {
	#list = endedList(element("ol", "ended"), { withKeys: false });
	#empty = element("p", "soft");

	/** @param {Key} key */
	constructor(key) {
		const command = element("p", "mono command", `stile history --exact -- ${shellWord(key)}`);
		const hint = element("p", "soft", "To ask all nodes, run:");
		this.element = element("div", "past", element("h3", "", "Past holders"), this.#list.parent, this.#empty, hint, command);
	}

	/** @param {History | string} past the answer, or why there is none; an empty string until the node has answered */
	draw(past) {
		const isAnswer = typeof past !== "string";
		this.#list.show(isAnswer ? past.grants : []);
		this.#empty.hidden = this.#list.rows.size > 0;
		if (isAnswer) set(this.#empty, "This node remembers none.");
		else set(this.#empty, past ? `No history: ${past}.` : "Searching…");
	}
}
