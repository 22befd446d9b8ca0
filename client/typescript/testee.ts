/** The testee of this client, for `stile-conformance client`: conformance/TESTEE.md has the contract. */
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import * as stile from "stile-lock";

interface Asked {
	id: number;
	do: string;
	addrs: string[];
	secret?: string;
	only_listed?: boolean;
	retry_for_ms?: number;
	key: string;
	wait_ms: number;
	lease_ms: number;
	lock: number;
	call: number;
	renew?: boolean;
	share?: number;
	ms: number;
	value?: string;
	keys: string[];
	count: number;
	period_ms: number;
	period?: "minute";
	token: string;
	fail?: boolean;
	fast_release?: boolean;
	free_after_exit_ms?: number;
	exit?: boolean;
	again?: boolean;
}

const KINDS = new Map<unknown, string>([
	[stile.NotGrantedError, "timeout"],
	[stile.LeaseLostError, "not_held"],
	[stile.AlreadyResumedError, "not_held"],
	[stile.NoConnectionError, "no_connection"],
	[stile.NoActiveError, "no_active"],
	[stile.RefusedError, "refused"],
	[stile.UndeliveredError, "undelivered"],
	[stile.UnsupportedError, "unsupported"],
	[stile.ClosedError, "closed"],
]);

let client: stile.Client;
const locks = new Map<number, stile.Lock>();
const sets = new Map<number, stile.LockSet>();
/** Ends a block, and returns the reply to `leave`. */
const blocks = new Map<number, (leave: Asked) => Promise<object>>();
const callers = new Map<number, AbortController>();

function say(line: object): void {
	process.stdout.write(`${JSON.stringify(line)}\n`);
}

function told(holder: stile.Holder | null): object {
	if (!holder) {
		return { held: false };
	}
	const { token, holders, expiresInMs, bytes } = holder;
	return {
		held: true,
		token: String(token),
		holders,
		expires_in_ms: expiresInMs,
		value: bytes && Buffer.from(bytes).toString("hex"),
	};
}

const tokensOf = (all: stile.LockSet) => Object.fromEntries([...all.tokens].map(([key, token]) => [key, String(token)]));

function granted(id: number, held: stile.Lock | stile.LockSet): object {
	const tell = () => say({ event: "lost", lock: id });
	held.signal.addEventListener("abort", tell);
	if (held.signal.aborted) {
		tell();
	}
	if ("tokens" in held) {
		sets.set(id, held);
		return { ok: true, tokens: tokensOf(held) };
	}
	locks.set(id, held);
	return { ok: true, token: String(held.token), expires_in_ms: held.expiresInMs };
}

/** Returns the reply from inside the block. */
function enter(asked: Asked, options: stile.AllOptions): Promise<object> {
	return new Promise((entered, failed) => {
		const work = (held: stile.Lock | stile.LockSet) =>
			new Promise<Asked>((end, fail) => {
				blocks.set(asked.id, (leave) => {
					if (leave.fail) {
						fail(new Error("the work failed"));
					} else {
						end(leave);
					}
					return block;
				});
				entered(granted(asked.id, held));
			});
		const run = async (): Promise<object> => {
			const leave = await (asked.keys ? client.lockAll(asked.keys, work, options) : client.lock(asked.key, work, options));
			if (leave.exit) {
				process.exit(0);
			}
			const again = { waitMs: 0, leaseMs: 30_000 };
			if (leave.again) {
				const tries = asked.keys ? client.acquireAll(asked.keys, again) : client.acquire(asked.key, { ...again, renew: false });
				return granted(leave.id, await tries);
			}
			return { ok: true };
		};
		const block = run();
		block.catch(failed);
	});
}

