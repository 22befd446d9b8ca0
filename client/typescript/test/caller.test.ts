/** The promise through which a caller waits. */
import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { test } from "node:test";
import { connect } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

const patient = { connectTimeoutMs: 30_000, retryForMs: 60_000, log: () => {} };

test("the stack trace of an error has the function that awaits the call", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	await using _taken = await locks.acquire("taken");
	const broken = await locks.acquire("broken");
	server.breakLock("broken");
	const calls = [() => locks.lock("taken", () => {}, { waitMs: 0 }), () => broken.keep()];
	async function ship(call: () => Promise<unknown>): Promise<void> {
		await call();
	}
	for (const call of calls) {
		await assert.rejects(ship(call), { stack: /at async ship/ }, String(call));
	}
});

test("a block takes few promises", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const BLOCKS = 50;
	await locks.lock("door", () => {});
	let promises = 0;
	const hook = createHook({ init: (_, type) => (promises += Number(type === "PROMISE")) }).enable();
	for (let i = 0; i < BLOCKS; i++) {
		await locks.lock("door", () => {});
	}
	hook.disable();
	// With a hook, each `await` takes a promise too.
	assert.ok(promises / BLOCKS < 14, `a block took ${promises / BLOCKS} promises`);
});
