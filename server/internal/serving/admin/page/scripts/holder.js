// One holder of an unfolded key, with the commands that end its grant.

/** @import { Client, Grant, Key } from "./answers.js" */
import { element, set } from "./dom.js";
import { Fact } from "./fact.js";
import { feed } from "./feed.js";
import { clock, duration, secondsUntil } from "./format.js";
import { anotherIsActive } from "./nodes.js";
import { shellWord } from "./shell.js";
import { clientNodes, nameOf, valueNodes } from "./text.js";

/** @param {Grant} grant */
export const canBeStuck = (grant) => !grant.record && !grant.breaking;

export class Holder {
	element = element("dl");
	#client = new Fact(this.element, "Held by", "mono");
	#state = new Fact(this.element, "State");
	#account = new Fact(this.element, "Account", "mono");
	#token = new Fact(this.element, "Token", "mono");
	#since = new Fact(this.element, "Since");
	#until = new Fact(this.element, "Lease ends");
	#value = new Fact(this.element, "Value", "mono");
	#remedies = new Fact(this.element, "If it is stuck");
	// The commands are for the operator's shell, as this page changes nothing.
	#breakCommand = element("p", "mono command");
	#releaseCommand = element("p", "mono command");
	#shellKey;

	/** @param {Key} key */
	constructor(key) {
		this.#shellKey = shellWord(key);
		this.#remedies.show(this.#breakCommand, this.#releaseCommand);
	}

	/** @param {{ grant: Grant, now: number }} item */
	update({ grant, now }) {
		this.#client.show(...holderNodes(grant.holder));
		const state = stateOf(grant);
		this.#state.showIf(state !== "", state);
		this.#state.value.classList.toggle("alarming", !grant.record);
		this.#account.showIf(Boolean(grant.account), grant.account ?? "");
		this.#token.show(grant.token_text);
		this.#since.show(clock(grant.since));
		const left = secondsUntil(grant.until, now);
		this.#until.show(`${clock(grant.until)}, ${left > 0 ? `in ${duration(left)}` : "expired"}`);
		this.#value.showIf(Boolean(grant.value || grant.value_hex), ...valueNodes(grant));
		this.#remedies.hide(!canBeStuck(grant));
		set(this.#breakCommand, `stile break --soft --token ${grant.token_text} -- ${this.#shellKey}`);
		set(this.#releaseCommand, `stile release --token ${grant.token_text} -- ${this.#shellKey}`);
	}
}

/**
 * Returns an empty string for an ordinary grant.
 * @param {Grant} grant
 */
function stateOf({ holder, record, breaking }) {
	return [record && "done", holder.gone && "disconnected", breaking && "broken softly"].filter(Boolean).join(", ");
}

/** @param {Client} holder */
function holderNodes(holder) {
	if (nameOf(holder)) return clientNodes(holder);
	// The holder has said no hello.
	const { overview } = feed;
	return [overview && anotherIsActive(overview.cluster) ? "see the active node’s page" : "unknown until it renews its lease"];
}
