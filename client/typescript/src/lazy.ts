/** Work that would run only after its lock was released. */
import { types } from "node:util";

const REMEDY = "Iterate it inside the work and return an array, or call acquire inside the generator";

/** Refuses a missing function, or a generator function, before the call waits for its lock. */
export function checkWork(work: unknown): void {
	if (typeof work !== "function") {
		throw new TypeError("the work is not a function: pass the function to run under the lock, or use acquire to get the lock");
	}
	if (types.isGeneratorFunction(work)) {
		throw new TypeError(`the work is a generator function, which would run after the lock was released. ${REMEDY}`);
	}
}

/** Refuses the generator that an ordinary function has returned. */
export function checkResult(result: unknown): void {
	if (isGenerator(result)) {
		throw new TypeError(`the work returned a generator, which would run after the lock was released. ${REMEDY}`);
	}
}

/** Also recognizes what a compiler makes of a generator for an older target. The iterator of a collection has no `throw`. */
export function isGenerator(value: unknown): boolean {
	// A proxy, such as a mock, may claim to have every method.
	if (typeof value !== "object" || value === null || types.isProxy(value)) {
		return false;
	}
	const isIterable = Symbol.iterator in value || Symbol.asyncIterator in value;
	const hasMethod = (name: string) => typeof Reflect.get(value, name) === "function";
	return isIterable && hasMethod("throw") && hasMethod("next") && hasMethod("return");
}
