/**
 * A job that runs every few seconds, in one of many replicas at a time. When that one ends or dies, the next one takes over.
 *
 *     node cron.js 127.0.0.1:5625 a & node cron.js 127.0.0.1:5625 b &
 */
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type Lock } from "stile-lock";

const [, , address = "127.0.0.1:5625", replica = "a"] = process.argv;
await using locks = connect(address); // closes the client after the work
const stop = new AbortController();
// A signal ends lead(), which releases the lock, so the next replica takes over at once.
process.on("SIGTERM", () => stop.abort());
process.on("SIGINT", () => stop.abort());

async function makeReports(lock: Lock): Promise<void> {
	for (;;) {
		console.log(`${replica} makes the report, term ${lock.token}`);
		await sleep(5_000, undefined, { signal: lock.signal });
	}
}

try {
	await locks.lead("cron/report", makeReports, { signal: stop.signal });
} catch (error) {
	if (error !== stop.signal.reason) {
		throw error;
	}
}
