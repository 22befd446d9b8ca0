/** The socket of a lifeline. A living process must never close it in order (SPEC.md 13.29). */
import * as net from "node:net";
import { Duplex } from "node:stream";
import * as tls from "node:tls";
import { isMainThread } from "node:worker_threads";
import { messageOf } from "../foreign.js";
import type { Address } from "../machine/address.js";
import type { Target } from "../machine/endpoint.js";
import type { Lifeline, Link } from "../machine/lifeline.js";
import { clearTimeout, nextTick, setImmediate, setTimeout } from "./clock.js";
import type { HangingDials } from "./hanging-dials.js";
import { serverNameOf } from "./tls-name.js";

/** The oldest versions that were seen to reset a connection. In Bun 1.3, resetAndDestroy closes it in order. */
const RESETS_SINCE = { bun: "1.5.0", deno: "2.8.3" };

/** Says why a lifeline could end in order here while the process lives, if that is so. */
export function whyNoLifelines(versions: NodeJS.Dict<string> = process.versions): string | undefined {
	for (const [runtime, oldest] of Object.entries(RESETS_SINCE)) {
		const version = versions[runtime];
		if (version && version.localeCompare(oldest, "en", { numeric: true }) < 0) {
			return `${runtime} ${version} may be unable to reset a connection: upgrade to ${oldest} or later`;
		}
	}
	const isWebWorker = "WorkerGlobalScope" in globalThis; // Deno 2.9 calls it a main thread
	return isMainThread && !isWebWorker ? undefined : "the end of a worker thread would look like the end of its process";
}

/** What the socket needs of the driver. */
export interface SocketHost {
	readonly tls: tls.ConnectionOptions | undefined;
	readonly hangingDials: HangingDials;
	targetsOf(address: Address, listed: boolean): Promise<Target[]>;
	act(what: (machine: unknown, now: number) => void): void;
}

/** A probe, whose dial tries each IP address of the name, or the lifeline that follows its probe. */
export class LifelineSocket implements Link {
	private plain: net.Socket | undefined;
	private secure: tls.TLSSocket | undefined;
	private limit: NodeJS.Timeout | undefined;
	private targets: Target[] = []; // those that are left
	private isOver = false;

	constructor(
		private readonly host: SocketHost,
		private readonly line: Lifeline,
	) {
		host.targetsOf(line.address, line.listed).then(
			(found) => {
				const { probedIp } = line;
				const targets = probedIp ? found.slice(0, 1).map(({ secret }) => ({ ip: probedIp, secret })) : found;
				const first = line.failures % targets.length; // an IP address may accept connections, and yet not serve
				this.targets = [...targets.slice(first), ...targets.slice(0, first)];
				this.moveOn("the name has no IP address");
			},
			(error) => this.moveOn(messageOf(error)),
		);
	}

	write(bytes: string): void {
		(this.secure ?? this.plain)?.write(bytes, "latin1");
	}

	reset(): void {
		this.isOver = true;
		this.hangUp();
	}

	private hangUp(): void {
		const { plain, secure } = this;
		this.plain = this.secure = undefined;
		clearTimeout(this.limit);
		if (plain && !plain.pending) {
			plain.destroy = net.Socket.prototype.destroy;
			plain.resetAndDestroy();
		} else {
			plain?.destroy(); // it has carried no X
		}
		if (secure) {
			setImmediate(() => secure.destroy()); // OpenSSL may be on the stack
		}
	}

	private moveOn(why: string): void {
		if (this.isOver) {
			return;
		}
		this.hangUp();
		const { pause } = this.host.hangingDials;
		if (pause) {
			void pause.then(() => this.moveOn(why));
			return;
		}
		const target = this.targets.shift();
		if (target) {
			this.connect(target);
		} else {
			this.host.act((_, now) => this.line.lost(why, now));
		}
	}

	private connect({ ip, secret }: Target): void {
		// Without allowHalfOpen, Node answers the end of input with a FIN. With localAddress, it binds before it connects.
		const options = { allowHalfOpen: true, localAddress: net.isIPv6(ip) ? "::" : "0.0.0.0", noDelay: true };
		const plain = net.connect({ host: ip, port: this.line.address.port, ...options }).unref();
		this.host.hangingDials.watch(plain);
		const fail = (error: unknown) => this.plain === plain && this.moveOn(messageOf(error));
		const closed = () => fail(new Error("closed by the server"));
		this.plain = plain.on("error", fail).on("end", closed);
		this.limit = setTimeout(() => fail(new Error("no connection in time")), this.line.withinMs).unref();
		plain.once("connect", () => {
			// After a failed read or write, Node would close the socket in order.
			plain.destroy = (error) => {
				nextTick(fail, error ?? new Error("the socket was destroyed"));
				return plain;
			};
			const ready = () => this.plain === plain && this.established(plain, { ip, secret });
			if (!this.host.tls) {
				ready();
				return;
			}
			try {
				this.secure = startTls(plain, this.line.address.host, this.host.tls);
				this.secure.on("error", fail).on("end", closed).on("close", closed).once("secureConnect", ready);
			} catch (error) {
				fail(error);
			}
		});
	}

	private established(plain: net.Socket, target: Target): void {
		clearTimeout(this.limit);
		this.targets = [];
		(this.secure ?? plain).on("data", (data: Buffer) => {
			this.host.act((_, now) => this.isOver || this.line.received(data.toString("latin1"), now));
		});
		const ip = plain.localAddress?.replace(/%.*/, "");
		const local = `${ip?.includes(":") ? `[${ip}]` : ip}:${plain.localPort}`;
		this.host.act((_, now) => this.line.connected(local, target.ip, target.secret, now));
	}
}

/** TLS gets a stream in place of the socket. It would close a socket in order after an error, and could not survive its reset. */
function startTls(plain: net.Socket, host: string, options: tls.ConnectionOptions): tls.TLSSocket {
	const socket = new Duplex({
		allowHalfOpen: true,
		read: () => {},
		write: (data, _, written) => {
			if (plain.writable) {
				plain.write(data);
			}
			written();
		},
	});
	plain.on("data", (data) => socket.push(data));
	return tls.connect({ servername: serverNameOf(host), ...options, socket, host });
}
