/** `once` on the machine, in virtual time: SPEC.md 13.23. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setImmediate as drain } from "node:timers/promises";
import { LeaseLostError, NotGrantedError, StileError, UnsupportedError } from "../src/errors.js";
import { Acquire } from "../src/machine/acquire.js";
import type { Notify } from "../src/machine/call.js";
import type { Conn } from "../src/machine/conn.js";
import { Delivery } from "../src/machine/delivery.js";
import type { Grant } from "../src/machine/grant.js";
import { Keep } from "../src/machine/keep.js";
import { Query } from "../src/machine/query.js";
import * as wire from "../src/machine/wire.js";
import { Job, type JobHost, type JobLock } from "../src/once.js";
import type { OnceOptions } from "../src/options.js";
import { type Every, parseMinutes, periodAt } from "../src/period.js";
import { LockTable } from "../src/table.js";
import { vectors } from "./vectors.js";
import { dice, World } from "./world.js";

test("calendar periods end as the vectors say", () => {
	const file = new URL("../../../../protocol/testdata/vectors/periods.json", import.meta.url);
	for (const { now, zone, every, until } of JSON.parse(readFileSync(file, "utf8"))) {
		assert.equal(periodAt({ every, zone }, Date.parse(now)).until, Date.parse(until), `${every} at ${now} in ${zone}`);
	}
});

const START = Date.UTC(2026, 0, 1);
const PERIOD = 120_000;

/** A server that keeps its locks through outages, as a quorum does, and whose leases stand still meanwhile. */
class Faulty {
	readonly world = new World(1);
	readonly table = new LockTable(30_000);
	readonly warnings: string[] = [];
	isTroubled = false;
	/** Promises were settled, so their code must run before time goes on. */
	hasNews = false;
	private stood = 0;
	private isOut = false;

	constructor(private readonly roll: (sides: number) => number) {
		const server = this.world.server(1);
		server.script = () => undefined;
		server.read = (line, conn) => {
			const fate = this.isTroubled && /^[AKFWRC]/.test(line) ? roll(14) : -1;
			if (this.isOut && !/^[HP]/.test(line)) {
				server.say(`E ${line.split(" ", 2).join(" ")} no-active`, conn);
			} else if (fate < 0 || fate > 2) {
				this.read(conn, line);
			} else {
				// The request is lost, or its answer, or the request comes late.
				this.world.later(() => conn.fail("connection reset", this.world.now), 0);
				if (fate > 0) {
					this.world.later(() => this.isOut || this.read({}, line), fate === 1 ? 0 : roll(8000));
				}
				this.table.dropped(conn, this.now);
			}
		};
	}

	private get now(): number {
		return this.world.now - this.stood;
	}

	private read(conn: object, line: string): void {
		this.table.received(conn, line, this.now);
		this.send();
	}

	private send(): void {
		for (const { conn, line } of this.table.sent.splice(0)) {
			if (this.world.server(1).conns.includes(conn as Conn)) {
				this.world.server(1).say(line, conn as Conn);
			}
		}
	}

	outage(ms: number): void {
		const server = this.world.server(1);
		for (const conn of server.conns) {
			this.table.dropped(conn, this.now);
		}
		this.isOut = true;
		server.dials = this.roll(2) ? "refuses" : "accepts";
		server.reset();
		this.world.later(() => {
			this.stood += ms;
			this.isOut = false;
			server.dials = "accepts";
		}, ms);
	}

	async runUntil(end: number): Promise<void> {
		const { world, table } = this;
		while (world.now < end) {
			if (this.hasNews) {
				this.hasNews = false;
				await drain();
			}
			const due = this.isOut ? end : table.next() + this.stood;
			world.run(Math.max(0, Math.min(end, due, world.next()) - world.now));
			if (!this.isOut) {
				table.tick(this.now);
				this.send();
			}
		}
	}

