/** How a block ends whose lock was lost (SPEC.md 13.32). */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { explain } from "../src/foreign.js";
import { type Client, connect, LeaseLostError, type Lock, type LockSet } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

const patient = { connectTimeoutMs: 30_000, retryForMs: 60_000 };
const own = new Error("the disk is full");

async function start() {
	const server = await startTestServer();
	const warnings: string[] = [];
	const locks = connect(server.address, { ...patient, log: (level, message) => level === "warn" && warnings.push(message) });
	return { server, locks, warnings, [Symbol.asyncDispose]: () => locks.close().then(() => server.close()) };
}

const acquires: Record<string, (locks: Client) => Promise<Lock | LockSet>> = {
	"a lock": (locks) => locks.acquire("door"),
	"a set of locks": (locks) => locks.acquireAll(["door", "window"]),
	"a resumed lock": async (locks) => locks.resume("door", (await locks.acquire("door")).detach().token),
};

for (const [name, acquire] of Object.entries(acquires)) {
	test(`\`await using\` throws the loss of ${name}, also if only the release finds it`, async () => {
		await using world = await start();
		const losses = [() => world.server.breakLock("door"), () => world.locks.close()];
		for (const lose of losses) {
			const block = async () => {
				await using _held = await acquire(world.locks);
				await lose();
			};
			await assert.rejects(block, { name: "LeaseLostError", message: /"door"/ });
		}
	});

	test(`\`await using\` keeps both errors if ${name} is lost and the work fails`, async () => {
		await using world = await start();
		const block = async () => {
			await using _held = await acquire(world.locks);
			world.server.breakLock("door");
			throw own;
		};
		const thrown = await block().catch((error) => error);
		assert.deepEqual([thrown.name, thrown.error.name, thrown.suppressed], ["SuppressedError", "LeaseLostError", own]);
		assert.match(world.warnings.join(), /"door"/);
		assert.match(explain(thrown), /Caused by: LeaseLostError.*Caused by: Error: the disk is full/s); // the log of lead
		assert.equal(await world.locks.holder("window"), null);
	});

	test(`\`await using\` does not throw again what the release of ${name} has thrown`, async () => {
		await using world = await start();
		await using held = await acquire(world.locks);
		world.server.breakLock("door");
		await assert.rejects(held.release(), LeaseLostError);
	});
}

test("`await using` throws nothing for a detached lock", async () => {
	await using world = await start();
	{
		await using lock = await world.locks.acquire("door");
		lock.detach();
	}
	assert.deepEqual(world.warnings, []);
});

test("if no server confirms the release, `await using` throws only the loss of a closed client", async () => {
	const block = async (closes: boolean) => {
		await using world = await start();
		await using _lock = await world.locks.acquire("door");
		await world.server.close();
		if (closes) {
			await world.locks.close();
		}
	};
	await Promise.all([block(false), assert.rejects(block(true), /^LeaseLostError: .*the client was closed/)]);
});

const blocks: Record<string, (locks: Client, work: () => unknown) => Promise<unknown>> = {
	lock: (locks, work) => locks.lock("door", work),
	lockAll: (locks, work) => locks.lockAll(["door", "window"], work),
	runIfFree: (locks, work) => locks.runIfFree("door", work, { waitMs: 30_000 }),
	runOnce: (locks, work) => locks.runOnce("door", 60_000, work),
};

for (const [name, block] of Object.entries(blocks)) {
	test(`${name} throws the work's own error, and logs a loss that the error hides`, async () => {
		await using world = await start();
		const steps = [() => {}, () => world.server.breakLock("door"), () => world.locks.close()];
		for (const [losses, step] of steps.entries()) {
			const work = async () => {
				await step();
				throw own;
			};
			await assert.rejects(block(world.locks, work), own);
			assert.equal(world.warnings.filter((text) => /"door".*its work has failed too/.test(text)).length, losses);
		}
	});
}

test("a loss that the work's error tells of is not logged", async () => {
	await using world = await start();
	const work = (lock: Lock) => {
		world.server.breakLock("door");
		return lock.keep();
	};
	await assert.rejects(world.locks.lock("door", work), LeaseLostError);
	assert.deepEqual(world.warnings, []);
});

test("a hidden loss is printed although the error ends the program", async () => {
	await using server = await startTestServer();
	const fail = `async ({ key, token }) => { await rival.release(key, token); throw new Error("own"); }`;
	const dispose = `const lock = await locks.acquire("door"); await (${fail})(lock).finally(() => lock[Symbol.asyncDispose]())`;
	for (const block of [`await locks.lock("door", ${fail})`, dispose]) {
		const code = `
			import { connect } from ${JSON.stringify(new URL("../src/index.js", import.meta.url).href)};
			const [locks, rival] = [1, 2].map(() => connect("${server.address}", ${JSON.stringify(patient)}));
			try { ${block}; } catch { process.exit(3); }`;
		const run = promisify(execFile)(process.execPath, ["--input-type=module", "-e", code], { timeout: 60_000 });
		await assert.rejects(run, { code: 3, stderr: /StileWarning: .*"door"/ });
	}
});
