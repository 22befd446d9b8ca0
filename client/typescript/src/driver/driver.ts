/**
 * The machine's sockets and clock. biome.json keeps this folder from importing the public API.
 *
 * - driver.ts: feeds the machine and applies its effects, with the dials and the sockets (SPEC.md 13.2, 13.31)
 * - failure.ts: telling the holders and the callers when the client can't go on (13.34)
 * - stack.ts: keeping a caller's stack overflow out of the machine (13.34)
 * - clock.ts: the real clock and timers, also under a test's fake timers
 * - preparations.ts: the lookup of a name, and the other steps before a dial (13.2, 13.31)
 * - secret.ts: the secret, from a string, a file or a function
 * - url.ts, url-source.ts: one URL for the addresses, the secret and the CAs, and its file (13.36)
 * - file.ts: reading the file of a secret or a URL
 * - plaintext.ts: no secret in clear text beyond loopback (13.35)
 * - tls-name.ts: the name of a server in a TLS handshake
 * - hanging-dials.ts: dials that would hold up the end of the program (13.31)
 * - lifeline.ts: the socket of a lifeline (13.29)
 * - log.ts: the calls of the user's logger, and the default log (13.34)
 * - hook.ts: the calls of the user's hook for events (13.34)
 */
import { promises as dns } from "node:dns";
import { once } from "node:events";
import * as net from "node:net";
import * as tls from "node:tls";
import { messageOf } from "../foreign.js";
import { Address } from "../machine/address.js";
import type { Conn } from "../machine/conn.js";
import type { Dial, Endpoint, Target } from "../machine/endpoint.js";
import { Lifelines } from "../machine/lifeline.js";
import { List } from "../machine/list.js";
import { Machine } from "../machine/machine.js";
import type { Settings } from "../machine/settings.js";
import { Timer } from "../machine/timers.js";
import { clearInterval, clearTimeout, monotonic, nextTick, setImmediate, setInterval, setTimeout } from "./clock.js";
import { Failure, ignoringErrors } from "./failure.js";
import { HangingDials } from "./hanging-dials.js";
import { LifelineSocket } from "./lifeline.js";
import { ClientLog, type Log } from "./log.js";
import { PlaintextRule } from "./plaintext.js";
import { Preparations } from "./preparations.js";
import { checkSecret, readSecret, type Secret } from "./secret.js";
import { checkStack } from "./stack.js";
import { serverNameOf } from "./tls-name.js";
import type { ReadTls, UrlSource } from "./url-source.js";

const CLOSE_WITHIN = 1000; // how long close() waits for pending releases
const LINGER = 250; // how long close() waits for the last writes
const BLOCKED = 50; // a timer that is this late shows that the event loop was blocked
const LONGEST_SLEEP = 3_600_000;
/** After so many calls the node gets work. With one write for a whole crowd, the client and the node would wait for each other. */
const STEPS_FOR_WRITE = 32;

/** The sockets of a connection. Without TLS they are the same. */
interface Link {
	plain: net.Socket;
	socket: net.Socket;
}