	call(begin: (notify: Notify) => void): Promise<void> {
		return new Promise((resolve, reject) =>
			this.world.act(() =>
				begin((error) => {
					this.hasNews = true;
					return error ? reject(error) : resolve();
				}),
			),
		);
	}

	sleep(ms: number): Promise<void> {
		return this.call((notify) => this.world.later(() => notify(undefined), Math.max(0, ms)));
	}

	/** What Client and Lock do, on this clock. */
	host(name: string, skew: number): JobHost<JobLock> {
		const { world } = this;
		const { machine } = world;
		return {
			name,
			retryForMs: 10_000,
			wall: () => START + world.now + skew,
			monotonic: () => world.now,
			awaitsRestart: () => machine.awaitsRestart(world.now),
			warn: (message) => this.warnings.push(message),
			warnOfLazyResult: assert.fail,
			sleep: (ms) => this.sleep(ms),
			remove: (token) =>
				this.call((notify) => new Delivery(machine, "R", "job", String(token), undefined, notify).start(world.now)).catch(
					() => {},
				),
			holder: async () => {
				let query: Query | undefined;
				await this.call((notify) => {
					query = new Query(machine, "W", "job", "", wire.who("job"), notify);
					machine.begin(query, world.now);
				});
				const answer = query?.result?.answer;
				return answer?.op === "W" ? { token: BigInt(answer.token), value: answer.value, expiresInMs: answer.leaseMs } : null;
			},
			acquire: async (key, { waitMs, leaseMs = 30_000, renew = true, shared, share = 1 }, isRepeated) => {
				let acquire: Acquire | undefined;
				await this.call((notify) => {
					const wait = waitMs === undefined ? 0 : Math.ceil(waitMs) || -1;
					acquire = new Acquire(machine, key, wait, leaseMs, notify, shared ? 0 : share);
					if (key === "job") {
						acquire.markAsSkipping(isRepeated);
					}
					machine.begin(acquire, world.now);
				});
				return this.lock(acquire?.grant as Grant, renew);
			},
		};
	}

	private lock(grant: Grant, renew: boolean): JobLock {
		const { world } = this;
		let isLeft = false;
		const release = () => this.call((notify) => grant.release(grant.delivery(notify), world.now)).catch(() => {});
		grant.hold(renew, () => {});
		return {
			expiresInMs: grant.expires - world.now,
			isGivenUp: false,
			release,
			run: (work) => work().finally(() => isLeft || release()),
			leave: (leaseMs, record) => {
				isLeft = true;
				return this.call((notify) => grant.finish(new Keep(grant, leaseMs, notify, record), world.now));
			},
		};
	}
}

test("a job rides out a restart within its wait", async () => {
	for (const [outageMs, expected] of [
		[1000, "ran"],
		[6000, "NoConnectionError"],
	] as const) {
		const faulty = new Faulty(() => 1); // so the outage refuses dials
		await faulty.runUntil(10);
		faulty.outage(outageMs);
		await faulty.runUntil(20);
		const job = new Job(faulty.host("ann", 0), "job", 60_000, () => {}, {});
		const ended = job.run().then(
			({ outcome }) => outcome,
			(error) => error.name,
		);
		await faulty.runUntil(10_000);
		assert.equal(await ended, expected);
	}
});

