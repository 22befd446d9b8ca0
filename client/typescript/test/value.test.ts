/** Values, holders, several keys, and passing a lock on: SPEC.md 13.20 to 13.22. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import net from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { parseSecretFile } from "../src/driver/secret.js";
import {
	type Client,
	connect,
	ForbiddenError,
	LeaseLostError,
	NotGrantedError,
	OverQuotaError,
	RefusedError,
	UnsupportedError,
} from "../src/index.js";
import { Query } from "../src/machine/query.js";
import * as wire from "../src/machine/wire.js";
import { parseRecord } from "../src/once.js";
import { startTestServer } from "../src/testing.js";
import { but, dice, World } from "./world.js";

const vectors = (name: string) =>
	JSON.parse(readFileSync(new URL(`../../../../protocol/testdata/vectors/${name}.json`, import.meta.url), "utf8"));
const patient = { log: () => {}, connectTimeoutMs: 30_000 };

async function start() {
	const server = await startTestServer();
	const [locks, other] = [connect(server.address, patient), connect(server.address, patient)];
	return {
		server,
		locks,
		other,
		async [Symbol.asyncDispose]() {
			await Promise.all([locks.close(), other.close()]);
			await server.close();
		},
	};
}

async function untilHeld(locks: Client, key: string): Promise<void> {
	while (!(await locks.holder(key))) {
		await sleep(5);
	}
}

/** A server that answers each line as the script says, or hangs up. */
async function scripted(script: (line: string) => string | undefined) {
	const server = net.createServer((socket) => {
		const lines = new wire.Lines();
		socket.on("error", () => {});
		socket.on("data", (data) => {
			for (const answer of lines.feed(data.toString()).map(script)) {
				void (answer ? socket.write(`${answer}\n`) : socket.destroy());
			}
		});
	});
	await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
	return { address: `127.0.0.1:${(server.address() as net.AddressInfo).port}`, [Symbol.dispose]: () => void server.close() };
}

test("values are written and read as the vectors say", () => {
	for (const { hex, wire: field } of vectors("values")) {
		const value = Buffer.from(hex, "hex").toString("latin1");
		const bytes = wire.encode(field);
		assert.equal(wire.finish("k", "7", 1000, value), `F k 7 1 ${bytes}\n`);
		assert.equal(wire.parseAnswer(`W k 7 1 1 ${bytes}`)?.value, value);
	}
	const { requests, answers } = vectors("value-lines");
	for (const { line, shortest = line, request: r } of requests.filter((vector: { request?: object }) => vector.request)) {
		const lines: Record<string, () => string> = {
			A: () => wire.acquire(r.key, r.wait_ms, r.lease_ms, r.nonce ?? "", r.share, r.value),
			F: () => wire.finish(r.key, r.token, r.lease_ms, r.value),
			W: () => wire.who(r.key, shortest === `W ${r.key}` ? "" : r.token, r.wait_ms),
		};
		assert.equal(lines[r.op]?.(), `${shortest}\n`);
	}
	for (const { line, answer: expected } of answers) {
		const got = wire.parseAnswer(line);
		assert.deepEqual(
			got && [got.op, got.token, got.leaseMs, got.holders, got.value],
			expected && [expected.op, expected.token, expected.lease_ms, expected.holders ?? 0, expected.value ?? ""],
			line,
		);
	}
});

test("fuzz: what the parsers accept of damaged input is valid", () => {
	const roll = dice(1);
	const damage = (text: string) =>
		text.replace(/./gs, (byte) => (roll(25) ? byte : String.fromCharCode(roll(256)).repeat(roll(3))));
	for (let i = 0; i < 5000; i++) {
		const line = damage("W door 7 29.5 3 =two~`words~>");
		const value = wire.parseAnswer(line)?.value;
		assert.ok(!value || line.includes(wire.finish("k", "7", 0, value).slice(7, -1)), line);
		const text = damage("once until=2026-12-27T00:00:00.000Z at=2026-12-26T03:00:07.250Z by=a");
		const record = parseRecord(text);
		assert.ok(!record || text.includes(`until=${record.until.toISOString()}`), text);
		try {
			assert.ok(wire.isSecret(parseSecretFile(damage(" new\r\n\nold\n"))));
		} catch (error) {
			assert.match(String(error), /^Error: (it|line) /);
		}
	}
});

