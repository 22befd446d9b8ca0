/** The client's own released lock never refuses its next acquire: SPEC.md 13.24. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { type TestContext, test } from "node:test";
import { setImmediate as drain } from "node:timers/promises";
import { NotGrantedError } from "../src/errors.js";
import { connect } from "../src/index.js";
import type { Grant } from "../src/machine/grant.js";
import { FastRelease, retryAfterReleases } from "../src/machine/second-try.js";
import { Lines } from "../src/machine/wire.js";
import { but, type Script, serve, World } from "./world.js";

/** Releases a lock fast. The server has `script` from then on. */
function released(script: Script): World {
	const world = new World(2);
	const caller = world.acquire("a");
	world.run(5);
	world.server(1).script = world.server(2).script = script;
	const grant = caller.grant as Grant;
	world.act(() => grant.release(new FastRelease(world.machine.fastReleases, grant, undefined), world.now));
	return world;
}

/** Tries the key, which the server refuses. Returns how the call ends within 6 seconds. */
async function tryKey(world: World, signal?: AbortSignal): Promise<{ tries: number; error: unknown }> {
	const releases = world.machine.fastReleases.of("a") ?? [];
	const caller = world.acquire("a", { wait: -1 });
	world.run(5);
	assert.ok(caller.error instanceof NotGrantedError && !caller.error.unserved);
	const ending: { tries: number; error: unknown } = { tries: 1, error: undefined };
	const tryOnce = () => {
		ending.tries++;
		return Promise.reject(caller.error);
	};
	retryAfterReleases({ error: caller.error, conn: caller.call.askedOn, releases }, signal, tryOnce).catch((error) => {
		ending.error = error;
	});
	await drain();
	assert.ok(ending.tries === 1 || releases.every(({ done }) => done), "the second try waits for the release");
	world.run(6000);
	await drain();
	return ending;
}

const refusing =
	(release: Script): Script =>
	(line, server) =>
		line.startsWith("A") ? "T a" : but("R", release)(line, server);

/** Repeats a call until the server has answered in time, which it may not do on a busy machine. */
async function served<T>(call: () => Promise<T>): Promise<T> {
	try {
		return await call();
	} catch (error) {
		return error instanceof NotGrantedError && error.unserved ? await served(call) : Promise.reject(error);
	}
}
const isServed = (error: unknown): boolean => error instanceof NotGrantedError && !error.unserved;

test("a try that followed a release which was answered at once is not repeated", async () => {
	for (const release of [serve, () => "E R a not-held"]) {
		const world = released(refusing(release));
		const { tries, error } = await tryKey(world);
		assert.deepEqual([tries, isServed(error), world.machine.fastReleases.of("a")], [1, true, undefined]);
	}
});

test("a try is repeated if the first copy of the release was redirected or refused", async () => {
	for (const first of ["M R a 10.0.0.2:5625", "E R a no-active"]) {
		let copies = 0;
		const world = released(refusing((line) => (copies++ === 0 ? first : line)));
		const { tries, error } = await tryKey(world);
		assert.deepEqual([tries, isServed(error), world.machine.fastReleases.of("a")], [2, true, undefined], first);
	}
});

test("while the release is undelivered, a refusal does not mean that another client has the key", async () => {
	const world = released(refusing(() => "E R a no-active"));
	for (const state of ["under way", "owed"]) {
		const { error } = await tryKey(world);
		assert.ok(error instanceof NotGrantedError && error.unserved, state);
	}
	world.run(30_000);
	assert.equal(world.machine.fastReleases.of("a"), undefined);
});

for (const cancelArrives of [true, false]) {
	test(`an abandoned grant does not refuse the second try, if its cancel is ${cancelArrives ? "late" : "lost"}`, async () => {
		let copies = 0;
		let isHeld = false;
		const world: World = released((line, server) => {
			const op = line.charAt(0);
			const refusesCancels = !cancelArrives || world.now < 1000;
			if ((op === "R" && copies++ === 0) || (op === "C" && refusesCancels)) {
				return `E ${op} a no-active`;
			}
			isHeld = op === "A" || (isHeld && op !== "C");
			if (op !== "A") {
				return serve(line, server);
			}
			world.later(() => server.say("A a 7 30"), 250);
			return undefined;
		});
		const releases = world.machine.fastReleases.of("a") ?? [];
		const { call } = world.acquire("a", { wait: 1 });
		world.run(210);
		const failure = { error: call.error, conn: call.askedOn, cancel: call.cancel, releases };
		const ending = retryAfterReleases(failure, undefined, () => Promise.resolve(isHeld ? "busy" : "granted"));
		await drain();
		world.run(5000);
		if (cancelArrives) {
			assert.equal(await ending, "granted");
		} else {
			await assert.rejects(ending, { unserved: true });
		}
	});
}

