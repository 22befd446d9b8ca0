/** A call that has waited for long gets its full time to find a node, however its request has ended (SPEC.md 13.7). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { but, serve, World } from "./world.js";

const endings = [
	{ name: "a grant whose keep is lost", answer: "A door 7 0", profiles: "keep,ping,resume" },
	{ name: "a grant that no keep can confirm", answer: "A door 7 0", profiles: "ping,resume" },
	{ name: "spent", answer: "E A door spent", profiles: "keep,ping,resume" },
];

for (const { name, answer, profiles } of endings) {
	test(`a long wait that ends with ${name} survives an outage`, () => {
		const world = new World(1, {}, (server) => {
			server.script = but("H", () => `H 1 ${server.address} ${profiles}`);
		});
		const server = world.server(1);
		server.script = but("A", () => undefined);
		const caller = world.acquire("door");
		world.run(60_000);
		const declines = but("A", () => "E A door no-active");
		server.script = (line) => (line.startsWith("K") ? "reset" : declines(line, server));
		server.say(answer);
		world.run(5000);
		server.script = serve;
		world.run(1000);
		assert.ifError(caller.error);
		assert.ok(caller.grant);
	});
}
