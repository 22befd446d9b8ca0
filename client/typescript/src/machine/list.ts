/** The place of an item in a List. */
export class Entry<T> {
	previous: Entry<T> | undefined;
	next: Entry<T> | undefined;

	constructor(readonly item: T) {}
}

/** A doubly linked list, for items that come and go with every call. A Set would be rehashed all the time. */
export class List<T> {
	size = 0;
	private last: Entry<T> | undefined;

	add(item: T): Entry<T> {
		const entry = new Entry(item);
		entry.previous = this.last;
		if (this.last) {
			this.last.next = entry;
		}
		this.last = entry;
		this.size++;
		return entry;
	}

	/** Does nothing if the entry was deleted before. */
	delete(entry: Entry<T> | undefined): void {
		if (!entry || (!entry.next && entry !== this.last)) {
			return;
		}
		const { previous, next } = entry;
		if (previous) {
			previous.next = next;
		}
		if (next) {
			next.previous = previous;
		} else {
			this.last = previous;
		}
		// A finished call must not keep other calls from being collected.
		entry.previous = undefined;
		entry.next = undefined;
		this.size--;
	}

	/** Returns a copy of the items, the oldest first. */
	toArray(): T[] {
		const items: T[] = [];
		for (let entry = this.last; entry; entry = entry.previous) {
			items.push(entry.item);
		}
		return items.reverse();
	}
}

const NONE: readonly never[] = [];

/** A set for a few objects. Each acquire has three sets, and a Set allocates a hash table even while it is empty. */
export class SmallSet<T extends object> {
	/** In the order of insertion. A change replaces the array, so it does not disturb a loop over the items. */
	items: readonly T[] = NONE;

	get size(): number {
		return this.items.length;
	}

	has(item: T): boolean {
		return this.items.includes(item);
	}

	add(item: T): void {
		if (this.size === 0) {
			this.items = [item]; // a spread would reserve space for 17 items
		} else if (!this.has(item)) {
			this.items = [...this.items, item];
		}
	}

	/** Returns whether the item was in the set. */
	delete(item: T): boolean {
		const { size } = this;
		this.items = this.items.filter((other) => other !== item);
		return this.size < size;
	}

	clear(): void {
		this.items = NONE;
	}
}
