//go:build unix

package job

import (
	"maps"
	"slices"
	"syscall"
	"time"
)

// findDaemons searches, and takes the sessions that have left the job out of it.
func (m *members) findDaemons() {
	m.search()
	kept := m.sessionsOfJob()
	now := time.Now()
	for _, p := range m.known {
		if !kept[p.session] {
			m.daemons[p.session] = true
			continue
		}
		m.inJobAt[p.session] = now
		// After Ctrl+C, su kills its shell, and reaps that only two seconds later.
		if p.pid == p.session && p.zombie && p.signalled {
			m.pinned[p.session] = true
		}
	}
}

// sessionsOfJob returns the sessions among the known processes that belong to the job.
func (m *members) sessionsOfJob() map[int]bool {
	kept := map[int]bool{m.session: true}
	maps.Copy(kept, m.pinned)
	members := m.members()
	for count := -1; count != len(kept); {
		count = len(kept)
		for _, p := range members {
			if p.pid == p.session && kept[m.known[p.parent].session] && m.isAwaited(p) {
				kept[p.session] = true
			}
		}
	}
	return kept
}

// isAwaited reports whether the parent of a session's leader seems to wait for it, as su, sudo and
// script do. A parent that has put it into the background does not, and neither does one that has
// started another command since then. An inner stile only adopts orphans.
func (m *members) isAwaited(leader process) bool {
	parent, lives := m.known[leader.parent]
	if !lives || isInBackground(leader, parent) {
		return false
	}
	for _, p := range m.known {
		isLaterCommand := p.session == parent.session && leader.olderThan(p)
		if p.parent == parent.pid && (p.isGuard || isLaterCommand) {
			return false
		}
	}
	return true
}

// isInBackground reports whether the parent has started its child with the & of a script, which makes
// the child ignore SIGINT and SIGQUIT. A wrapper that is in the background itself passes that state on,
// but the wrapper then ignores SIGINT too, or handles SIGQUIT.
func isInBackground(child, parent process) bool {
	isMarked := child.ignores.has(syscall.SIGINT) && child.ignores.has(syscall.SIGQUIT)
	mayBeInherited := parent.ignores.has(syscall.SIGINT) || parent.handles.has(syscall.SIGQUIT)
	return isMarked && !mayBeInherited
}

// signalSet has a bit for each signal, beginning with 1.
type signalSet uint64

func (set signalSet) has(s syscall.Signal) bool { return set&(1<<(s-1)) != 0 }

// pin keeps the sessions in the job for good that were in it at or after a time, and returns all pinned ones.
// A signal may end su before the processes under it, which would then look like a daemon.
func (m *members) pin(since time.Time) []int {
	for session, at := range m.inJobAt {
		if !at.Before(since) {
			m.pinned[session] = true
			delete(m.daemons, session)
		}
	}
	return slices.Collect(maps.Keys(m.pinned))
}

// pinPresent finds the daemons, and pins all other sessions. It comes before a signal that may end the job.
func (m *members) pinPresent() []int {
	now := time.Now()
	m.findDaemons()
	return m.pin(now)
}
