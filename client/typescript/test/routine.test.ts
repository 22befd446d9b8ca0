/** Calls during routine events (SPEC.md 13.7). Each client has the same tests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NotGrantedError } from "../src/index.js";
import { but, World } from "./world.js";

test("an answer of the active node decides", () => {
	for (const [wait, answer, isBusy] of [
		[-1, "T k", true],
		[1000, "T k held=5", true],
		[1000, "T k", false],
	] as const) {
		const world = new World(2);
		world.server(1).script = but("A", () => "E A k no-active");
		world.server(2).script = but("A", () => answer);
		const caller = world.acquire("k", { wait });
		world.run(10);
		assert.ok(caller.error instanceof NotGrantedError);
		assert.equal(caller.error.unserved, !isBusy);
		assert.equal(world.seen("A").length, 2);
	}
});
