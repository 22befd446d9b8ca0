const STOPPED = -1;
const FRESH = -2;

/** A timer that can be set repeatedly. Those of every lock run a bound method, which is half the size of a closure. */
export class Timer {
	at = Number.POSITIVE_INFINITY;
	order = 0;
	place = STOPPED; // or FRESH, or its place in the heap
	// Its neighbours while it is fresh.
	newer: Timer | undefined;
	older: Timer | undefined;

	constructor(
		private readonly timers: Timers,
		readonly run: (now: number) => void,
	) {}

	set(at: number): void {
		this.timers.remove(this);
		this.at = at;
		this.timers.add(this);
	}

	stop(): void {
		this.timers.remove(this);
		this.at = Number.POSITIVE_INFINITY;
	}
}

/**
 * A heap of timers. Timers with equal times run in the order in which they were set.
 *
 * Nearly all timers are stopped long before their time. So they wait in an unordered list until one of them may be due.
 */
export class Timers {
	private readonly heap: Timer[] = [];
	private orders = 0;
	private fresh: Timer | undefined; // the newest in the list
	private freshFrom = Number.POSITIVE_INFINITY; // no timer in the list is due earlier

	get size(): number {
		this.sortIn();
		return this.heap.length;
	}

	get first(): Timer | undefined {
		this.sortIn();
		return this.heap[0];
	}

	/** No timer is due before this time. It may be the time of one that was stopped. */
	next(): number {
		return Math.min(this.heap[0]?.at ?? Number.POSITIVE_INFINITY, this.freshFrom);
	}

	/** Runs the timers that are due. */
	run(now: number): void {
		while (this.next() <= now) {
			const timer = this.first;
			if (!timer || timer.at > now) {
				return;
			}
			timer.stop();
			timer.run(now);
		}
	}

	add(timer: Timer): void {
		timer.order = ++this.orders;
		timer.place = FRESH;
		timer.older = this.fresh;
		if (this.fresh) {
			this.fresh.newer = timer;
		}
		this.fresh = timer;
		this.freshFrom = Math.min(this.freshFrom, timer.at);
	}

	remove(timer: Timer): void {
		const { place } = timer;
		if (place === STOPPED) {
			return;
		}
		timer.place = STOPPED;
		if (place === FRESH) {
			this.unlink(timer);
			return;
		}
		const last = this.heap.pop();
		if (last && last !== timer) {
			this.sink(last, place);
			this.rise(last, last.place);
		}
	}

	private unlink(timer: Timer): void {
		const { newer, older } = timer;
		if (older) {
			older.newer = newer;
		}
		if (newer) {
			newer.older = older;
		} else {
			this.fresh = older;
		}
		timer.newer = undefined;
		timer.older = undefined;
		if (!this.fresh) {
			this.freshFrom = Number.POSITIVE_INFINITY;
		}
	}

	/** Moves the list into the heap. */
	private sortIn(): void {
		for (let timer = this.fresh; timer; timer = this.fresh) {
			this.unlink(timer);
			this.heap.push(timer);
			this.rise(timer, this.heap.length - 1);
		}
	}

	private put(timer: Timer, place: number): void {
		this.heap[place] = timer;
		timer.place = place;
	}

	private rise(timer: Timer, from: number): void {
		let place = from;
		while (place > 0) {
			const above = (place - 1) >> 1;
			const parent = this.heap[above];
			if (!parent || !isBefore(timer, parent)) {
				break;
			}
			this.put(parent, place);
			place = above;
		}
		this.put(timer, place);
	}

	private sink(timer: Timer, from: number): void {
		let place = from;
		for (;;) {
			let below = 2 * place + 1;
			let child = this.heap[below];
			const right = this.heap[below + 1];
			if (child && right && isBefore(right, child)) {
				below++;
				child = right;
			}
			if (!child || !isBefore(child, timer)) {
				break;
			}
			this.put(child, place);
			place = below;
		}
		this.put(timer, place);
	}
}

const isBefore = (a: Timer, b: Timer): boolean => a.at < b.at || (a.at === b.at && a.order < b.order);
