//go:build unix

package job

import (
	"slices"
	"time"
)

// A reader is a leftover that may only be finishing its input, such as the gzip of >(gzip). It gets to
// finish for as long as it works. Then it is ended, unless a daemon holds its pipe, as that of a tee.

// Processes work if they reach one of these in a period.
const (
	leastBusyShare      = 0.1
	leastBytesPerSecond = 100_000
)

// progress measures the work of some leftovers, one period at a time.
type progress struct {
	since       time.Time     // the beginning of this period; zero before the first
	bytes       int64         // that they had moved by then
	cpuTime     time.Duration // that they had used by then
	looks, busy int
	worked      bool // in an earlier period
}

// isOver takes one look at the processes, and reports whether they were idle for a whole period.
func (p *progress) isOver(processes []process, now time.Time, period time.Duration) bool {
	var bytes int64
	var cpuTime time.Duration
	for _, one := range processes {
		bytes += bytesMovedBy(one.pid)
		cpuTime += time.Duration(cpuTimeOf(one.pid))
	}
	if p.since.IsZero() {
		*p = progress{since: now, bytes: bytes, cpuTime: cpuTime}
	}
	p.looks++
	if anyBusy(processes) {
		p.busy++
	}
	passed := now.Sub(p.since)
	if passed < period {
		return false
	}
	// The looks see a process that waits for a CPU or a disk, but only its first thread. The CPU time has all threads.
	looksBusy := float64(p.busy) >= leastBusyShare*float64(p.looks)
	computes := (cpuTime - p.cpuTime).Seconds() >= leastBusyShare*passed.Seconds()
	transfers := float64(bytes-p.bytes) >= leastBytesPerSecond*passed.Seconds()
	if !looksBusy && !computes && !transfers {
		return true
	}
	*p = progress{since: now, bytes: bytes, cpuTime: cpuTime, worked: true}
	return false
}

func anyBusy(processes []process) bool {
	return slices.ContainsFunc(processes, func(p process) bool { return p.busy })
}

// splitReaders searches, and returns the readers among the members, and the other members.
func (m *members) splitReaders(reads func(pid int) bool) (readers, others []process) {
	m.search()
	for _, p := range m.members() {
		if m.isReader(p, reads) {
			readers = append(readers, p)
		} else {
			others = append(others, p)
		}
	}
	return readers, others
}

// daemonReaders returns the sessions of the latest search that have no leader, and only readers. The shell of su -c
// leaves its >(gzip) so. A daemon can look the same, so these processes get no signal.
func (m *members) daemonReaders() []process {
	var readers []process
	hasOthers := map[int]bool{}
	for _, p := range m.known {
		switch {
		case !m.daemons[p.session], p.zombie:
		case p.pid != p.session && m.isReader(p, func(pid int) bool { return inputOf(pid) == pipeInput }):
			readers = append(readers, p)
		default:
			hasOthers[p.session] = true
		}
	}
	return slices.DeleteFunc(readers, func(p process) bool { return hasOthers[p.session] })
}

// servingDaemons returns the pids of the readers whose pipe a daemon holds. The daemon's output
// may pass through several readers, as in >(ts | tee log).
func (m *members) servingDaemons(readers []process) map[int]bool {
	serving := map[int]bool{}
	writers := m.runningDaemons()
	for i := 0; i < len(writers); i++ {
		for _, p := range readers {
			if serving[p.pid] {
				continue
			}
			isFed := inputOf(p.pid) == pipeInput && writesToInputOf(writers[i].pid, p.pid)
			if isFed || serving[p.parent] {
				serving[p.pid] = true
				writers = append(writers, p)
			}
		}
	}
	return serving
}

// isReader reports whether a process reads, or works for an ancestor that does.
func (m *members) isReader(p process, reads func(pid int) bool) bool {
	for range m.known { // the table is no snapshot, so parents could form a circle
		if p.zombie || reads(p.pid) {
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

// input is the kind of a process's standard input.
type input int

const (
	otherInput   input = iota
	pipeInput          // not that of this process, which every leftover may have inherited
	unknownInput       // closed, or hidden by the system
)