test("in 2,000 periods with outages, lost and late packets and failing jobs, each period has exactly one success", async () => {
	const roll = dice(7);
	const faulty = new Faulty(roll);
	const { world } = faulty;
	const seen = new Set<string>();
	for (let n = 0; n < 2000; n++) {
		const begins = (n + 1) * PERIOD;
		const ran: string[] = [];
		const skippedFor: string[] = [];
		let pending = 0;
		// Cron starts each machine by its own clock. The last one comes when the trouble is over, and repeats what has failed.
		const ask = async (name: string, after: number, isLast = false) => {
			pending++;
			const skew = roll(2000) - 1000;
			await faulty.sleep(after);
			const work = async () => {
				await faulty.sleep(roll(8) ? roll(300) : 11_000);
				if (!isLast && roll(4) === 0) {
					throw new StileError("disk full");
				}
				ran.push(name);
			};
			const every = { every: "2minutes", zone: "UTC" } as const;
			try {
				const result = await new Job(faulty.host(name, skew), "job", every, work, {}).run();
				seen.add(result.outcome);
				if (result.outcome === "skipped") {
					skippedFor.push(result.by);
				}
			} catch (error) {
				assert.ok(error instanceof StileError && !isLast, `period ${n}: ${error}`);
				seen.add(error.name);
			}
			pending--;
		};
		await faulty.runUntil(begins);
		faulty.isTroubled = true;
		const asks = [ask(`a${n}`, 0), ask(`b${n}`, roll(500)), ask(`c${n}`, 90_000, true)];
		world.later(() => {
			faulty.isTroubled = false;
		}, 25_000);
		if (roll(3) === 0) {
			// A short outage hits the job, and a long one stretches the record's lease into the next period.
			const isEarly = roll(2) === 0;
			world.later(() => faulty.outage(isEarly ? roll(3000) : 15_000), isEarly ? roll(600) : 103_000);
		}
		await faulty.runUntil(begins + PERIOD - 1000);
		assert.equal(pending, 0, `period ${n}`);
		await Promise.all(asks);
		assert.equal(ran.length, 1, `period ${n}: ${ran}`);
		assert.ok(
			skippedFor.every((by) => by === ran[0]),
			`period ${n}: skipped for ${skippedFor}`,
		);
		const finished = new Set<string>();
		for (const { line } of world.received.splice(0)) {
			const [op, , token = ""] = line.split(" ");
			assert.ok(!((op === "R" || op === "K") && finished.has(token)), `period ${n}: ${line} after F`);
			finished.add(op === "F" ? token : "");
		}
	}
	assert.ok(
		["ran", "skipped", "busy", "NoConnectionError"].every((outcome) => seen.has(outcome)),
		[...seen].join(),
	);
});

test("the job does not start if its lock was lost while the servers' maximum was checked", async () => {
	let [expiresInMs, runs] = [1000, 0];
	const lost = new Error("lost");
	const lock: JobLock = {
		get expiresInMs() {
			return expiresInMs;
		},
		isGivenUp: false,
		run: (work) => work(),
		leave: async () => {},
		release: () => (expiresInMs > 0 ? Promise.resolve() : Promise.reject(lost)),
	};
	const host: JobHost<JobLock> = {
		...new Faulty(() => 0).host("a", 0),
		holder: async () => null,
		acquire: async (key) => {
			expiresInMs = key === "job" ? expiresInMs : 0;
			return key === "job" ? lock : { ...lock, expiresInMs: PERIOD, release: async () => {} };
		},
	};
	await assert.rejects(new Job(host, "job", PERIOD, () => runs++, {}).run(), lost);
	assert.equal(runs, 0);
});

test("periods below a day end as the vectors say", () => {
	type Vector = { now: string; zone: string; minutes: number; until: string };
	for (const { now, zone, minutes, until } of vectors<Vector>("clock-periods")) {
		const word = minutes === 60 ? "hour" : minutes === 1 ? "minute" : (`${minutes} minutes` as const);
		for (const every of [word, `${minutes}minutes`] as const) {
			assert.equal(periodAt({ every, zone }, Date.parse(now)).until, Date.parse(until), `${every} at ${now} in ${zone}`);
		}
	}
	assert.equal(periodAt({ every: "minute" }, START + 250).until, START + 60_000);
	for (const minutes of [0, 7, 120]) {
		assert.throws(() => periodAt({ every: `${minutes}minutes` }, START), /^RangeError: .*must divide 60/);
	}
	for (const every of ["6hours", "360minutes"]) {
		assert.throws(() => parseMinutes(every), /such as "hour"/);
	}
});

