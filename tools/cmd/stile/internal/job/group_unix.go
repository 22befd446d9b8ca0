//go:build unix

package job

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// needsCallersGroup reports whether a command on a terminal can't work in a group of its own.
func (r *run) needsCallersGroup(c Command, self process) bool {
	cannotAskForTerminal := self.ignores(syscall.SIGTTIN) && !r.tty.interactive()
	// As a group's leader, setsid(1) forks and exits, and so makes a daemon of its command.
	return isPiped() || cannotAskForTerminal || filepath.Base(c.Path) == "setsid"
}

// isPiped reports whether a pager may read the output, and need the terminal. ksh joins a pipeline with sockets.
// The input doesn't count, because it is a pipe in a here-document and in `list | while read` too.
func isPiped() bool {
	return slices.ContainsFunc([]*os.File{os.Stdout, os.Stderr}, func(output *os.File) bool {
		info, err := output.Stat()
		return err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
	})
}

// isAloneInGroup reports whether this process has its group to itself, as a command that was typed at a prompt has.
func isAloneInGroup() bool {
	self := os.Getpid()
	if syscall.Getpgrp() != self || isPiped() {
		return false
	}
	// Without a process table, assume the common case.
	others, _ := processesOf(func(pid, _ int) bool { return pid != self && groupOf(pid) == self })
	return len(others) == 0
}

// shareGroup leaves the command in the caller's group if it needs that, and if the job can be told from the
// caller's other processes. That takes the process table, and the adoption of orphans.
func (r *run) shareGroup(c Command) {
	group := syscall.Getpgrp() // 0 if its leader is outside the PID namespace
	// A session's leader has no caller in its group, and its exit would send SIGHUP to the leftovers there.
	session, err := unix.Getsid(0)
	if r.tty == nil || r.job.adopter == 0 || group == 0 || err != nil || session == os.Getpid() {
		return
	}
	self, err := readProcess(os.Getpid())
	if err != nil || !r.needsCallersGroup(c, self) {
		return
	}
	// The orphans of an inherited child, such as the tee of `stile lock … > >(tee log)`, would look like those of the job.
	children, err := processesOf(func(pid, _ int) bool { return isChild(pid) && groupOf(pid) == group })
	if err != nil || len(children) > 0 {
		return
	}
	r.witness = startWitness(group, r.job.mark)
	if r.witness != nil {
		r.job.shared = group
	}
}

// sharesGroup reports whether the command was started in the caller's group.
func (r *run) sharesGroup() bool { return r.job.shared != 0 }

// passEarlySignals comes before the command starts. The group may have received these signals before the starter was in it.
func (r *run) passEarlySignals() {
	r.witness.news()
	r.callersWitness.news()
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
	to := wholeJob
	if s == syscall.SIGINT && r.callerGotControlC() {
		r.out.Interrupted = true
		if r.job.commandOnly {
			// The terminal would signal the command's whole group, and a shell there waits for its child.
			r.pinJob()
			_ = syscall.Kill(-r.child, s) // the group may have ended
			to = otherGroups
		}
	} else if s == syscall.SIGINT {
		forgetInterrupt() // it came from kill(1), so the command's status counts
	}
	if s == syscall.SIGTSTP {
		r.gotSIGTSTP = true
	}
	r.pass(s, to)
	if s == syscall.SIGTSTP && r.exited && r.tty != nil {
		r.stopWithJob(s)
	}
}

// callerGotControlC reports whether a SIGINT for this process came from the terminal, while the command has its own group.
func (r *run) callerGotControlC() bool {
	return !r.sharesGroup() && r.tty.mine() && (r.callersWitness == nil || slices.Contains(r.callersWitness.news(), syscall.SIGINT))
}

// sameSignal is the time within which two requests to stop count as one. timeout(1) signals both
// its child and the child's group.
const sameSignal = 100 * time.Millisecond

