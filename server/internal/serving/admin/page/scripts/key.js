// One key of the list. While the key is unfolded, the row requests its whole queue and its past holders.

/** @import { History, Key } from "./answers.js" */
/** @import { Sighting } from "./lookup.js" */
import { ask, keyParameter, problemOf } from "./api.js";
import { Detail } from "./detail.js";
import { element, set } from "./dom.js";
import { lookUp } from "./lookup.js";
import { PastHolders } from "./past.js";
import { Poll } from "./poll.js";
import { Summary } from "./summary.js";
import { idOf, keyNodes } from "./text.js";

const mostWaiters = 200;

export class KeyRow {
	#summary;
	#detail;
	#past;
	#problem = element("p", "error");
	#details;
	/** @type {Poll<{ sighting: Sighting, past: History | string }>} */
	#poll = new Poll(() => this.#draw());

	/** @param {Sighting} listed */
	constructor(listed) {
		const { key } = listed;
		this.sighting = listed;
		this.#summary = new Summary(key);
		this.#detail = new Detail(key);
		this.#past = new PastHolders(key);
		const name = element("bdi", "key", ...keyNodes(key));
		const body = element("div", "detail", name, this.#problem, this.#detail.element, this.#past.element);
		this.#details = element("details", "", this.#summary.element, body);
		this.#details.addEventListener("toggle", () => this.update(this.sighting));
		this.element = element("li", "", this.#details);
	}

	isUnfolded() {
		return this.#details.open;
	}

	/** @param {Sighting} listed */
	update(listed) {
		this.sighting = listed;
		if (this.isUnfolded()) this.#poll.update(idOf(listed.key), (signal) => load(listed.key, signal));
		else this.#poll.reset();
		this.#draw();
	}

	#draw() {
		const { answer, problem } = this.#poll;
		if (answer) this.sighting = answer.sighting;
		this.#summary.draw(this.sighting);
		if (!this.isUnfolded()) return;
		set(this.#problem, problem && `This key may have changed: ${problem}.`);
		this.#detail.draw(this.sighting);
		this.#past.draw(answer?.past ?? problem);
	}
}

/**
 * The requests follow each other, because an account may have only a few in progress.
 * @param {Key} key
 * @param {AbortSignal} signal
 */
async function load(key, signal) {
	const sighting = await lookUp(key, mostWaiters, signal);
	/** @type {Promise<History>} */
	const history = ask("history", keyParameter(key), signal);
	return { sighting, past: await history.catch(problemOf) };
}
