/** No secret in clear text beyond loopback (SPEC.md 13.35). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PlaintextRule } from "../src/driver/plaintext.js";
import { type ConnectOptions, connect, NoConnectionError } from "../src/index.js";
import { Address } from "../src/machine/address.js";
import { startRealServer } from "../src/testing.js";

/** The system refuses a TCP connection to a multicast address, so no packet leaves. */
const FAR = "224.0.0.1:5625";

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
	const client = connect(FAR, { secret: "sesame", retryForMs: 3_600_000, log: () => {} });
	t.after(() => client.close());
	const namesBothWays = (error: unknown) =>
		error instanceof NoConnectionError && /every address is skipped.*use TLS, or .* the option plaintext/.test(error.message);
	await assert.rejects(client.acquire("door"), namesBothWays);
	await assert.rejects(client.watch("door").next(), namesBothWays);
	const leading = client.lead("door", () => {});
	await assert.rejects(leading, namesBothWays);
});

test("a refused address is logged and skipped", async () => {
	await using node = await startRealServer();
	const lines: string[] = [];
	const log = (level: string, message: string) => lines.push(`${level}: ${message}`);
	await using client = connect(`${FAR},${node.addresses}`, { secret: "sesame", freeAfterExitMs: 1000, log });
	await client.lock("door", () => {});
	assert.equal(lines.filter((line) => line.startsWith(`warn: ${FAR}: an address beyond loopback is skipped`)).length, 1);
});

test("plaintext lets the client dial", { timeout: 20_000 }, async () => {
	await using client = connect(FAR, { secret: "sesame", plaintext: true, log: () => {} });
	await assert.rejects(client.acquire("door"), /no server could be reached(?!.*loopback)/);
});

test("a text does not count as the option", () => {
	assert.throws(() => connect("127.0.0.1:1", { plaintext: "false" } as unknown as ConnectOptions), /true or false/);
});
