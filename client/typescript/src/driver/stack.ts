/** Keeps a caller's stack overflow out of the machine, where any error stops the whole client (SPEC.md 13.34). */

/** As arguments they take 48 kB. V8 asks for 40 kB before it compiles a function. */
const FILLER: readonly undefined[] = new Array(6000).fill(undefined);

/** Overflows the stack unless the machine can run on it. That takes microseconds, which is too long for every acquire. */
export function checkStack(): void {
	Reflect.apply(Function.prototype, undefined, FILLER);
}
