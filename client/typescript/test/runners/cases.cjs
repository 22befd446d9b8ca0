/** What must work under each test runner. Its fake timers were installed before the package was loaded, and still are. */
const { readFile } = require("node:fs/promises");

module.exports = ({ test, expect, fakes, stile, testing }) => {
	async function withClient(work) {
		const server = await testing.startTestServer();
		const locks = stile.connect(server.address, { log: () => {}, connectTimeoutMs: 30_000 });
		try {
			await work(locks, server);
		} finally {
			await locks.close();
			await server.close();
		}
	}

	test("under fake timers waits end, and fake time costs no lease", () =>
		withClient(async (locks) => {
			await locks.lock("door", async (lock) => {
				fakes.advanceTimersByTime(3_600_000);
				await expect(locks.acquire("door", { waitMs: 20 })).rejects.toBeInstanceOf(stile.NotGrantedError);
				expect(lock.held).toBe(true);
			});
		}));

	test("the real server works under fake timers", async () => {
		const server = await testing.startRealServer();
		const locks = stile.connect(server.addresses, { fastRelease: true, connectTimeoutMs: 30_000 });
		try {
			expect(await locks.lock("door", () => server.isHeld("door"))).toBe(true);
			await expect(server.breakLock("gate")).rejects.toThrow(/gate/);
		} finally {
			await locks.close();
			await server.close();
		}
	});

	test("an error of Node's own realm keeps its meaning", () =>
		withClient(async (locks, server) => {
			const lost = locks.lock("door", async (lock) => {
				server.breakLock("door");
				await lock.keep().catch(() => {});
				await readFile(__filename, { signal: lock.signal }); // throws an AbortError
			});
			await expect(lost).rejects.toBeInstanceOf(stile.LeaseLostError);
			// The lost lock's release is still on its way. Without its server, it would keep the process alive for 5 seconds.
			const closed = await testing.startTestServer();
			const { address } = closed;
			await closed.close();
			const late = stile.connect(address);
			await expect(late.acquire("door")).rejects.toThrow(/\d: connect ECONNREFUSED/);
			await late.close();
		}));

	test("after fake timers a lease is renewed, and a loss is noticed", () =>
		withClient(async (locks, server) => {
			await locks.lock("gate", () => {}, { waitMs: 30_000 });
			fakes.useRealTimers();
			const lock = await locks.acquire("door", { leaseMs: 900 });
			server.breakLock("door");
			await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
			expect(lock.signal.reason).toBeInstanceOf(stile.LeaseLostError);
		}));
};
