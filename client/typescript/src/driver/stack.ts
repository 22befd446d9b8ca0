/** Keeps a caller's stack overflow out of the machine, where any error stops the whole client (SPEC.md 13.34). */

/**
 * `checkStack` passes these 6,000 values as the arguments of one call, which takes 48 kB of the stack. That is more than the
 * 40 kB that V8 needs to compile a function.
 */
const FILLER: readonly undefined[] = new Array(6000).fill(undefined);

/**
 * Throws a RangeError if the stack has too little space left for the machine, so that the overflow happens before the machine runs.
 * The check takes microseconds, which is too slow to run for every acquire.
 */
export function checkStack(): void {
	Reflect.apply(Function.prototype, undefined, FILLER);
}
