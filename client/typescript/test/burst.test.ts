/** The work of many callers grows with their number, and no faster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Acquire } from "../src/machine/acquire.js";
import { Order } from "../src/machine/order.js";
import { World } from "./world.js";

test("the answer to a release wakes only the callers of its key", (t) => {
	const world = new World(1);
	const keys = Array.from({ length: 2000 }, (_, i) => `key/${i}`);
	const holders = keys.map((key) => world.acquire(key));
	world.run(100);
	for (const holder of holders) {
		world.release(holder);
	}
	let looks = 0;
	const { before } = Order.prototype;
	t.after(() => Object.assign(Order.prototype, { before }));
	Order.prototype.before = function (caller) {
		looks++;
		return before.call(this, caller);
	};
	const callers = keys.map((key) => world.acquire(key));
	world.run(100);
	assert.ok(callers.every(({ grant }) => grant?.held));
	assert.ok(looks > keys.length && looks < 5 * keys.length, `the callers looked for a connection ${looks} times`);
});

test("the acquires of one moment share a write, and the next write goes to the next connection", () => {
	const world = new World(2);
	const { machine } = world;
	const burst = (keys: string[]) =>
		world.act(() => {
			for (const key of keys) {
				machine.begin(new Acquire(machine, key, 0, 30_000, () => {}), world.now);
			}
		});
	burst(["a", "b", "c"]);
	burst(["d", "e"]);
	burst(["f"]);
	world.run(5);
	const seen = world.seen("A").map((line) => line.split(" ", 3).join(" "));
	assert.deepEqual(seen, ["1: A a", "1: A b", "1: A c", "2: A d", "2: A e", "1: A f"]);
});
