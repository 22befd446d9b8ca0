/**
 * Measures pairs of acquire and release with this client, with Redlock, and with ioredis and the script that Redis documents.
 * Each caller has its own key.
 *
 *     node build/speed.js 127.0.0.1:5625 127.0.0.1:6379
 *
 * It prints one JSON object per line, for client/tables.py.
 */
import { randomBytes } from "node:crypto";
import { createRequire } from "node:module";
import { Redis } from "ioredis";
import { connect } from "stile-lock";

const Redlock = createRequire(import.meta.url)("redlock"); // the package has no types

const WARM_UP_MS = 1500; // the JIT compiler needs about 10,000 pairs
const MEASURE_MS = 700;
const RELEASE = 'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end';

type Pair = (key: string) => Promise<unknown>;

const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;

async function measure(pair: Pair, callers: number, ms: number) {
	const took: number[] = [];
	const began = performance.now();
	const call = async (key: string) => {
		for (let start = performance.now(); start < began + ms; start = performance.now()) {
			await pair(key);
			took.push(performance.now() - start);
		}
	};
	await Promise.all(Array.from({ length: callers }, (_, i) => call(`speed/${i}`)));
	return { pairs_per_s: (1000 * took.length) / (performance.now() - began), median_ms: median(took) };
}

const [, , ours = "", theirs = ""] = process.argv;
const locks = connect(ours);
const redis = new Redis(`redis://${theirs}`);
const redlock = new Redlock([redis]);
const script = String(await redis.script("LOAD", RELEASE));

const pairs: Record<string, Pair> = {
	"stile-lock": async (key) => await (await locks.acquire(key, { leaseMs: 30_000 })).release(),
	Redlock: async (key) => await (await redlock.acquire(key, 30_000)).unlock(),
	"ioredis with a script": async (key) => {
		const value = randomBytes(16).toString("hex");
		await redis.set(key, value, "PX", 30_000, "NX");
		await redis.evalsha(script, 1, key, value);
	},
};

for (const callers of [64, 1]) {
	for (const [name, pair] of Object.entries(pairs)) {
		await measure(pair, callers, WARM_UP_MS);
		console.log(JSON.stringify({ with: name, callers, ...(await measure(pair, callers, MEASURE_MS)) }));
	}
}
await locks.close();
redis.disconnect();
