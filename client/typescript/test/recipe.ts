/** Tests take a recipe from its page, so that the page and the test can't drift apart. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** Returns the only fenced block of the page that contains the phrase. The path starts at the repository's root. */
export function recipe(page: string, phrase: string): string {
	const text = readFileSync(new URL(`../../../../${page}`, import.meta.url), "utf8");
	const blocks = [...text.matchAll(/^```.*?\n(.*?)^```/gms)].map(([, code = ""]) => code);
	const [found, ...others] = blocks.filter((code) => code.includes(phrase));
	assert.ok(found !== undefined && others.length === 0, `${page} must have exactly one block with "${phrase}"`);
	return found;
}
