/** @import { Key } from "./answers.js" */
import { hasInvisible } from "./text.js";

const lettersAndASCII = /^[!-~\p{L}\p{M}\p{N}]+$/u;

/**
 * Returns a key as an argument for a shell. If the key may not be what it looks like, printf writes its bytes.
 * @param {Key} key
 */
export function shellWord({ key = "", key_hex }) {
	if (lettersAndASCII.test(key) && !hasInvisible(key)) return `'${key.replace(/['\\]/g, "'\\$&'")}'`;
	const bytes = key_hex?.match(/../g)?.map((digits) => Number.parseInt(digits, 16)) ?? new TextEncoder().encode(key);
	return `"$(printf '${Array.from(bytes, forPrintf).join("")}')"`;
}

/** @param {number} byte */
function forPrintf(byte) {
	const character = String.fromCharCode(byte);
	return /[\w./:]/.test(character) ? character : `\\${byte.toString(8).padStart(3, "0")}`;
}