test("fuzz: a period that is accepted divides an hour", () => {
	const roll = dice(1);
	for (let i = 0; i < 5000; i++) {
		const text = Array.from({ length: roll(4) }, () => "0123456.-e \n"[roll(12)]).join("") + (roll(9) ? "minutes" : "");
		if (/^0*([1-6]|1[025]|[236]0) ?minutes$/.test(text)) {
			assert.equal(parseMinutes(text), Number.parseInt(text, 10));
		} else {
			assert.throws(() => parseMinutes(text), RangeError, text);
		}
	}
});

/** Runs a job on a server without faults, and lets this time pass. */
async function play<T>(faulty: Faulty, ms: number, call: Promise<T>): Promise<T> {
	await Promise.allSettled([call, faulty.runUntil(faulty.world.now + ms)]);
	return await call;
}

/** The end of the period in the last record, in the time of the world. */
function recordedUntil({ world }: Faulty): number {
	return Date.parse(/until=([^Z]+Z)/.exec(world.seen("F").at(-1) ?? "")?.[1] ?? "") - START;
}

test("a duration starts with the call, the end of an earlier record, or just before a late grant", async () => {
	const faulty = new Faulty(() => 0);
	const { world } = faulty;
	const run = (ms: number) => play(faulty, ms, new Job(faulty.host("a", 0), "job", 20_000, () => {}, {}).run());
	const called = world.now;
	await run(17_000);
	assert.equal(recordedUntil(faulty), called + 20_000);
	await run(30_000);
	assert.equal(recordedUntil(faulty), called + 40_000);
	world.acquire("job", { lease: 4000 });
	const granted = world.now + 4000;
	await run(5000);
	assert.ok(Math.abs(recordedUntil(faulty) - (granted - 200 + 20_000)) < 10, String(recordedUntil(faulty) - granted));
});

test("the record is sent until the lease ends, and the error says that the job ran", async () => {
	for (const outage of [20_000, 40_000]) {
		const faulty = new Faulty(() => 0);
		const job = new Job(faulty.host("a", 0), "job", PERIOD, () => faulty.outage(outage), {});
		const ending = await play(faulty, 50_000, job.run()).catch((error: unknown) => error);
		if (outage < 30_000) {
			assert.deepEqual(ending, { outcome: "ran" });
		} else {
			assert.ok(ending instanceof LeaseLostError);
			assert.match(String(ending.stack), /^LeaseLostError: once "job": the job ran, but that is not recorded: /);
		}
	}
});

test("a job that was asked to stop is not done, although it returns", async () => {
	const faulty = new Faulty(() => 0);
	const stop = new AbortController();
	const job = new Job(faulty.host("a", 0), "job", PERIOD, () => stop.abort("enough"), { signal: stop.signal });
	await assert.rejects(play(faulty, 1000, job.run()), /enough/);
	assert.deepEqual([faulty.world.seen("F"), faulty.table.held.size], [[], 0]);
});

test("a record of a machine whose clock is far off is obeyed, with a warning", async () => {
	for (const [skew, warning] of [
		[29_000, /^$/],
		[31_000, /^once "job": .* of a is off by 31 s\. [^\n]*$/],
		[-31_000, /^$/], // an outage of the servers looks the same
	] as const) {
		const faulty = new Faulty(() => 0);
		const run = (name: string, skew: number) =>
			play(faulty, 1000, new Job(faulty.host(name, skew), "job", PERIOD, () => {}, {}).run());
		await run("a", skew);
		assert.equal((await run("b", 0)).outcome, "skipped");
		assert.match(faulty.warnings.join("\n"), warning);
	}
});

test("a key that is granted shortly before the end of a period is for the next period", async () => {
	const faulty = new Faulty(() => 0);
	await faulty.runUntil(53_000);
	faulty.world.acquire("job", { lease: 3000 }); // like the record of a machine whose clock is 4 s ahead
	const job = new Job(faulty.host("a", 0), "job", { every: "minute", zone: "UTC" }, () => {}, {});
	await play(faulty, 5000, job.run());
	assert.equal(recordedUntil(faulty), 120_000);
});

