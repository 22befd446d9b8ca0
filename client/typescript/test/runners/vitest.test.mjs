import { createRequire } from "node:module";
import { expect, test, vi } from "vitest";

const require = createRequire(import.meta.url);

vi.useFakeTimers();
const stile = await import("stile-lock");
require("./cases.cjs")({ test, expect, fakes: vi, stile, testing: await import("stile-lock/testing") });

test("the errors of the ESM and the CommonJS build are instances of each other's classes", () => {
	const common = require("stile-lock");
	class Own extends stile.ClosedError {}
	expect(common.ClosedError).not.toBe(stile.ClosedError);
	expect(new common.ClosedError("") instanceof stile.ClosedError).toBe(true);
	expect(new Own("") instanceof common.StileError).toBe(true);
	expect(new common.ClosedError("") instanceof stile.LeaseLostError).toBe(false);
	expect(new common.ClosedError("") instanceof Own).toBe(false);
	expect(null instanceof stile.StileError).toBe(false);
});
