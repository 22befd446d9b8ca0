// The holders and the queue of an unfolded key.

/** @import { Grant, Key, Waiter } from "./answers.js" */
/** @import { Sighting } from "./lookup.js" */
import { element, set, setNodes } from "./dom.js";
import { count, duration, number, secondsSince, secondsUntil } from "./format.js";
import { canBeStuck, Holder } from "./holder.js";
import { List } from "./list.js";
import { clientNodes } from "./text.js";

const advice =
	"A break needs the admin secret. If the node has none, release the lock, but only if its holder is dead. " +
	"A holder that still runs would work at the same time as the next holder.";

export class Detail {
	/** @type {List<{ grant: Grant, now: number }>} */
	#holders;
	#otherHolders = element("p", "soft");
	#advice = element("p", "soft", advice);
	/** @type {List<{ waiter: Waiter, now: number }>} */
	#queue = new List(element("ol", "queue"), (_, place) => place, makeWaiter);
	#rest = element("p", "soft");

	/** @param {Key} key */
	constructor(key) {
		const holders = element("div", "holders");
		this.#holders = new List(
			holders,
			({ grant }) => grant.token_text,
			() => new Holder(key),
		);
		const queue = this.#queue.parent;
		queue.tabIndex = 0;
		queue.setAttribute("aria-label", "Queue for this key");
		this.element = element("div", "", holders, this.#otherHolders, this.#advice, queue, this.#rest);
	}

	/** @param {Sighting} sighting */
	draw({ held: key, at: now }) {
		this.element.hidden = !key;
		if (!key) return;
		// A disconnected holder is the likeliest to be stuck, so it comes first.
		const grants = [key, ...(key.others ?? [])].sort((a, b) => Number(b.holder.gone ?? 0) - Number(a.holder.gone ?? 0));
		this.#holders.show(grants.map((grant) => ({ grant, now })));
		this.#holders.parent.classList.toggle("many", grants.length > 1);
		const unlisted = key.holders - grants.length;
		set(this.#otherHolders, unlisted > 0 ? `and ${count(unlisted, "more holder", "more holders")}` : "");
		this.#advice.hidden = !grants.some(canBeStuck);

		const { waiters = [] } = key;
		this.#queue.parent.hidden = !waiters.length;
		this.#queue.show(waiters.map((waiter) => ({ waiter, now })));
		const more = key.waiting - waiters.length;
		const rest = more > 0 ? `and ${number(more)} more waiting` : "";
		set(this.#rest, key.waiting ? rest : "No client waits.");
	}
}

function makeWaiter() {
	const who = element("bdi", "client");
	const when = element("span", "when");
	/** @param {{ waiter: Waiter, now: number }} item */
	function update({ waiter, now }) {
		setNodes(who, clientNodes(waiter));
		const limit = waiter.until ? `gives up in ${duration(secondsUntil(waiter.until, now))}` : "no limit";
		set(when, `waiting for ${duration(secondsSince(waiter.since, now))}, ${limit}`);
	}
	return { element: element("li", "", who, when), update };
}
