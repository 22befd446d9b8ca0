//go:build unix

package job

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process is an entry of the system's process table.
type process struct {
	pid, parent, group int
	name               string // of its program, which the system cuts to 15 or 16 bytes
	started            int64  // in a unit of the system; with pid, it identifies the process
	session            int    // set by processesOf
	ignored            uint64 // the signals, with the lowest bit for the number 1
	zombie             bool   // all its threads have ended
	busy               bool   // it runs, or waits for a disk
	signalled          bool   // a signal has ended it, as far as the system tells
	isGuard            bool   // of any stile; set by search
}

func (p process) ignores(s syscall.Signal) bool { return p.ignored>>(s-1)&1 != 0 }

// olderThan orders processes by their start. The pid decides within one tick of the clock.
func (p process) olderThan(q process) bool {
	return cmp.Or(cmp.Compare(p.started, q.started), cmp.Compare(p.pid, q.pid)) < 0
}

// members finds and signals the processes of a job. See the package's documentation.
type members struct {
	command process // its pid is also its group, unless shared is set
	session int
	begunAt int64 // when the command was started, on the machine's clock
	// shared is the caller's process group if the command was started in it, or 0.
	shared int
	// adopter is the process that becomes the parent of the job's orphans, or 0.
	adopter int
	// mark is an entry of the command's environment. Without an adopter, it
	// identifies the job's orphans.
	mark string
	// witness is the pid of a witness in the command's own group, or 0. It is no member.
	witness int
	// commandOnly is Options.SignalCommandOnly, until the command is known to have exited.
	commandOnly bool

	groupEnded bool            // the number of the command's group may be reused now
	known      map[int]process // the command's descendants at the latest search, by pid; daemons too
	extinct    bool            // see noteExtinction
	listedAt   time.Time       // the latest search of the whole table, on the machine's clock

	// These belong to follow.
	recent   recentPIDs
	cpuTimes map[int]int64 // by pid, before the latest search for which a process had run
	owedUpTo int           // the latest pid after that search; 0 once it has been looked at

	// These are sets of sessions.
	unrelated map[int]bool // no descendant is in them, so searches skip them
	daemons   map[int]bool // see findDaemons
	pinned    map[int]bool // see pin

	inJobAt map[int]time.Time // by session: when noteDaemons last found it in the job
	foundAt [2]time.Time      // the two latest calls of noteDaemons, the older one first
}

func newMembers() *members {
	return &members{session: -1, unrelated: map[int]bool{}, daemons: map[int]bool{}, pinned: map[int]bool{}, inJobAt: map[int]time.Time{}}
}

const markPrefix = "_STILE_JOB_"

// newMark returns an environment entry that no other job has. The name has the
// pid, so that a job inside another job carries both marks. It doesn't begin with
// STILE_, because stiled refuses such variables.
func newMark() string { return fmt.Sprintf("%s%d=%d", markPrefix, os.Getpid(), time.Now().UnixNano()) }

// begin takes note of the command, which this process has just started.
// After an error the members are still usable, and cover the command's process group.
func (m *members) begin(pid int) error {
	m.command.pid = pid
	m.begunAt = machineTime().UnixNano()
	m.recent = pidsFrom(pid, time.Unix(0, m.begunAt))
	command, err := readProcess(pid)
	if err != nil {
		return err
	}
	session, err := unix.Getsid(0)
	if err != nil {
		return err
	}
	m.command.started, m.session = command.started, session
	return nil
}

// encode returns what the guard needs to find the same processes.
func (m *members) encode() string {
	return fmt.Sprintln(m.command.pid, m.command.started, m.session, m.shared, m.adopter, m.mark, m.commandOnly, m.begunAt)
}

// decode reads the text of encode.
func (m *members) decode(text string) error {
	_, err := fmt.Sscan(text, &m.command.pid, &m.command.started, &m.session, &m.shared, &m.adopter, &m.mark, &m.commandOnly, &m.begunAt)
	m.recent = pidsFrom(m.command.pid, time.Unix(0, m.begunAt))
	return err
}

func (m *members) isCommand(p process) bool {
	return p.pid == m.command.pid && p.started == m.command.started
}

// commandRuns reports whether the command has not exited yet.
func (m *members) commandRuns() bool {
	p, err := readProcess(m.command.pid)
	if err != nil { // the process is gone or hidden, or there is no process table
		return syscall.Kill(m.command.pid, 0) != syscall.ESRCH
	}
	return m.isCommand(p) && !p.zombie
}

// firstGroup is the process group in which the command was started.
func (m *members) firstGroup() int { return cmp.Or(m.shared, m.command.pid) }

func (m *members) noteGroupEnd() {
	m.groupEnded = m.groupEnded || syscall.Kill(-m.command.pid, 0) == syscall.ESRCH
}

// noteExtinction is called by Run when it has reaped the command, and spares most jobs every search. Each
// descendant is below a child of the adopter, and that child stays in the table until the adopter reaps it.
// So no descendant is left if the helpers are the only children, and none can ever be born.
func (m *members) noteExtinction(helpers ...int) {
	if m.adopter == 0 || m.session < 0 {
		return
	}
	pids, err := listPIDs()
	isOfJob := func(pid int) bool { return !slices.Contains(helpers, pid) && isChild(pid) }
	if err == nil && !slices.ContainsFunc(pids, isOfJob) {
		m.extinct = true
		m.known = nil
	}
}