/** Returns the outcome or the error of a call at the time `at`, which finds a record with these times. */
async function endingAtRecord(every: Every, at: number, until: number, key = "job"): Promise<string> {
	const value = `once until=${new Date(until).toISOString()} at=${new Date(at).toISOString()} by=a`;
	const holder = async () => ({ token: 7n, value, expiresInMs: until - at });
	const host = { ...new Faulty(() => 0).host("b", 0), wall: () => at, warn: assert.fail, holder };
	return await new Job(host, key, every, () => assert.fail("it ran"), {}).run().then(({ outcome }) => outcome, String);
}

test("the record of a longer period is an error that names the command to end it", async () => {
	assert.equal(
		await endingAtRecord({ every: "minute" }, START + 10_000, START + 86_400_000, "-o'neil's"),
		`RangeError: once "-o'neil's": the job can't run, because the key has the record of a longer period, until ` +
			String.raw`2026-01-02T00:00:00.000Z. To end that record, run: stile release --token 7 -- '-o'\''neil'\''s'`,
	);
});

test("a record is that of a longer period as the vectors say, in any time zone", async () => {
	type Vector = { every?: "day"; minutes: number; duration_ms?: number; at: string; until: string; longer: boolean };
	for (const vector of vectors<Vector>("records")) {
		for (const zone of ["UTC", "Asia/Kolkata", "America/Los_Angeles"]) {
			const every: Every = vector.duration_ms ?? { every: vector.every ?? `${vector.minutes}minutes`, zone };
			const ending = await endingAtRecord(every, Date.parse(vector.at), Date.parse(vector.until));
			assert.match(ending, vector.longer ? /^RangeError: .*longer period/ : /^skipped$/, JSON.stringify(vector));
		}
	}
});

test("a record of the same period skips the job, also when the clocks change", async () => {
	const roll = dice(3);
	const zone = "Europe/Madrid";
	const midnights = ["2026-03-28T23:00Z", "2026-10-24T22:00Z"].map(Date.parse); // of days with 23 and 25 hours
	const periods: Every[] = [90_000, ...(["minute", "hour", "day", "week", "month"] as const).map((every) => ({ every, zone }))];
	for (const every of periods) {
		for (const granted of midnights.flatMap((midnight) => [-5000, -1, 0, roll(86_400) * 1000].map((ms) => midnight + ms))) {
			const { until } = periodAt(every, granted);
			for (const at of [granted, until - 6000].filter((at) => at >= granted && at < until - 5000)) {
				assert.equal(await endingAtRecord(every, at, until), "skipped", `${JSON.stringify(every)} at ${at}`);
			}
		}
	}
});

/** Returns the outcome of a call that finds the key held with this lease, and after how many seconds the call ends. */
async function behindHolder(faulty: Faulty, leaseMs: number, options: OnceOptions = {}, period = 3_600_000): Promise<string> {
	const { world } = faulty;
	const called = world.now;
	faulty.table.received({}, `A job 0 ${leaseMs / 1000}`, called);
	const job = new Job(faulty.host("b", 0), "job", period, () => {}, options);
	const ending = job.run().then(({ outcome }) => `${outcome} after ${Math.round((world.now - called) / 1000)} s`);
	return await play(faulty, 100_000, ending);
}

test("without a wait of the user, a call takes over from a dead holder, within 60 s and half of the period", async () => {
	const cases: [number, OnceOptions, number, string][] = [
		[30_000, {}, 3_600_000, "ran after 30 s"],
		[30_000, { waitMs: undefined }, 3_600_000, "ran after 30 s"],
		[30_000, { waitMs: 5000 }, 3_600_000, "busy after 5 s"],
		[30_000, { waitMs: 0 }, 3_600_000, "busy after 0 s"],
		[600_000, {}, 3_600_000, "busy after 60 s"],
		[30_000, {}, 24_600, "busy after 12 s"],
		[30_000, {}, 4000, "busy after 2 s"],
	];
	for (const [leaseMs, options, period, expected] of cases) {
		assert.equal(await behindHolder(new Faulty(() => 0), leaseMs, options, period), expected);
	}
});

