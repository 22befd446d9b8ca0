import { problemOf } from "./api.js";
import { feed } from "./feed.js";
import { asOf } from "./header.js";

/**
 * A request that is repeated with each overview, for as long as the page shows its answer. A slow node gets one such
 * request at a time. A poll has no timer, so it rests whenever the page draws nothing.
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
	/** When the latest request began, and when that of the answer did. */
	#startedAt = 0;
	#askedAt = 0;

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
		const hasNewerOverview = feed.arrivedAt > this.#startedAt;
		const isDue = hasNewerOverview && !this.#running && !document.hidden;
		if (!isNew && !isDue && source === this.#source) return;
		this.#question = question;
		this.#source = source;
		void this.#request(load);
	}

	/** Returns the age of the answer as the end of a note, or an empty string if the answer is live. */
	ageNote() {
		const age = this.answer ? asOf(performance.now() - this.#askedAt) : "";
		return age && `, ${age}`;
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
		this.#startedAt = performance.now();
		const [result] = await Promise.allSettled([load(running.signal)]);
		if (running.signal.aborted) return;
		this.#running = undefined;
		// A paused page takes only the answers that the user has asked for.
		if (feed.paused && this.answer) return;
		if (result.status === "fulfilled") {
			this.answer = result.value;
			this.#askedAt = this.#startedAt;
		}
		this.problem = result.status === "rejected" ? problemOf(result.reason) : "";
		this.#onResult();
	}
}
