/** The tokens that have the same hash. V8 would put an object literal into its old generation, where it keeps finished calls alive. */
class Bucket<T> {
	constructor(
		readonly token: string,
		public value: T,
		public next: Bucket<T> | undefined,
	) {}
}

/** Tokens rise, so their last digits tell them apart. So many digits fit V8's small integers, which need no allocation. */
const HASHED_DIGITS = 8;
const ZERO = "0".charCodeAt(0);

export function lastDigits(token: string): number {
	let number = 0;
	for (let i = Math.max(0, token.length - HASHED_DIGITS); i < token.length; i++) {
		number = 10 * number + token.charCodeAt(i) - ZERO;
	}
	return number;
}

/** The other digits. There are at most 12, so a number holds them exactly. */
export function firstDigits(token: string): number {
	let number = 0;
	for (let i = 0; i < token.length - HASHED_DIGITS; i++) {
		number = 10 * number + token.charCodeAt(i) - ZERO;
	}
	return number;
}

/**
 * A Map whose keys are tokens. V8 adds every string that a Map is asked for to its own table of strings, which is slow for a
 * string that it has never seen. So this one looks up a number.
 */
export class TokenMap<T> {
	size = 0;
	private buckets = new Map<number, Bucket<T>>();

	get(token: string): T | undefined {
		return find(this.buckets.get(lastDigits(token)), token)?.value;
	}

	has(token: string): boolean {
		return find(this.buckets.get(lastDigits(token)), token) !== undefined;
	}

	set(token: string, value: T): void {
		const hash = lastDigits(token);
		const next = this.buckets.get(hash);
		const found = find(next, token);
		if (found) {
			found.value = value;
			return;
		}
		this.buckets.set(hash, new Bucket(token, value, next));
		this.size++;
	}

	delete(token: string): void {
		const hash = lastDigits(token);
		let previous: Bucket<T> | undefined;
		let bucket = this.buckets.get(hash);
		while (bucket && bucket.token !== token) {
			previous = bucket;
			bucket = bucket.next;
		}
		if (!bucket) {
			return;
		}
		this.size--;
		if (previous) {
			previous.next = bucket.next;
		} else if (bucket.next) {
			this.buckets.set(hash, bucket.next);
		} else {
			this.buckets.delete(hash);
		}
	}

	/** Yields the oldest first, unless two tokens have the same hash. */
	*values(): Generator<T> {
		for (const first of this.buckets.values()) {
			for (let bucket: Bucket<T> | undefined = first; bucket; bucket = bucket.next) {
				yield bucket.value;
			}
		}
	}

	/** See Machine.copyTables. */
	copyTables(): void {
		this.buckets = new Map(this.buckets);
	}
}

function find<T>(first: Bucket<T> | undefined, token: string): Bucket<T> | undefined {
	let bucket = first;
	while (bucket && bucket.token !== token) {
		bucket = bucket.next;
	}
	return bucket;
}