test("a renewal or another holder is a sign of life, and a record still skips the job", async () => {
	const record = `once until=${new Date(START + 3_600_000).toISOString()} at=${new Date(START).toISOString()} by=a`;
	// Other machines send these lines so long after the call. TOKEN is that of the first holder.
	const cases: [Record<number, string>, string][] = [
		[{ 9500: "K job TOKEN 30" }, "busy after 10 s"],
		[{ 2000: "K job TOKEN 40" }, "busy after 5 s"],
		[{ 6500: "A job 0 20", 7500: "R job TOKEN" }, "busy after 8 s"],
		[{ 7500: wire.finish("job", "TOKEN", 3_590_000, record).trimEnd() }, "skipped after 8 s"],
	];
	for (const [lines, expected] of cases) {
		const faulty = new Faulty(() => 0);
		const { world, table } = faulty;
		const ending = behindHolder(faulty, 30_000);
		const [token = ""] = table.held.keys();
		for (const [after, line] of Object.entries(lines)) {
			world.later(() => table.received({}, line.replace("TOKEN", token), world.now), Number(after));
		}
		assert.equal(await ending, expected);
	}
});

test("a short outage late in the extra wait is no sign of life, and no error", async () => {
	const faulty = new Faulty(() => 0);
	faulty.world.later(() => faulty.outage(4000), 20_000);
	assert.equal(await behindHolder(faulty, 30_000), "ran after 34 s");
});

type Skipper = (host: JobHost<JobLock>, options: { waitMs: number; share: number }) => Promise<string>;

const runOnce: Skipper = async (host, options) => (await new Job(host, "job", 20_000, () => {}, options).run()).outcome;
const skippers: Record<string, Skipper> = {
	runOnce,
	"runOnce without values": (host, options) =>
		runOnce({ ...host, holder: () => Promise.reject(new UnsupportedError("no values")) }, options),
	runIfFree: (host, options) =>
		host.acquire("job", options).then(
			() => "ran",
			(error) => (error instanceof NotGrantedError && !error.unserved ? "busy" : Promise.reject(error)),
		),
};

test("a job with a share and without a wait rides out a node that stands still", async () => {
	const faulty = new Faulty(() => 0);
	const { world } = faulty;
	const server = world.server(1);
	world.run(10);
	const { read } = server;
	server.read = () => {};
	server.dials = "vanished";
	world.later(() => {
		server.read = read;
		server.dials = "accepts";
	}, 7000);
	assert.equal(await play(faulty, 15_000, runOnce(faulty.host("a", 0), { waitMs: 0, share: 2 })), "ran");
});

test("if answers take 300 ms, work is skipped only on a busy key (SPEC.md 13.7)", async () => {
	const wrong: string[] = [];
	const cases = [0, 50, 400, 1000, 2200].flatMap((waitMs) => [1, 2].map((share) => ({ waitMs, share })));
	for (const [name, call] of Object.entries(skippers)) {
		for (const options of cases) {
			for (const expected of ["ran", "busy"]) {
				const faulty = new Faulty(() => 0);
				faulty.table.received({}, `A ${expected === "busy" ? "job" : "door"} 0 30`, faulty.world.now);
				faulty.world.way = 150;
				faulty.hasNews = true; // a job without values begins with a rejected promise
				const outcome = await play(faulty, 5000, call(faulty.host("a", 0), options).catch(String));
				if (outcome !== expected) {
					wrong.push(`${name} ${JSON.stringify(options)}: ${outcome}, not ${expected}`);
				}
			}
		}
	}
	assert.deepEqual(wrong, []);
});
