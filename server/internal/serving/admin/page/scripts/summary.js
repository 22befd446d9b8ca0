// What the list shows of a folded key.

/** @import { HeldKey, Key } from "./answers.js" */
import { element, set } from "./dom.js";
import { count, duration, number, secondsBetween } from "./format.js";
import { keyNodes, nameOf, shown } from "./text.js";

const narrow = matchMedia("(max-width: 30rem)");

export class Summary {
	#count = element("span", "count");
	#facts = element("span", "facts");
	#line = element("span", "line");
	#drawnLine = "";

	/** @param {Key} key */
	constructor(key) {
		this.#line.setAttribute("aria-hidden", "true"); // the unfolded key has the same for screen readers
		this.element = element("summary", "", element("bdi", "key", ...keyNodes(key)), this.#count, this.#facts, this.#line);
	}

	/**
	 * @param {HeldKey} key
	 * @param {string} now
	 */
	draw(key, now) {
		set(this.#count, key.waiting ? `${number(key.waiting)} waiting` : "no waiters");
		set(this.#facts, factsOf(key, now));
		this.#drawLine(key);
	}

	/** @param {HeldKey} key */
	#drawLine({ holder, waiting, waiters = [] }) {
		const name = nameOf(holder);
		const first = waiters.slice(0, narrow.matches ? 2 : 4).map(nameOf);
		const line = JSON.stringify([name, holder.gone, waiting, first]);
		if (this.#drawnLine === line) return;
		this.#drawnLine = line;
		// Without any names, the number above is enough.
		this.#line.hidden = !name && !first.some(Boolean);
		const chips = [holderChip(name, Boolean(holder.gone))];
		if (waiting) chips.push(element("span", "gate"));
		chips.push(...first.map((waiter, i) => chip("", waiter || "…", `number ${i + 1} in the queue`)));
		const rest = waiting - first.length;
		if (rest > 0)
			chips.push(element("span", "chip rest", first.length ? `and ${number(rest)} more` : `${number(rest)} waiting`));
		this.#line.replaceChildren(...chips);
	}
}

/**
 * @param {HeldKey} key
 * @param {string} now
 */
function factsOf(key, now) {
	const age = duration(secondsBetween(key.since, now));
	const left = secondsBetween(now, key.until);
	const facts = [key.record ? `done, granted ${age} ago` : `held for ${age}`];
	if (key.breaking) facts.push("broken softly");
	facts.push(left > 0 ? `lease ends in ${duration(left)}` : "the lease has expired");
	if (key.holders > 1) facts.push(`with ${count(key.holders - 1, "other holder", "other holders")}`);
	return facts.join(", ");
}

/**
 * @param {string} name
 * @param {boolean} gone
 */
function holderChip(name, gone) {
	if (!name) return element("span", "chip rest", "holder unknown");
	return gone ? chip("holder gone", name, "holds the lock, but is disconnected") : chip("holder", name, "holds the lock");
}

/**
 * @param {string} className
 * @param {string} name
 * @param {string} title
 */
function chip(className, name, title) {
	const made = element("bdi", `chip client ${className}`, ...shown(name));
	made.title = title;
	return made;
}
