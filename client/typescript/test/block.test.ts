/** How a block ends whose lock was lost (SPEC.md 13.32). */
import assert from "node:assert/strict";
import { test } from "node:test";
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

test("`await using` throws nothing for a detached lock, or for a release that no server confirms", async () => {
	await using world = await start();
	await using _unconfirmed = await world.locks.acquire("door");
	await using detached = await world.locks.acquire("window");
	detached.detach();
	await world.server.close();
});

test("`await using` throws the loss of a closed client, although no server confirms the release", async () => {
	await using world = await start();
	const block = async () => {
		await using _lock = await world.locks.acquire("door");
		await world.server.close();
		await world.locks.close();
	};
	await assert.rejects(block, /^LeaseLostError: .*the client was closed/);
});
