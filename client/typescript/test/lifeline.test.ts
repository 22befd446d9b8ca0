/** The rules of lifelines, in virtual time (SPEC.md 13.29). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { whyNoLifelines } from "../src/driver/lifeline.js";
import { Address } from "../src/machine/address.js";
import { type Lifeline, Lifelines } from "../src/machine/lifeline.js";
import { dice, World } from "./world.js";

const DIRECT = "X 10.0.0.9:7 direct";
const INDIRECT = "X 10.0.0.9:7 indirect";

/** Each probe gets `probeAnswer`, unless that is empty. `links` has only the lifelines. */
function start(answer = DIRECT, probeAnswer = DIRECT) {
	const world = new World(1);
	const links: { line: Lifeline; at: number; sent: string; isReset: boolean }[] = [];
	const probes: typeof links = [];
	const lifelines = new Lifelines(world.machine, { name: "test", tie: "exit-tie", delayMs: 1500 }, (line) => {
		const link = { line, at: world.now, sent: "", isReset: false };
		(line.probedIp ? links : probes).push(link);
		world.later(() => line.connected("10.0.0.9:7", "10.0.0.1", "", world.now), 0);
		if (!line.probedIp && probeAnswer) {
			world.later(() => line.received(`H 1 10.0.0.1:5625 exit\n${probeAnswer}\n`, world.now), 0);
		}
		return {
			write: (bytes) => {
				link.sent += bytes;
			},
			reset: () => {
				link.isReset = true;
			},
		};
	});
	const say = (text: string) => world.act(() => links.at(-1)?.line.received(`${text}\n`, world.now));
	world.machine.lifelines = lifelines;
	lifelines.use(Address.parse(world.server(1).address), true, world.now);
	world.run(0);
	say(`H 1 10.0.0.1:5625 exit\n${answer}`);
	return { world, lifelines, links, probes, say };
}

test("silence leads to resets and growing pauses", () => {
	const { world, links } = start();
	world.run(43_000);
	assert.equal(links[0]?.sent, "H 1 test\nX 10.0.0.9:7 exit-tie 1.5\nP alive\n");
	const gaps = links.slice(1).map(({ at }, i) => at - (links[i]?.at ?? 0));
	assert.deepEqual(gaps, [17_250, 3500, 4000, 5000, 6000, 6000]);
	assert.ok(links.slice(0, -1).every(({ isReset }) => isReset));
});

test("each attempt begins with a probe", () => {
	const { world, lifelines, links, probes } = start();
	assert.equal(links[0]?.line.probedIp, "10.0.0.1");
	lifelines.owe("door", "7", world.now);
	world.run(250);
	assert.deepEqual(
		[probes.map(({ at }) => at), links.map(({ at }) => at)],
		[
			[10, 260],
			[10, 260],
		],
	);
	for (const { sent, isReset } of probes) {
		assert.match(sent, /^H 1 test\nX 10\.0\.0\.9:7 exit-[\w-]{16} 1\.5\n$/);
		assert.ok(isReset);
	}
	assert.notEqual(probes[0]?.sent, probes[1]?.sent);
});

test("any other end of the probe ends the attempt", () => {
	for (const answer of ["", "E X 10.0.0.9:7 no-active", "E X 10.0.0.9:7 unknown-op"]) {
		const { world, lifelines, links, probes } = start(DIRECT, answer);
		lifelines.owe("door", "7", world.now);
		probes[0]?.line.check(world.now);
		world.run(10_000);
		lifelines.close();
		assert.ok(probes.length > 1 && probes.every(({ sent, isReset }) => isReset && !/^[UP] /m.test(sent)), answer);
		assert.equal(links.length, 0);
	}
});

test("an address is never tried again after indirect", () => {
	for (const probeAnswer of [DIRECT, INDIRECT]) {
		const { world, lifelines, links, probes } = start(INDIRECT, probeAnswer);
		const address = Address.parse(world.server(1).address);
		world.run(600_000);
		world.server(1).reset();
		world.run(10_000);
		lifelines.drop(address);
		lifelines.use(address, false, world.now);
		world.run(600_000);
		assert.deepEqual([probes.length, links.length], [1, probeAnswer === DIRECT ? 1 : 0]);
		assert.equal(world.logs.filter((line) => line.includes("the lease decides")).length, 1);
	}
});

test("a refusal warns once and rests", () => {
	for (const refusal of ["E X 10.0.0.9:7 unknown-op", "E ? ? limit"]) {
		const { world, links, say } = start(refusal);
		world.run(59_000);
		assert.deepEqual([links.length, links[0]?.isReset], [1, true]);
		world.run(1000);
		say(refusal);
		assert.equal(world.logs.filter((line) => line.includes("the lease decides")).length, 1);
		world.server(1).reset();
		world.run(4000);
		assert.equal(links.length, 3);
	}
});

test("no connection has an X while an untie is owed", () => {
	for (const answer of ["U door 7", "E U door not-held", "E U door forbidden"]) {
		const { world, lifelines, links, say } = start();
		lifelines.owe("door", "7", world.now);
		assert.ok(links[0]?.isReset);
		world.run(500);
		say("M U door 10.0.0.2:5625");
		assert.equal(links[1]?.sent, "H 1 test\nU door 7\nU door 7\n");
		say(answer);
		assert.match(links[1]?.sent ?? "", / exit-tie 1.5\n$/);
	}
});

test("a runtime that can't reset a connection gets no lifelines", () => {
	assert.match(whyNoLifelines({ bun: "1.3.14" }) ?? "", /^bun 1.3.14 .* upgrade to 1.5.0/);
	assert.match(whyNoLifelines({ deno: "2.7.10" }) ?? "", /^deno/);
	for (const versions of [{ node: "26.0.0" }, { bun: "1.5.0" }, { deno: "2.10.0" }]) {
		assert.equal(whyNoLifelines(versions), undefined);
	}
});

test("unties are bounded", () => {
	const { world, lifelines, links } = start();
	for (let token = 1; token <= 10_000; token++) {
		lifelines.owe("door", String(token), world.now);
	}
	world.run(1000);
	assert.equal(links[1]?.sent.match(/U door/g)?.length, 900);
	lifelines.owe("door", "10001", world.now);
	world.run(100_000);
	assert.deepEqual([links.length, links[1]?.isReset], [2, true]);
	assert.match(world.logs.join(), /the option is now off/);
});

test("random answers confirm no untie", () => {
	const { world, lifelines, links, say } = start();
	const [roll, pieces] = [dice(1), [..."XUEMPH?8é\n", "", "door", "direct", "limit"]];
	lifelines.owe("door", "7", world.now);
	for (let i = 0; i < 2000; i++) {
		links[0]?.line.check(world.now);
		world.run(10);
		say(Array.from({ length: roll(6) }, () => pieces[roll(pieces.length)]).join(" "));
		assert.doesNotMatch(links.at(-1)?.sent ?? "", /exit-tie/);
	}
});
