/**
 * The default log: process warnings that never block the event loop (SPEC.md 13.34).
 *
 * Node's writes to stderr block if it is a terminal, or a pipe that a child process has inherited. So stderr is non-blocking for the
 * moment in which Node prints a line of this log. If Node can't write that line at once, later lines wait in a queue.
 */
import { readFileSync } from "node:fs";
import { Writable } from "node:stream";
import { debuglog } from "node:util";
import { clearTimeout, monotonic, nextTick, setImmediate, setTimeout } from "./clock.js";
import type { Level } from "./conn.js";
import type { Log } from "./log.js";

const MAX_LINES = 1000;
const WAIT_FOR_LOG = 1000;
const O_NONBLOCK = 0o4000; // on Linux

interface Handle {
	setBlocking(isBlocking: boolean): unknown;
}

const debug = debuglog("stile-lock");
const queue: { level: Level; message: string }[] = [];
const waiters = new Set<() => void>();
let dropped = 0;
/** The number of lines that Node prints in the next tick. */
let printing = 0;
/** Set while stderr has not taken the last line. */
let blockedSince: number | undefined;

export const defaultLog: Log = (level, message) => {
	if (level !== "warn" && !debug.enabled) {
		return;
	}
	if (blockedSince === undefined && queue.length === 0) {
		print(level, message);
	} else if (queue.length < MAX_LINES) {
		queue.push({ level, message });
	} else {
		dropped++;
	}
};

/** Waits until all lines are written, for a second at most. Returns undefined if there is nothing to wait for. */
export function defaultLogWritten(): Promise<void> | undefined {
	const left = blockedSince === undefined ? WAIT_FOR_LOG : blockedSince + WAIT_FOR_LOG - monotonic();
	const isIdle = printing === 0 && blockedSince === undefined;
	if (isIdle || left <= 0) {
		return undefined;
	}
	return new Promise((resolve) => {
		const end = () => {
			clearTimeout(timer);
			waiters.delete(end);
			resolve();
		};
		const timer = setTimeout(end, left);
		waiters.add(end);
	});
}

function print(level: Level, message: string): void {
	let handle: Handle | undefined;
	printing++;
	// Node prints a warning in a tick of its own, which runs between these two.
	nextTick(() => {
		handle = blockingHandle();
		handle?.setBlocking(false);
	});
	try {
		if (level === "warn") {
			process.emitWarning(message, "StileWarning");
		} else {
			nextTick(() => debug("%s", message));
		}
	} finally {
		nextTick(() => {
			handle?.setBlocking(true);
			printed();
		});
	}
}

function printed(): void {
	printing--;
	if (printing > 0) {
		return;
	}
	if (stderrHandle() && process.stderr.writableLength > 0) {
		blockedSince = monotonic();
		// The callback of an empty write tells when the earlier writes are done. A spy on `write` might not pass it on.
		// After a delayed write, libuv tries once more in the same turn, without asking for room. So the next line waits for that.
		Writable.prototype.write.call(process.stderr, "", "utf8", () => setImmediate(printNext));
	} else {
		printNext();
	}
}

function printNext(): void {
	blockedSince = undefined;
	const line = queue.shift();
	if (line) {
		print(line.level, line.message);
	} else if (dropped > 0) {
		const message = `${dropped} log lines were dropped`;
		dropped = 0;
		print("warn", message);
	} else {
		for (const end of waiters) {
			end();
		}
	}
}

/** Node's handle of a terminal or a pipe. A file has none, and neither has the stderr of a worker thread. */
function stderrHandle(): Handle | undefined {
	const { bun, deno } = process.versions;
	if (bun || deno || process.platform === "win32") {
		return undefined;
	}
	const handle = (process.stderr as { _handle?: Partial<Handle> })._handle;
	return handle?.setBlocking ? (handle as Handle) : undefined;
}

/** Returns the handle of stderr if its writes block. Only Linux tells that of a pipe. */
function blockingHandle(): Handle | undefined {
	const handle = stderrHandle();
	if (!handle || process.stderr.isTTY) {
		return handle;
	}
	try {
		const flags = /^flags:\s*(\d+)/m.exec(readFileSync("/proc/self/fdinfo/2", "latin1"))?.[1];
		const isBlocking = flags !== undefined && (Number.parseInt(flags, 8) & O_NONBLOCK) === 0;
		return isBlocking ? handle : undefined;
	} catch {
		return undefined;
	}
}