// pass hands a signal on to the job.
func (r *run) pass(s syscall.Signal, to reach) {
	isStop := s == syscall.SIGTERM || s == syscall.SIGINT
	if isStop && time.Since(r.passedAt[s]) < sameSignal {
		return
	}
	sparesOthers := r.job.commandOnly && s != syscall.SIGTSTP // nobody renews the lease of a suspended job
	if to == wholeJob && !sparesOthers {
		r.sentToGroup[s] = true
	}
	if !Ends(s) && sparesOthers {
		_ = r.job.signalCommand(to, s) // as below
		return
	}
	if !Ends(s) {
		_ = r.job.signal(to, s) // only a signal that should end the job is worth a warning
		return
	}
	r.pinJob()
	if isStop {
		r.cutWaitShort()
		r.askedToStop = true
	}
	r.left.skipsDaemons = r.exited
	if s == syscall.SIGTERM {
		r.stop.take(r.job)
		r.hadSIGTERM = true
	}
	err := r.job.ask(to, s)
	r.passedAt[s] = time.Now()
	if to == wholeJob && (err == syscall.EPERM || r.foreign()) {
		name := unix.SignalName(s)
		r.o.Warn("%s can't be passed on to the command, as it runs as another user (by sudo?): it keeps running and holds the lock. To end it: sudo kill -s %s -- %s", name, strings.TrimPrefix(name, "SIG"), r.job.killArgs())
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

// followGroup passes the signals of the command's group on to the other groups of the job.
func (r *run) followGroup() {
	for _, s := range r.witness.news() {
		switch {
		case asksForTerminal(s):
			if !r.sharesGroup() && !r.ending && r.tty.mine() {
				r.handOver() // stopped misses this if the command ignores the signal, as timeout(1) does, or has exited
			}
		case !r.sharesGroup() && !r.isFromKeyboard(s), s == syscall.SIGCONT: // for SIGCONT, see resume
		case s == syscall.SIGTSTP && r.exited:
			r.stopWithJob(s)
		case s == syscall.SIGTSTP && (!r.sharesGroup() || groupOf(r.child) != r.child): // see stopped; timeout(1) leaves the group
		case !Ends(s):
			r.pass(s, otherGroups)
		default:
			if s == syscall.SIGINT && (!r.sharesGroup() || r.tty.mine()) && !r.isTimeoutDue() {
				r.out.Interrupted, r.out.CallerMissedIt = true, r.out.CallerMissedIt || !r.sharesGroup()
			}
			r.guard.pin(r.job.pinRecent())
			r.pass(s, otherGroups)
		}
	}
	if r.witness != nil && r.witness.owed == 0 { // it has reported every signal so far
		clear(r.sentToGroup)
		r.managesGroups = false // until reap looks again, so the keys count for leftovers
	}
}

// isFromKeyboard reports whether a signal of the command's own group counts as a key that the user has pressed.
// A command that manages process groups decides by itself what the keys reach, and may signal its own group.
func (r *run) isFromKeyboard(s syscall.Signal) bool {
	hasKey := s == syscall.SIGINT || s == syscall.SIGQUIT || s == syscall.SIGTSTP
	mayBeItsOwn := r.managesGroups && !time.Now().Before(r.timeoutAt)
	return hasKey && r.tty.has(r.child) && !r.sentToGroup[s] && !mayBeItsOwn
}

// isTimeoutDue reports whether a SIGINT of the command's own group may be that of timeout(1).
func (r *run) isTimeoutDue() bool {
	late := time.Since(r.timeoutEnds)
	return !r.sharesGroup() && late >= 0 && late < timeoutSignalsWithin
}

// noteTimeout lets the keys count under timeout(1), for a typed command with a redirection. In a script,
// such a command doesn't get the terminal, so the keys reach this process itself.
func (r *run) noteTimeout(c Command) {
	limit := timeoutOf(c.Args)
	if limit > 0 {
		r.timeoutEnds = time.Now().Add(limit)
	}
	if limit > 0 && r.tty != nil && r.tty.isAlone && !r.tty.interactive() {
		r.timeoutAt = time.Now().Round(0).Add(limit) // the wall clock goes on while the machine sleeps, as that of timeout does
	}
}

// noteControlC is called when the command has exited. Run may not have received the signal yet that has ended it.
func (r *run) noteControlC(ws syscall.WaitStatus) {
	diedOfIt := ws.Signaled() && ws.Signal() == syscall.SIGINT
	r.out.Interrupted = r.out.Interrupted || diedOfIt && (r.sharesGroup() && r.tty.mine() || r.tty.has(r.child))
	r.followGroup()
	// sudo reads Ctrl+C as a byte for a terminal of its own, so even a shared group gets no signal.
	hadKeyboard := r.tty.has(r.child) || r.sharesGroup() && r.tty.interactive()
	if diedOfIt && hadKeyboard && r.passedAt[syscall.SIGINT].IsZero() {
		r.out.CallerMissedIt = true
	}
}

// dismissWitness is polled after the command has exited. It ends a witness that alone keeps the command's own
// group alive. The caller's group then gets the terminal, so that the keys still have an effect.
func (r *run) dismissWitness() {
	if r.job.witness == 0 || r.job.usesOwnGroup() {
		return
	}
	r.followGroup()
	r.witness.close()
	r.witness, r.job.witness = nil, 0
	if r.tty.has(r.child) {
		r.tty.reclaim()
	}
}
