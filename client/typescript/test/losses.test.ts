/** A waiter that loses its connections again and again, as behind one address: SPEC.md 13.7. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NoConnectionError } from "../src/errors.js";
import { but, serve, World } from "./world.js";

function waiting() {
	const world = new World(1);
	const server = world.server(1);
	server.script = but("A", () => undefined);
	const caller = world.acquire("door");
	world.run(60_000);
	return { world, server, caller };
}

for (const gap of [20, 1000]) {
	test(`a waiter outlasts six losses that are ${gap} ms apart`, () => {
		const { world, server, caller } = waiting();
		for (let i = 0; i < 5; i++) {
			server.reset();
			world.run(gap);
		}
		server.script = serve;
		server.reset();
		world.run(300);
		assert.ok(caller.grant, caller.error);
	});
}

for (const after of [0, 300]) {
	test(`a waiter pauses and ends if each request is dropped after ${after} ms`, () => {
		const { world, server, caller } = waiting();
		const start = world.now;
		server.script = but("A", () => void world.later(() => server.reset(), after));
		server.reset();
		world.run(20_000);
		assert.ok(caller.error instanceof NoConnectionError);
		const [ms, requests] = [caller.endedAt - start, world.seen("A").length];
		assert.ok(ms >= 9700 && ms <= 10_600 && requests <= 100, `${ms} ms, ${requests} requests`);
	});
}

test("a waiter ends after 10 s if the address refuses", () => {
	const { world, server, caller } = waiting();
	server.down();
	world.run(9500);
	assert.equal(caller.call.done, false);
	world.run(600);
	assert.ok(caller.error instanceof NoConnectionError);
});
