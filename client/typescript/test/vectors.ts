import { readFileSync } from "node:fs";

/** Reads a file of protocol/testdata/vectors. */
export function vectors<T>(name: string): T[] {
	return JSON.parse(readFileSync(new URL(`../../../../protocol/testdata/vectors/${name}.json`, import.meta.url), "utf8"));
}
