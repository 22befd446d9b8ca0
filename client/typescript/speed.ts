/**
 * The speed program of TypeScript: this client, and ioredis with the script that Redis documents.
 *
 * `make bench-peers` runs it. docs/internals/benchmarks.md describes its input and output.
 */
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { Redis } from "ioredis";
import { connect } from "stile-lock";

const LEASE_MS = 30_000;
const RELEASE = 'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end';

type Block = (key: string) => Promise<unknown>;

async function open(library: string, address: string): Promise<Block> {
	if (library !== "redis") {
		const locks = connect(address, { fastRelease: library === "stile-fast" });
		return (key) => locks.lock(key, async () => {}, { leaseMs: LEASE_MS });
	}
	const redis = new Redis(`redis://${address}`);
	const script = String(await redis.script("LOAD", RELEASE));
	return async (key) => {
		const value = randomUUID();
		const acquired = await redis.set(key, value, "PX", LEASE_MS, "NX");
		const released = await redis.evalsha(script, 1, key, value);
		if (acquired !== "OK" || released !== 1) throw new Error(`another program holds ${key}`);
	};
}

async function blocksPerSecond(block: Block, callers: number, ms: number): Promise<number> {
	let count = 0;
	const start = performance.now();
	const call = async (key: string) => {
		do {
			await block(key);
			count++;
		} while (performance.now() < start + ms);
	};
	await Promise.all(Array.from({ length: callers }, (_, i) => call(`speed/${i}`)));
	return (1000 * count) / (performance.now() - start);
}

const ioredis: { version: string } = createRequire(import.meta.url)("ioredis/package.json");
console.log(`Node ${process.versions.node}, ioredis ${ioredis.version}`);

const blocks = new Map<string, Block>();
for await (const line of createInterface({ input: process.stdin })) {
	const [, library = "", address = "", callers, ms] = line.split(" ");
	const block = blocks.get(`${library} ${address}`) ?? (await open(library, address));
	blocks.set(`${library} ${address}`, block);
	console.log(`${await blocksPerSecond(block, Number(callers), Number(ms))} 0`);
}
process.exit(); // the connections to Redis would keep the process alive
