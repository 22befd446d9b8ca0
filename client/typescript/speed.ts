/**
 * The speed program of TypeScript: this client, and node-redis with SET and DELIFEQ on Valkey 9.
 *
 * `make bench-peers` runs it. docs/internals/benchmarks.md describes its input and output.
 */
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "@redis/client";
import { connect } from "stile-lock";

const LEASE_MS = 30_000;
const LONG_HOLD_MS = 1;

type Block = (key: string, holds: boolean) => Promise<unknown>;

const hold = () => sleep(LONG_HOLD_MS);
let newKeys = 0;

async function open(library: string, address: string): Promise<Block> {
	if (library !== "valkey") {
		const locks = connect(address, { fastRelease: library === "stile-fast" });
		return (key, holds) => locks.lock(key, holds ? hold : async () => {}, { leaseMs: LEASE_MS });
	}
	// node-redis pipelines by itself. Its default time limit would cost a timer for each command.
	const url = address.includes("://") ? address : `redis://${address}`;
	const valkey = await createClient({ url, commandOptions: { timeout: 0 } }).connect();
	return async (key, holds) => {
		const value = randomUUID();
		const acquired = await valkey.sendCommand<unknown>(["SET", key, value, "NX", "PX", String(LEASE_MS)]);
		if (holds) await hold();
		const released = await valkey.sendCommand<unknown>(["DELIFEQ", key, value]);
		if (acquired !== "OK" || released !== 1) throw new Error(`another program holds ${key}`);
	};
}

async function blocksPerSecond(block: Block, variant: string, callers: number, ms: number): Promise<number> {
	let count = 0;
	const start = performance.now();
	const call = async (key: string) => {
		do {
			await block(variant === "new-key" ? `speed/new/${newKeys++}` : key, variant === "hold");
			count++;
		} while (performance.now() < start + ms);
	};
	await Promise.all(Array.from({ length: callers }, (_, i) => call(`speed/${i}`)));
	return (1000 * count) / (performance.now() - start);
}

const nodeRedis: { version: string } = createRequire(import.meta.url)("@redis/client/package.json");
console.log(`Node ${process.versions.node}, node-redis ${nodeRedis.version}`);

const blocks = new Map<string, Block>();
for await (const line of createInterface({ input: process.stdin })) {
	const [style = "", library = "", address = "", callers, ms] = line.split(" ");
	const [, variant = ""] = style.split("/");
	const block = blocks.get(`${library} ${address}`) ?? (await open(library, address));
	blocks.set(`${library} ${address}`, block);
	console.log(`${await blocksPerSecond(block, variant, Number(callers), Number(ms))} 0`);
}
process.exit(); // the connections to Valkey would keep the process alive
