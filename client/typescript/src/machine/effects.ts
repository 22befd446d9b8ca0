/** The work for the driver, which drains these lists after each input. */
import type { Conn, Level } from "./conn.js";
import type { Dial } from "./endpoint.js";

export class Effects {
	readonly dials: Dial[] = [];
	readonly writes: Conn[] = []; // connections with bytes in `out`
	readonly resets: Conn[] = [];
	readonly callbacks: (() => void)[] = []; // a call has ended, or a lock is lost
	readonly logs: { level: Level; message: string; text: string | undefined }[] = [];

	/** A warning about a single lock or call has a `text`, which is the same for all of them (SPEC.md 13.34). */
	log(level: Level, message: string, text?: string): void {
		this.logs.push({ level, message, text });
	}
}
