/** One URL for the addresses, the secret and the CA (SPEC.md 13.36). */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { inspect } from "node:util";
import { Driver } from "../src/driver/driver.js";
import { parseUrl } from "../src/driver/url.js";
import { type Client, type ConnectOptions, connect, connectFromEnv } from "../src/index.js";
import { Address } from "../src/machine/address.js";
import type { Target } from "../src/machine/endpoint.js";
import { Lifeline } from "../src/machine/lifeline.js";
import { startRealServer, startTestServer } from "../src/testing.js";
import { vectors } from "./vectors.js";
import { dice } from "./world.js";

interface Parts {
	addresses: string[];
	tls: boolean;
	secret?: string;
	ca?: string[];
}
type Variables = Record<string, string>;
interface Vectors {
	certificates: Record<string, string>;
	urls: (Parts & { name: string; url: string; refused?: true })[];
	settings: { name: string; variables: Variables; files?: Variables; option?: string; result: Parts; refused?: string[] }[];
}

const { certificates, urls, settings } = vectors("urls") as unknown as Vectors;
const GENERATED = urls[0]?.url ?? "";
const OTHER_CA = GENERATED.split("ca=")[1];
const SECRET = "hunter2";

const folder = mkdtempSync(join(tmpdir(), "stile-"));
process.chdir(folder);
after(() => rmSync(folder, { recursive: true }));

const logged: string[] = [];
const patient = { log: (_: string, line: string) => logged.push(line), connectTimeoutMs: 30_000 };

function assertHidesSecret(...values: unknown[]): void {
	assert.doesNotMatch(inspect([values, logged], { depth: null, showHidden: true, maxStringLength: null }), /hunter2/);
}

function withVariables(variables: Variables, options: ConnectOptions = {}): Client {
	const { env } = process;
	process.env = variables;
	try {
		return connectFromEnv({ ...patient, ...options });
	} finally {
		process.env = env;
	}
}

function assertRefused(make: () => Client, ...words: string[]): void {
	assert.throws(make, (error: Error) => {
		assertHidesSecret(error);
		return error instanceof TypeError && words.every((word) => error.message.includes(word));
	});
}

/** Compares what the client would use for a connection. It dials nothing. */
async function assertUses(t: TestContext, make: () => Client, expected: Parts): Promise<void> {
	const targetsOf = t.mock.method(Driver.prototype, "targetsOf", () => new Promise<Target[]>(() => {}));
	await using client = make();
	await setTimeout(0);
	const driver = targetsOf.mock.calls[0]?.this as Driver;
	targetsOf.mock.restore();
	const [target] = await driver.targetsOf(Address.parse("127.0.0.1:1"), true);
	const cas = [driver.tls?.ca ?? []].flat().map((pem) => new X509Certificate(pem).raw.toString("hex"));
	assert.deepEqual(
		{
			addresses: [...new Set(driver.machine.pool.endpoints.map(({ address }) => address.text))].sort(),
			secret: Buffer.from(target?.secret ?? "", "latin1").toString(),
			tls: driver.tls !== undefined,
			cas,
		},
		{
			addresses: expected.addresses.toSorted(),
			secret: expected.secret ?? "",
			tls: expected.tls,
			cas: expected.ca?.map((name) => certificates[name]) ?? [],
		},
	);
	assertHidesSecret(client, JSON.stringify(client));
}

for (const { name, url, refused, ...parts } of urls) {
	test(`the URL: ${name}`, async (t) => {
		for (const addresses of [url, [url]]) {
			if (refused) {
				assertRefused(() => connect(addresses), "URL");
			} else {
				await assertUses(t, () => connect(addresses, patient), parts);
				assertHidesSecret(parseUrl(url));
			}
		}
	});
}

