//go:build unix

package job

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// reach is the part of the job that gets a signal.
type reach int

const (
	wholeJob    reach = iota
	otherGroups       // than the one in which the command was started, which has received the signal already
)

// targetOf returns the argument of kill(2) that reaches a member. That is its group, so that a process
// that is forked meanwhile gets the signal too. In the caller's group, it is the member alone.
func (m *members) targetOf(p process) int {
	if m.isShared(p) {
		return p.pid
	}
	return -p.group
}

// targets returns the targets of the latest search, by ascending number. So an inner stile is killed before
// its job, and its guard still releases the lock.
func (m *members) targets(to reach) []int {
	targets := map[int]bool{}
	if !m.groupEnded {
		targets[-m.command.pid] = true
	}
	for _, p := range m.members() {
		target := m.targetOf(p)
		// kill(2) would take 0 for the caller's group, and -1 for all processes.
		if target < -1 || target > 0 && to == wholeJob {
			targets[target] = true
		}
	}
	if to == otherGroups && m.shared == 0 {
		delete(targets, -m.command.pid)
	}
	return slices.SortedFunc(maps.Keys(targets), func(a, b int) int { return max(a, -a) - max(b, -b) })
}

// signal sends a signal to members. Like kill(2) for one group, it returns nil if any process
// got the signal, and otherwise EPERM or ESRCH.
func (m *members) signal(to reach, s syscall.Signal) error {
	m.catchUp()
	return signalTargets(m.targets(to), s)
}

// signalAll is signal for the whole job, after a search of the whole table.
func (m *members) signalAll(s syscall.Signal) error {
	m.search()
	return signalTargets(m.targets(wholeJob), s)
}

func signalTargets(targets []int, s syscall.Signal) error {
	var result error = syscall.ESRCH
	for _, target := range targets {
		err := syscall.Kill(target, s)
		if result != nil && err != syscall.ESRCH {
			result = err
		}
	}
	return result
}

// ask is signal for a request to the job, such as SIGTERM. It leaves out the job of a
// stile that runs inside this job, because that stile passes the signal on. Many programs
// take a second signal as the order to stop at once.
func (m *members) ask(to reach, s syscall.Signal) error {
	if m.commandOnly {
		return m.signalCommand(to, s)
	}
	m.catchUp()
	inner := m.innerTargets()
	return signalTargets(slices.DeleteFunc(m.targets(to), func(target int) bool { return inner[target] }), s)
}

// signalCommand is signal for the command alone.
func (m *members) signalCommand(to reach, s syscall.Signal) error {
	hasHadIt := to == otherGroups && groupOf(m.command.pid) == m.firstGroup()
	if hasHadIt || !m.commandRuns() {
		return syscall.ESRCH
	}
	return syscall.Kill(m.command.pid, s)
}

// withoutInnerJobs leaves out the processes that ask would leave out.
func (m *members) withoutInnerJobs(processes []process) []process {
	inner := m.innerTargets()
	return slices.DeleteFunc(slices.Clone(processes), func(p process) bool { return inner[m.targetOf(p)] })
}

func (m *members) innerTargets() map[int]bool {
	inner := map[int]bool{}
	for _, p := range m.members() {
		inner[m.targetOf(p)] = inner[m.targetOf(p)] || m.hasInnerMark(p.pid)
	}
	return inner
}

// hasInnerMark reports whether a process has the mark of a stile that is a member itself.
func (m *members) hasInnerMark(pid int) bool {
	for entry := range bytes.SplitSeq(environOf(pid), []byte{0}) {
		rest, isMark := bytes.CutPrefix(entry, []byte(markPrefix))
		if !isMark {
			continue
		}
		digits, _, _ := bytes.Cut(rest, []byte("="))
		stile, err := strconv.Atoi(string(digits))
		supervisor, isMember := m.known[stile]
		if err == nil && isMember && m.targetOf(supervisor) != m.targetOf(m.known[pid]) {
			return true
		}
	}
	return false
}

// kill is signalAll for SIGKILL. It goes on while it finds new targets, because a member may have forked
// or made a group since the search.
func (m *members) kill() {
	const mostRounds = 100           // a process of another user may go on forking
	_ = m.signalAll(syscall.SIGKILL) // Run and the guard report what is left
	for range mostRounds {
		killed := m.targets(wholeJob)
		_ = m.signalAll(syscall.SIGKILL)
		if slices.Equal(killed, m.targets(wholeJob)) {
			return
		}
	}
}

// killArgs returns the targets of the latest search as arguments of kill(1).
func (m *members) killArgs() string { return strings.Trim(fmt.Sprint(m.targets(wholeJob)), "[]") }
