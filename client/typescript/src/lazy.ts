/** Work that would run only after its lock was released. */
import { inspect, types } from "node:util";

const REMEDY = "Iterate it inside the work and return an array, or call acquire inside the generator";
const UNPROTECTED = "and the lock does not cover what that does later";
const OBSERVABLE = `the work returned an Observable, ${UNPROTECTED}. Await it inside the work, for example with lastValueFrom`;
const STREAM = `the work returned a stream or another async iterable, ${UNPROTECTED}. Read it to its end inside the work`;
const PROMISES =
	"the work returned an array of promises, and the lock does not cover those that are still pending. " +
	"Return Promise.all of the array";
export const RETURNED_AT_ONCE =
	"the work has returned at once, which ends the term, so anything that it has started runs without the lock. " +
	"Let the work wait until its signal aborts";

const AT_ONCE = 1000; // a leader's work that returns sooner has probably only started a service
const MAX_SKIPPED = 8; // bounds the search for a promise in a long array
const PLAIN_TEXT = { depth: 0, colors: false, customInspect: false, maxStringLength: 0 };

/** `Object.getOwnPropertyDescriptor` finds a getter too, but takes 2 % of the time of a lock. */
const getterOf: (this: object, index: number) => unknown = Reflect.get(Object.prototype, "__lookupGetter__");

/** Refuses a missing function, or a generator function, before the call waits for its lock. */
export function checkWork(work: unknown): void {
	if (typeof work !== "function") {
		throw new TypeError("the work is not a function: pass the function to run under the lock, or use acquire to get the lock");
	}
	if (types.isGeneratorFunction(work)) {
		throw new TypeError(`the work is a generator function, which would run after the lock was released. ${REMEDY}`);
	}
}

/**
 * Refuses the generator that an ordinary function has returned. Returns the warning for another lazy result, which a program may
 * return on purpose (SPEC.md 13.33).
 */
export function checkResult(result: unknown): string | undefined {
	if (!isRealObject(result)) {
		return undefined;
	}
	const isAsyncIterable = Symbol.asyncIterator in result;
	if (Array.isArray(result) && !isAsyncIterable) {
		return beginsWithPromise(result) ? PROMISES : undefined;
	}
	if ((isAsyncIterable || Symbol.iterator in result) && isGenerator(result)) {
		throw new TypeError(`the work returned a generator, which would run after the lock was released. ${REMEDY}`);
	}
	if ("subscribe" in result && isObservable(result)) {
		return OBSERVABLE;
	}
	return isAsyncIterable ? STREAM : undefined;
}

/** Refuses the result of a job that has left its work to promises, which could fail after the record (SPEC.md 13.23). */
export function checkFinished(key: string, result: unknown): void {
	if (elementsOf(result).some(isPending)) {
		const what = "the job returned a list with promises that are still pending, so it is not recorded";
		throw new TypeError(`once "${key}": ${what}. Return Promise.all of the list`);
	}
}

/** `Object.values` skips the gaps of a sparse array. */
function elementsOf(result: unknown): unknown[] {
	if (types.isSet(result)) {
		return [...result];
	}
	return isRealObject(result) && Array.isArray(result) ? Object.values(result) : [];
}

/** Only `inspect` tells the state without side effects. `then` and `Promise.race` would hide an unhandled rejection. */
function isPending(value: unknown): boolean {
	try {
		return types.isPromise(value) && /^[^{]*\{\s+<pending>/.test(inspect(value, PLAIN_TEXT));
	} catch {
		return false; // a getter of the promise's value has thrown, so the promise has settled
	}
}

/** Whether a leader's work, which has just returned after `workMs`, did so at once although nothing had told it to stop. */
export function hasReturnedAtOnce(workMs: number, signal: AbortSignal): boolean {
	return workMs < AT_ONCE && !signal.aborted;
}

/**
 * Skips the falsy elements that a conditional `map` leaves. A settled promise counts too: `then` would hide its unhandled rejection,
 * and `inspect` would run the getters of its value.
 */
function beginsWithPromise(array: readonly unknown[]): boolean {
	const end = Math.min(array.length, MAX_SKIPPED + 1);
	for (let index = 0; index < end; index++) {
		const element = getterOf.call(array, index) ? undefined : array[index];
		if (element) {
			return types.isPromise(element);
		}
	}
	return false;
}

/** Also recognizes what a compiler makes of a generator for an older target. The iterator of a collection has no `throw`. */
export function isGenerator(value: unknown): boolean {
	if (!isRealObject(value)) {
		return false;
	}
	const isIterable = Symbol.iterator in value || Symbol.asyncIterator in value;
	return isIterable && hasMethod(value, "throw") && hasMethod(value, "next") && hasMethod(value, "return");
}

/** A store or a client of a message broker has no `forEach`. A Subject has `next`, and a subscription starts no work in it. */
function isObservable(value: object): boolean {
	return hasMethod(value, "subscribe") && hasMethod(value, "forEach") && !hasMethod(value, "next");
}

/** A proxy, such as a mock, may claim to have every method. */
function isRealObject(value: unknown): value is object {
	return typeof value === "object" && value !== null && !types.isProxy(value);
}

function hasMethod(value: object, name: string): boolean {
	return typeof Reflect.get(value, name) === "function";
}