for (const { name, variables, files = {}, option, result, refused } of settings) {
	test(`the settings: ${name}`, async (t) => {
		for (const [path, content] of Object.entries(files)) {
			writeFileSync(path, content);
		}
		if (option === undefined) {
			const make = () => withVariables(variables);
			await (refused ? assertRefused(make, ...refused) : assertUses(t, make, result));
			return;
		}
		// Only `connect` takes addresses, and it reads no variables. So the program's addresses never get a variable's secret.
		const { env } = process;
		t.after(() => Object.assign(process, { env }));
		process.env = variables;
		const make = () => connect(option, patient);
		if (option.includes("@")) {
			await (refused ? assertRefused(make, ...refused) : assertUses(t, make, result));
		} else {
			await assertUses(t, make, { addresses: refused ? ["lock1:5625"] : result.addresses, tls: false });
		}
	});
}

test("a damaged URL gives a URL or an error without the secret", () => {
	const roll = dice(1);
	const pieces = [..."@:,/?%[]= \n\0é\ud800", "", "%ff", "ca=", "A"];
	for (let i = 0; i < 2000; i++) {
		const characters = [...(urls[roll(urls.length)]?.url ?? "")];
		for (let left = roll(3); left >= 0; left--) {
			characters[roll(characters.length)] = pieces[roll(pieces.length)] ?? "";
		}
		try {
			assert.ok(parseUrl(characters.join("")).addresses.length > 0);
		} catch (error) {
			assert.match(String(error), /^TypeError: .*the URL/);
			assertHidesSecret(String(error));
		}
	}
});

test("a URL stands alone, and has a limit", () => {
	for (const addresses of [GENERATED.split(","), ["lock1", GENERATED], `lock1,stiles://lock2:${SECRET}`]) {
		assertRefused(() => connect(addresses), "URL");
	}
	const twoInOne = Buffer.from(Object.values(certificates).join(""), "hex").toString("base64url");
	assertRefused(() => connect(`stiles://lock1?ca=${twoInOne}`), "CA 1");
	assertRefused(() => connect(GENERATED + "A".repeat(65_536)), "64 KiB");
});

test("a URL in the wrong place is not shown", () => {
	const names = ["SECRET", "SECRET_FILE", "TLS", "TLS_CA", "TLS_CERT", "TLS_KEY", "NAME", "RETRY_FOR", "PLAINTEXT", "URL_FILE"];
	for (const url of [GENERATED, `stile://${SECRET}@lock1`, `stiles://lock1:${SECRET}`]) {
		for (const name of names) {
			assertRefused(() => withVariables({ [`STILE_${name}`]: url }), `STILE_${name}`);
		}
		for (const option of ["name", "plaintext"]) {
			assertRefused(() => connect("127.0.0.1:1", { [option]: url }), option);
		}
		assertRefused(() => connectFromEnv(url as ConnectOptions), "the options are");
	}
	assertRefused(() => connect(new URL(`stile://${SECRET}@lock1`) as unknown as string), "as a string");
});

async function lockOnce(client: Client): Promise<void> {
	await using locks = client;
	await locks.lock("door", (lock) => assertHidesSecret(locks, lock));
}

async function assertFails(client: Client, reason: RegExp): Promise<void> {
	await using locks = client;
	await assert.rejects(locks.acquire("door"), (error: Error) => {
		assertHidesSecret(error);
		assert.match(error.message, reason);
		return true;
	});
}

test("stile:// obeys plaintext", async () => {
	await using server = await startTestServer();
	await lockOnce(connect(`stile://${SECRET}@${server.address}`, patient));
	// The system refuses a TCP connection to a multicast address, so no packet leaves.
	const far = `stile://${SECRET}@224.0.0.1`;
	await assertFails(connect(far, patient), /not sent beyond loopback/);
	await assertFails(connect(far, { ...patient, plaintext: true }), /no server could be reached(?!.*loopback)/);
});

const FLAGS = [`--tls-cert=${folder}/cert`, `--tls-key=${folder}/key`, `--secret-file=${folder}/secret`];

