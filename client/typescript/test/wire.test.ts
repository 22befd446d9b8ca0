import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Address } from "../src/machine/address.js";
import * as wire from "../src/machine/wire.js";

/** The vectors of the protocol: protocol/testdata/vectors/README.md says what is in them. */
function vectors(name: string) {
	const file = new URL(`../../../../protocol/testdata/vectors/${name}.json`, import.meta.url);
	return JSON.parse(readFileSync(file, "utf8"));
}

const bytes = (hex: string): string => Buffer.from(hex, "hex").toString("latin1");

/** A field of a vector, as bytes. */
function field(of: Record<string, string>, name: string): string {
	const hex = of[`${name}_hex`];
	return hex === undefined ? (wire.encode(of[name] ?? "") ?? "") : bytes(hex);
}

test("answers are read as the vectors say", () => {
	for (const { name, hex, answer: expected } of vectors("answers")) {
		const [line = ""] = new wire.Lines().feed(bytes(hex));
		const answer = wire.parseAnswer(line);
		if (!expected) {
			assert.equal(answer, undefined, name);
			continue;
		}
		assert.ok(answer, name);
		assert.equal(answer.op, expected.op, name);
		assert.equal(answer.request, expected.for ?? "?", name);
		assert.equal(answer.key, field(expected, "key") || "?", name);
		assert.equal(answer.token, expected.token ?? "", name);
		assert.equal(answer.leaseMs, expected.lease_ms ?? 0, name);
		assert.equal(answer.nonce, expected.nonce ?? "", name);
		assert.equal(answer.address, field(expected, "addr"), name);
		assert.deepEqual(answer.profiles, expected.profiles ?? [], name);
		assert.equal(answer.code, expected.code ?? "", name);
		assert.equal(answer.text, field(expected, "text"), name);
	}
});

test("requests are written as the vectors say", () => {
	for (const { name, hex, request } of vectors("requests")) {
		if (!request) {
			continue;
		}
		const key = field(request, "key");
		const { op, wait_ms, lease_ms, token, nonce = "", share } = request;
		const lines: Record<string, () => string> = {
			A: () => wire.acquire(key, wait_ms, lease_ms, nonce, share),
			R: () => wire.release(key, token),
			K: () => wire.keep(key, token, lease_ms),
			C: () => wire.cancel(key, nonce),
			P: () => wire.ping(key),
			H: () => wire.hello(field(request, "name"), field(request, "secret")),
		};
		assert.equal(lines[op]?.(), bytes(request.shortest?.hex ?? hex), name);
	}
});

test("keys, names and secrets are refused where a server would refuse them", () => {
	for (const { name, refusal } of vectors("requests")) {
		if (refusal?.key) {
			assert.ok(wire.isKey(field(refusal, "key")), name);
		}
	}
	for (const key of ["", "?", "a b", "a\nb", "a\x7f", "k".repeat(256)]) {
		assert.ok(!wire.isKey(key), key);
	}
	assert.ok(!wire.isName("n".repeat(65)) && wire.isName("n".repeat(64)));
	assert.equal(wire.encode("\ud800"), undefined);
});

test("a stream is cut into the same lines wherever its reads end", () => {
	for (const { name, hex, lines, pending, too_long } of vectors("lines")) {
		const data = bytes(hex);
		const expected = lines.map((line: { hex: string }) => bytes(line.hex));
		for (let cut = 0; cut <= data.length; cut++) {
			const cutter = new wire.Lines();
			assert.deepEqual([...cutter.feed(data.slice(0, cut)), ...cutter.feed(data.slice(cut))], expected, `${name} at ${cut}`);
			assert.equal(cutter.tooLong, too_long, `${name} at ${cut}`);
			if (!too_long) {
				assert.equal(cutter.pending.length, pending, `${name} at ${cut}`);
			}
		}
	}
});

test("durations are written in their shortest form", () => {
	for (const { ms, shortest } of vectors("seconds")) {
		assert.equal(wire.formatMs(ms), shortest);
	}
});

test("all codes of the registry are known", () => {
	for (const { code, no_effect } of vectors("codes")) {
		assert.equal(wire.hadNoEffect(code), no_effect, code);
	}
	assert.ok(!wire.hadNoEffect("frobnicated"));
});

test("spellings of one address are one server", () => {
	const id = (text: string) => Address.parse(text).id;
	assert.equal(id("[::ffff:127.0.0.1]:1"), id("127.0.0.1:1"));
	assert.equal(id("[0:0::1]:1"), id("[::1]:1"));
	assert.equal(id("Lock1.Example.:1"), id("lock1.example:1"));
	assert.notEqual(id("a@b:1"), id("b:1"));
	for (const text of ["localhost:1", "127.0.0.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "x.localhost:1"]) {
		assert.ok(Address.parse(text).isLoopback, text);
	}
	assert.ok(Address.parse("0.0.0.0:1").isUnspecified && Address.parse("[::]:1").isUnspecified);
	for (const text of ["", "lock1", "lock1:", "lock1:0", "lock1:65536", "[::1%eth0]:1", "::1:1", "lo ck:1"]) {
		assert.throws(() => Address.parse(text), TypeError, text);
	}
});
