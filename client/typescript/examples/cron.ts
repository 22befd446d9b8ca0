/**
 * A job that runs every few seconds, in one of many replicas at a time. When that one ends or dies, the next one takes over.
 *
 *     node cron.js 127.0.0.1:5625 a & node cron.js 127.0.0.1:5625 b &
 */
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "stile-lock";

const [, , address = "127.0.0.1:5625", replica = "a"] = process.argv;
const locks = connect(address);
process.once("SIGTERM", () => locks.close()); // ends lead() and releases the lock, so the next replica takes over at once

await locks.lead("cron/report", async (lock) => {
	for (;;) {
		console.log(`${replica} makes the report, term ${lock.token}`);
		await sleep(5_000, undefined, { signal: lock.signal });
	}
});
