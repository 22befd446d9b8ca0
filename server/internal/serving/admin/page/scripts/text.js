// Clients choose keys, names and values, so these enter the page as text nodes only. The page's
// Content-Security-Policy forbids anything else.

/** @import { Client, Key } from "./answers.js" */
import { element } from "./dom.js";
import { count } from "./format.js";

// Characters that are invisible or change the order of others.
const invisible = /[\p{C}\p{Zl}\p{Zp}\u115f\u1160\u3164\uffa0]|(?! )\p{Zs}/u;

/** @param {string} text */
export const hasInvisible = (text) => invisible.test(text);

/**
 * Returns untrusted text as nodes, with invisible characters written out.
 * @param {string} text
 * @returns {(Node | string)[]}
 */
export function shown(text) {
	const nodes = [];
	let plain = "";
	for (const character of text) {
		if (!invisible.test(character)) {
			plain += character;
			continue;
		}
		if (plain) nodes.push(plain);
		plain = "";
		const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase();
		nodes.push(element("span", "escape", `U+${code.padStart(4, "0")}`));
	}
	if (plain) nodes.push(plain);
	return nodes;
}

/**
 * Returns a key as nodes, with a mark if it is not UTF-8.
 * @param {Key} key
 */
export function keyNodes({ key = "", key_hex }) {
	if (key_hex === undefined) return shown(key);
	const mark = element("span", "hexmark", "hex");
	mark.title = `${count(key_hex.length / 2, "byte that is", "bytes that are")} not UTF-8`;
	return [mark, key_hex];
}

/** @param {{ value?: string, value_hex?: string }} grant */
export const valueNodes = (grant) => keyNodes({ key: grant.value, key_hex: grant.value_hex });

/** @param {Key} key */
export const idOf = ({ key, key_hex }) => (key_hex === undefined ? `text ${key}` : `hex ${key_hex}`);

/** @param {Client} client */
export const nameOf = (client) => client.client || client.addr;

/** @param {Client} client */
export function clientNodes(client) {
	return client.client && client.addr ? [...shown(client.client), " at ", ...shown(client.addr)] : shown(nameOf(client));
}
