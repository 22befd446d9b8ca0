//go:build unix

package job

import (
	"maps"
	"slices"
	"time"
)

// findDaemons searches, and takes the sessions that have left the job out of it.
func (m *members) findDaemons() {
	m.search()
	m.noteDaemons()
}

// noteDaemons is findDaemons for the processes of the latest search.
func (m *members) noteDaemons() {
	kept := m.sessionsOfJob()
	now := time.Now()
	m.foundAt = [2]time.Time{m.foundAt[1], now}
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

// runningDaemons returns the daemons of the latest search, without the guard of an inner stile.
func (m *members) runningDaemons() []process {
	all := slices.Collect(maps.Values(m.known))
	return slices.DeleteFunc(all, func(p process) bool { return !m.daemons[p.session] || p.zombie || p.isGuard })
}

func (m *members) knows(matches func(process) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m.known)), matches)
}

// sessionsOfJob returns the sessions among the known processes that belong to the job.
func (m *members) sessionsOfJob() map[int]bool {
	kept := map[int]bool{m.session: true}
	maps.Copy(kept, m.pinned)
	members := m.members()
	for count := -1; count != len(kept); {
		count = len(kept)
		for _, p := range members {
			if p.pid == p.session && (m.isCommand(p) || m.hasParentInJob(p, kept)) {
				kept[p.session] = true
			}
		}
	}
	return kept
}

// hasParentInJob reports whether a process of the given sessions has started this one, and still runs.
// An inner stile doesn't count, because it adopts the daemons of its own job.
func (m *members) hasParentInJob(child process, sessions map[int]bool) bool {
	parent, lives := m.known[child.parent]
	return lives && sessions[parent.session] && !m.knows(func(p process) bool { return p.parent == parent.pid && p.isGuard })
}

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
	m.catchUp()
	m.noteDaemons()
	return m.pin(m.foundAt[1])
}

// pinRecent follows a signal that came by another way than Run, such as Ctrl+C. It may have ended the wrappers
// of that moment, and the latest search may have come after it.
func (m *members) pinRecent() []int { return m.pin(m.foundAt[0]) }
