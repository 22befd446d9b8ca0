/** Where a URL comes from: a text, or the file of STILE_URL_FILE (SPEC.md 13.36). */
import { isUtf8 } from "node:buffer";
import { resolve } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { readStart, readStartSync } from "./file.js";
import { invalidSetting, MAX_URL, parseUrl, type Url } from "./url.js";

export type ReadTls = () => ConnectionOptions | Promise<ConnectionOptions>;

export class UrlSource {
	readonly #path: string | undefined;

	/** With a path, the URL is read for each new connection, so that its secret and its CAs can be replaced. */
	constructor(
		readonly first: Url,
		path?: string,
	) {
		this.#path = path;
	}

	static ofFile(path: string): UrlSource {
		return new UrlSource(parseFile(readStartSync(path, MAX_URL + 1)), resolve(path));
	}

	/** Returns the TLS of a client whose options or variables have given `own`. Nothing turns TLS off for stiles://. */
	tlsWith(own: ReadTls | undefined): ReadTls | undefined {
		if (!this.first.tls) {
			return own;
		}
		return async () => {
			const options = (await own?.()) ?? {};
			const cas = options.ca ? [] : (await this.read()).cas;
			return cas.length > 0 ? { ...options, ca: [...cas] } : options;
		};
	}

	/** Returns the URL for a new connection. */
	async read(): Promise<Url> {
		if (this.#path === undefined) {
			return this.first;
		}
		try {
			const url = parseFile(await readStart(this.#path, MAX_URL + 1));
			if (url.tls !== this.first.tls) {
				throw new Error("the URL's scheme has changed: change it back, or restart the program");
			}
			return url;
		} catch (cause) {
			throw invalidSetting("STILE_URL_FILE", this.#path, cause);
		}
	}
}

function parseFile(content: Buffer): Url {
	if (content.length > MAX_URL) {
		throw new Error("the file has more than 64 KiB: give the right file");
	}
	if (!isUtf8(content)) {
		throw new Error("the file is not UTF-8: save it as UTF-8");
	}
	return parseUrl(content.toString().replace(/^\ufeff/, ""));
}
