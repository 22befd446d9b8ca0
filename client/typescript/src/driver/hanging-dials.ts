/** Keeps dials from holding up the end of the program (SPEC.md 13.31). */
import type { Socket } from "node:net";
import { clearInterval, monotonic, setImmediate, setInterval, setTimeout } from "./clock.js";

const CHECK_EVERY = 1000;
const PAUSE = 20; // long enough for the event loop to find that it has nothing left to do

/**
 * A socket keeps the process alive until it has connected, even if it is unref'd. The dials to a machine that is down follow
 * each other without a gap. So a client that has nothing to do ends all its dials together, and pauses before the next one.
 */
export class HangingDials {
	/** While this is set, a dial must wait for it. Its timer keeps no process alive. */
	pause: Promise<void> | undefined;
	private readonly sockets = new Set<Socket>();
	private timer: NodeJS.Timeout | undefined;

	/** `allowedMs` says for how long dials may keep the process alive at present. */
	constructor(private readonly allowedMs: () => number) {}

	get areUnderWay(): boolean {
		return this.sockets.size > 0;
	}

	watch(socket: Socket): void {
		if (this.sockets.size === 0) {
			const since = monotonic();
			clearInterval(this.timer);
			// After a stall, the event loop first notices the sockets that have connected.
			this.timer = setInterval(() => setImmediate(() => this.check(since)), CHECK_EVERY).unref();
		}
		this.sockets.add(socket);
		const forget = () => this.forget(socket);
		socket.once("connect", forget).once("close", forget);
	}

	private forget(socket: Socket): void {
		this.sockets.delete(socket);
		if (this.sockets.size === 0) {
			clearInterval(this.timer);
		}
	}

	private check(since: number): void {
		const lastedMs = Math.round((monotonic() - since) / CHECK_EVERY) * CHECK_EVERY; // a timer may be early
		if (this.sockets.size === 0 || lastedMs < this.allowedMs()) {
			return;
		}
		this.pause = new Promise((resolve) => {
			const end = () => {
				this.pause = undefined;
				resolve();
			};
			setTimeout(end, PAUSE).unref();
		});
		for (const socket of this.sockets) {
			socket.destroy(new Error("no connection in time"));
		}
	}
}
