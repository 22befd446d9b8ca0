/** Connections to a standby whose address may lead to another node now, as that of a load balancer does (SPEC.md 13.9). */
import { Address } from "./address.js";
import type { Conn } from "./conn.js";
import { type Endpoint, RECONNECT_EVERY } from "./endpoint.js";
import { Timer, type Timers } from "./timers.js";

const ASTRAY_FOR = 3000; // how long the evidence of one redirect counts
const ASTRAY = "reset, because the address has led to another node";

/** Such a connection stays at the wrong node until the client dials its address again. */
export class Astray {
	/** The redial has a timer, because a reset moves other calls on, and these must come after the one that asked. */
	private readonly redial: Timer;

	/** `endpoints` lists the further ones too. */
	constructor(
		timers: Timers,
		private readonly endpoints: () => readonly Endpoint[],
	) {
		this.redial = new Timer(timers, (now) => this.onRedial(now));
	}

	/** Marks the indirect connections that a redirect has come over, or whose address it names. */
	mark(sender: Conn, to: string, now: number): void {
		if (this.endpoints().some(({ conn }) => conn?.live && conn !== sender && conn.node === to)) {
			return; // the client has reached that node already
		}
		const id = idOf(to);
		for (const { address, conn } of this.endpoints()) {
			if (!conn?.live || now < conn.openedAt + RECONNECT_EVERY) {
				continue;
			}
			const isSender = conn === sender;
			const isNamed = address.id === id;
			if (!isSender && !isNamed) {
				continue;
			}
			const isIndirect = (isSender && isNamed) || isAnotherAddress(conn.node, address);
			if (isIndirect) {
				conn.astrayUntil = now + ASTRAY_FOR;
			}
		}
	}

	/** Notes that no live connection has served a call. */
	askedInVain(now: number): void {
		if (this.endpoints().some(({ conn }) => isAstray(conn, now))) {
			this.redial.set(now);
		}
	}

	private onRedial(now: number): void {
		for (const endpoint of this.endpoints().filter(({ conn }) => isAstray(conn, now))) {
			endpoint.conn?.fail(ASTRAY, now);
			if (!endpoint.isFurther) {
				endpoint.forgetIp();
				endpoint.demand(now);
			}
		}
	}
}

function isAstray(conn: Conn | undefined, now: number): boolean {
	return conn?.live === true && now < conn.astrayUntil;
}

/** `node` is empty if the hello gave none. */
function isAnotherAddress(node: string, address: Address): boolean {
	return node !== "" && node !== address.text && idOf(node) !== address.id;
}

function idOf(bytes: string): string | undefined {
	try {
		return Address.parse(Buffer.from(bytes, "latin1").toString()).id;
	} catch {
		return undefined;
	}
}