// search reads the whole process table, and remembers the descendants.
func (m *members) search() {
	m.noteGroupEnd()
	if m.session < 0 || m.extinct {
		return
	}
	now := machineTime()
	if now.Sub(m.listedAt) > pidsLast {
		clear(m.unrelated) // a session of the job may have one of these numbers by now
	}
	m.listedAt = now
	listed := map[int]bool{}
	table, err := processesOf(func(_, session int) bool {
		if !listed[session] && !m.unrelated[session] && m.isOlder(session) {
			m.unrelated[session] = true
		}
		listed[session] = true
		return !m.unrelated[session]
	})
	if err != nil {
		return // the members of the latest search are the best answer
	}
	m.known = m.among(table, m.hasMark)
	m.noteSessions(listed)
	m.noteUnrelated(listed)
}

// isOlder reports whether another session than the job's own began before the command.
func (m *members) isOlder(session int) bool {
	if session == m.session {
		return false
	}
	leader, err := readProcess(session)
	return session == 0 || (err == nil && leader.olderThan(m.command))
}

// noteSessions updates the sets of sessions after a search, which has seen the listed ones.
func (m *members) noteSessions(listed map[int]bool) {
	for pid, p := range m.known {
		if pid == p.session && bytes.Contains(argumentsOf(pid), []byte("\x00"+GuardArg+"\x00")) {
			p.isGuard = true
			m.known[pid] = p
			m.daemons[p.session] = true // the guard of an inner stile must outlive that stile
		}
	}
	for _, sessions := range []map[int]bool{m.unrelated, m.daemons, m.pinned} {
		maps.DeleteFunc(sessions, func(session int, _ bool) bool { return !listed[session] }) // its number may be reused
	}
	maps.DeleteFunc(m.inJobAt, func(session int, _ time.Time) bool { return !listed[session] })
}

// noteUnrelated lets the next search skip the listed sessions that have no descendant.
func (m *members) noteUnrelated(listed map[int]bool) {
	related := map[int]bool{m.session: true}
	for _, p := range m.known {
		related[p.session] = true
	}
	for session := range listed {
		if !related[session] && !m.pinned[session] {
			m.unrelated[session] = true
		}
	}
}

// members returns the processes of the job at the latest search, by ascending pid.
func (m *members) members() []process {
	all := slices.SortedFunc(maps.Values(m.known), func(p, q process) int { return p.pid - q.pid })
	return slices.DeleteFunc(all, func(p process) bool { return m.daemons[p.session] })
}

// olderGroups returns the groups with an older process than the command, which are not the job's, except the shared one.
// The adopter may have such children: bash starts the tee of `stile lock … > >(tee log)` before stile.
func (m *members) olderGroups(table []process) map[int]bool {
	older := map[int]bool{}
	for _, p := range table {
		if p.olderThan(m.command) && p.group != m.command.pid && !m.isShared(p) {
			older[p.group] = true
		}
	}
	return older
}

// among selects the command's descendants from the table.
func (m *members) among(table []process, hasMark func(pid int) bool) map[int]process {
	older := m.olderGroups(table)
	found := map[int]process{}
	groups := map[int]bool{m.command.pid: !m.groupEnded}
	sessions := map[int]bool{}
	maps.Copy(sessions, m.pinned)
	maps.Copy(sessions, m.daemons)
	belongs := func(p process) bool {
		_, isChild := found[p.parent]
		before, wasMember := m.known[p.pid]
		switch {
		case p.pid == os.Getpid(), p.pid == m.witness: // the first one is the guard
			return false
		case isChild, m.shared != 0 && m.isCommand(p):
			return true
		case m.isShared(p) && p.olderThan(m.command):
			return false
		case groups[p.group], p.session != m.session && sessions[p.session], wasMember && before.started == p.started:
			return true
		case m.adopter != 0:
			return p.parent == m.adopter
		}
		return hasMark(p.pid)
	}
	for count := -1; count != len(found); {
		count = len(found)
		for _, p := range table {
			_, isFound := found[p.pid]
			if !isFound && !older[p.group] && belongs(p) {
				found[p.pid], groups[p.group] = p, !m.isShared(p)
				sessions[p.session] = true
			}
		}
	}
	return found
}

// isShared reports whether a process is in the caller's group, which has other processes than those of the job.
func (m *members) isShared(p process) bool { return m.shared != 0 && p.group == m.shared }

func (m *members) hasMark(pid int) bool { return bytes.Contains(environOf(pid), []byte(m.mark+"\x00")) }

// probe is signalAll(0). It is polled, so it doesn't search while a known member runs.
func (m *members) probe() error {
	if !m.groupEnded && syscall.Kill(-m.command.pid, 0) == nil {
		return nil
	}
	for _, p := range m.members() {
		session, err := unix.Getsid(p.pid)
		if err == nil && session == p.session && syscall.Kill(p.pid, 0) == nil {
			m.noteGroupEnd()
			return nil
		}
	}
	return m.signalAll(0)
}

// usesOwnGroup reports whether a member that can be signalled is in the command's own group. It searches as seldom as probe.
func (m *members) usesOwnGroup() bool {
	isThere := func(p process) bool { return groupOf(p.pid) == m.command.pid && syscall.Kill(p.pid, 0) == nil }
	if slices.ContainsFunc(m.members(), isThere) {
		return true
	}
	m.search()
	return slices.ContainsFunc(m.members(), isThere)
}

// noGroup is the result of groupOf for a pid that is not in use.
const noGroup = -1

func groupOf(pid int) int {
	group, err := syscall.Getpgid(pid)
	if err != nil {
		return noGroup
	}
	return group
}

// live reports whether the job still has a process.
func (m *members) live() bool { return m.probe() != syscall.ESRCH }

// foreign reports whether the whole job belongs to another user, as with sudo:
// then this process may send it no signal.
func (m *members) foreign() bool { return m.probe() == syscall.EPERM }
