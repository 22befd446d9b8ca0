/** When a leader hears that the signal of `lead` is aborted. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { type Client, connect, type Lock } from "../src/index.js";
import { startTestServer } from "../src/testing.js";

const patient = { log: () => {}, connectTimeoutMs: 30_000, retryForMs: 60_000 };

/** Returns the first term, and the end of the call. */
function lead(locks: Client, signal: AbortSignal): Promise<{ term: Lock; leading: Promise<void> }> {
	return new Promise((resolve) => {
		const work = (term: Lock): Promise<unknown> => {
			resolve({ term, leading });
			return once(term.signal, "abort");
		};
		const leading: Promise<void> = locks.lead("leader", work, { signal });
	});
}

test("the term's signal fires after all listeners of the program, and before abort returns", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const stop = new AbortController();
	const { term, leading } = await lead(locks, stop.signal);
	const order: string[] = [];
	term.signal.addEventListener("abort", () => order.push("term"));
	stop.signal.addEventListener("abort", () => order.push("program"));
	stop.abort("enough");
	assert.deepEqual(order, ["program", "term"]);
	await assert.rejects(leading, (reason) => reason === "enough");
});

test("an earlier listener can't hide the abort from a leader", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const stop = new AbortController();
	stop.signal.addEventListener("abort", (event) => event.stopImmediatePropagation());
	const { term, leading } = await lead(locks, stop.signal);
	stop.abort("enough");
	assert.equal(term.signal.reason, "enough");
	await assert.rejects(leading, (reason) => reason === "enough");
});

test("the signal of a polyfill stops a leader", async () => {
	await using server = await startTestServer();
	await using locks = connect(server.address, patient);
	const signal = Object.assign(new EventTarget(), { aborted: false, reason: "enough", throwIfAborted: () => {} });
	const { term, leading } = await lead(locks, signal as unknown as AbortSignal);
	signal.aborted = true;
	signal.dispatchEvent(new Event("abort"));
	assert.equal(term.signal.reason, "enough");
	await leading;
});
