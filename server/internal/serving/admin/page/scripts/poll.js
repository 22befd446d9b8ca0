import { problemOf } from "./api.js";
import { feed } from "./feed.js";

// The header tells the age of the overview. This pause is shorter than the feed's, so each overview starts a request.
const shortestPause = 500;
// A slow node is asked less often: the pause is so many times the duration of the last request.
const slowdown = 10;
const longestPause = 10_000;

/**
 * A request that is repeated for as long as the page shows its answer. A poll has no timer, so it rests
 * whenever the page draws nothing.
 * @template Answer
 */
export class Poll {
	/** @type {Answer | undefined} The latest answer to the present question. It stays if a later request fails. */
	answer;
	/** Why the latest request failed, or an empty string. */
	problem = "";

	#onResult;
	#question = "";
	#source = "";
	/** @type {AbortController | undefined} */
	#running;
	#endedAt = 0;
	#took = 0;

	/** @param {() => void} onResult */
	constructor(onResult) {
		this.#onResult = onResult;
	}

	/**
	 * Starts a request if the question is new, or if its answer is due.
	 * @param {string} question
	 * @param {(signal: AbortSignal) => Promise<Answer>} load
	 */
	update(question, load) {
		const isNew = question !== this.#question;
		if (isNew) this.reset();
		// After a failover, the running request may wait for a node that hangs.
		const source = `${feed.overview?.node} ${feed.overview?.started}`;
		const pause = Math.max(shortestPause, Math.min(slowdown * this.#took, longestPause));
		const isDue = !this.#running && performance.now() - this.#endedAt >= pause;
		if (!isNew && !isDue && source === this.#source) return;
		this.#question = question;
		this.#source = source;
		void this.#request(load);
	}

	/** Forgets the question and its answer. */
	reset() {
		this.#running?.abort();
		this.#running = undefined;
		this.#question = "";
		this.answer = undefined;
		this.problem = "";
	}

	/** @param {(signal: AbortSignal) => Promise<Answer>} load */
	async #request(load) {
		this.#running?.abort();
		const running = new AbortController();
		this.#running = running;
		const start = performance.now();
		const [result] = await Promise.allSettled([load(running.signal)]);
		if (running.signal.aborted) return;
		this.#running = undefined;
		this.#endedAt = performance.now();
		this.#took = this.#endedAt - start;
		// A paused page takes only the answers that the user has asked for.
		if (feed.paused && this.answer) return;
		if (result.status === "fulfilled") this.answer = result.value;
		this.problem = result.status === "rejected" ? problemOf(result.reason) : "";
		this.#onResult();
	}
}
