/** freeAfterExitMs with real processes: only the end of its process frees a holder's key (SPEC.md 13.29). */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import * as net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { connect } from "../src/index.js";
import { startRealServer } from "../src/testing.js";

const pem = readFileSync(new URL("../../test/tls.pem", import.meta.url), "utf8");
const skip = process.platform !== "linux" && "only a server on Linux offers the profile exit";

async function start(t: TestContext, hasTls: boolean) {
	const folder = mkdtempSync(join(tmpdir(), "stile-"));
	const file = join(folder, "tls.pem");
	writeFileSync(file, pem, { mode: 0o600 });
	const server = await startRealServer({
		flags: ["--default-lease=10m", ...(hasTls ? [`--tls-cert=${file}`, `--tls-key=${file}`] : [])],
	});
	const options = { connectTimeoutMs: 30_000, retryForMs: 60_000, tls: hasTls && { ca: pem } };
	const other = connect(server.addresses, options);
	t.after(async () => {
		await Promise.all([other.close(), server.close()]);
		rmSync(folder, { recursive: true });
	});
	const program = (key: string, code: string, awaited = "the lifeline is open", addresses = server.addresses) => `(async () => {
		const { connect } = await import(${JSON.stringify(new URL("../src/index.js", import.meta.url).href)});
		let seen, lifeline;
		require("node:diagnostics_channel").subscribe("net.client.socket", ({ socket }) => {
			if (socket.allowHalfOpen) lifeline = socket;
		});
		const logged = () => new Promise((resolve) => { seen = resolve; });
		const [first, alive, done] = [logged(), setTimeout(() => {}, 120_000), () => console.log("done")];
		const log = (_, message) => message.includes("${awaited}") && seen();
		const locks = connect(${JSON.stringify(addresses)}, { ...${JSON.stringify(options)}, freeAfterExitMs: 0, log });
		const lock = await locks.acquire("${key}");
		await first;
		${code};
	})()`;
	const holder = async (...what: Parameters<typeof program>) => {
		const child = spawn(process.execPath, ["-e", program(...what)], { stdio: ["ignore", "pipe", "inherit"] });
		t.after(() => void child.kill("SIGKILL"));
		assert.equal(String(await Promise.race([once(child.stdout, "data"), once(child, "close")])), "done\n");
		return child;
	};
	// On a slow machine, the pause can only miss a fault.
	const staysHeld = (key: string) => sleep(150).then(() => server.isHeld(key));
	const passesOn = (key: string) => other.lock(key, ({ held }) => held, { waitMs: 30_000 });
	return { server, program, holder, staysHeld, passesOn };
}

for (const hasTls of [false, true]) {
	const mode = hasTls ? "with TLS" : "without TLS";

	test(`${mode}, the end of the process frees its keys, except for the untied ones`, { skip }, async (t) => {
		const { server, holder, passesOn } = await start(t, hasTls);
		for (const signal of ["SIGKILL", "SIGTERM"] as const) {
			(await holder(signal, "done()")).kill(signal);
			assert.ok(await passesOn(signal));
		}
		const code = `
			const { token } = (await locks.acquire("passed")).detach();
			await logged();
			(await locks.resume("passed", token)).detach();
			await logged();
			await Promise.all([logged(), locks.runOnce("job", 600_000, () => {}, { share: 2 })]);
			done();
			clearTimeout(alive)`;
		await holder("door", code);
		assert.ok(await passesOn("door"));
		assert.deepEqual([await server.isHeld("passed"), await server.isHeld("job")], [true, true]);
	});

	test(`${mode}, a living process and a detached lock keep their keys`, { skip }, async (t) => {
		const { holder, staysHeld } = await start(t, hasTls);
		for (const [key, code] of Object.entries({
			close: "await locks.close(); done()",
			pause: "done(); process.kill(process.pid, 'SIGSTOP')",
			child: "require('node:child_process').execSync('true'); done()",
			detach: "done(); lock.detach(); process.kill(process.pid, 'SIGKILL')",
			error: "lifeline.destroy(new Error('write ENOBUFS')); await logged(); done()",
			end: "lifeline.push(null); await logged(); done()",
			garbage: "lifeline.push('neither an answer nor TLS\\n'); await logged(); done()",
		})) {
			await holder(key, code);
			assert.ok(await staysHeld(key), key);
		}
	});
}

test("a worker thread warns, and its end frees nothing", { skip }, async (t) => {
	const { program, staysHeld } = await start(t, false);
	await once(new Worker(program("door", "process.exit()", "worker thread"), { eval: true }), "exit");
	assert.ok(await staysHeld("door"));
});

test("behind a proxy the client warns, and the end of the proxy frees nothing", { skip }, async (t) => {
	const { server, holder, staysHeld } = await start(t, false);
	const sockets: net.Socket[] = [];
	const proxy = net.createServer((front) => {
		const back = net.connect(Number(server.addresses[0]?.split(":")[1]), "127.0.0.1");
		sockets.push(...[front, back].map((socket) => socket.on("error", () => {})));
		front.pipe(back).pipe(front);
	});
	await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
	await holder("door", "done()", "a proxy", [`127.0.0.1:${(proxy.address() as net.AddressInfo).port}`]);
	proxy.close();
	for (const socket of sockets) {
		socket.destroy();
	}
	assert.ok(await staysHeld("door"));
});
