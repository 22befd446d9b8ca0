/** Copies of arguments that the client reads after the call has returned. The caller may have changed or reused them by then. */
import { URL } from "node:url"; // Jest's jsdom replaces the global one
import { types } from "node:util";
import { isFileUrl, type Secret } from "./driver/secret.js";

/** Copies options, including the `known` ones that are inherited. What is no object stays, for the caller's own check. */
export function copyOptions<T>(options: T, known: readonly string[]): T {
	if (typeof options !== "object" || options === null) {
		return options;
	}
	const copy: T = { ...options };
	for (const name of known.filter((name) => name in options)) {
		const value: unknown = Reflect.get(options, name);
		Reflect.set(copy as object, name, copyBytes(value));
	}
	return copy;
}

export function copySecret(secret: Secret | undefined): Secret | undefined {
	return isFileUrl(secret) ? new URL(secret.href) : secret;
}

function copyBytes(value: unknown): unknown {
	return types.isUint8Array(value) ? Buffer.from(value) : value;
}
