//go:build unix

package job

import (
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

// commandTarget is targetOf for the command at its start.
func (m *members) commandTarget() int {
	if m.shared != 0 {
		return m.command.pid
	}
	return -m.command.pid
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

// signal sends a signal to all members. Like kill(2) for one group, it returns nil if any process
// got the signal, and otherwise EPERM or ESRCH.
func (m *members) signal(s syscall.Signal) error { return m.signalIn(wholeJob, s) }

func (m *members) signalIn(to reach, s syscall.Signal) error {
	m.search()
	return signalTargets(m.targets(to), s)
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

// kill is signal for SIGKILL. It goes on while it finds new targets, because a member may have forked
// or made a group since the search.
func (m *members) kill() error {
	const mostRounds = 100 // a process of another user may go on forking
	result := m.signal(syscall.SIGKILL)
	for range mostRounds {
		killed := m.targets(wholeJob)
		_ = m.signal(syscall.SIGKILL) // the first result tells whether there was a job
		if slices.Equal(killed, m.targets(wholeJob)) {
			break
		}
	}
	return result
}

// stopOthers stops the groups that a terminal's Ctrl+Z doesn't reach.
func (m *members) stopOthers() {
	m.search()
	others := slices.DeleteFunc(m.targets(otherGroups), func(target int) bool { return target == -m.command.pid })
	_ = signalTargets(others, syscall.SIGTSTP) // the guard ends a process that runs on
}

// killArgs returns the targets of the latest search as arguments of kill(1).
func (m *members) killArgs() string {
	var args []string
	for _, target := range m.targets(wholeJob) {
		args = append(args, strconv.Itoa(target))
	}
	return strings.Join(args, " ")
}
