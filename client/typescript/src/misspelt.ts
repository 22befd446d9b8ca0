/** Variables that look like a misspelt setting (SPEC.md 13.26). */

const VARIABLES = [
	"STILE_ADDRS",
	"STILE_SECRET_FILE",
	"STILE_TLS",
	"STILE_TLS_CA",
	"STILE_TLS_CERT",
	"STILE_TLS_KEY",
	"STILE_NAME",
	"STILE_RETRY_FOR",
];
const OF_THE_SERVER = "STILE_TLS_CRL";
const MAX_LENGTH = 64;
const MAX_DISTANCE = 2;

/** Returns a warning for each name that looks misspelt. */
export function misspeltWarnings(names: readonly string[]): string[] {
	return names.flatMap((name) => {
		const meant = meantVariable(name);
		return meant ? [`the environment variable ${name} is not a setting, and is ignored: did you mean ${meant}?`] : [];
	});
}

/** Returns the variable that was probably meant, or undefined if the name is correct or may be another program's. */
export function meantVariable(name: string): string | undefined {
	const isKnown = VARIABLES.includes(name) || name === OF_THE_SERVER;
	if (!name.startsWith("STILE_") || isKnown || [...name].length > MAX_LENGTH) {
		return undefined;
	}
	const upper = name.toUpperCase();
	const distances = VARIABLES.map((variable) => distance(upper, variable));
	const least = Math.min(...distances);
	const hasSuffix = VARIABLES.some((variable) => variable !== "STILE_TLS" && upper.startsWith(variable));
	return least <= MAX_DISTANCE || hasSuffix ? VARIABLES[distances.indexOf(least)] : undefined;
}

/** The Levenshtein distance. `row` has the distances from the part of `name` read so far to each prefix of `variable`. */
function distance(name: string, variable: string): number {
	let row = Array.from({ length: variable.length + 1 }, (_, length) => length);
	for (const character of name) {
		const above = row;
		row = [];
		for (const [length, deleted] of above.entries()) {
			const inserted = row[length - 1] ?? Number.POSITIVE_INFINITY;
			const replaced = above[length - 1] ?? Number.POSITIVE_INFINITY;
			row.push(Math.min(deleted + 1, inserted + 1, replaced + Number(character !== variable[length - 1])));
		}
	}
	return row[variable.length] as number;
}
