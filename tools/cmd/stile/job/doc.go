// Package job runs a command while a lock is held, for `stile lock`.
//
// The command runs in its own process group, so that signals reach all its
// processes. Three mechanisms end it:
//
//   - Run passes signals on and follows the terminal's job control. When the
//     lease is about to end it sends SIGTERM to the group, and SIGKILL before
//     the end.
//   - The guard, a watchdog process in its own session, is told when the
//     lease ends. It does the same, a little later, if Run does not: because
//     it was stopped (SIGSTOP), or killed.
//   - On Linux the kernel sends SIGTERM to the command itself, not to its
//     children, when the process of Run dies: for the case that both are
//     killed.
//
// The command starts only after the guard knows its group, so it never runs
// unsupervised.
//
// None of the three helps if a process leaves the group (setsid, a daemon), or if
// the whole machine is paused. Only the fencing token protects the resource then.
package job
