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

/** Copies options of TLS. A context and a function stay shared. So does a getter, which may return a renewed certificate. */
export function copyTls<T extends object>(options: T): T {
	const properties: PropertyDescriptorMap = Object.getOwnPropertyDescriptors(options);
	for (const property of Object.values(properties)) {
		if (property.get) {
			property.get = property.get.bind(options);
		} else if ("value" in property) {
			property.value = Array.isArray(property.value) ? property.value.map(copyTlsItem) : copyBytes(property.value);
		}
	}
	return Object.defineProperties({}, properties) as T;
}

/** A list of `key` or `pfx` may wrap its items, as in `{ pem, passphrase }`. */
function copyTlsItem(item: unknown): unknown {
	const isWrapper = typeof item === "object" && item !== null && ("pem" in item || "buf" in item);
	return isWrapper ? copyTls(item) : copyBytes(item);
}

export function copySecret(secret: Secret | undefined): Secret | undefined {
	return isFileUrl(secret) ? new URL(secret.href) : secret;
}

function copyBytes(value: unknown): unknown {
	return types.isUint8Array(value) ? Buffer.from(value) : value;
}
