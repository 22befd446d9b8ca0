//go:build unix

package job

import (
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// On a terminal the command stays in the caller's process group, as under flock(1). It can then use the
// terminal beside the rest of a pipeline, and Ctrl+C reaches the calling script too. This file keeps
// Run from repeating a signal that the whole group has received.

// shareGroup leaves the command in the caller's group, if the job can be told from the caller's other
// processes. That needs the process table, and the adoption of orphans.
func (r *run) shareGroup() {
	group := syscall.Getpgrp() // 0 if its leader is outside the PID namespace
	if r.tty == nil || r.job.adopter == 0 || group == 0 {
		return
	}
	// A session's leader has no caller in its group, and its exit would send SIGHUP to the leftovers there.
	session, err := unix.Getsid(0)
	if err != nil || session == os.Getpid() {
		return
	}
	_, err = readProcess(os.Getpid())
	if err != nil {
		return
	}
	table, err := processesOf(func(int) bool { return true })
	if err != nil {
		return
	}
	// The orphans of an inherited child, such as the tee of `stile lock … > >(tee log)`, would look like those of the job.
	if slices.ContainsFunc(table, func(p process) bool { return p.parent == os.Getpid() && p.group == group }) {
		return
	}
	r.witness = startWitness(group, r.job.mark)
	if r.witness == nil {
		return
	}
	r.job.shared = group
}

// sharesGroup reports whether the command was started in the caller's group.
func (r *run) sharesGroup() bool { return r.job.shared != 0 }

// passEarlySignals comes before the command starts. The group may have received these signals before the starter was in it.
func (r *run) passEarlySignals() {
	r.witness.news()
	for len(r.o.Signals) > 0 {
		r.pass((<-r.o.Signals).(syscall.Signal), wholeJob)
	}
	if r.witness != nil {
		clear(r.witness.unmatched)
	}
}

// receive handles a signal that this process has caught.
func (r *run) receive(s syscall.Signal) {
	if r.reachedGroup(s) {
		return
	}
	if s == syscall.SIGINT && r.sharesGroup() {
		forgetInterrupt() // it came from kill(1), so the command's status counts
	}
	r.pass(s, wholeJob)
}

// catchUp handles the signals that have come so far. After a stop, the witness could not explain them any more.
func (r *run) catchUp() {
	r.followGroup()
	for len(r.o.Signals) > 0 {
		r.receive((<-r.o.Signals).(syscall.Signal))
	}
}

// groupSignalLag is how long Run waits whether a signal also goes to the group. timeout(1) signals its child first.
const groupSignalLag = 50 * time.Millisecond

// reachedGroup reports whether the whole shared group has received a signal that this process has caught.
func (r *run) reachedGroup(s syscall.Signal) bool {
	if !r.sharesGroup() {
		return false
	}
	r.followGroup()
	if r.witness.explains(s) {
		return true
	}
	time.Sleep(groupSignalLag)
	r.followGroup()
	return r.witness.explains(s)
}

// followGroup passes the signals of the shared group on to the other groups of the job.
func (r *run) followGroup() {
	for _, s := range r.witness.news() {
		switch {
		case s == syscall.SIGCONT: // see resume
			continue
		case s == syscall.SIGTSTP && r.exited:
			r.stopWithJob(s)
			continue
		case s == syscall.SIGTSTP && !r.commandLeadsGroup(): // see stopped
			continue
		case Ends(s):
			r.pinRecent()
		}
		r.out.Interrupted = r.out.Interrupted || s == syscall.SIGINT && r.tty.mine()
		r.pass(s, otherGroups)
	}
}

// commandLeadsGroup reports whether the command is in a group of its own. timeout(1) makes one.
func (r *run) commandLeadsGroup() bool {
	group, err := syscall.Getpgid(r.child)
	return err == nil && group == r.child
}

// noteControlC is called when the command has exited. Run may not have received the signal yet that has ended it.
func (r *run) noteControlC(ws syscall.WaitStatus) {
	diedOfIt := ws.Signaled() && ws.Signal() == syscall.SIGINT
	if r.sharesGroup() {
		r.out.Interrupted = r.out.Interrupted || diedOfIt && r.tty.mine()
		r.followGroup()
		// sudo reads Ctrl+C as a byte for a terminal of its own, so the group gets no signal.
		r.out.CallerMissedIt = diedOfIt && r.passedAt[syscall.SIGINT].IsZero() && r.tty.interactive()
		return
	}
	// The witness is in the command's own group, which it would keep alive.
	sawIt := slices.Contains(r.witness.news(), syscall.SIGINT) && r.passedAt[syscall.SIGINT].IsZero()
	r.witness.close()
	r.witness = nil
	r.out.Interrupted = (diedOfIt || sawIt) && r.tty.has(r.child)
	r.out.CallerMissedIt = r.out.Interrupted
}