test("a holder's text and bytes come back unchanged, and a long value is refused", async () => {
	await using world = await start();
	assert.equal(await world.other.holder("door"), null);
	for (const value of ['\ufeff{"a": "é~"}\n', new Uint8Array([0, 255, 126]), ""]) {
		await world.locks.lock(
			"door",
			async ({ token }) => {
				const holder = await world.other.holder("door");
				assert.deepEqual([holder?.token, holder?.holders], [token, 1]);
				assert.deepEqual(typeof value === "string" ? holder?.value : new Uint8Array(holder?.bytes ?? []), value || undefined);
			},
			{ value },
		);
	}
	await assert.rejects(world.locks.acquire("door", { value: "é".repeat(128) }), /256 bytes/);
	await assert.rejects(world.locks.acquire("door", { value: 7 as never }), TypeError);
});

test("a watch tells each leader, and ends with its signal or its client", async () => {
	await using world = await start();
	const stop = new AbortController();
	const [watch, stopped] = [world.other.watch("leader"), world.other.watch("leader", { signal: stop.signal })];
	assert.equal((await watch.next()).value, null);
	const leads = world.locks.lead("leader", ({ signal }) => sleep(60_000, undefined, { signal }), { value: "10.0.0.7:8080" });
	assert.equal((await watch.next()).value?.value, "10.0.0.7:8080");
	const change = watch.next();
	await stopped.next(); // makes the server answer the other watch early
	const next = stopped.next();
	stop.abort("enough");
	await assert.rejects(next, /enough/);
	await Promise.all([world.locks.close(), leads]);
	assert.deepEqual(await change, { value: null, done: false });
	const last = watch.next();
	await world.other.close();
	assert.ok((await last).done);
});

test("a watch outlasts errors that pass, and ends with those that don't", async () => {
	const answers = ["W k 7 30 1", "E W k queue-full", undefined, undefined, "W k 7 30 1", "W k 8 30 1", "E W k unknown-op"];
	using server = await scripted((line) =>
		line.startsWith("H") ? "H 1 a:1 value" : line.startsWith("W") ? answers.shift() : line,
	);
	await using locks = connect(server.address, patient);
	const watch = locks.watch("k");
	assert.deepEqual([(await watch.next()).value?.token, (await watch.next()).value?.token], [7n, 8n]);
	await assert.rejects(watch.next(), UnsupportedError);
	using guarded = await scripted(() => "E H 1 unauthorized");
	await using stranger = connect(guarded.address, patient);
	await assert.rejects(stranger.watch("k").next(), /unauthorized/);
});

for (const listed of ["", ",value"]) {
	test(`a lack of values ends lead and watch, if the servers list cluster${listed}`, async () => {
		const refusals: Record<string, string> = {
			H: `H 1 a:1 cluster,keep${listed}`,
			W: "E W k unknown-op",
			A: "E A k bad-request",
		};
		using server = await scripted((line) => refusals[line.charAt(0)] ?? line);
		await using locks = connect(server.address, patient);
		await assert.rejects(
			locks.lead("k", () => assert.fail("it has led"), { value: "here" }),
			UnsupportedError,
		);
		await assert.rejects(locks.watch("k").next(), UnsupportedError);
	});
}

test("a call fails for want of values without a second hello", () => {
	const world = new World(1, {}, (one) => {
		one.script = but("H", () => "H 1 10.0.0.1:5625 cluster,keep,resume");
	});
	world.run(5000);
	const query = new Query(world.machine, "W", "door", "", wire.who("door"), () => {});
	world.act(() => world.machine.begin(query, world.now));
	world.run(10);
	assert.ok(query.error instanceof UnsupportedError);
	assert.deepEqual([world.seen("H").length, world.seen("W").length], [2, 0]);
});

test("with a server without values, a value takes nothing, and once keeps the key", async () => {
	const seen: string[] = [];
	using server = await scripted((line) => {
		seen.push(line);
		const [op, key, , lease] = line.split(" ");
		const isTaken = seen.some((other) => other.startsWith("K job"));
		return op === "H"
			? "H 1 a:1 keep"
			: op !== "A"
				? line
				: isTaken
					? `T ${key}`
					: `A ${key} ${seen.length} ${Number(lease) || 30}`;
	});
	await using locks = connect(server.address, patient);
	await assert.rejects(locks.acquire("door", { value: "v" }), UnsupportedError);
	assert.deepEqual(await locks.runOnce("job", 3_600_000, () => {}), { outcome: "ran" });
	assert.deepEqual(await locks.runOnce("job", 3_600_000, () => {}), { outcome: "busy" });
	assert.ok(
		seen.every((line) => /^([HP]|[AKR] job)/.test(line)),
		seen.join(),
	);
});

