//go:build unix

package job

import (
	"fmt"
	"slices"
	"syscall"
	"time"
)

// settleFor is how long Run waits for busy leftovers before it looks what they are. A process that
// the shell has just forked has neither its input nor its session yet.
const settleFor = time.Second

// leftovers is what Run knows of the processes that the command has left behind.
type leftovers struct {
	since   time.Time
	settled bool

	killAt time.Time // of those that are no readers; zero until they have had SIGTERM

	activity string    // of the readers
	activeAt time.Time // when that last changed
}

// stopStatuses tell that a command was interrupted, perhaps by a signal that did not pass through Run.
var stopStatuses = []int{
	Status(syscall.SIGHUP), Status(syscall.SIGINT), Status(syscall.SIGQUIT), Status(syscall.SIGKILL), Status(syscall.SIGTERM),
}

// commandEnded is called once, when the command itself has exited.
func (r *run) commandEnded(status int) {
	r.exited = true
	r.out.Status = status
	r.left.since = time.Now()
	if slices.Contains(stopStatuses, status) {
		r.job.search()
		r.guard.pin(r.job.pin())
	}
}

// settle reports whether the daemons among the leftovers are known, and finds them when it is time.
func (r *run) settle() bool {
	if r.left.settled {
		return true
	}
	r.job.search()
	isBusy := slices.ContainsFunc(r.job.members(), func(p process) bool { return p.busy })
	if isBusy && time.Since(r.left.since) < settleFor {
		return false
	}
	r.job.findDaemons()
	r.left.settled = true
	return true
}

// endLeftovers is polled for EndThem. Readers get to finish their input, which ends when the other
// leftovers have ended.
func (r *run) endLeftovers() {
	now, left := time.Now(), &r.left
	if r.stop.taken {
		r.killAt = killAfter(now, r.lease.Expires(), r.o.Grace)
		r.o.Warn("the command has ended and left processes behind, which have had SIGTERM: SIGKILL follows in %v", r.killAt.Sub(now).Round(time.Millisecond))
		r.terminate()
		return
	}
	readers, others := r.job.splitReaders()
	mustAsk := left.killAt.IsZero() && (len(others) > 0 || len(readers) == 0)
	if mustAsk && !r.job.live() {
		return
	}
	if mustAsk {
		r.o.Warn("the command has ended and left processes behind: sending them SIGTERM, see --leftover")
		left.killAt = killAfter(now, r.lease.Expires(), r.o.Grace)
	}
	switch {
	case len(readers) == 0:
		if !mustAsk {
			r.stop.take() // they have had their SIGTERM
		}
		r.killAt = left.killAt
		r.terminate()
	case mustAsk:
		signalEach(r.job.withoutInnerJobs(others), syscall.SIGTERM)
		signalEach(others, syscall.SIGCONT)
	case len(others) > 0 && now.Before(left.killAt):
		left.activeAt = now // the readers may be waiting for these
	default:
		signalEach(others, syscall.SIGKILL)
		r.endIdleReaders(readers, now)
	}
}

// endIdleReaders ends readers that have done nothing for the grace period, such as a server that got its settings through a pipe.
func (r *run) endIdleReaders(readers []process, now time.Time) {
	activity := ""
	for _, p := range readers {
		activity += fmt.Sprintln(p.pid, p.cpu, transfersOf(p.pid))
	}
	if activity != r.left.activity {
		r.left.activity = activity
		r.left.activeAt = now
	}
	if now.Sub(r.left.activeAt) < r.o.Grace {
		return
	}
	r.o.Warn("the command has left processes behind that read from a pipe, and have done nothing for %v: sending them SIGTERM, see --leftover and --grace", r.o.Grace)
	r.killAt = killAfter(now, r.lease.Expires(), r.o.Grace)
	r.terminate()
}

func signalEach(processes []process, s syscall.Signal) {
	for _, p := range processes {
		_ = syscall.Kill(p.pid, s) // it has ended, or Run will report it as foreign
	}
}

// splitReaders searches, and returns the members that read what the job has written, and the other members.
func (m *members) splitReaders() (readers, others []process) {
	m.search()
	// A process that has closed its input may have read all of it, as sort has before it writes.
	readsInput := func(pid int) bool { return readsPipe(pid) || hasClosedInput(pid) }
	for _, p := range m.members() {
		if m.isReader(p, readsInput) {
			readers = append(readers, p)
		} else {
			others = append(others, p)
		}
	}
	return readers, others
}

// isReader reports whether a process reads input from the job, or works for an ancestor that does.
func (m *members) isReader(p process, readsInput func(pid int) bool) bool {
	for range m.known { // the table is no snapshot, so parents could form a circle
		if p.zombie || readsInput(p.pid) {
			return true
		}
		parent, isKnown := m.known[p.parent]
		if !isKnown {
			break
		}
		p = parent
	}
	return false
}
