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
