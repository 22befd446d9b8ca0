/**
 * Builds, checks and tests the client. Then it does what a user does: installs the package into an empty project, and runs what
 * the README begins with against a real server, whose path is in the variable STILED. The project
 * test/runners tries it as CommonJS, and under Jest and vitest.
 */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

function run(command, cwd = import.meta.dirname) {
	console.log(`\n== ${command}`);
	const { status } = spawnSync(command, { cwd, shell: true, stdio: "inherit" });
	if (status !== 0) {
		throw new Error(`failed: ${command}`);
	}
}

if (!process.env.STILED) {
	throw new Error("STILED is not set: it must be the path of stiled, which `make build` builds as bin/stiled");
}
// The shell of a user may have the variables of a real installation.
for (const name of Object.keys(process.env).filter((name) => name.startsWith("STILE_"))) {
	delete process.env[name];
}
const stiled = resolve(process.env.STILED);
process.env.STILED = stiled; // the tests may run elsewhere
for (const file of ["package-lock.json", "test/runners/package-lock.json"]) {
	if (readFileSync(file, "utf8").includes('"resolved"')) {
		throw new Error(`${file} names a registry: run \`npm install --omit-lockfile-registry-resolved\``);
	}
}

run("npm run lint");
run("npm test");
run("npx publint --strict");

const project = mkdtempSync(join(tmpdir(), "stile-lock-"));
let server;
try {
	run(`npm pack --silent --pack-destination ${project}`);
	run(`npx attw ${project}/*.tgz`);

	const modules = resolve("node_modules");
	const blocks = [...readFileSync("README.md", "utf8").matchAll(/```js\n\/\/ (\S+): .*?\n(.*?)```/gs)];
	const options = {
		module: "nodenext",
		target: "esnext",
		strict: true,
		checkJs: true,
		noEmit: true,
		types: ["node"],
		typeRoots: [join(modules, "@types")],
	};
	writeFileSync(join(project, "package.json"), '{ "type": "module" }');
	writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions: options }));

	for (const [, name, code] of blocks) {
		writeFileSync(join(project, name), code);
	}
	run("npm install --offline --no-audit --no-fund *.tgz", project);
	run(join(modules, ".bin", "tsc"), project);
	server = await (await import("./dist/testing.js")).startRealServer();
	process.env.STILE_ADDRS = server.addresses.join();
	run("node first.mjs && node --test first.test.mjs", project);

	run("npm install --no-save --prefer-offline --ignore-scripts --no-audit --no-fund", "test/runners");
	cpSync(join(project, "node_modules/stile-lock"), "test/runners/node_modules/stile-lock", { recursive: true });
	run("npm test", "test/runners");
} finally {
	await server?.close();
	rmSync(project, { recursive: true });
}