export class Driver {
	readonly machine: Machine;
	/** The locks whose work is running. They are not garbage-collected, and they keep the process of an open client alive. */
	readonly working = new List<object>();
	readonly failure = new Failure();
	readonly hangingDials = new HangingDials(() => this.allowedForDials());
	/** The options of TLS as `targetsOf` has last read them, which it does before each dial. */
	tls: tls.ConnectionOptions | undefined;
	private readonly links = new Map<Conn, Link>();
	private readonly dialling = new Map<Endpoint, Link & { attempt: number }>();
	private readonly preparations = new Preparations({
		isUrgent: () => this.isAlive || this.machine.pool.endpoints.some(({ isDemanded }) => isDemanded),
		isConnecting: () => this.hangingDials.areUnderWay,
		isStopped: () => this.isStopped,
	});
	private timer: NodeJS.Timeout | undefined;
	private wakesAt = Number.POSITIVE_INFINITY;
	private flushes = false;
	/** The steps of callers that wait for the next flush. */
	private readonly postponed: (() => void)[] = [];
	/** Who waits for the next write of a connection. */
	private writers = new Map<Conn, (() => void)[]>();
	/** Keeps the process alive during calls. All other timers and sockets are unref'd. */
	private readonly alive = setInterval(() => {}, LONGEST_SLEEP).unref();
	private isAlive = false;
	/** A closed client calls this after each input. */
	private afterInput: (() => void) | undefined;
	private closing: Promise<void> | undefined;
	private stopping: Promise<unknown> | undefined;
	private isStopped = false;
	private readonly log: ClientLog;
	private readonly plaintextRule = new PlaintextRule((message) => this.act((machine) => machine.log("warn", message)));
	private readonly lazyWarnings = new Set<string>();
	/** The calls of the user's hook that wait until all work is told. */
	private readonly reports: (() => void)[] = [];
	/** Whether the machine's callbacks, the hook or the log are running. These may call the client. */
	private isTelling = false;

	constructor(
		private readonly settings: Settings,
		private readonly secret: Secret | UrlSource | undefined,
		private readonly readTls: ReadTls | undefined,
		private readonly logger: Log,
		readonly fastRelease: boolean,
	) {
		this.log = new ClientLog(logger);
		this.machine = new Machine(settings, monotonic());
		const { name, nonces: tie, freeAfterExitMs: delayMs } = settings;
		if (delayMs !== undefined) {
			this.machine.lifelines = new Lifelines(this.machine, { name, tie, delayMs }, (line) => new LifelineSocket(this, line));
			for (const address of settings.addresses) {
				this.machine.lifelines.use(address, true, monotonic());
			}
		}
		this.settle();
	}

	/**
	 * Feeds an input to the machine. Leases expire first, because the event loop may have been blocked. A client that has failed
	 * takes no input, and returns undefined.
	 */
	act<T>(what: (machine: Machine, now: number) => T): T | undefined {
		if (this.failure.thrown) {
			this.stopSoon();
			return undefined;
		}
		try {
			const now = monotonic();
			this.machine.leases.run(now);
			const result = what(this.machine, now);
			this.applyEffects();
			return result;
		} catch (cause) {
			this.failure.thrown ??= { cause };
			this.stopSoon();
			return undefined;
		}
	}

	/**
	 * Runs a caller's step on an empty stack, because the caller's own stack may be nearly full. That happens just before the next
	 * flush, so what the step sends leaves no later than it would otherwise.
	 */
	postpone(step: () => void): void {
		if (this.postponed.length === 0) {
			nextTick(() => this.endTurn());
		}
		this.postponed.push(step);
	}

	/** Begins a call that acts on the caller's stack. It throws unless there is space, and lets the earlier calls go first. */
	enter(): void {
		checkStack();
		this.runPostponed();
	}

	private endTurn(): void {
		this.runPostponed();
		this.flush();
	}

	private runPostponed(): void {
		while (this.postponed.length > 0) {
			let steps = 0;
			for (const step of this.postponed.splice(0)) {
				step();
				steps++;
				if (steps % STEPS_FOR_WRITE === 0) {
					this.flush();
				}
			}
		}
	}

	/** Runs a step that feeds no input. Its error stops the client, like one in `act`. */
	private guard(step: (this: Driver) => void): void {
		try {
			if (!this.failure.thrown) {
				step.call(this);
			}
		} catch (cause) {
			this.failure.thrown ??= { cause };
			this.stopSoon();
		}
	}

	/** If the stack is too full even for this call, the next input repeats it. */
	private stopSoon(): void {
		if (!this.failure.signal.aborted) {
			nextTick(() => this.stopAfterFailure());
		}
	}

