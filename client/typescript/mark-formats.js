// Tells Node.js the module format of each folder of dist/. The ES modules would work without that, but for each import Node.js
// searches upwards for a package.json, which makes the start of a program some 4 % slower.
import { writeFileSync } from "node:fs";

const formats = { cjs: "commonjs", driver: "module", machine: "module" };
for (const [folder, type] of Object.entries(formats)) {
	writeFileSync(`dist/${folder}/package.json`, JSON.stringify({ type }));
}
