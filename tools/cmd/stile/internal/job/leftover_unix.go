//go:build unix

package job

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// settleFor is how long Run waits for busy leftovers before it looks what they are. A process that
// the shell has just forked has neither its input nor its session yet.
const settleFor = time.Second

// exitWithin is how long Options.Patient waits for leftovers that are idle. A server may have had its signal
// from the script's trap, and the helpers of a process pool exit only when they see that their parent is gone.
const exitWithin = time.Second

// leftovers is what Run knows of the processes that the command has left behind.
type leftovers struct {
	since   time.Time
	settled bool
	ended   []process // see Outcome.EndedProcesses

	// These are about the leftovers that are no readers.
	others  progress
	overdue bool      // they have had their time to exit
	killAt  time.Time // zero until they have had SIGTERM

	readers progress
	idle    bool         // the readers have stopped working
	staying map[int]bool // the pids of the idle readers that serve a daemon
	// awaitsDaemons: only the readers in the sessions of daemons are left. skipsDaemons: that wait is over.
	awaitsDaemons, skipsDaemons bool
}

// sparesReaders reports whether only the other leftovers have been told to end.
func (l *leftovers) sparesReaders() bool { return !l.killAt.IsZero() }

// stopStatuses tell that a command was interrupted, perhaps by a signal that did not pass through Run.
var stopStatuses = []int{
	Status(syscall.SIGHUP), Status(syscall.SIGINT), Status(syscall.SIGQUIT), Status(syscall.SIGKILL), Status(syscall.SIGTERM),
}

// commandEnded is called once, when the command itself has exited.
func (r *run) commandEnded(ws syscall.WaitStatus) {
	r.noteControlC(ws)
	r.exited = true
	r.job.noteExtinction(r.helpers()...)
	if r.job.commandOnly {
		r.job.commandOnly = false
		r.hadSIGTERM = false
	}
	r.out.Status = ws.ExitStatus()
	if ws.Signaled() {
		r.out.Status = Status(ws.Signal())
	}
	r.left.since = time.Now()
	if slices.Contains(stopStatuses, r.out.Status) && !r.askedToStop {
		r.guard.pin(r.job.pinRecent())
	}
}

// helpers returns the pids of the children that Run has started besides the command.
func (r *run) helpers() []int {
	pids := []int{r.guard.pid}
	for _, w := range []*witness{r.witness, r.callersWitness} {
		if w != nil && !w.reaped {
			pids = append(pids, w.pid)
		}
	}
	return pids
}

// searchEvery is how often Run looks for the sessions of the job. Ctrl+C reaches the job without Run.
func (r *run) searchEvery() time.Duration {
	if r.tty != nil {
		return 200 * time.Millisecond
	}
	return time.Second
}

// over reports whether nothing is left to wait for once the command itself has ended.
func (r *run) over() bool {
	switch {
	case r.o.Leftover == LeaveThem && !r.ending:
		return true
	case r.job.live() && !r.settle():
	case !r.job.live():
		return !r.awaitsDaemons()
	case r.foreign():
		text := "the lock is held until they have ended"
		if r.lost {
			text = "they keep running WITHOUT the lock"
		}
		r.warnOnce(text, "the command has ended and left processes of another user behind (by sudo?), which can't be ended: %s. To end them: sudo kill -- %s", text, r.job.killArgs())
		// After a soft break, a release would let the next holder in beside them.
		return r.lost && !time.Now().Before(r.lease.Expires())
	case r.killed && time.Since(r.killAt) > time.Second:
		r.o.Warn("processes of the command can't be killed; releasing the lock anyway")
		return true
	case r.killed:
		_ = r.job.signalAll(syscall.SIGKILL) // a process may have made a new group meanwhile
	case r.ending && !r.hadSIGTERM: // only the command has had it
		r.terminate(r.killAt)
	case r.o.Leftover == EndThem && !r.ending:
		return r.endLeftovers() && !r.awaitsDaemons()
	}
	return false
}

// settle reports whether the daemons among the leftovers are known, and finds them when it is time.
func (r *run) settle() bool {
	if r.left.settled {
		return true
	}
	r.job.search()
	if anyBusy(r.job.members()) && time.Since(r.left.since) < settleFor {
		return false
	}
	r.job.findDaemons()
	r.left.settled = true
	return true
}

// reportLeftovers comes before their SIGTERM.
func (r *run) reportLeftovers(processes []process) {
	r.out.LeftProcesses = true
	r.noteEnded(processes)
	r.o.Warn("the command has ended and left processes behind: %s; sending them SIGTERM, see --leftover", r.job.namesOf(processes))
}

func (r *run) noteEnded(processes []process) {
	if !r.askedToStop {
		r.left.ended = append(r.left.ended, processes...)
		r.out.EndedProcesses = r.job.namesOf(r.left.ended)
	}
}

// cutWaitShort comes before a signal that stops the job. The command can't have seen that signal if it has
// exited, so its success must not hide the end of the leftovers that Run was waiting for.
func (r *run) cutWaitShort() {
	if !r.exited || !r.isPatient() {
		return
	}
	_, others := r.job.splitReaders(r.left.reads)
	if len(others) > 0 {
		r.noteEnded(others)
	}
}

// namesOf lists processes for the user. It leaves out their arguments, which may have secrets.
func (m *members) namesOf(processes []process) string {
	const most = 5
	if len(processes) == 0 { // there is no process table
		return fmt.Sprintf("the process group %d", m.command.pid)
	}
	var names []string
	for _, p := range processes[:min(most, len(processes))] {
		names = append(names, fmt.Sprintf("%s (pid %d)", shown.Text(p.name), p.pid))
	}
	if len(processes) > most {
		names = append(names, fmt.Sprintf("and %d more", len(processes)-most))
	}
	return strings.Join(names, ", ")
}