	/** Nothing is released, because the work may still be running. The leases end the locks (SPEC.md 13.34). */
	private stopAfterFailure(): void {
		if (this.failure.signal.aborted) {
			return;
		}
		this.isTelling = true;
		this.failure.tell(this.machine);
		this.isTelling = false;
		this.stopTimers();
		ignoringErrors(() => this.machine.lifelines?.close());
		for (const link of [...this.dialling.values(), ...this.links.values()]) {
			ignoringErrors(() => reset(link));
		}
		this.machine.log("warn", this.failure.warning);
		this.runReports();
	}

	private stopTimers(): void {
		this.isStopped = true;
		clearTimeout(this.timer);
		clearInterval(this.alive);
	}

	/** Ends all calls but the releases, and waits a moment for these. The connections end with the last outstanding lock. */
	close(): Promise<void> {
		if (!this.machine.closed) {
			this.act((machine, now) => machine.close(now)); // a listener or the hook may call close() from here
		}
		this.closing ??= this.finishClosing();
		return this.closing;
	}

	/** Returns this driver or, if closing has ended its connections, a new one that the caller closes (SPEC.md 13.31). */
	forRelease(): Driver {
		if (!this.isStopped || this.failure.thrown) {
			return this;
		}
		const settings = { ...this.settings, freeAfterExitMs: undefined, emit: undefined };
		return new Driver(settings, this.secret, this.readTls, this.logger, false);
	}

	private async finishClosing(): Promise<void> {
		if (this.failure.thrown) {
			this.log.flush();
			return;
		}
		const deliveries = this.machine.deliveries.toArray();
		if (this.machine.unreleased.size > 0) {
			// Work that stops at once releases its lock first, because the process may exit next.
			await new Promise((resolve) => setImmediate(resolve));
		}
		await this.untilSettled();
		this.flush();
		this.afterInput = () => this.stopIfFinished();
		this.act((machine, now) => machine.abandon(deliveries, now));
		await this.stopping;
		this.log.flush();
	}

	private untilSettled(): Promise<void> {
		return new Promise((resolve) => {
			const timer = setTimeout(resolve, CLOSE_WITHIN);
			this.afterInput = () => {
				if (!this.machine.isBusy && !this.awaitsLifelines) {
					clearTimeout(timer);
					resolve();
				}
			};
			this.afterInput();
		});
	}

	/** Whether an exit right now would leave an untie unsent, or an outstanding lock to its lease. */
	private get awaitsLifelines(): boolean {
		const { lifelines, hasOutstanding } = this.machine;
		return lifelines?.areOpening === true && (hasOutstanding || lifelines.owed.size > 0);
	}

	private stopIfFinished(): void {
		if (this.machine.isBusy || this.machine.hasOutstanding) {
			return;
		}
		this.afterInput = undefined;
		this.stopTimers();
		this.machine.lifelines?.close();
		for (const link of this.dialling.values()) {
			reset(link);
		}
		this.stopping = Promise.all([...this.links.values()].map(end));
	}

	/** Warns about a single lock or call. `text` is the same for all of them. */
	warn(text: string, message: string): void {
		this.machine.log("warn", message, text);
		this.runReports();
	}

	/** Warns once of each kind of lazy result, because the work returns one in every call. */
	warnOfLazyResult(key: string, warning: string): void {
		if (!this.lazyWarnings.has(warning)) {
			this.lazyWarnings.add(warning);
			this.warn(warning, `lock "${key}": ${warning}`);
		}
	}

	releaseFailed(error: unknown): void {
		this.warn("a release failed", messageOf(error));
	}

	/** Calls the user's hook once the work of every lost lock is told. */
	report(emit: () => void): void {
		this.reports.push(emit);
		this.runReports();
	}

	settle(): void {
		this.guard(this.applyEffects);
	}

