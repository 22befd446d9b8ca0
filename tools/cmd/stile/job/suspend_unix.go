//go:build unix

package job

import (
	"os"
	"syscall"
	"time"
)

// stopped follows the command when job control has stopped it: the shell has
// to see this process stop.
func (r *run) stopped(s syscall.Signal) {
	switch {
	case r.tty == nil || r.exited || r.ending:
	case r.sharesGroup() && s != syscall.SIGTSTP: // this process doesn't catch the others, so it stops if they were sent to the group
	case asksForTerminal(s) && r.tty.mine():
		r.handOver()
	case s == syscall.SIGSTOP && r.tty.group() != r.child: // only the command was stopped, so keep the lock
	default:
		r.stopWithJob(s)
	}
}

func asksForTerminal(s syscall.Signal) bool { return s == syscall.SIGTTIN || s == syscall.SIGTTOU }

// handOver gives the terminal to the command's own group, where a process was stopped for using it.
func (r *run) handOver() {
	r.tty.give(r.child)
	_ = syscall.Kill(-r.child, syscall.SIGCONT) // the group may have ended
}

// stopWithJob stops the rest of the job and this process, and returns when they go on.
func (r *run) stopWithJob(s syscall.Signal) {
	_ = r.job.signal(otherGroups, syscall.SIGTSTP) // the guard ends a process that runs on
	r.tty.take()
	target := 0 // the caller's group
	if r.sharesGroup() {
		// After the stop, the witness could not explain the signals that have come so far.
		r.followGroup()
		for len(r.o.Signals) > 0 {
			r.receive((<-r.o.Signals).(syscall.Signal))
		}
		target = os.Getpid() // the terminal has told the others
	}
	stopSelf(target, s, r.continued)
	r.resume()
}

// resume goes on after a stop, if the lock is still held.
func (r *run) resume() {
	to := wholeJob
	// A new Ctrl+Z discards a SIGCONT that the witness has not handled yet, and must not be undone.
	if r.reachedGroup(syscall.SIGCONT) || r.sharesGroup() && r.witness.unmatched[syscall.SIGTSTP] {
		to = otherGroups
	}
	if r.ending {
		return
	}
	r.renew()
	if r.isTooLate() {
		r.look()
		return
	}
	if !r.sharesGroup() && r.tty.interactive() {
		r.tty.give(r.child)
	}
	_ = r.job.signal(to, syscall.SIGCONT) // the job may have ended
}

// notStopped is how long stopSelf waits for an effect.
const notStopped = 200 * time.Millisecond

// stopSelf stops this process, or its group, with the signal that stopped the command, and
// returns after it has consumed SIGCONT. It returns early for an orphaned group,
// which the kernel doesn't stop.
func stopSelf(target int, by syscall.Signal, continued <-chan os.Signal) {
	select {
	case <-continued: // discard an old signal
	default:
	}
	// SIGTTIN has its default action. SIGTSTP was caught, so it needs uncatch.
	s := syscall.SIGTTIN
	if !asksForTerminal(by) {
		restore, ok := uncatch(syscall.SIGTSTP)
		defer restore() // only after the signal has taken effect
		if ok {
			s = syscall.SIGTSTP
		}
	}
	_ = syscall.Kill(target, s) // this process is among the targets
	for {
		began := time.Now()
		select {
		case <-continued:
			return
		case <-time.After(notStopped):
			if time.Since(began) < 2*notStopped {
				return
			}
			// It was stopped, and the signal is on its way.
		}
	}
}
