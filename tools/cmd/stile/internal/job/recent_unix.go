//go:build unix

package job

import (
	"maps"
	"os"
	"slices"
	"time"
)

const (
	// pidsLast is how long the kernel is assumed to need before it assigns the same pid again.
	pidsLast = 5 * time.Second
	// mostNewPIDs is the number of new pids from which on it is cheaper to read the whole table.
	mostNewPIDs = 20_000
)

// recentPIDs tells which processes may be new in a job. Linux assigns pids in ascending order, until they wrap around.
type recentPIDs struct {
	last, lastBefore int // the highest pids of the two latest looks
	lookedAt         time.Time
	// unused are the pids that the latest look has found no process for. A fork takes its pid before
	// the process is visible, so they are looked at twice.
	unused []int

	skipped   int // see skip; 0 after a look
	skippedAt time.Time
}

// pidsFrom begins with a process that was started at the given time.
func pidsFrom(pid int, at time.Time) recentPIDs {
	return recentPIDs{last: pid - 1, lastBefore: pid - 1, lookedAt: at}
}

// look returns the new pids up to last that are in one of the job's groups, or in a new group. A process
// inherits its group or founds one, so the others are no descendants. If ok is false, any pid may be new.
func (r *recentPIDs) look(last int, now time.Time, jobGroups map[int]bool, groupOf func(pid int) int) (pids []int, ok bool) {
	before := *r
	*r = recentPIDs{last: last, lastBefore: min(before.last, last), lookedAt: now}
	isInOrder := last > 0 && last >= before.last && now.Sub(before.lookedAt) <= pidsLast
	if !isInOrder || last-before.last > mostNewPIDs {
		return nil, false
	}
	candidates := before.unused
	for pid := before.last + 1; pid <= last; pid++ {
		candidates = append(candidates, pid)
	}
	for _, pid := range candidates {
		group := groupOf(pid)
		isNewGroup := group > before.lastBefore && group <= last
		if group == noGroup && pid > before.last {
			r.unused = append(r.unused, pid)
		} else if isNewGroup || jobGroups[group] {
			pids = append(pids, pid)
		}
	}
	return pids, true
}

// skip passes over pids that the job has not taken, because it has not run. It stays one call behind,
// because the kernel adds to the CPU time of a running process only at its next tick.
func (r *recentPIDs) skip(last int, now time.Time) {
	if r.skipped != 0 {
		*r = pidsFrom(r.skipped+1, r.skippedAt)
	}
	r.skipped, r.skippedAt = last, now
}

// follow is findDaemons for the regular searches. A job can change only if one of its processes runs, so an idle job
// costs the same on any machine. Otherwise the cost grows with the new pids, and not with the process table.
func (m *members) follow() {
	m.noteGroupEnd()
	last := lastPID()
	cpuTimes := map[int]int64{m.command.pid: cpuTimeOf(m.command.pid)}
	for pid := range m.known {
		cpuTimes[pid] = cpuTimeOf(pid)
	}
	systemTells := last > 0 && cpuTimeOf(os.Getpid()) > 0
	switch {
	case !systemTells || !maps.Equal(cpuTimes, m.cpuTimes):
		m.cpuTimes = cpuTimes
		m.searchUpTo(lastPID(), machineTime())
		m.owedUpTo = lastPID()
	case m.owedUpTo != 0: // a new process may have forked during that search, and exited before it was seen
		m.searchUpTo(m.owedUpTo, m.recent.lookedAt)
		m.owedUpTo = 0
	default:
		m.recent.skip(last, machineTime())
	}
	m.noteDaemons()
}

// catchUp is the search before a signal. When an outage ends hundreds of jobs at once, the whole table would take
// each of them so long that none ends in time.
func (m *members) catchUp() {
	m.noteGroupEnd()
	if !m.extinct {
		m.searchUpTo(lastPID(), machineTime())
	}
}

// searchUpTo is search, as cheap as possible. last was the latest pid at the given time.
func (m *members) searchUpTo(last int, at time.Time) {
	if m.session < 0 || !m.searchRecent(last, at) {
		m.search()
	}
}

// searchRecent is search among the known processes and the new pids. It reports whether that was enough.
func (m *members) searchRecent(last int, at time.Time) bool {
	groups := map[int]bool{m.command.pid: true, m.firstGroup(): true}
	for _, p := range m.known {
		groups[p.group] = true
		groups[p.pid] = true // it may have founded a group since
	}
	pids, ok := m.recent.look(last, at, groups, groupOf)
	if !ok {
		return false
	}
	pids = slices.AppendSeq(pids, maps.Keys(m.known))
	slices.Sort(pids)
	table, err := processesWith(slices.Compact(pids))
	if err != nil {
		return false
	}
	found := m.among(table, m.hasMark)
	sessions := map[int]bool{m.session: true}
	for _, p := range found {
		_, hasLeader := found[p.group]
		if !hasLeader && !groups[p.group] {
			return false // only the whole table tells whether this is one of the olderGroups
		}
		sessions[p.session] = true
	}
	for session := range m.pinned {
		if !sessions[session] {
			return false // Run may have named it to the guard before its first process was among the new pids
		}
	}
	m.known = found
	m.noteSessions(sessions)
	return true
}