test("a caller that gives up does not try again", async () => {
	const world = released(refusing(() => "E R a no-active"));
	assert.deepEqual(await tryKey(world, AbortSignal.abort("enough")), { tries: 1, error: "enough" });
});

test("a release is fast only within a second of the grant, or of the answer to a keep", () => {
	const world = new World(1);
	const caller = world.acquire("a");
	const mayAfter = (ms: number) => {
		world.run(ms);
		return caller.grant?.mayReleaseFast(world.now);
	};
	assert.deepEqual([mayAfter(1000), mayAfter(10)], [true, false]);
	world.keep(caller, 0);
	assert.deepEqual([mayAfter(1000), mayAfter(10)], [true, false]);
});

test("a closed client follows the redirect of a release, also to a node that it must dial", () => {
	const world = new World(2, {}, (_, two) => two.down());
	const caller = world.acquire("a");
	world.run(5);
	world.server(1).script = but("R", () => "M R a 10.0.0.2:5625");
	world.server(2).dials = "accepts";
	const release = new FastRelease(world.machine.fastReleases, caller.grant as Grant, undefined);
	world.act(() => caller.grant?.release(release, world.now));
	world.act(() => world.machine.close(world.now));
	assert.ok(world.machine.isBusy);
	world.run(500);
	assert.ok(release.isConfirmed && !world.machine.isBusy);
});

