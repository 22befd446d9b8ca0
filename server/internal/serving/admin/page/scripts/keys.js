// The list of keys.

/** @import { Overview } from "./answers.js" */
/** @import { Found, Sighting } from "./lookup.js" */
import { $, set } from "./dom.js";
import { feed } from "./feed.js";
import { count, duration, number, secondsSince } from "./format.js";
import { KeyRow } from "./key.js";
import { List } from "./list.js";
import { findKeys, topKeys } from "./lookup.js";
import { anotherIsActive } from "./nodes.js";
import { drawPager, pager } from "./pager.js";
import { Poll } from "./poll.js";
import { prefixProblem, search } from "./search.js";
import { idOf } from "./text.js";

/** @type {List<Sighting, KeyRow>} */
const list = new List(
	$("list"),
	(sighting) => idOf(sighting.key),
	(sighting) => new KeyRow(sighting),
);
/** @type {Poll<Found>} */
const poll = new Poll(drawKeys);
let drawnQuestion = "";

export function drawKeys() {
	const { overview } = feed;
	if (!overview) return;
	const question = JSON.stringify([search, pager.start]);
	const found = find(question, overview);
	const sightings = found?.sightings ?? [];
	const hadFocus = list.parent.contains(document.activeElement);
	list.show(question === drawnQuestion ? withUnfolded(sightings) : sightings);
	drawnQuestion = question;
	if (hadFocus && !list.parent.contains(document.activeElement)) $("keys").focus({ preventScroll: true });

	set($("empty"), whyEmpty(found));
	$("empty").hidden = list.rows.size > 0;
	set($("keys-note"), noteOf(found, overview));
	set($("filter-error"), prefixProblem() || failure());
	drawPager(found?.next);
}

export function forgetKeys() {
	poll.reset();
	list.show([]);
}

/**
 * Returns what is known so far, and asks the node if that is due.
 * @param {string} question
 * @param {Overview} overview
 */
function find(question, overview) {
	const isInOverview = search.order !== "key" && search.prefix === "";
	if (isInOverview || prefixProblem()) {
		poll.reset();
		return isInOverview ? topKeys(overview, search.order) : undefined;
	}
	poll.update(question, (signal) => findKeys({ ...search }, pager.start, signal));
	return poll.answer;
}

/**
 * An unfolded key keeps its place, whatever its rank becomes, and even when it is free.
 * @param {Sighting[]} sightings
 */
function withUnfolded(sightings) {
	const shown = sightings.filter((sighting) => !list.rows.get(idOf(sighting.key))?.isUnfolded());
	for (const [place, row] of [...list.rows.values()].entries()) {
		if (row.isUnfolded()) shown.splice(place, 0, row.sighting);
	}
	return shown;
}

function failure() {
	if (!poll.problem) return "";
	return `The search failed: ${poll.problem}.${poll.answer ? " This is its last result." : ""}`;
}

/** @param {Found | undefined} found */
function whyEmpty(found) {
	if (prefixProblem()) return "Correct the prefix to search.";
	if (poll.problem) return "No answer.";
	if (!found || found.scan.scan_pending) return "Searching…";
	const such = search.prefix ? " with this prefix" : "";
	if (found.scan.scan_time) return `The last scan found no key${such} that is still held.`;
	return `No ${pager.start ? "further " : ""}key${such} is held.`;
}

/**
 * @param {Found | undefined} found
 * @param {Overview} overview
 */
function noteOf(found, overview) {
	const hasIdleKeys = found?.sightings.some((sighting) => !sighting.held?.waiting);
	/** @type {Record<string, string>} */
	const orders = {
		busiest: hasIdleKeys ? "longest queue first, then held longest" : "longest queue first",
		longest: "held longest first",
		key: "in bytewise order",
	};
	let note = orders[search.order] + (found ? amountOf(found, overview) : "");
	const { scan_time, scan_pending } = found?.scan ?? {};
	if (scan_time) note += `, chosen ${duration(secondsSince(scan_time, Date.parse(overview.time)))} ago`;
	if (scan_pending) note += ", still searching";
	note += poll.ageNote();
	if (overview.role !== "active") note += ", from this node’s copy";
	if (anotherIsActive(overview.cluster)) note += "; the active node’s page knows more of the clients";
	return note;
}

/**
 * @param {Found} found
 * @param {Overview} overview
 */
function amountOf({ sightings, more, scan }, overview) {
	const held = sightings.filter((sighting) => sighting.held).length;
	if (held === 0) return "";
	if (!search.prefix) return `: ${number(held)} of ${number(Math.max(overview.held, held))}`;
	const further = pager.start ? "further " : "";
	const matches = count(held, `${further}match`, `${further}matches`);
	// A scan misses the keys that were granted since.
	const mayLackKeys = more || scan.scan_time || scan.scan_pending;
	return `: ${matches}${mayLackKeys ? " shown" : ""}${more ? ", there are more" : ""}`;
}
