//go:build unix

package job

import (
	"maps"
	"slices"
)

// findDaemons searches, and takes the sessions that have left the job out of it for good.
func (m *members) findDaemons() {
	m.search()
	kept := m.sessionsOfJob(readsPipe)
	for _, p := range m.known {
		if !kept[p.session] {
			m.daemons[p.session] = true
		}
	}
}

// sessionsOfJob returns the sessions among the known processes that belong to the job.
func (m *members) sessionsOfJob(readsPipe func(pid int) bool) map[int]bool {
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
	// The shell of su -c may have ended before the gzip of its >(gzip). A daemon is no such reader.
	hasOthers := map[int]bool{}
	for _, p := range members {
		if !kept[p.session] && (p.pid == p.session || !m.isReader(p, readsPipe)) {
			hasOthers[p.session] = true
		}
	}
	for _, p := range members {
		if !hasOthers[p.session] {
			kept[p.session] = true
		}
	}
	return kept
}

// isAwaited reports whether the parent of a session's leader seems to wait for it, as su, sudo and
// script do. A parent that has started another command since then does not. Neither does an inner
// stile, which only adopts orphans.
func (m *members) isAwaited(leader process) bool {
	parent, lives := m.known[leader.parent]
	if !lives {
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

// pin keeps the sessions of the latest search in the job for good, and returns them. A signal may end
// su before the processes under it, which would then look like a daemon.
func (m *members) pin() []int {
	for _, p := range m.members() {
		m.pinned[p.session] = true
	}
	return slices.Collect(maps.Keys(m.pinned))
}
