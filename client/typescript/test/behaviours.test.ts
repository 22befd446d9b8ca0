/** The cases that end alike in every client, against a real server: SPEC.md 13.25. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { AlreadyResumedError, type Client, connect, LeaseLostError, NotGrantedError, type StileEvent } from "../src/index.js";
import { startRealServer } from "../src/testing.js";
import { vectors } from "./vectors.js";

interface Behaviour {
	case: string;
	result: string;
	except: Record<string, string>;
	share?: number;
	wait_us?: number;
}

const HOUR = 3_600_000;

/** The clients of one case, and their warnings. */
class Scene implements AsyncDisposable {
	readonly warnings: string[] = [];
	/** Whether the server has missed the 200 ms of a try, as it may on a busy machine. */
	wasTooSlow = false;
	private readonly clients: Client[] = [];

	constructor(
		private readonly servers: readonly string[],
		readonly given: Behaviour,
		readonly key: string,
	) {}

	client(addresses = this.servers): Client {
		const log = (level: string, message: string) => void (level === "warn" && this.warnings.push(message));
		const onEvent = (event: StileEvent) => {
			this.wasTooSlow ||= event.kind === "wait" && event.error instanceof NotGrantedError && event.error.unserved;
		};
		const client = connect(addresses, { log, onEvent, connectTimeoutMs: 30_000, retryForMs: 30_000 });
		this.clients.push(client);
		return client;
	}

	hasWarned(text: string): boolean {
		return this.warnings.some((warning) => warning.includes(text));
	}

	async [Symbol.asyncDispose](): Promise<void> {
		await Promise.all(this.clients.map((client) => client.close()));
	}
}

/** Returns `success`, or the name that the cases have for the error. */
async function ending(call: Promise<unknown>, success: string): Promise<string> {
	try {
		await call;
		return success;
	} catch (error) {
		if (error instanceof AlreadyResumedError) {
			return "already-resumed";
		}
		return error instanceof NotGrantedError ? "not-granted" : String(error);
	}
}

const plays: Record<string, (scene: Scene) => Promise<string>> = {
	async "server-dies-in-block"(scene) {
		await using own = await startRealServer();
		const locks = scene.client(own.addresses);
		const result = await locks.lock(scene.key, () => own.kill(0).then(() => "returns"));
		await locks.close();
		return scene.hasWarned("confirmed") ? `${result}-and-warns` : result;
	},

	async "once-with-share"(scene) {
		const outcomes: string[] = [];
		for (let i = 0; i < 3; i++) {
			const { outcome } = await scene.client().runOnce(scene.key, HOUR, () => {}, { share: scene.given.share, waitMs: 0 });
			outcomes.push(outcome);
		}
		return outcomes.join();
	},

	async "lead-with-share"(scene) {
		const { share = 1 } = scene.given;
		let leaders = 0;
		for (let i = 0; i < 3; i++) {
			const work = ({ signal }: { signal: AbortSignal }) => {
				leaders++;
				return sleep(HOUR, undefined, { signal });
			};
			void scene.client().lead(scene.key, work, { share });
		}
		while (leaders < share) {
			await sleep(10);
		}
		await sleep(200); // time for a leader too many
		return `${leaders}-leaders`;
	},

	async "detach-after-release"(scene) {
		const lock = await scene.client().acquire(scene.key);
		await lock.release();
		assert.throws(() => lock.detach(), LeaseLostError);
		return "fails";
	},

	async "once-releases-its-lock"(scene) {
		const first = await scene.client().runOnce(scene.key, HOUR, (lock) => lock.release());
		const warns = scene.hasWarned("the job ran, but that is not recorded") ? "-and-warns" : "";
		const second = await scene.client().runOnce(scene.key, HOUR, () => {});
		return `${first.outcome}${warns},${second.outcome}`;
	},

	async "wait-below-a-millisecond"(scene) {
		const locks = scene.client();
		await using _held = await locks.acquire(scene.key); // so the wait does not end before the client is connected
		const waitMs = Number(scene.given.wait_us) / 1000;
		return await ending(locks.acquire(scene.key, { waitMs }), "granted");
	},

	async "run-if-free-when-free"(scene) {
		const locks = scene.client();
		const result = await locks.runIfFree(scene.key, (lock) => lock.held);
		assert.deepEqual(result, { outcome: "ran", value: true });
		return result.outcome;
	},

	async "run-if-free-when-busy"(scene) {
		await using _held = await scene.client().acquire(scene.key);
		const locks = scene.client();
		const { outcome } = await locks.runIfFree(scene.key, () => assert.fail("it ran"));
		return outcome === "busy" && scene.warnings.length === 0 ? "skipped-silently" : `${outcome}: ${scene.warnings}`;
	},

	async "run-if-free-work-times-out"(scene) {
		await using held = await scene.client().acquire(`${scene.key}/other`);
		const locks = scene.client();
		const work = () => locks.acquire(held.key, { waitMs: 0 });
		return await ending(locks.runIfFree(scene.key, work), "returns");
	},

	async "resume-twice"(scene) {
		const { key, token } = (await scene.client().acquire(scene.key)).detach();
		const first = await ending(scene.client().resume(key, token), "resumed");
		return `${first},${await ending(scene.client().resume(key, token), "resumed")}`;
	},

	async "resume-after-detach"(scene) {
		const { key, token } = (await scene.client().acquire(scene.key)).detach();
		const locks = scene.client();
		(await locks.resume(key, token)).detach();
		await locks.close();
		return `resumed,${await ending(scene.client().resume(key, token), "resumed")}`;
	},
};

test("each case ends as behaviours.json says", { concurrency: true }, async (t) => {
	await using server = await startRealServer();
	const cases = vectors<Behaviour>("behaviours").map((given) =>
		t.test(given.case, async () => {
			const play = plays[given.case];
			assert.ok(play, "this test does not know the case");
			for (let attempt = 1; attempt <= 20; attempt++) {
				await using scene = new Scene(server.addresses, given, `${given.case}/${attempt}`);
				const result: string = await play(scene).catch(String);
				if (!scene.wasTooSlow) {
					assert.equal(result, given.except.typescript ?? given.result);
					return;
				}
			}
			assert.fail("the server never answered in time");
		}),
	);
	await Promise.all(cases);
});
