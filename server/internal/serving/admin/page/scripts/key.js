// One key of the list, which the user can unfold.

/** @import { HeldKey, Listing } from "./answers.js" */
import { ask } from "./api.js";
import { Detail } from "./detail.js";
import { element } from "./dom.js";
import { feed } from "./feed.js";
import { Summary } from "./summary.js";

const refreshEvery = 500;

export class KeyRow {
	#listed;
	#summary;
	#detail;
	#details;
	#hasWholeQueue = false;
	#asking = false;
	#askedAt = 0;

	/** @param {HeldKey} key */
	constructor(key) {
		this.#listed = key;
		this.#summary = new Summary(key);
		this.#detail = new Detail(key);
		this.#details = element("details", "", this.#summary.element, this.#detail.element);
		this.#details.addEventListener("toggle", () => void this.refresh(true));
		this.element = element("li", "", this.#details);
	}

	/** @param {HeldKey} key */
	update(key) {
		this.#listed = key;
		if (!feed.overview) return;
		this.#summary.draw(key, feed.overview.time);
		if (this.#details.open && !this.#hasWholeQueue) this.#detail.draw(key, feed.overview.time);
	}

	/**
	 * Requests the whole queue of an unfolded key, which is newer than the list.
	 * @param {boolean} atOnce
	 */
	async refresh(atOnce) {
		const isDue = atOnce || performance.now() - this.#askedAt >= refreshEvery;
		if (!this.#details.open || this.#asking || !isDue) return;
		if (atOnce && !this.#hasWholeQueue) this.update(this.#listed);
		this.#asking = true;
		this.#askedAt = performance.now();
		try {
			const { key = "", key_hex } = this.#listed;
			const query = new URLSearchParams({ ...(key_hex === undefined ? { key } : { key_hex }), waiters: "200" });
			/** @type {Listing} */
			const answer = await ask(`keys?${query}`, AbortSignal.timeout(10_000));
			const [whole] = answer.keys;
			this.#hasWholeQueue = whole !== undefined;
			if (!whole || !feed.overview || (feed.paused && !atOnce)) return;
			this.#summary.draw(whole, feed.overview.time);
			this.#detail.draw(whole, feed.overview.time);
		} catch {
			// A lost connection is shown elsewhere.
		} finally {
			this.#asking = false;
		}
	}
}