async function carryOut(asked: Asked, signal: AbortSignal): Promise<object> {
	const leaseMs = asked.lease_ms || undefined;
	const waitMs = asked.wait_ms === 0 ? undefined : asked.wait_ms === -1 ? 0 : asked.wait_ms;
	switch (asked.do) {
		case "dial":
			client = stile.connect(asked.addrs, {
				secret: asked.secret,
				onlyListed: asked.only_listed,
				retryForMs: asked.retry_for_ms,
				fastRelease: asked.fast_release,
				freeAfterExitMs: asked.free_after_exit_ms,
			});
			return { ok: true };
		case "acquire":
		case "enter": {
			const share = asked.share === 0 ? { shared: true } : { share: asked.share };
			const value = Buffer.from(asked.value ?? "", "hex");
			const options = { waitMs, leaseMs, signal, value, ...share };
			return asked.do === "enter"
				? await enter(asked, options)
				: granted(asked.id, await client.acquire(asked.key, { ...options, renew: asked.renew ?? false }));
		}
		case "resume":
			return granted(asked.id, await client.resume(asked.key, asked.token, { leaseMs, renew: false, signal }));
		case "release_token":
			await client.release(asked.key, asked.token);
			return { ok: true };
		case "leave":
			return (await blocks.get(asked.lock)?.(asked)) ?? { failed: `no block of request ${asked.lock}` };
		case "holder":
			return { ok: true, ...told(await client.holder(asked.key, { signal })) };
		case "watch": {
			const seen: object[] = [];
			for await (const holder of client.watch(asked.key, { signal })) {
				if (seen.push(told(holder)) === asked.count) {
					return { ok: true, seen };
				}
			}
			return { error: "closed", outcome: "no" };
		}
		case "acquire_all":
			return granted(asked.id, await client.acquireAll(asked.keys, { waitMs, leaseMs, signal }));
		case "once": {
			const job = () => asked.fail && Promise.reject(new Error("the job failed"));
			const period = asked.period ? { every: asked.period, zone: "UTC" } : asked.period_ms;
			const result = await client.runOnce(asked.key, period, job, { waitMs, leaseMs, signal });
			return { ok: true, result: result.outcome, by: result.outcome === "skipped" ? result.by : undefined };
		}
		case "cancel":
			callers.get(asked.call)?.abort();
			return { ok: true };
		case "close":
			await client.close();
			return { ok: true };
		case "block":
			Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, asked.ms);
			return { ok: true };
	}
	const all = sets.get(asked.lock);
	if (all && asked.do === "release") {
		await all.release();
		return { ok: true };
	}
	const lock = locks.get(asked.lock);
	if (!lock) {
		return { failed: `no lock of request ${asked.lock}` };
	}
	switch (asked.do) {
		case "release":
			await Promise.race([
				lock.release(),
				new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason))),
			]);
			return { ok: true };
		case "detach":
			lock.detach();
			if (asked.exit) {
				process.exit(0);
			}
			return { ok: true };
		case "keep":
			await lock.keep(leaseMs);
			return { ok: true, expires_in_ms: lock.expiresInMs };
		case "lock":
			return { ok: true, held: lock.held, expires_in_ms: lock.expiresInMs };
	}
	return { unsupported: asked.do };
}

async function reply(asked: Asked): Promise<void> {
	const caller = new AbortController();
	callers.set(asked.id, caller);
	let line: object;
	try {
		line = await carryOut(asked, caller.signal);
	} catch (error) {
		const { message: text } = error as Error;
		if (error === caller.signal.reason) {
			line = { error: "cancelled", outcome: "maybe" };
		} else if (error instanceof stile.StileError) {
			const code = error instanceof stile.RefusedError ? { code: error.code } : {};
			line = {
				error: KINDS.get(error instanceof stile.RefusedError ? stile.RefusedError : error.constructor) ?? "other",
				outcome: error.mayHaveHappened ? "maybe" : "no",
				text,
				...code,
			};
		} else if (error instanceof TypeError || error instanceof RangeError) {
			line = { error: "bad_argument", outcome: "no", text };
		} else {
			line = { error: "other", outcome: "maybe", text };
		}
	}
	callers.delete(asked.id);
	say({ id: asked.id, ...line });
}

const { version } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
say({
	stile_testee: 1,
	client: "stile-typescript",
	version,
	profiles: [
		"core",
		"keep",
		"ping",
		"hello",
		"resume",
		"share",
		"value",
		"secret",
		"limits",
		"block",
		"fast_release",
		"exit",
		"renew",
		"enter",
	],
});
createInterface({ input: process.stdin })
	.on("line", (line) => void reply(JSON.parse(line)))
	.on("close", () => process.exit());
