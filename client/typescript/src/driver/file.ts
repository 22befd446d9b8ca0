/** Reads the start of a file that a setting names. The wrong file may be huge, or have no end. */
import { closeSync, createReadStream, openSync, type PathLike, readSync } from "node:fs";

export async function readStart(path: PathLike, size: number): Promise<Buffer> {
	return Buffer.concat(await createReadStream(path, { end: size - 1 }).toArray());
}

export function readStartSync(path: PathLike, size: number): Buffer {
	const bytes = Buffer.alloc(size);
	const descriptor = openSync(path, "r");
	try {
		return bytes.subarray(0, readSync(descriptor, bytes));
	} finally {
		closeSync(descriptor);
	}
}
