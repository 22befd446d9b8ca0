/** The reset of a TLS connection from within a callback of TLS, which can crash Node. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import * as tls from "node:tls";
import { Driver } from "../src/driver/driver.js";
import { Address } from "../src/machine/address.js";

const pem = readFileSync(new URL("../../test/tls.pem", import.meta.url));
const mutual = { ca: pem, cert: pem, key: pem };

async function start(t: TestContext) {
	const server = tls.createServer({ ...mutual, requestCert: true, rejectUnauthorized: false });
	server.on("secureConnection", (socket) => socket.on("error", () => {}).resume());
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => void server.close());
	const settings = {
		addresses: [Address.parse(`127.0.0.1:${(server.address() as AddressInfo).port}`)],
		name: "test",
		onlyListed: false,
		retryForMs: undefined,
		connectTimeoutMs: 300_000,
		nonces: "nonce-",
		random: () => 0.5,
	};
	const options = () => mutual;
	const driver = new Driver(settings, undefined, options, () => {}, false);
	t.after(() => driver.close());
	return { server, driver };
}

test("a handshake that ends after its dial has timed out is closed", async (t) => {
	// A use of freed memory need not crash the first time.
	for (let i = 0; i < 10; i++) {
		const { server, driver } = await start(t);
		const [socket] = await once(server, "connection");
		driver.act(({ pool }, now) => {
			for (const endpoint of pool.endpoints) {
				endpoint.failed(endpoint.attempt, "no connection in time", now);
			}
		});
		await new Promise((resolve) => socket.on("close", resolve));
		assert.match(driver.machine.pool.reasons(undefined), /no connection in time/);
		await driver.close();
	}
});

test("a TLS connection that has carried a request is given up with a reset (SPEC.md 11.3)", async (t) => {
	const { server } = await start(t);
	const [socket] = await once(server, "secureConnection");
	await once(socket, "data");
	socket.write("nonsense\n");
	await assert.rejects(once(socket, "close"), { code: "ECONNRESET" });
});
