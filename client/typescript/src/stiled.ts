/** The real server for tests: a wrapper of `stiled test-server`. */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { inspect } from "node:util";
import { clearTimeout, setTimeout } from "./driver/clock.js";
import here from "./here.cjs";
import { checkOptions, toKey } from "./options.js";

const ANSWER_WITHIN = 40_000; // the server allows itself 30 seconds
const HOW_TO_GET =
	"Stile is not published yet, and a package named stile-server on npm is not ours. " +
	"Build stiled from source, and put it in the PATH or set STILED to its path: " +
	"https://github.com/stile-lock/stile/blob/main/docs/install.md#until-the-first-release";

export interface RealServerOptions {
	/** The number of nodes, 1 by default. Several form a cluster, with `--replication=sync` unless `flags` say otherwise. */
	nodes?: number | undefined;
	/** Flags of `stiled`, such as `["--default-lease=1s"]`. */
	flags?: readonly string[] | undefined;
}

/** Real nodes on free ports of 127.0.0.1. They are numbered from 0, in the order of `addresses`. */
export class RealServer implements AsyncDisposable {
	readonly #child: ChildProcessByStdio<Writable, Readable, null>;
	readonly #exited: Promise<void>;
	/** The commands that wait for their answers, the oldest first. */
	readonly #waiting: ((line: string) => void)[] = [];
	#addresses: readonly string[] = [];
	/** Why no more answers will come. */
	#ended = "";

	/** @internal */
	constructor(program: string, args: readonly string[]) {
		const child = spawn(program, ["test-server", ...args], { stdio: ["pipe", "pipe", "inherit"], windowsHide: true });
		this.#child = child;
		child.stdin.on("error", () => {}); // its exit says more
		createInterface(child.stdout).on("line", (line) => this.#waiting.shift()?.(line));
		child.on("error", (error) => {
			this.#ended ||= `cannot run ${program} (${error.message}). ${HOW_TO_GET}`;
		});
		this.#exited = new Promise((exited) => {
			child.on("close", (status, signal) => {
				const isOld = status === 2 && this.#addresses.length === 0;
				this.#ended ||= isOld
					? `${program} is too old. ${HOW_TO_GET}`
					: `${program} has ended with ${signal ?? `status ${status}`}`;
				for (const answer of this.#waiting.splice(0)) {
					answer(`error ${this.#ended}`);
				}
				exited();
			});
		});
	}

	/** The addresses for `connect`. */
	get addresses(): readonly string[] {
		return [...this.#addresses];
	}

	/** @internal */
	async ready(): Promise<this> {
		try {
			this.#addresses = (await this.#answer()).split(",");
			return this;
		} catch (error) {
			await this.close();
			throw error;
		}
	}

	/**
	 * Ends the locks on a key. A holder learns of it at its next renewal or its release.
	 *
	 * @throws Error if the key is not held
	 */
	async breakLock(key: string): Promise<void> {
		toKey(key);
		await this.#ask(`break ${key}`);
	}

	async isHeld(key: string): Promise<boolean> {
		toKey(key);
		return (await this.#ask(`held ${key}`)) === "true";
	}

	/** Kills all nodes, and starts them on the same addresses. Locks are lost, except with `--replication=quorum`. */
	async restart(): Promise<void> {
		await this.#ask("restart");
	}

	/** Kills the active node, waits until another serves, and returns its number. */
	async failover(): Promise<number> {
		return Number(await this.#ask("failover"));
	}

	/** Returns the number of the active node. */
	async active(): Promise<number> {
		return Number(await this.#ask("active"));
	}

	/** Ends a node as `kill -9` does. */
	async kill(node: number): Promise<void> {
		await this.#ask(`kill ${toCount(node, "node")}`);
	}

	/** Ends a node as SIGTERM does. */
	async stop(node: number): Promise<void> {
		await this.#ask(`stop ${toCount(node, "node")}`);
	}

	/** Starts a node again, and waits until it has caught up. */
	async start(node: number): Promise<void> {
		await this.#ask(`start ${toCount(node, "node")}`);
	}

	/** Stops the nodes and removes their files. The end of this process does that too. */
	async close(): Promise<void> {
		this.#ended ||= "it was closed";
		this.#child.stdin.end();
		await this.#bounded(this.#exited);
	}

	[Symbol.asyncDispose](): Promise<void> {
		return this.close();
	}

	async #ask(command: string): Promise<string> {
		if (this.#ended) {
			throw new Error(`test server: ${this.#ended}`);
		}
		this.#child.stdin.write(`${command}\n`);
		return await this.#answer();
	}

	async #answer(): Promise<string> {
		const line = await this.#bounded(new Promise<string>((answer) => this.#waiting.push(answer)));
		if (!/^ok( |$)/.test(line)) {
			throw new Error(`test server: ${line.replace(/^error /, "")}`);
		}
		return line.slice("ok ".length);
	}

	/** Kills a server that hangs. Only this timer keeps the process alive. */
	async #bounded<T>(promise: Promise<T>): Promise<T> {
		const child = this.#child;
		for (const handle of [child, child.stdin as Socket, child.stdout as Socket]) {
			handle.unref?.();
		}
		const timer = setTimeout(() => {
			this.#ended = "it did not answer in time, and was killed";
			child.ref();
			(child.stdout as Socket).ref?.();
			child.kill("SIGKILL");
		}, ANSWER_WITHIN * Math.max(1, this.#waiting.length));
		try {
			return await promise;
		} finally {
			clearTimeout(timer);
		}
	}
}

function toCount(value: number, what: string): number {
	if (!Number.isInteger(value) || value < 0) {
		throw new RangeError(`${what} is ${inspect(value)}: it must be a whole number that is not negative`);
	}
	return value;
}

/** Looks for the package beside this one and in the application. A bare name is looked up in the PATH. */
function findStiled(): string {
	if (process.env.STILED) {
		return process.env.STILED;
	}
	for (const place of [here, resolve("package.json")]) {
		const load = createRequire(place);
		let path: string;
		try {
			path = load.resolve("stile-server");
		} catch {
			continue;
		}
		return (load(path) as { stiledPath(): string }).stiledPath();
	}
	return "stiled";
}

/**
 * Starts the real server. `stiled` comes from the variable STILED, the package `stile-server`, or the PATH. It ignores all
 * STILE_ variables, doesn't keep the process alive, and ends with it.
 *
 * Stile is not published yet, and a package named stile-server on npm is not ours. Build the server from source:
 * https://github.com/stile-lock/stile/blob/main/docs/install.md#until-the-first-release
 *
 * @throws Error if `stiled` is missing or too old, or refuses the flags
 */
export async function startRealServer(options: RealServerOptions = {}): Promise<RealServer> {
	checkOptions(options, ["nodes", "flags"]);
	const { nodes = 1, flags = [] } = options;
	if (!Array.isArray(flags)) {
		throw new TypeError(`flags is ${inspect(flags)}: pass an array, such as ["--default-lease=1s"]`);
	}
	return await new RealServer(findStiled(), [`--nodes=${toCount(nodes, "nodes")}`, ...flags]).ready();
}
