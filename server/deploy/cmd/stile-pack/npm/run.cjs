// Runs a program as if it were this process: with its arguments, streams, signals and exit status.
const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { programPath } = require("./programs.cjs");

const parent = process.ppid;

// On Windows the console sends these to the program too, and kill() would end it at once.
const windows = process.platform === "win32";
/** @type {NodeJS.Signals[]} */
const signals = windows ? ["SIGINT", "SIGBREAK"] : ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2", "SIGALRM"];

/** @param {unknown} error */
function fail(error) {
	console.error(error instanceof Error ? error.message : error);
	process.exit(1);
}

/**
 * npx gives its signals to a shell between it and this process. Debian's shell then dies, and passes nothing on.
 * @param {import("node:child_process").ChildProcess} child
 */
function stopWithNpx(child) {
	const { npm_lifecycle_event: event, npm_lifecycle_script: script = "" } = process.env;
	if (event !== "npx" || !/^["']?stile(d|-server)?["']?$/.test(script)) return;
	const timer = setInterval(() => {
		if (process.ppid === parent) return;
		clearInterval(timer);
		child.kill("SIGTERM");
	}, 100).unref();
}

/** @param {"stiled" | "stile"} program */
exports.run = (program) => {
	/** @type {import("node:child_process").ChildProcess} */
	let child;
	// Before the start, so that no signal ends this process alone.
	for (const signal of signals) process.on(signal, () => windows || child.kill(signal));
	try {
		child = spawn(programPath(program), process.argv.slice(2), { stdio: "inherit" });
	} catch (error) {
		return fail(error);
	}
	stopWithNpx(child);
	child.on("error", fail);
	child.on("exit", (status, signal) => {
		if (signal === null) process.exit(status);
		// A shell stops a loop only if its command died of the signal. Node ignores some, so set a status too.
		process.exitCode = 128 + constants.signals[signal];
		process.removeAllListeners(signal);
		process.kill(process.pid, signal);
	});
};
