// The holder and the queue of an unfolded key.

/** @import { Client, HeldKey, Waiter } from "./answers.js" */
/** @import { Sighting } from "./lookup.js" */
import { element, set, setNodes } from "./dom.js";
import { Fact } from "./fact.js";
import { feed } from "./feed.js";
import { clock, duration, number, secondsSince, secondsUntil } from "./format.js";
import { List } from "./list.js";
import { shellWord } from "./shell.js";
import { nameOf, shown, valueNodes } from "./text.js";

const advice =
	"A break needs the admin secret. If the node has none, release the lock, but only if its holder is dead. " +
	"A holder that still runs would work at the same time as the next holder.";

export class Detail {
	#facts = element("dl");
	#holder = new Fact(this.#facts, "Held by", "mono");
	#account = new Fact(this.#facts, "Account", "mono");
	#token = new Fact(this.#facts, "Token", "mono");
	#since = new Fact(this.#facts, "Since");
	#until = new Fact(this.#facts, "Lease ends");
	#value = new Fact(this.#facts, "Value", "mono");
	#others = new Fact(this.#facts, "Shared with", "mono");
	#remedies = new Fact(this.#facts, "If it is stuck");
	// The commands are for the operator's shell, as this page changes nothing.
	#breakCommand = element("p", "mono command");
	#releaseCommand = element("p", "mono command");
	/** @type {List<{ waiter: Waiter, now: number }>} */
	#queue = new List(element("ol", "queue"), (_, place) => place, makeWaiter);
	#rest = element("p", "soft");

	constructor() {
		this.#remedies.show(this.#breakCommand, element("p", "soft", advice), this.#releaseCommand);
		const queue = this.#queue.parent;
		queue.tabIndex = 0;
		queue.setAttribute("aria-label", "Queue for this key");
		this.element = element("div", "", this.#facts, queue, this.#rest);
	}

	/** @param {Sighting} sighting */
	draw({ held: key, at: now }) {
		this.element.hidden = !key;
		if (!key) return;
		this.#holder.show(...holderNodes(key.holder));
		this.#account.showIf(Boolean(key.account), key.account ?? "");
		this.#token.show(key.token_text);
		this.#since.show(clock(key.since));
		this.#until.show(clock(key.until));
		this.#value.showIf(Boolean(key.value || key.value_hex), ...valueNodes(key));
		this.#others.showIf(key.holders > 1, ...othersNodes(key));
		this.#remedies.hide(Boolean(key.record || key.breaking));
		set(this.#breakCommand, `stile break --soft --token ${key.token_text} -- ${shellWord(key)}`);
		set(this.#releaseCommand, `stile release --token ${key.token_text} -- ${shellWord(key)}`);

		const { waiters = [] } = key;
		this.#queue.parent.hidden = !waiters.length;
		this.#queue.show(waiters.map((waiter) => ({ waiter, now })));
		const more = key.waiting - waiters.length;
		const rest = more > 0 ? `and ${number(more)} more waiting` : "";
		set(this.#rest, key.waiting ? rest : "No client waits.");
	}
}

/** @param {Client} client */
function clientNodes(client) {
	return client.client && client.addr ? [...shown(client.client), " at ", ...shown(client.addr)] : shown(nameOf(client));
}

/** @param {Client} holder */
function holderNodes(holder) {
	if (nameOf(holder)) return [...clientNodes(holder), holder.gone ? ", disconnected" : ""];
	// The holder has said no hello.
	return [feed.overview?.role === "active" ? "unknown until it renews its lease" : "see the active node’s page"];
}

/** @param {HeldKey} key */
function othersNodes({ holders, account, others = [] }) {
	/** @type {(Node | string)[]} */
	const nodes = [];
	for (const [i, other] of others.entries()) {
		nodes.push(i ? ", " : "", ...shown(nameOf(other.holder) || other.token_text));
		if (other.account && other.account !== account) nodes.push(` of account ${other.account}`);
	}
	const rest = holders - 1 - others.length;
	if (rest > 0) nodes.push(`, and ${number(rest)} more`);
	return nodes;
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
