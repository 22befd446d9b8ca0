/** The order of one client's acquires of one key (SPEC.md 13.17). */
import type { Conn, Owner, Request } from "./conn.js";
import { SmallSet } from "./list.js";
import { Timer, Timers } from "./timers.js";
import * as wire from "./wire.js";

/** The owner of an acquire's requests. */
export interface Caller extends Owner {
	/** Rises with each call. */
	readonly number: number;
	readonly request: Request | undefined;
}

const callerOf = (request: Request): Caller => request.owner as Caller;

/** The waiting calls for one key. Of those without a request out, only the oldest may look for a connection. */
export class Order implements Owner {
	calls = 0;
	/** The calls without a request out. Their numbers stand for times, so the heap yields the oldest. */
	readonly unsent = new Timers();
	/** The connections on which acquires of the key may be unanswered. */
	readonly conns = new SmallSet<Conn>();
	private advances = false;

	constructor(private readonly key: string) {}

	/** Lets the calls go out, oldest first, until one has to wait. */
	advance(now: number): void {
		if (this.advances) {
			return; // the loop below comes to the next call
		}
		this.advances = true;
		let last: Timer | undefined;
		while (this.unsent.first && this.unsent.first !== last) {
			last = this.unsent.first;
			last.run(now);
		}
		this.advances = false;
	}

	/** Holds back the calls after this one, also when it has ended, until the returned function is called. */
	reserve(number: number, machine: { readonly orders: Map<string, Order> }): (now: number) => void {
		const gate = new Timer(this.unsent, () => {});
		gate.set(number + 0.5);
		this.calls++;
		return (now) => {
			gate.stop();
			if (--this.calls === 0) {
				machine.orders.delete(this.key);
			}
			this.advance(now);
		};
	}

	/** For each connection the last request there of an earlier call that still waits. The youngest call's comes first. */
	before({ number }: Caller): Request[] {
		const found: Request[] = [];
		for (const conn of this.conns.items) {
			const requests = conn.acquires(this.key);
			if (!requests[0]) {
				this.conns.delete(conn);
			} else if (callerOf(requests[0]).number < number) {
				const isEarlier = (request: Request) => callerOf(request).number < number && callerOf(request).request === request;
				const request = requests.findLast(isEarlier);
				if (request) {
					found.push(request);
				}
			}
		}
		return found.length < 2 ? found : found.sort((a, b) => callerOf(b).number - callerOf(a).number);
	}

	/** Cancels an unused nonce behind the request. The answer proves that the request has reached the queue (SPEC.md 3.4). */
	sendBarrier(request: Request, nonce: string, now: number): void {
		request.barrier = "sent";
		request.conn.send("C", this.key, wire.cancel(this.key, nonce), this, now).nonce = nonce;
	}

	answered(barrier: Request, answer: wire.Answer, now: number): void {
		for (const request of barrier.conn.acquires(this.key)) {
			if (request.order < barrier.order && request.barrier !== "passed") {
				request.barrier = answer.op === "C" ? "passed" : "impossible";
			}
		}
		this.advance(now);
	}

	/** The acquires before the barrier are dropped too, and their calls move on. */
	dropped(): void {}
}
