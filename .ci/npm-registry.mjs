// A registry for npm on loopback that has the packages of one folder, and no others. It prints its URL,
// and ends with its input.
//
//   node .ci/npm-registry.mjs FOLDER
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";

/** @type {Map<string, string | Buffer>} */
const pages = new Map();
const server = createServer((request, response) => {
	const page = pages.get(decodeURIComponent(request.url ?? ""));
	response.writeHead(page ? 200 : 404, { "cache-control": "no-store" }).end(page ?? "{}");
});
await once(server.listen(0, "127.0.0.1"), "listening");
const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;

process.chdir(process.argv[2] ?? ".");
for (const file of readdirSync(".")) {
	const tarball = readFileSync(file);
	const manifest = JSON.parse(execFileSync("tar", ["-xOzf", file, "package/package.json"], { encoding: "utf8" }));
	const { name, version } = manifest;
	const dist = { tarball: `${url}/${file}`, integrity: `sha512-${createHash("sha512").update(tarball).digest("base64")}` };
	pages.set(`/${file}`, tarball);
	const versions = { [version]: { ...manifest, dist } };
	pages.set(`/${name}`, JSON.stringify({ name, "dist-tags": { latest: version }, versions }));
}
console.log(url);
process.stdin.on("end", () => process.exit()).resume();
