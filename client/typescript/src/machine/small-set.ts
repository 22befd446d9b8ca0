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
