/** What the answers T and W say of a key's holder (SPEC.md 4.9, 13.27). */
import * as wire from "./wire.js";

export interface Holding {
	/** Bytes; empty if the name is unknown. */
	name: string;
	heldForMs: number;
	waiting: number;
}

/** Returns undefined if the answer tells of no holder. A malformed field is ignored. */
export function parseHolding(line: string): Holding | undefined {
	const holding = { name: "", heldForMs: -1, waiting: 0 };
	for (const field of line.split(" ").slice(2)) {
		const text = field.slice(field.indexOf("=") + 1);
		if (/^held=(0|[1-9]\d{0,8})(\.\d{1,3})?$/.test(field)) {
			holding.heldForMs = Math.round(Number(text) * 1000);
		} else if (/^waiting=(0|[1-9]\d{0,8})$/.test(field)) {
			holding.waiting = Number(text);
		} else if (field.startsWith("by=") && wire.isName(text)) {
			holding.name = text;
		}
	}
	return holding.heldForMs < 0 ? undefined : holding;
}

/** Returns the fields that the user gets. */
export function factsOf({ name, heldForMs, waiting }: Holding): { by: string | undefined; heldForMs: number; waiting: number } {
	return { by: Buffer.from(name, "latin1").toString() || undefined, heldForMs, waiting };
}

export function describe({ name, heldForMs, waiting }: Holding): string {
	const by = name && ` by ${name.replace(/[^!-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)}`;
	return `held${by} for ${Math.floor(heldForMs / 1000)} s${waiting > 0 ? `, ${waiting} waiting` : ""}`;
}