test("several keys are taken in the order of their bytes, so opposite orders don't deadlock", async () => {
	await using world = await start();
	const keys = ["\u{1f512}", "\uff5e", "b", "a", "b"]; // in UTF-16 the first comes before the second
	const run = (locks: Client, keys: string[]) =>
		locks.lockAll(keys, ({ tokens }) => [...tokens].sort(([, a], [, b]) => Number(a - b)));
	const results = await Promise.all([1, 2, 3].flatMap(() => [run(world.locks, keys), run(world.other, keys.toReversed())]));
	for (const tokens of results) {
		assert.deepEqual(
			tokens.map(([key]) => key),
			["a", "b", "\uff5e", "\u{1f512}"],
		);
	}
	await assert.rejects(world.locks.acquireAll(["a", "z z"]), TypeError);
	for (const wrong of [[], "ab" as never, Array.from({ length: 1001 }, (_, i) => `k${i}`)]) {
		await assert.rejects(world.locks.acquireAll(wrong), RangeError);
	}
	assert.equal(await world.locks.holder("a"), null);
});

test("a timeout, a signal or a loss on the way releases all keys", async () => {
	await using world = await start();
	await using _last = await world.other.acquire("c");
	await assert.rejects(world.locks.acquireAll(["a", "b", "c"], { waitMs: 100 }), NotGrantedError);
	const stop = new AbortController();
	const stopped = assert.rejects(world.locks.acquireAll(["d", "c", "b"], { signal: stop.signal }), /enough/);
	await untilHeld(world.other, "b");
	stop.abort("enough");
	await stopped;
	const lost = assert.rejects(world.locks.acquireAll(["a", "b", "c"], { leaseMs: 1500 }), LeaseLostError);
	await untilHeld(world.other, "a");
	world.server.breakLock("a");
	await lost;
	await world.other.lockAll(["a", "b", "d"], () => {}, { waitMs: 10_000 });
});

test("the loss of one key reaches the work, and the others are released", async () => {
	await using world = await start();
	const work = ({ signal }: { signal: AbortSignal }) => {
		world.server.breakLock("b");
		return sleep(60_000, undefined, { signal });
	};
	await assert.rejects(world.locks.lockAll(["a", "b"], work, { leaseMs: 1500 }), LeaseLostError);
	assert.equal(await world.locks.holder("a"), null);
});

test("a detached lock outlives its block and its client, and another resumes it", async () => {
	await using world = await start();
	const [lock, { key, token }] = await world.locks.lock("door", (lock) => [lock, lock.detach()] as const);
	await world.locks.close();
	assert.ok(!lock.held && !lock.signal.aborted);
	assert.throws(() => lock.detach(), LeaseLostError);
	const resumed = await world.other.resume(key, token, { leaseMs: 50_000 });
	assert.ok(resumed.token === lock.token && resumed.expiresInMs > 30_000);
	await resumed.release();
	await assert.rejects(world.other.resume(key, token), LeaseLostError);
	await assert.rejects(world.other.resume(key, "7\nR a 1"), TypeError);
});

test("once tells ran, skipped and busy apart", async () => {
	await using world = await start();
	const first = await world.locks.runOnce("job", 3_600_000, async () => {
		assert.deepEqual(await world.other.runOnce("job", 3_600_000, () => {}, { waitMs: 50 }), { outcome: "busy" });
	});
	assert.deepEqual(first, { outcome: "ran" });
	const second = await world.other.runOnce("job", 3_600_000, () => {});
	assert.ok(second.outcome === "skipped" && second.by.endsWith(`:${process.pid}`) && second.at < second.until);
	await assert.rejects(
		world.other.runOnce("job", { every: "day", zone: "Mars/Olympus" }, () => {}),
		RangeError,
	);
});

test("lead and watch go on after over-quota, and end with forbidden", async () => {
	let asked = 0;
	using server = await scripted((line) => {
		const refusal = () => `E ${line.split(" ", 2).join(" ")} ${asked++ % 2 ? "forbidden" : "over-quota"} account shop`;
		return line.startsWith("H") ? "H 1 a:1 value" : /^[AW]/.test(line) ? refusal() : line;
	});
	await using locks = connect(server.address, patient);
	const is = (Kind: typeof RefusedError) => (error: unknown) =>
		error instanceof Kind && error instanceof RefusedError && !error.mayHaveHappened && /"k".*account shop/.test(error.message);
	await assert.rejects(
		locks.lead("k", () => {}),
		is(ForbiddenError),
	);
	await assert.rejects(locks.watch("k").next(), is(ForbiddenError));
	assert.equal(asked, 4);
	await assert.rejects(locks.acquire("k"), is(OverQuotaError));
});
