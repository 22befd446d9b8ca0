// Package job runs a command while a lock is held, for `stile lock`.
//
// The job is the command and all its descendants, except daemons. timeout(1) and shells
// with job control create further process groups, and su, sudo and script create further
// sessions. So the descendants are looked up in the process table. A descendant is a
// process that
//
//   - is a descendant's child, or is in a descendant's group or session, unless that is
//     also the caller's;
//   - was a descendant at the previous search; or
//   - is an orphan of the job. On Linux the process of Run adopts these orphans. On
//     macOS, and after that process has died, they are recognized by a variable
//     that they inherit in their environment.
//
// A daemon is a session whose leader has no parent in the job. A signal can
// make any session look like that, so the sessions of the job are pinned before it
// is sent.
//
// On other systems than these two, the job is the command's process group.
//
// The command gets a process group of its own: a signal reaches all of a group at once, the group
// identifies orphans without the process table, and `kill 0` spares the caller. On a terminal, Run hands
// the terminal to that group, and a witness tells Run which keys the group has received.
//
// On a Linux terminal, a command that needs the caller's group stays in it, see shareGroup. The job's
// processes in that group are signalled one by one, except with what the whole group has received already.
//
// Three mechanisms end the job, and only the first that acts sends SIGTERM. The first two follow a schedule:
//
//   - Run passes signals on and follows the terminal's job control. When the
//     lease is about to end it sends SIGTERM to the job, and SIGKILL before
//     the end.
//   - The guard, a watchdog process in its own session, is told when the
//     lease ends. It does the same, a little later, if Run does not: because
//     it was stopped (SIGSTOP), or killed.
//   - On Linux the kernel sends SIGTERM to the command's group when both
//     processes have died. In the caller's group, only the command gets it.
//
// With Options.SignalCommandOnly, each of them sends SIGTERM to the command alone. The rest of the
// job gets its one SIGTERM from Run or the guard, after the command has exited.
//
// After the death of Run, the guard releases the lock as soon as the job is gone.
// Run ends the guard before it returns, so the guard can't release a record that
// the caller makes of the lock afterwards.
//
// None of the three helps against a daemon, or if the whole
// machine is paused. Only the fencing token protects the resource then.
//
// # The cost of a search
//
// A machine may run hundreds of jobs, so on Linux the usual job never reads the entries of older processes. While it
// runs, Run and the guard look at its known processes, and at new pids if one of these processes has used CPU time,
// see members.follow. They do the same before a signal, see members.catchUp. When the command has exited, Run asks
// the kernel whether it has a child left, see members.noteExtinction. The whole table is read for SIGKILL, and for leftovers.
//
// # Processes that can be missed
//
// The guard lists the job's processes every second, and otherwise recognizes them by the
// inherited variable. A process can keep running after the lock is released in the cases of
// docs/cli-reference.md, and in these:
//
//   - In a container without the capability SYS_PTRACE, Run can't see the pipes of other users.
//     It then doesn't wait for a reader that su has left behind.
//   - On macOS, Run can't see pipes at all, nor whether a process is busy. It ends a reader like any
//     other leftover, and Options.Patient waits for the whole grace period.
//   - The guard can miss a daemon that has just started, if the daemon has cleared its
//     environment or runs as another user.
//   - If Run is killed with SIGKILL, the guard can miss a process that is less than a second old.
//     This happens only if the process has cleared its environment, is outside the command's own
//     process group, and has lost its parent. Such a process can be older if its parents have forked and
//     exited during two searches in a row.
//   - In the caller's group, Run misses the processes of other users if /proc hides them (hidepid).
package job
