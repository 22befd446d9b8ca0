/** Objects that the package doesn't own: the user's signals, and errors of another realm or another copy of the package. */
import { inspect } from "node:util";

const MAX_TRACES = 10;

/** Under Jest, the errors of Node's own modules are not instances of the test's `Error`. */
export const isError = (value: unknown): value is Error => value instanceof Error || Error.isError(value);

/** An error without a message, such as Node's for a name with several IP addresses, is described by its name. */
export function messageOf(error: unknown): string {
	try {
		return isError(error) ? error.message || error.name : String(error);
	} catch {
		return inspect(error); // such as an object without a prototype
	}
}

/** Returns the message of an error that the user's code has thrown, and in further lines where and why it was thrown. */
export function explain(error: unknown): string {
	const message = messageOf(error);
	try {
		return typeof error === "object" ? `${message}\n${traceOf(error, new Set())}` : message;
	} catch {
		return message; // a getter of the error has thrown
	}
}

/**
 * Returns the stack trace of an error, and those of its cause and of the errors that it aggregates or suppresses. Other properties
 * are left out, because they may contain a request with its credentials.
 */
function traceOf(error: unknown, seen: Set<unknown>): string {
	seen.add(error);
	if (!isError(error)) {
		return inspect(error, { depth: 0 });
	}
	const { stack, cause, errors } = error as Partial<AggregateError>;
	let trace = stack ?? messageOf(error);
	// `instanceof` would miss one of another realm.
	const both = error.name === "SuppressedError" ? [Reflect.get(error, "error"), Reflect.get(error, "suppressed")] : [];
	for (const inner of [cause, ...(Array.isArray(errors) ? errors : []), ...both]) {
		if (inner !== undefined && !seen.has(inner) && seen.size < MAX_TRACES) {
			trace += `\nCaused by: ${traceOf(inner, seen)}`;
		}
	}
	return trace;
}

/** Lets `instanceof` recognize these classes in a program that loads the package both as ESM and as CommonJS. */
export function brand(classes: Record<string, { prototype: object }>): void {
	for (const [name, branded] of Object.entries(classes)) {
		const mark = Symbol.for(`stile-lock.${name}`);
		Object.defineProperty(branded.prototype, mark, { value: true });
		Object.defineProperty(branded, Symbol.hasInstance, {
			value(this: unknown, value: unknown): boolean {
				// A user's subclass inherits this function.
				return this === branded ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
			},
		});
	}
}

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** The youngest goes first, so that no call is sent only because the one before it has just given up. */
function tell(this: AbortSignal): void {
	for (const listener of [...(listeners.get(this) ?? [])].reverse()) {
		listener();
	}
}

export function doNothing(): void {}

/** Listens until the returned function is called. Calls share one listener on a signal, as Node warns of more than ten. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
	if (!signal) {
		return doNothing;
	}
	const all = listeners.get(signal) ?? new Set();
	if (all.size === 0) {
		listeners.set(signal, all);
		signal.addEventListener("abort", tell);
	}
	all.add(listener);
	return () => {
		if (all.delete(listener) && all.size === 0) {
			signal.removeEventListener("abort", tell);
		}
	};
}

const followers = new WeakMap<AbortSignal, AbortSignal>();

/**
 * Like `onAbort`, but the listener runs after all listeners of the signal, and none of those can stop it. Only a signal of
 * AbortSignal.any is aborted in that order. It leaves a note in its source until it is collected, so all calls share one.
 */
export function afterAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
	// AbortSignal.any can't follow a polyfill, and may be missing under Jest's jsdom.
	const canBeFollowed = signal instanceof AbortSignal && "any" in AbortSignal;
	if (!canBeFollowed) {
		return onAbort(signal, listener);
	}
	const follower = followers.get(signal) ?? AbortSignal.any([signal]);
	followers.set(signal, follower);
	return onAbort(follower, listener);
}

/**
 * Runs a step with a signal that is aborted as soon as one of the sources is. Of several reasons, the first source's wins.
 * AbortSignal.any can't follow a polyfill, and would leave a note in each source after the step.
 */
export async function withAnySignal<T>(
	sources: readonly (AbortSignal | undefined)[],
	step: (signal: AbortSignal) => Promise<T>,
	listen: typeof onAbort = onAbort,
): Promise<T> {
	const any = new AbortController();
	const check = () => {
		const aborted = sources.find((source) => source?.aborted);
		if (aborted) {
			any.abort(aborted.reason);
		}
	};
	check();
	const unlisteners = sources.map((source) => listen(source, check));
	try {
		return await step(any.signal);
	} finally {
		for (const unlisten of unlisteners) {
			unlisten();
		}
	}
}