	/** It runs several times for each lock, and a closure in it would allocate each time. */
	private applyEffects(): void {
		const { machine } = this;
		this.runCallbacks();
		if (machine.resets.length + machine.dials.length > 0) {
			this.settleRare();
		}
		if (machine.writes.length > 0 && !this.flushes) {
			this.flushSoon();
		}
		const isWorking = this.working.size > 0 && !machine.closed;
		if ((machine.isBusy || isWorking) !== this.isAlive) {
			this.isAlive = !this.isAlive;
			this.alive[this.isAlive ? "ref" : "unref"]();
		}
		this.afterInput?.();
		this.sleep();
		this.runReports();
	}

	/** What this turn of the event loop sends goes out together, apart from a crowd of calls. */
	private flushSoon(): void {
		this.flushes = true;
		const since = monotonic();
		nextTick(() => {
			this.endTurn();
			if (monotonic() > since + BLOCKED) {
				this.act((machine, now) => machine.wasBlocked(now));
			}
		});
	}

	private runCallbacks(): void {
		const { machine, isTelling } = this;
		let batch: (() => void)[] | undefined;
		let next = 0;
		this.isTelling = true;
		try {
			while (machine.callbacks.length > 0) {
				batch = machine.callbacks.splice(0);
				for (next = 0; next < batch.length; next++) {
					batch[next]?.();
				}
			}
		} catch (error) {
			// The rest may tell of losses, so `Failure.tell` runs it.
			for (const callback of batch?.slice(next) ?? []) {
				machine.callbacks.push(callback);
			}
			throw error;
		} finally {
			this.isTelling = isTelling;
		}
	}

	/** The hook and the log come last, because they may block (SPEC.md 13.34). Neither throws. */
	private runReports(): void {
		const { reports, machine } = this;
		while (!this.isTelling && reports.length + machine.logs.length > 0) {
			this.isTelling = true;
			for (const emit of reports.splice(0)) {
				emit();
			}
			for (const { level, message, text } of machine.logs.splice(0)) {
				this.log.write(level, message, text);
			}
			this.isTelling = false;
		}
	}

	private settleRare(): void {
		const { machine } = this;
		for (const conn of machine.resets.splice(0)) {
			reset(this.links.get(conn));
			this.links.delete(conn);
		}
		for (const dial of machine.dials.splice(0)) {
			this.dial(dial);
		}
	}

	/** Passes what waits to be written to the sockets, which try to write it at once. */
	flush(): void {
		this.guard(this.write);
	}

	private write(): void {
		this.flushes = false;
		for (let conn = this.machine.writes.shift(); conn; conn = this.machine.writes.shift()) {
			const socket = this.links.get(conn)?.socket;
			const bytes = conn.takeOutput();
			if (socket?.writable) {
				socket.write(bytes, "latin1", tellWritten(socket, this.writers.get(conn)));
			}
		}
		if (this.writers.size > 0) {
			this.writers = new Map(); // see Machine.copyTables
		}
	}

	/**
	 * Waits for a release, for at most `ms`, and logs a failure that comes later (SPEC.md 13.25). The machine's timers cost less
	 * than Node's, and a release has one running.
	 */
	within(ms: number, release: Promise<void>): Promise<void> {
		return new Promise((resolve, reject) => {
			let isLate = false;
			const timer = new Timer(this.machine.timers, () => {
				isLate = true;
				resolve();
			});
			const stopTimer = () => timer.stop();
			this.guard(() => timer.set(monotonic() + ms));
			release.then(
				() => {
					this.guard(stopTimer);
					resolve();
				},
				(error) => {
					this.guard(stopTimer);
					if (isLate) {
						this.releaseFailed(error);
					} else {
						reject(error);
					}
				},
			);
		});
	}

	/** Calls back when the kernel has the bytes that are now in `conn.out`; never if the connection fails first. */
	whenWritten(conn: Conn, written: () => void): void {
		const writers = this.writers.get(conn);
		if (writers) {
			writers.push(written);
		} else {
			this.writers.set(conn, [written]);
		}
	}