// noteSurvivors is called when Run waits for nothing more.
func (r *run) noteSurvivors() {
	if r.o.Leftover == LeaveThem {
		r.job.search() // the other choices have just searched
	}
	if r.job.knows(func(p process) bool { return !p.zombie && !p.isGuard }) {
		r.out.LeftProcesses = true
	}
}

// endLeftovers is polled for EndThem, and reports whether only the readers that stay are left. Readers get to
// finish their input, which ends when the other leftovers have ended.
func (r *run) endLeftovers() bool {
	now, left := r.update(), &r.left
	if r.hadSIGTERM {
		r.o.Warn("the command has ended and left processes behind, which have had SIGTERM: SIGKILL follows in %v", r.graceEnd(now).Sub(now).Round(time.Millisecond))
		r.terminate(r.graceEnd(now))
		return false
	}
	readers, others := r.job.splitReaders(left.reads)
	switch {
	case len(readers) == 0 && left.sparesReaders():
		r.terminate(left.killAt)
	case len(readers) == 0 && !r.job.live():
	case r.isPatient() && (len(readers) == 0 || len(others) > 0):
		r.awaitExit(others, now)
	case len(readers) == 0, len(others) == 0 && left.idle && r.wasStopped():
		r.reportLeftovers(r.job.members())
		r.terminate(r.graceEnd(now))
	case len(others) > 0 && !left.sparesReaders():
		r.askToEnd(others, r.stop.take(r.job))
	case len(others) > 0 && now.Before(left.killAt):
		left.readers = progress{} // they may be waiting for the others
	case len(others) > 0:
		signalEach(others, syscall.SIGKILL)
		if now.Sub(left.killAt) > time.Second {
			r.warnOnce("unkillable", "the command has ended, and the lock is held until process %d has ended, which can't be killed", others[0].pid)
		}
	case left.idle:
		staying := slices.IndexFunc(readers, func(p process) bool { return !p.zombie })
		if staying >= 0 {
			r.warnOnce("idle", "the command has left process %d behind, which reads from a pipe and was idle for %v: it keeps running without the lock, see --leftover", readers[staying].pid, r.o.Grace)
		}
		return true
	case !r.readersWork(readers) && now.Sub(left.since) >= exitWithin:
		left.idle, left.overdue = true, true
		left.staying = r.job.servingDaemons(readers)
		left.readers = progress{}
		_, others = r.job.splitReaders(left.reads)
		if len(others) > 0 {
			r.stop.take(r.job)
			r.askToEnd(others, true) // they have counted as readers, and so have had no signal
		}
	}
	return false
}

// wasStopped reports whether the job was interrupted. No leftover then gets time to exit, and no reader stays.
func (r *run) wasStopped() bool { return r.askedToStop || slices.Contains(stopStatuses, r.out.Status) }

// isPatient reports whether the leftovers that are no readers may still exit by themselves.
func (r *run) isPatient() bool { return r.o.Patient && !r.left.overdue && !r.wasStopped() }

// awaitExit takes one look at the leftovers that are no readers. Their time is over when they were idle for
// exitWithin, or at the end of the grace period.
func (r *run) awaitExit(others []process, now time.Time) {
	// On a loaded machine, the looks of a whole period can miss that a process has begun to wait for a CPU.
	areIdle := r.left.others.isOver(others, now, exitWithin) && !anyBusy(others)
	r.left.overdue = areIdle || now.Sub(r.left.since) >= max(exitWithin, r.o.Grace)
	if r.left.overdue {
		r.job.findDaemons() // a leftover may have started one meanwhile
	}
}

// reads is the test for a reader. A process whose input is closed may have read all of it, so
// it gets to finish its work. Of the idle readers, only those that stay still count.
func (l *leftovers) reads(pid int) bool {
	if l.idle {
		return l.staying[pid]
	}
	return inputOf(pid) != otherInput
}

// askToEnd begins the grace period of the leftovers that are no readers.
func (r *run) askToEnd(others []process, needSIGTERM bool) {
	r.reportLeftovers(others)
	r.left.killAt = r.graceEnd(r.update())
	if needSIGTERM {
		signalEach(r.job.withoutInnerJobs(others), syscall.SIGTERM)
	}
	signalEach(others, syscall.SIGCONT)
}

// readersWork reports whether the readers get more time. It warns when they outlast the first grace period.
func (r *run) readersWork(readers []process) bool {
	isOver := r.left.readers.isOver(readers, time.Now(), r.o.Grace)
	if !isOver && r.left.readers.worked {
		r.warnOnce("reader", "the command has ended, and the lock is held until process %d has finished its input", readers[0].pid)
	}
	return !isOver
}

// awaitsDaemons is polled when no process of the job is left, and reports whether Run still waits for daemonReaders.
func (r *run) awaitsDaemons() bool {
	readers := r.job.daemonReaders()
	isHurried := r.hadSIGTERM || r.ending || r.left.skipsDaemons
	r.left.awaitsDaemons = !isHurried && len(readers) > 0 && r.readersWork(readers)
	return r.left.awaitsDaemons
}

func signalEach(processes []process, s syscall.Signal) {
	for _, p := range processes {
		_ = syscall.Kill(p.pid, s) // it has ended, or Run will report it as foreign
	}
}
