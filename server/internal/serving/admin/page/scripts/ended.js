// A list of grants that have ended.

/** @import { HistoryEntry } from "./answers.js" */
import { element } from "./dom.js";
import { clock, duration } from "./format.js";
import { List } from "./list.js";
import { idOf, keyNodes, shown, valueNodes } from "./text.js";

/**
 * @param {HTMLElement} parent
 * @param {{ withKeys: boolean }} options
 * @returns {List<HistoryEntry>}
 */
export function endedList(parent, { withKeys }) {
	/** @param {HistoryEntry} grant A record that was broken is listed twice. */
	const id = (grant) => `${grant.token} ${grant.ended} ${idOf(grant)}`;
	return new List(parent, id, (grant) => makeEnded(grant, withKeys));
}

/**
 * Works like duration, with milliseconds for the many grants that last less than a second.
 * @param {number} seconds
 */
const brief = (seconds) => (seconds < 1 ? `${Math.round(seconds * 1000)} ms` : duration(seconds));

/** @param {(Node | string)[]} nodes */
const isolated = (nodes) => element("bdi", "client", ...nodes);

/**
 * @param {HistoryEntry} grant
 * @param {boolean} withKey
 */
function makeEnded(grant, withKey) {
	const time = element("time", "", (grant.approximate ? "~" : "") + clock(grant.time));
	time.dateTime = grant.time;
	const li = element("li", grant.ended, time);
	if (withKey) li.append(element("bdi", "key", ...keyNodes(grant)));
	li.append(" ", element("b", "", grant.ended.replaceAll("-", " ")));
	if (grant.by) li.append(" by ", isolated(shown(grant.by)));
	if (grant.uncertain) li.append(" (uncertain: two nodes may have been active)");
	li.append(withKey ? element("br") : ", ", `held for ${brief(grant.held_s)}`);
	if (grant.client) li.append(" by ", isolated(shown(grant.client)));
	if (grant.account) li.append(", account ", isolated(shown(grant.account)));
	li.append(`, waited ${brief(grant.waited_s)}, token `, isolated([grant.token]));
	if (grant.value || grant.value_hex) li.append(", value ", isolated(valueNodes(grant)));
	return { element: li };
}