	/** Sets the timer, unless it comes early enough. */
	private sleep(): void {
		const next = this.machine.next();
		if (next < this.wakesAt && !this.isStopped) {
			const wait = Math.min(Math.max(0, next - monotonic()), LONGEST_SLEEP);
			const earlier = this.timer; // it stays set if the next line throws: see stopSoon
			this.timer = setTimeout(this.wake.bind(this), wait).unref();
			this.wakesAt = next;
			clearTimeout(earlier);
		}
	}

	private wake(): void {
		const due = this.wakesAt;
		this.wakesAt = Number.NEGATIVE_INFINITY; // no new timer until the tick below
		this.act((machine, now) => {
			if (now > due + BLOCKED) {
				machine.wasBlocked(now);
			}
		});
		// The event loop reads what has arrived before it comes to this. So a server that answered while the loop was blocked
		// is not taken for a silent one.
		setImmediate(() => {
			this.wakesAt = Number.POSITIVE_INFINITY;
			this.act((machine, now) => machine.tick(now));
			this.guard(this.dropEndedDials);
		});
	}

	// Dials

	private dial({ endpoint, attempt, target }: Dial): void {
		if (attempt !== endpoint.attempt || this.isStopped) {
			return;
		}
		const { pause } = this.hangingDials;
		if (pause) {
			void pause.then(() => this.guard(() => this.dial({ endpoint, attempt, target })));
			return;
		}
		if (target) {
			void this.connect(endpoint, attempt, target);
			return;
		}
		endpoint.prepare();
		this.targetsOf(endpoint.address, endpoint.listed).then(
			(targets) => this.act((_, now) => endpoint.prepared(attempt, targets, now)),
			(error) => this.act((_, now) => endpoint.failed(attempt, messageOf(error), now)),
		);
	}

	/** Looks up the name, and reads the secret and the certificates. */
	targetsOf(address: Address, listed: boolean): Promise<Target[]> {
		const { host } = address;
		// Never send the secret in clear text to an address from a redirect.
		const secret = listed || this.readTls ? this.secret : undefined;
		const ips = net.isIP(host) ? [host] : this.preparations.shareLookup(host, () => lookUp(host));
		const bytes = !secret
			? ""
			: typeof secret === "string"
				? checkSecret(secret)
				: this.preparations.share("reading the secret", () => readSecret(secret));
		const { readTls } = this;
		const options = readTls && this.preparations.share("reading the certificates", async () => await readTls());
		return Promise.all([ips, bytes, options]).then(([ips, secret, options]) => {
			this.tls = options;
			const isExposed = secret !== "" && !options;
			const allowed = isExposed && !this.settings.plaintext ? this.plaintextRule.allowed(address, ips) : ips;
			return allowed.map((ip) => ({ ip, secret }));
		});
	}

	private async connect(endpoint: Endpoint, attempt: number, { ip, secret }: Target): Promise<void> {
		let conn: Conn | undefined;
		const fail = (error: unknown) =>
			this.act((_, now) => (conn ? conn.fail(messageOf(error), now) : endpoint.failed(attempt, messageOf(error), now)));
		const received = (bytes: string) => this.act((_, now) => conn?.received(bytes, now));
		try {
			const link = await this.open(endpoint, attempt, ip, received, fail);
			const peer = peerOf(link.socket);
			this.guard(() => {
				conn = this.machine.dialled(endpoint, attempt, peer, secret, monotonic());
			});
			if (conn && !this.isStopped) {
				this.links.set(conn, link);
				this.settle();
			} else {
				reset(link);
			}
		} catch (error) {
			fail(error);
		}
	}

	/** A call or its work keeps the process alive anyway. Otherwise an open client needs the time of one attempt. */
	private allowedForDials(): number {
		if (this.isAlive) {
			return Number.POSITIVE_INFINITY;
		}
		return this.machine.closed ? 0 : this.machine.connectTimeoutMs;
	}

