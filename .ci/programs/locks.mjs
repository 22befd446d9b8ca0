// README.md says what this program does.
import { rejects } from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { connect, NotGrantedError } from "stile-lock";

const [, , address = "", key = ""] = process.argv;
const locks = connect(address);

/** @param {import("stile-lock").AcquireOptions} [options] */
async function take(options) {
	const lock = await locks.acquire(key, { waitMs: 20_000, ...options });
	console.log(String(lock.token));
	return lock;
}

const first = await take({ leaseMs: 3000 });
await rejects(take({ waitMs: 3500 }), NotGrantedError);
const waiter = take();
await setTimeout(200);
await first.release();
await (await waiter).release();

const [a, b] = [await take({ share: 2 }), await take({ share: 2 })];
await rejects(take({ share: 2, waitMs: 1000 }), NotGrantedError);
await a.release();
await b.release();
await (await take()).release();
await locks.close();
