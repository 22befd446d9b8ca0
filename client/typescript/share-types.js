// Gives the ES modules the declarations of the CommonJS build. The compiler takes two declarations of a class with private fields
// for two types, so with a copy for each format, an ES module could not pass its client to a CommonJS package.
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";

const entries = JSON.parse(readFileSync("package.json", "utf8")).exports;
for (const entry of Object.values(entries)) {
	const name = basename(entry.default, ".js");
	writeFileSync(`dist/${name}.d.ts`, `export * from "./cjs/${name}.js";\n`);
}
