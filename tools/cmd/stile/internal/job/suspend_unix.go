//go:build unix

package job

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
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

	target := 0 // the caller's group
	if r.gotSIGTSTP && !r.tty.has(r.child) {
		target = os.Getpid() // that group has had the signal, and another stile in it would stop again after fg
	}
	r.tty.take(r.child)
	if r.sharesGroup() {
		// After the stop, the witness could not explain the signals that have come so far.
		r.followGroup()
		for len(r.o.Signals) > 0 {
			r.receive((<-r.o.Signals).(syscall.Signal))
		}
		target = os.Getpid() // the terminal has told the others
	}
	wasStopped := stopSelf(target, s, r.continued)
	if !wasStopped && asksForTerminal(s) && !r.tty.mine() {
		r.leaveSession()
	}
	r.resume()
}

// leaveSession is called when the command waits for the terminal, and no shell knows this process any more. Without
// a parent in its session, the command's group is orphaned, so that its use of the terminal fails, as under flock(1).
func (r *run) leaveSession() {
	group := syscall.Getpgrp()
	session, err := unix.Getsid(0)
	if err != nil || group == session {
		return // as under ssh -t, where the terminal comes back from the job of another stile
	}
	// A process can't begin a session while a group has its number.
	r.callersWitness.close()
	r.callersWitness = nil
	_ = syscall.Setpgid(0, r.child) // a failure that matters shows in the next call
	_, err = syscall.Setsid()
	if err != nil {
		_ = syscall.Setpgid(0, group) // that group still has a process
		r.warnOfTerminal.Do(func() {
			r.o.Warn("the command holds the lock and waits for the terminal, which no shell can give it. To end it: kill %d", os.Getpid())
		})
		return
	}
	// No key can reach the job any more, and an inner stile must be alone in its group to leave too.
	r.witness.close()
	r.witness, r.job.witness = nil, 0
}

// resume goes on after a stop, if the lock is still held.
func (r *run) resume() {
	r.gotSIGTSTP = false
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
	if !r.sharesGroup() && r.tty.mayGive() {
		r.tty.give(r.child)
	}
	_ = r.job.signal(to, syscall.SIGCONT) // the job may have ended
}

// notStopped is how long stopSelf waits for an effect.
const notStopped = 200 * time.Millisecond

// stopSelf stops this process, or its group, with the signal that stopped the command, and
// returns after it has consumed SIGCONT. It returns early for an orphaned group,
// which the kernel doesn't stop.
func stopSelf(target int, by syscall.Signal, continued <-chan os.Signal) (wasStopped bool) {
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
			return true
		case <-time.After(notStopped):
			if time.Since(began) < 2*notStopped {
				return false
			}
			// It was stopped, and the signal is on its way.
		}
	}
}