/** Starts a server on a real socket, and returns its address. It does not send an empty answer. */
async function listen(t: TestContext, answer: (line: string) => string): Promise<string> {
	const server = net.createServer({ noDelay: true }, (socket) => {
		const lines = new Lines();
		socket.on("error", () => {});
		socket.on("data", (data) => {
			for (const line of lines.feed(data.toString())) {
				const text = answer(line);
				socket.write(text && `${text}\n`);
			}
		});
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => server.close());
	return `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
}

test("a try straight after a block is granted, although the server refuses the first copy of each release", async (t) => {
	const holders = new Map<string, string>();
	const refused = new Set<string>();
	let tokens = 0;
	const answer = (line: string): string => {
		const [op, key = "", token = "", , nonce = ""] = line.split(" ");
		if (op === "A" && !holders.has(key)) {
			holders.set(key, nonce);
			return `A ${key} ${++tokens} 30`;
		}
		if (op === "R" && !refused.has(token)) {
			refused.add(token);
			return `E R ${key} no-active`;
		}
		if (op === "R" || (op === "C" && holders.get(key) === token)) {
			holders.delete(key);
		}
		return op === "H" ? "H 1 a:1 keep,ping,resume" : op === "A" ? `T ${key}` : line;
	};
	const address = await listen(t, answer);
	await using locks = connect(address, { fastRelease: true, connectTimeoutMs: 30_000, log: () => {} });
	// On a busy machine an attempt may end as unserved. The next one then has keys of its own.
	let attempts = 0;
	for (const names of [["a"], ["a", "b"]]) {
		await served(async () => {
			attempts++;
			const keys = names.map((name) => `${name}${attempts}`);
			await locks.lockAll(keys, () => {});
			await locks.acquireAll(keys, { waitMs: 0 });
		});
	}
});

test("an abandoned grant does not refuse the second try of a call for several keys", async (t) => {
	const counts = new Map<string, number>();
	const refusedCancels = 3;
	let tokens = 0;
	const address = await listen(t, (line) => {
		const [op, key = ""] = line.split(" ");
		const count = (counts.get(`${op} ${key}`) ?? 0) + 1;
		counts.set(`${op} ${key}`, count);
		const grant = `A ${key} ${++tokens} 30`;
		if (!key.startsWith("a")) {
			return op === "H" ? "H 1 a:1 keep,ping,resume" : op === "A" ? grant : line;
		}
		if (op === "A") {
			const isFree = count === 1 || (counts.get(`C ${key}`) ?? 0) > refusedCancels;
			return count === 2 ? "" : isFree ? grant : `T ${key}`;
		}
		const lateGrant = op === "C" && count === 1 ? `${grant}\n` : "";
		return count <= (op === "C" ? refusedCancels : 1) ? `${lateGrant}E ${op} ${key} no-active` : line;
	});
	await using locks = connect(address, { fastRelease: true, connectTimeoutMs: 30_000, log: () => {} });
	let attempts = 0;
	await served(async () => {
		await locks.lockAll(["warm"], () => {}); // only a connected client asks for all keys in one write
		const keys = [`a${++attempts}`, `b${attempts}`];
		await locks.lockAll(keys, () => {});
		await locks.acquireAll(keys, { waitMs: 0 });
	});
});

test("a release that was given up after the call began makes a refusal unserved", async () => {
	const world = new World(1);
	const holder = world.acquire("a", { lease: 3000 });
	world.run(5);
	const server = world.server(1);
	server.script = (line) => (/^[AR]/.test(line) ? `E ${line.slice(0, 3)} no-active` : serve(line, server));
	const grant = holder.grant as Grant;
	world.act(() => grant.release(new FastRelease(world.machine.fastReleases, grant, undefined), world.now));
	const releases = world.machine.fastReleases.of("a") ?? [];
	const caller = world.acquire("a", { wait: -1, awaitsNode: true });
	world.run(6000);
	server.script = but("A", () => "T a");
	world.run(1000);
	assert.ok(isServed(caller.error) && world.machine.owed.size === 0);
	const failure = { error: caller.error, conn: caller.call.askedOn, releases };
	await assert.rejects(
		retryAfterReleases(failure, undefined, () => Promise.reject(caller.error)),
		{ unserved: true },
	);
});

test("after an outage, a release that is owed goes out before the acquire that waited", () => {
	const world = new World(1, { retryForMs: 60_000 });
	const holder = world.acquire("a");
	world.run(5);
	world.server(1).down();
	world.release(holder);
	world.acquire("a", { wait: -1, awaitsNode: true });
	world.run(6000);
	world.received.length = 0;
	world.server(1).dials = "accepts";
	world.run(4000);
	const [release, acquire] = world.received.filter(({ line }) => /^[AR]/.test(line));
	assert.deepEqual([release?.line[0], acquire?.line[0]], ["R", "A"]);
	assert.equal(release?.conn, acquire?.conn);
});

test("without the option, a block that has stopped waiting for its release does not make runIfFree skip", async (t) => {
	let isReleased = false;
	let acquires = 0;
	const address = await listen(t, (line) => {
		if (line.startsWith("R")) {
			isReleased = acquires > 1;
			return isReleased ? line : "E R a no-active";
		}
		if (!line.startsWith("A")) {
			return line.startsWith("H") ? "H 1 a:1 keep,ping,resume" : line;
		}
		acquires++;
		return acquires === 1 || isReleased ? `A a ${acquires} 600` : "T a";
	});
	await using locks = connect(address, { connectTimeoutMs: 30_000, log: () => {} });
	await locks.lock("a", () => {});
	assert.deepEqual(await served(() => locks.runIfFree("a", () => 7)), { outcome: "ran", value: 7 });
});

test("an unserved try does not wait for a release that is only held up", async () => {
	const world = new World(1);
	const holder = world.acquire("a");
	world.run(5);
	world.server(1).script = (line, server) => (/^[AR]/.test(line) ? undefined : serve(line, server));
	const release = new FastRelease(world.machine.fastReleases, holder.grant as Grant, undefined, false);
	world.act(() => holder.grant?.release(release, world.now));
	assert.equal(world.machine.fastReleases.of("a"), undefined);
	world.run(1000);
	const releases = world.machine.fastReleases.of("a") ?? [];
	const { call } = world.acquire("a", { wait: -1 });
	world.run(2000);
	const ending = retryAfterReleases({ error: call.error, conn: call.askedOn, releases }, undefined, assert.fail);
	await assert.rejects(ending, { unserved: true });
	assert.deepEqual([releases, release.done], [[release], false]);
});

test("the client's own released lock makes no job busy", async (t) => {
	for (const isConfirmed of [true, false]) {
		let [acquires, isReleased] = [0, false];
		const address = await listen(t, (line) => {
			switch (line.charAt(0)) {
				case "H":
					return "H 1 a:1 keep,ping,resume,value";
				case "A":
					acquires++;
					return acquires === 1 || isReleased ? `A a ${acquires} 30` : "T a";
				case "R":
					isReleased = isConfirmed && acquires > 1;
					return isReleased ? line : acquires > 1 ? "E R a forbidden" : "E R a no-active";
				case "W":
					return isReleased ? "E W a not-held" : "W a 1 30 1";
				default:
					return line.split(" ", 4).join(" ");
			}
		});
		await using locks = connect(address, { fastRelease: true, connectTimeoutMs: 30_000, log: () => {} });
		await locks.lock("a", () => {});
		const ending = locks.runOnce("a", 60_000, () => {}, { waitMs: 0 });
		if (isConfirmed) {
			assert.deepEqual(await ending, { outcome: "ran" });
		} else {
			await assert.rejects(ending, { unserved: true, message: /own release of the key/ });
		}
	}
});
