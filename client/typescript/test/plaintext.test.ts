/** No secret in clear text beyond loopback (SPEC.md 13.35). */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as net from "node:net";
import { networkInterfaces } from "node:os";
import { type TestContext, test } from "node:test";
import { PlaintextRule } from "../src/driver/plaintext.js";
import { type ConnectOptions, connect, NoConnectionError } from "../src/index.js";
import { Address } from "../src/machine/address.js";
import { startRealServer } from "../src/testing.js";

/** Listens on an address of this machine that is not loopback. */
async function listenFar(t: TestContext): Promise<{ server: net.Server; address: string; sockets: net.Socket[] }> {
	const all = Object.values(networkInterfaces()).flat();
	const ip = all.find((one) => one?.family === "IPv4" && !one.internal)?.address;
	assert.ok(ip, "this test needs a network interface with an address beyond loopback");
	const sockets: net.Socket[] = [];
	const server = net.createServer((socket) => sockets.push(socket.on("error", () => {})));
	await once(server.listen(0, ip), "listening");
	t.after(() => server.close());
	return { server, address: `${ip}:${(server.address() as net.AddressInfo).port}`, sockets };
}

test("each IP address of a name is judged", () => {
	const warnings: string[] = [];
	const rule = new PlaintextRule((message) => warnings.push(message));
	const local = ["127.0.1.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::"];
	assert.deepEqual(rule.allowed(Address.parse("locks:1"), local), local);
	assert.equal(warnings.length, 0);
	assert.deepEqual(rule.allowed(Address.parse("localhost:1"), ["10.0.0.1", "::ffff:10.0.0.1", "fe80::1%eth0", "::1"]), ["::1"]);
	assert.throws(() => rule.allowed(Address.parse("localhost:1"), ["10.0.0.1"]), /not sent beyond loopback/);
	assert.equal(warnings.length, 1);
});

test("calls fail at once if every address is refused", { timeout: 20_000 }, async (t) => {
	const far = await listenFar(t);
	const client = connect(far.address, { secret: "sesame", retryForMs: 3_600_000, log: () => {} });
	t.after(() => client.close());
	const namesBothWays = (error: unknown) =>
		error instanceof NoConnectionError && /every address is skipped.*use TLS, or .* the option plaintext/.test(error.message);
	await assert.rejects(client.acquire("door"), namesBothWays);
	await assert.rejects(client.watch("door").next(), namesBothWays);
	const leading = client.lead("door", () => {});
	await assert.rejects(leading, namesBothWays);
	assert.equal(far.sockets.length, 0);
});

test("a refused address is logged and skipped", async (t) => {
	const far = await listenFar(t);
	await using node = await startRealServer();
	const lines: string[] = [];
	const log = (level: string, message: string) => lines.push(`${level}: ${message}`);
	await using client = connect(`${far.address},${node.addresses}`, { secret: "sesame", freeAfterExitMs: 1000, log });
	await client.lock("door", () => {});
	assert.equal(
		lines.filter((line) => line.startsWith(`warn: ${far.address}: an address beyond loopback is skipped`)).length,
		1,
	);
	assert.equal(far.sockets.length, 0);
});

test("plaintext sends the secret", { timeout: 20_000 }, async (t) => {
	const far = await listenFar(t);
	const client = connect(far.address, { secret: "sesame", name: "me", plaintext: true });
	t.after(() => client.close());
	const [socket] = await once(far.server, "connection");
	assert.equal(String(await once(socket, "data")), "H 1 me sesame\n");
});

test("a text does not count as the option", () => {
	assert.throws(() => connect("127.0.0.1:1", { plaintext: "false" } as unknown as ConnectOptions), /true or false/);
});
