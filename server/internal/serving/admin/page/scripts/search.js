// The form that chooses the keys of the list and of the history.

/** @import { Search } from "./address.js" */
import { putInAddress, searchInAddress } from "./address.js";
import { byId } from "./dom.js";

const typingPause = 200;
const longestKey = 255;

const form = byId("filter", HTMLFormElement);
const prefixField = byId("prefix", HTMLInputElement);
const hexBox = byId("hex", HTMLInputElement);

/** @type {Search} Only this file changes the search. */
export const search = { order: "busiest", prefix: "", isHex: false };

function readForm() {
	search.order = String(new FormData(form).get("order"));
	search.prefix = prefixField.value.trim();
	search.isHex = hexBox.checked;
}

function fillForm() {
	const { order, prefix, isHex } = searchInAddress();
	form.reset(); // the address may name no order that exists
	for (const choice of form.querySelectorAll("input")) {
		if (choice.name === "order" && choice.value === order) choice.checked = true;
	}
	prefixField.value = prefix;
	hexBox.checked = isHex;
}

/**
 * Fills the form from the address, and follows Back, Forward and what the user enters.
 * @param {() => void} onChange
 */
export function watchSearch(onChange) {
	fillForm();
	readForm();

	function changed() {
		const before = JSON.stringify(search);
		readForm();
		// The field reports a change once more when it loses the focus.
		if (JSON.stringify(search) === before) return;
		putInAddress(search);
		onChange();
	}
	/** @type {ReturnType<typeof setTimeout> | undefined} */
	let typing;
	prefixField.addEventListener("input", () => {
		clearTimeout(typing);
		typing = setTimeout(changed, typingPause);
	});
	addEventListener("popstate", () => {
		fillForm();
		changed();
	});
	form.addEventListener("change", changed);
	form.addEventListener("submit", (event) => {
		event.preventDefault();
		changed();
	});
}

/**
 * @param {Search} search
 * @returns {Record<string, string>}
 */
export const prefixParameter = ({ prefix, isHex }) => (prefix ? { [isHex ? "prefix_hex" : "prefix"]: prefix } : {});

/** Returns what is wrong with the prefix, or an empty string. */
export function prefixProblem() {
	const { prefix, isHex } = search;
	const bytes = isHex ? prefix.length / 2 : new TextEncoder().encode(prefix).length;
	if (bytes > longestKey) return `A key has at most ${longestKey} bytes: enter only the key.`;
	if (!isHex) return "";
	if (/[^0-9a-f]/i.test(prefix)) {
		return `“${prefix}” is not hexadecimal: with “hex” on, enter two digits, 0 to 9 or a to f, for each byte.`;
	}
	return prefix.length % 2 ? "A digit is missing: each byte needs two." : "";
}
