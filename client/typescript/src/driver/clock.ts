/**
 * The real clock and timers, whatever a test has put in their place. Leases run on the server, in real time. A fake timer would
 * never renew them, and would be missing when the real ones are back.
 */
import { performance } from "node:perf_hooks";
import * as timers from "node:timers";
import { onAbort } from "../foreign.js";

/** The fakes of Jest, vitest and Sinon may be installed before this module is loaded. They keep the originals in their clock. */
function real<T>(name: string, found: T): T {
	return (found as { clock?: Record<string, T> }).clock?.[`_${name}`] ?? found;
}

export const setTimeout = real("setTimeout", timers.setTimeout);
export const clearTimeout = real("clearTimeout", timers.clearTimeout);
export const setInterval = real("setInterval", timers.setInterval);
export const clearInterval = real("clearInterval", timers.clearInterval);
export const setImmediate = real("setImmediate", timers.setImmediate);
export const nextTick = real("nextTick", process.nextTick);
export const monotonic: () => number = performance.now.bind(performance);

/** Waits for so long, or until the signal is aborted. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
	return new Promise((resolve) => {
		const end = () => {
			clearTimeout(timer);
			unlisten();
			resolve();
		};
		const timer = setTimeout(end, signal.aborted ? 0 : Math.min(Math.max(0, ms), 2 ** 31 - 1));
		const unlisten = onAbort(signal, end);
	});
}
