//go:build unix

package job

import (
	"os"
	"slices"
	"syscall"
	"time"
)

// running is live without zombies. After the death of Run, an init that doesn't reap, as in
// some containers, keeps the job's zombies for ever.
func (m *members) running() bool {
	m.search()
	ended := map[int]bool{}
	for _, p := range m.members() {
		if !p.zombie {
			return true
		}
		ended[m.targetOf(p)] = true
	}
	// The process table may hide the processes of other users.
	return slices.ContainsFunc(m.targets(wholeJob), func(target int) bool {
		return !ended[target] && syscall.Kill(target, 0) != syscall.ESRCH
	})
}

// mayRun reports to the guard whether any process runs that the command may have started. A release
// must never come early, so this also counts processes that get no signal: daemons,
// and orphans of the session whose origin is unknown. run is the pid that Run had.
func (m *members) mayRun(run int) bool {
	if m.running() {
		return true
	}
	table, err := processesOf(func(int) bool { return true })
	older := m.olderGroups(table)
	return err != nil || slices.ContainsFunc(table, func(p process) bool {
		if p.zombie || p.started < m.command.started {
			return false
		}
		// The guard is an orphan of Run too, and so has the same new parent as the job's orphans.
		orphan := p.parent == run || p.parent == os.Getppid()
		orphanOfJob := orphan && p.session == m.session && !older[p.group]
		return orphanOfJob || m.daemons[p.session] || m.hasMark(p.pid)
	})
}

// awaitGone reports whether the job is certainly gone before the deadline. Without a process
// table that is never certain.
func (m *members) awaitGone(run int, deadline time.Time) bool {
	const shortest = 5 * time.Millisecond
	for pause := shortest; m.session >= 0 && time.Now().Before(deadline); pause = min(pause*5/4, time.Second) {
		if !m.mayRun(run) {
			// One search can miss a process that forks and exits, or is in the middle of exec.
			time.Sleep(shortest)
			if !m.mayRun(run) {
				return true
			}
		}
		time.Sleep(pause)
	}
	return false
}
