// The charts of grants per second.

/** @import { Counts, Overview } from "./answers.js" */
import { $, element, set } from "./dom.js";
import { duration, number } from "./format.js";

// Each bucket is a second of the node's clock.
const buckets = 120;

/** @param {Overview} overview */
const secondOf = (overview) => Date.parse(overview.time) / 1000;

/** @param {string} name */
const svgElement = (name) => document.createElementNS("http://www.w3.org/2000/svg", name);

class Chart {
	/** @type {Map<number, number>} the counter at each full second, interpolated between two overviews */
	marks = new Map();
	#svg = svgElement("svg");
	#path = svgElement("path");
	#now = element("b", "", "0");
	#summary = element("span");

	/**
	 * @param {string} name
	 * @param {(counts: Counts) => number} counter
	 */
	constructor(name, counter) {
		this.name = name;
		this.counter = counter;
		this.#svg.setAttribute("viewBox", `0 0 ${buckets} 100`);
		this.#svg.setAttribute("preserveAspectRatio", "none");
		this.#svg.setAttribute("role", "img");
		this.#svg.append(this.#path);
		const axis = element("div", "axis", element("span", "", "2 min ago"), this.#summary, element("span", "", "now"));
		$("rates").append(element("figure", "", element("figcaption", "", name, this.#now), this.#svg, axis));
	}

	/**
	 * Adds the counts between two overviews. After a gap or a restart of the node the
	 * times are unknown, so the chart starts again with the current second.
	 * @param {Overview} before
	 * @param {Overview} overview
	 */
	note(before, overview) {
		const from = secondOf(before);
		const to = secondOf(overview);
		const had = this.counter(before.counts);
		const has = this.counter(overview.counts);
		const continues = has >= had && to >= from && before.node === overview.node;
		if (!continues) this.marks.clear();
		if (this.marks.size && to - from < 10) {
			for (let s = Math.floor(from) + 1; s <= to; s++) {
				this.marks.set(s, Math.round(had + ((has - had) * (s - from)) / (to - from)));
			}
		} else {
			this.marks.set(Math.floor(to), has);
		}
		for (const s of this.marks.keys()) {
			if (s < to - buckets - 2) this.marks.delete(s);
		}
	}

	/**
	 * Returns the count in a second, or 0 if it is unknown.
	 * @param {number} second
	 */
	#countIn(second) {
		const begin = this.marks.get(second);
		const end = this.marks.get(second + 1);
		return begin === undefined || end === undefined ? 0 : end - begin;
	}

	/**
	 * @param {number} end the second after the last bucket
	 * @param {string} period
	 */
	draw(end, period) {
		const rates = Array.from({ length: buckets }, (_, i) => this.#countIn(end - buckets + i));
		const most = Math.max(...rates);
		const scale = 96 / Math.max(most, 1);
		const bars = rates.map((rate, i) => {
			const height = Math.max(2, rate * scale).toFixed(2);
			return rate > 0 ? `M${i + 0.1} 100v-${height}h0.8v${height}z` : "";
		});
		this.#path.setAttribute("d", bars.join(""));
		const now = number(rates.at(-1) ?? 0);
		const summary = `maximum ${number(most)}, total ${number(rates.reduce((a, b) => a + b))}`;
		set(this.#now, now);
		set(this.#summary, summary);
		this.#svg.setAttribute("aria-label", `${this.name} per second: ${now} now, ${summary} ${period}`);
	}
}

const grants = new Chart("Grants", (counts) => (counts.grants.immediate ?? 0) + (counts.grants.queued ?? 0));
const charts = [
	grants,
	new Chart("Grants after a wait", (counts) => counts.grants.queued ?? 0),
	new Chart("Expired leases", (counts) => counts.grants_ended.expired ?? 0),
];

/**
 * @param {Overview | null} before
 * @param {Overview} overview
 */
export function noteRates(before, overview) {
	for (const chart of charts) {
		if (!before) chart.marks.clear();
		chart.note(before ?? overview, overview);
	}
}

/** @param {Overview} overview */
export function drawRates(overview) {
	$("charts").hidden = Boolean(overview.account);
	const end = Math.floor(secondOf(overview)); // this second is incomplete
	const known = end - Math.min(...grants.marks.keys());
	const period = `for the last ${known < buckets ? duration(known) : "two minutes"}`;
	for (const chart of charts) chart.draw(end, period);
	const note = overview.role === "active" ? period : `which grants no locks as ${overview.role}`;
	set($("rates-note"), `at this node, ${note}`);
}
