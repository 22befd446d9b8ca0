/** Jest without a transformer for ESM. package.json turns its fake timers on. */
const { expect, jest: fakes, test } = require("@jest/globals");

require("./cases.cjs")({ test, expect, fakes, stile: require("stile-lock"), testing: require("stile-lock/testing") });
