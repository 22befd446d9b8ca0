/** A timer that can be set repeatedly. Those of every lock run a bound method, which is half the size of a closure. */
export class Timer {
	at = Number.POSITIVE_INFINITY;
	order = 0;
	place = -1; // in the heap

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

/** A heap of timers. Timers with equal times run in the order in which they were set. */
export class Timers {
	private readonly heap: Timer[] = [];
	private orders = 0;

	get size(): number {
		return this.heap.length;
	}

	get first(): Timer | undefined {
		return this.heap[0];
	}

	next(): number {
		return this.heap[0]?.at ?? Number.POSITIVE_INFINITY;
	}

	/** Runs the timers that are due. */
	run(now: number): void {
		for (let timer = this.heap[0]; timer && timer.at <= now; timer = this.heap[0]) {
			timer.stop();
			timer.run(now);
		}
	}

	add(timer: Timer): void {
		timer.order = ++this.orders;
		this.heap.push(timer);
		this.rise(timer, this.heap.length - 1);
	}

	remove(timer: Timer): void {
		const { place } = timer;
		if (place < 0) {
			return;
		}
		timer.place = -1;
		const last = this.heap.pop();
		if (last && last !== timer) {
			this.sink(last, place);
			this.rise(last, last.place);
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
