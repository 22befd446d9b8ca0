//go:build unix

package job

import (
	"slices"
	"time"
)

// A reader is a leftover that may only be finishing its input, such as the gzip of >(gzip). It gets to
// finish for as long as it works. Then it stays, because a daemon may be writing to it, as to a tee.

// Readers work if they reach one of these in a grace period.
const (
	leastBusyShare      = 0.1
	leastBytesPerSecond = 100_000
)

// progress measures the work of the readers, one grace period at a time.
type progress struct {
	since       time.Time // the beginning of this period; zero before the first
	bytes       int64     // that the readers had moved by then
	looks, busy int
	worked      bool // in an earlier period
}

// isOver takes one look at the readers, and reports whether they were idle for a whole period.
func (p *progress) isOver(readers []process, now time.Time, period time.Duration) bool {
	var bytes int64
	for _, reader := range readers {
		bytes += bytesMovedBy(reader.pid)
	}
	if p.since.IsZero() {
		*p = progress{since: now, bytes: bytes}
	}
	p.looks++
	if slices.ContainsFunc(readers, func(p process) bool { return p.busy }) {
		p.busy++
	}
	passed := now.Sub(p.since)
	if passed < period {
		return false
	}
	computes := float64(p.busy) >= leastBusyShare*float64(p.looks)
	transfers := float64(bytes-p.bytes) >= leastBytesPerSecond*passed.Seconds()
	if !computes && !transfers {
		return true
	}
	*p = progress{since: now, bytes: bytes, worked: true}
	return false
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
