import { createHash } from "node:crypto";
import { inspect } from "node:util";

const MAX_KEY = 255;

/**
 * Maps any text to a key: "orders/Acme Ltd" becomes "orders/Acme%20Ltd", and a long text ends in its hash. The mapping is the
 * same in all clients, and never changes (SPEC.md 13.19).
 */
export function keyOf(text: string): string {
	if (typeof text !== "string") {
		throw new TypeError(`the text is ${inspect(text)}: keyOf takes a string`);
	}
	const bytes = Buffer.from(text.replace(/\p{Surrogate}/gu, "?"));
	const hex = (byte: string) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
	const key = bytes.toString("latin1", 0, MAX_KEY + 1).replace(/[^!-~]|[%?]/g, hex);
	if (key.length > 0 && key.length <= MAX_KEY) {
		return key;
	}
	const suffix = `%%${createHash("sha256").update(bytes).digest("hex").toUpperCase()}`;
	return key.slice(0, MAX_KEY - suffix.length) + suffix;
}
