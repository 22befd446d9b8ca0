/** @import { Key } from "./answers.js" */

/**
 * Returns a key as an argument for a shell. A key that may not be what it looks like is left out.
 * @param {Key} key
 */
export function shellWord({ key = "" }) {
	return /^[!-~]+$/.test(key) ? `'${key.replace(/['\\]/g, "'\\$&'")}'` : "KEY";
}