	/**
	 * Closes and forgets the sockets of the dials that the machine has given up. That can't be left to an endpoint's next dial,
	 * because an address from a redirect is removed (SPEC.md 13.8).
	 */
	private dropEndedDials(): void {
		for (const [endpoint, link] of this.dialling) {
			if (link.attempt !== endpoint.attempt || !endpoint.dialling) {
				reset(link);
				this.dialling.delete(endpoint);
			}
		}
	}

	/** Connects, and completes the TLS handshake. */
	private async open(
		endpoint: Endpoint,
		attempt: number,
		ip: string,
		received: (bytes: string) => void,
		fail: (error: Error) => void,
	): Promise<Link> {
		const { host, port } = endpoint.address;
		const plain = net.connect({ host: ip, port, noDelay: true, ...(this.tls ? {} : readDirectly(received)) }).unref();
		this.hangingDials.watch(plain);
		const link = { plain, socket: plain, attempt };
		reset(this.dialling.get(endpoint));
		this.dialling.set(endpoint, link);
		await once(plain.on("error", fail), "connect");
		if (this.tls) {
			link.socket = tls.connect({ servername: serverNameOf(host), ...this.tls, socket: plain, host }).unref();
			await once(link.socket.on("error", fail), "secureConnect");
		}
		if (this.dialling.get(endpoint) === link) {
			this.dialling.delete(endpoint);
		}
		const closed = () => fail(new Error("closed by the server"));
		link.socket.on("close", closed).on("end", closed);
		link.socket.on("data", (data) => received(data.toString("latin1")));
		return link;
	}
}

function tellWritten(socket: net.Socket, writers: (() => void)[] | undefined): ((error?: Error | null) => void) | undefined {
	// Node reports no error for a write that the end of the socket has cut off.
	return (
		writers &&
		((error) => {
			for (const written of error || socket.destroyed ? [] : writers) {
				written();
			}
		})
	);
}

async function lookUp(host: string): Promise<string[]> {
	return [...new Set((await dns.lookup(host, { all: true })).map(({ address }) => address))];
}

/** Returns socket options that bypass the stream, which allocates a buffer for each read. */
function readDirectly(received: (bytes: string) => void): { onread: net.OnReadOpts } {
	// Bun passes a buffer of its own to the callback.
	const callback = (length: number, bytes: Uint8Array) => {
		received((bytes as Buffer).toString("latin1", 0, length));
		return true;
	};
	return { onread: { buffer: Buffer.alloc(16_384), callback } };
}

function peerOf({ remoteAddress, remotePort }: net.Socket): Address | undefined {
	const ip = remoteAddress?.replace(/%.*/, "");
	return ip && remotePort ? Address.parse(`${ip.includes(":") ? `[${ip}]` : ip}:${remotePort}`) : undefined;
}

/** Closes without delivering what is still in the send buffer. */
function reset(link: Link | undefined): void {
	if (!link) {
		return;
	}
	const { plain, socket } = link;
	const close = () => {
		// A reset fails while Node shuts the socket down, and the socket then never closes. It has nothing left to write by then.
		const isShuttingDown = socket.writableEnded && socket.writableLength === 0 && !socket.writableFinished;
		if (isShuttingDown) {
			plain.destroy();
		} else {
			plain.resetAndDestroy();
		}
		socket.destroy();
	};
	if (socket === plain) {
		close();
		return;
	}
	// Once the plain socket is closed, Node frees the state of TLS without delay. That crashes the process if OpenSSL is
	// on the stack, as it is in an event of the socket and in the microtasks that follow one.
	socket.allowHalfOpen = true; // Node must not begin a shutdown meanwhile, during which a reset fails
	setImmediate(close);
}

/** Closes after everything was delivered, if that is quick. */
function end(link: Link): Promise<void> {
	return new Promise((resolve) => {
		const timer = setTimeout(() => reset(link), LINGER);
		link.socket.once("close", () => {
			clearTimeout(timer);
			resolve();
		});
		link.socket.end();
	});
}
