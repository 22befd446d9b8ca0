// What the list shows of a folded key.

/** @import { HeldKey, Key } from "./answers.js" */
/** @import { Sighting } from "./lookup.js" */
import { element, set } from "./dom.js";
import { nodeTime } from "./feed.js";
import { count, duration, number, secondsSince, secondsUntil } from "./format.js";
import { asOf } from "./header.js";
import { keyNodes, nameOf, shown } from "./text.js";

const narrow = matchMedia("(max-width: 30rem)");

export class Summary {
	#count = element("span", "count");
	#facts = element("span", "facts");
	#age = element("span", "age");
	#line = element("span", "line");
	#drawnLine = "";

	/** @param {Key} key */
	constructor(key) {
		this.#line.setAttribute("aria-hidden", "true"); // the unfolded key has the same for screen readers
		const name = element("bdi", "key", ...keyNodes(key));
		this.element = element("summary", "", name, this.#count, this.#age, this.#facts, this.#line);
	}

	/** @param {Sighting} sighting */
	draw({ held, at }) {
		const age = asOf(nodeTime() - at);
		set(this.#age, age);
		this.#age.hidden = !age;
		if (!held) {
			set(this.#count, "free");
			set(this.#facts, "nobody holds this key");
			this.#line.hidden = true;
			return;
		}
		set(this.#count, held.waiting ? `${number(held.waiting)} waiting` : "no waiters");
		set(this.#facts, factsOf(held, at));
		this.#drawLine(held);
	}

	/** @param {HeldKey} key */
	#drawLine({ holder, waiting, waiters = [] }) {
		const name = nameOf(holder);
		const first = waiters.slice(0, narrow.matches ? 2 : 4).map(nameOf);
		// Without any names, the number above is enough.
		this.#line.hidden = !name && !first.some(Boolean);
		const line = JSON.stringify([name, holder.gone, waiting, first]);
		if (this.#drawnLine === line) return;
		this.#drawnLine = line;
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
 * @param {number} now
 */
function factsOf(key, now) {
	const age = duration(secondsSince(key.since, now));
	const left = secondsUntil(key.until, now);
	const facts = [key.record ? `done, granted ${age} ago` : `held for ${age}`];
	if (key.breaking) facts.push("broken softly");
	facts.push(left > 0 ? `lease ends in ${duration(left)}` : "the lease has expired");
	if (key.share !== undefined) facts.push(sharingOf(key));
	return facts.join(", ");
}

/** @param {HeldKey} key */
function sharingOf(key) {
	// Where the holders' shares differ, the smallest counts (SPEC.md 6.7). A share of 0 sets no limit.
	const permits = Math.min(...[key, ...(key.others ?? [])].map((grant) => grant.share || Infinity));
	if (permits === Infinity) return `read lock with ${count(key.holders, "holder", "holders")}`;
	return `${number(key.holders)} of ${number(permits)} permits taken`;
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