function openssl(more: string): void {
	const command = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 ${more}`;
	execFileSync("openssl", command.split(" "), { stdio: "pipe" });
}

/** Writes the files of a node, with a new CA like that of `stile setup`. Returns the CA for a URL. */
function replaceFiles(secret: string): string {
	writeFileSync("secret", secret, { mode: 0o600 });
	openssl("-subj /CN=ca -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.pem");
	const extensions = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
	openssl(`-subj /CN=node ${extensions} -CA ca.pem -CAkey ca.key -keyout key -out cert`);
	return new X509Certificate(readFileSync("ca.pem")).raw.toString("base64url");
}

test("a URL and the options at a real node", async () => {
	const ca = replaceFiles(SECRET);
	await using server = await startRealServer({ flags: FLAGS });
	const start = `stiles://${SECRET}@${server.addresses}`;
	const [good, wrongCa] = [`${start}?ca=${ca}`, `${start}?ca=${OTHER_CA}`];
	const wrongSecret = good.replace(SECRET, `${SECRET}x`);
	for (const make of [
		(url: string, options?: ConnectOptions) => connect(url, { ...patient, ...options }),
		(url: string, options?: ConnectOptions) => withVariables({ STILE_URL: url }, options),
	]) {
		await lockOnce(make(good));
		await lockOnce(make(good, { tls: false, plaintext: true }));
		await lockOnce(make(good, { tls: true }));
		await lockOnce(make(`${good},${OTHER_CA}`));
		await lockOnce(make(`${wrongCa},${ca}`));
		await lockOnce(make(wrongCa, { tls: { ca: readFileSync("ca.pem") } }));
		await lockOnce(make(wrongSecret, { secret: SECRET }));
		await assertFails(make(wrongCa), /certificate/);
		await assertFails(make(start), /certificate/);
		await assertFails(make(wrongSecret), /the secret is missing or wrong/);
		await assertFails(make(good, { secret: pathToFileURL(start) }), /the secret file .*ENOENT/);
	}
	// A closed client releases through a copy of its driver.
	const closed = connect(good, patient);
	const { key, token } = await (await closed.acquire("gate")).detach();
	await closed.close();
	await assert.rejects(closed.release(key, token), /the lock is released/);
	assert.equal(await server.isHeld("gate"), false);
});

test("a client certificate keeps the URL's CAs", async () => {
	const ca = replaceFiles(SECRET);
	mkdirSync("client@1"); // as in the credentials of a template unit of systemd
	openssl("-subj /CN=client -keyout client@1/key -out client@1/cert");
	await using server = await startRealServer({ flags: [...FLAGS, `--tls-client-ca=${folder}/client@1/cert`] });
	const url = `stiles://${SECRET}@${server.addresses}?ca=${ca}`;
	await lockOnce(connect(url, { ...patient, tls: { cert: readFileSync("client@1/cert"), key: readFileSync("client@1/key") } }));
	await lockOnce(withVariables({ STILE_URL: url, STILE_TLS_CERT: "client@1/cert", STILE_TLS_KEY: "client@1/key" }));
});

test("new connections and lifelines read the file again", { timeout: 60_000 }, async (t) => {
	const connected = t.mock.method(Lifeline.prototype, "connected");
	const hasLifeline = (secret: string) => connected.mock.calls.some((call) => call.arguments[2] === secret);
	const ca = replaceFiles(SECRET);
	await using server = await startRealServer({ flags: FLAGS });
	writeFileSync("url", `stiles://${SECRET}@${server.addresses}?ca=${ca}\n`);
	await using locks = withVariables({ STILE_URL_FILE: "url" }, { retryForMs: 60_000, freeAfterExitMs: 0 });
	await locks.lock("door", () => {});
	writeFileSync("url", `stiles://another@127.0.0.1:1?ca=${replaceFiles("another")}\n`); // the client keeps the first addresses
	await server.restart();
	await locks.lock("gate", async () => {
		while (!hasLifeline("another")) {
			await setTimeout(10, undefined, { signal: t.signal });
		}
	});
});

test("a file that has become invalid fails the connection", async () => {
	for (const [content, reason] of [
		[`stile://${SECRET}@lock1`, /STILE_URL_FILE: .*scheme has changed/],
		[SECRET, /STILE_URL_FILE: .*must begin with/],
	] as const) {
		writeFileSync("url", `stiles://${SECRET}@127.0.0.1:1`);
		const locks = withVariables({ STILE_URL_FILE: "url" });
		writeFileSync("url", content);
		await assertFails(locks, reason);
	}
});
