/** An ES module that shares clients, locks, servers and errors with a CommonJS package, in both directions. */
import { strictEqual } from "node:assert";
import { type Client, connect, type Lock, type LockSet, NotGrantedError } from "stile-lock";
import { StaleTokenError } from "stile-lock/fence";
import { type RealServer, startRealServer, startTestServer, type TestServer } from "stile-lock/testing";
import * as orders from "./orders.cjs";

strictEqual(orders.connect === connect, false, "both builds are loaded");

const server: TestServer = await orders.startTestServer();
const realServer: RealServer = await orders.startRealServer();
const patient = { connectTimeoutMs: 30_000, retryForMs: 60_000 };
const clients: Client[] = [connect(server.address, patient), orders.connect(server.address, patient)];
for (const locks of clients) {
	const lock: Lock = await orders.take(locks);
	const all: LockSet = await orders.takeAll(locks);
	const error: unknown = await locks.acquire("door", { waitMs: 1 }).catch((error) => error);
	strictEqual(error instanceof NotGrantedError && orders.isOfCommonJs(error), true);
	await Promise.all([lock.release(), all.release()]);
	await locks.close();
}
strictEqual(orders.isOfCommonJs(new StaleTokenError("stale")), true);
strictEqual(new orders.StaleTokenError("stale") instanceof StaleTokenError, true);
await Promise.all([server, realServer, await startTestServer(), await startRealServer()].map(orders.close));
