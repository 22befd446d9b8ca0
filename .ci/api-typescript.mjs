// Prints the incompatible differences between two folders of api-extractor's models, as lines "NAME: CHANGE".
// api-extractor itself only says that an API has changed, and an addition is a change too.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * @typedef {{ startIndex: number, endIndex: number }} Range
 * @typedef {{ isOptional: boolean, parameterTypeTokenRange: Range }} Parameter
 * @typedef {object} Item
 * @property {string} kind
 * @property {string} canonicalReference
 * @property {{ text: string }[]} excerptTokens
 * @property {Item[]} [members]
 * @property {Parameter[]} [parameters]
 * @property {{ constraintTokenRange: Range, defaultTypeTokenRange: Range }[]} [typeParameters]
 * @property {Range} [returnTypeTokenRange]
 * @property {Range} [propertyTypeTokenRange]
 * @property {Range} [variableTypeTokenRange]
 * @property {Range} [typeTokenRange]
 * @property {Range} [extendsTokenRange]
 * @property {Range[]} [extendsTokenRanges]
 * @property {boolean} [isOptional]
 * @property {boolean} [isReadonly]
 * @property {boolean} [isProtected]
 * @property {boolean} [isAbstract]
 */

/** @type {(item: Item, range?: Range) => string} */
function text(item, range = { startIndex: 0, endIndex: 0 }) {
	const tokens = item.excerptTokens.slice(range.startIndex, range.endIndex).map((token) => token.text);
	return tokens.join("").replace(/\s+/g, " ").trim();
}

/** @type {(item: Item) => string} */
const declaration = (item) => text(item, { startIndex: 0, endIndex: Infinity }) || item.canonicalReference;

/**
 * Overloads have the same name. A type that is not exported has a tilde in its name, and may become exported.
 * @type {(item: Item) => string}
 */
const name = (item) => item.canonicalReference.replace(/\(\d+\)$/, "").replace("!~", "!");

/** @type {(item: Item) => boolean} */
const exported = (item) => !item.canonicalReference.includes("!~");

/** @type {(wide: string, narrow: string) => boolean} */
const includes = (wide, narrow) => wide === narrow || ` | ${wide} | `.includes(` | ${narrow} | `);

/** @type {(item: Item) => string} */
function type(item) {
	const own = item.returnTypeTokenRange ?? item.propertyTypeTokenRange ?? item.variableTypeTokenRange ?? item.typeTokenRange;
	return text(item, own ?? item.extendsTokenRange);
}

/** @type {(old: Item, now: Item) => boolean} */
function compatible(old, now) {
	const [parameters, generics] = [now.parameters ?? [], now.typeParameters ?? []];
	const bases = (now.extendsTokenRanges ?? []).map((range) => text(now, range));
	return (
		type(old) === type(now) &&
		old.isOptional === now.isOptional &&
		(exported(now) || !exported(old)) &&
		!(now.isReadonly && !old.isReadonly) &&
		!(now.isProtected && !old.isProtected) &&
		!(now.isAbstract && !old.isAbstract) &&
		(old.extendsTokenRanges ?? []).every((range) => bases.includes(text(old, range))) &&
		generics.length >= (old.typeParameters?.length ?? 0) &&
		generics.every((generic, i) => {
			const was = old.typeParameters?.[i];
			return was
				? text(old, was.constraintTokenRange) === text(now, generic.constraintTokenRange)
				: text(now, generic.defaultTypeTokenRange) !== "";
		}) &&
		parameters.length >= (old.parameters?.length ?? 0) &&
		parameters.every((parameter, i) => {
			const was = old.parameters?.[i];
			if (!was) {
				return parameter.isOptional;
			}
			const wider = includes(text(now, parameter.parameterTypeTokenRange), text(old, was.parameterTypeTokenRange));
			return wider && (parameter.isOptional || !was.isOptional);
		})
	);
}

/**
 * The name has the form of TSDoc, such as stile-lock#Client.acquire.
 * @type {(entry: string, item: Item, change: string) => void}
 */
function report(entry, item, change) {
	const path = name(item).replace(/^.*!|:\w+$/g, "");
	console.log(`${entry}#${path.replaceAll("#", ".")}: ${change}`);
}

/** @type {(entry: string, old: Item, now: Item) => void} */
function compare(entry, old, now) {
	const [before, after] = [old.members ?? [], now.members ?? []];
	for (const was of before) {
		const same = after.filter((item) => name(item) === name(was));
		const match = same.find((item) => compatible(was, item));
		if (match) {
			compare(entry, was, match);
		} else if (same.length > 0) {
			report(entry, was, `changed from ${declaration(was)} to ${same.map(declaration).join(" ")}`);
		} else {
			report(entry, was, "removed");
		}
	}
	// Users write objects of an interface's type, and these lack a new member.
	for (const item of old.kind === "Interface" ? after : []) {
		if (!item.isOptional && !before.some((was) => name(was) === name(item))) {
			report(entry, item, "added, and not optional");
		}
	}
}

const [, , oldFolder = "", newFolder = ""] = process.argv;
for (const file of readdirSync(oldFolder)) {
	const entry = file.replace(".api.json", "").replace("stile-lock-", "stile-lock/");
	/** @type {(folder: string) => Item} */
	const read = (folder) => JSON.parse(readFileSync(join(folder, file), "utf8")).members[0];
	if (existsSync(join(newFolder, file))) {
		compare(entry, read(oldFolder), read(newFolder));
	} else {
		console.log(`${entry}: the entry point was removed`);
	}
}
