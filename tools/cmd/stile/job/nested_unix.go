//go:build unix

package job

import (
	"bytes"
	"slices"
	"strconv"
	"syscall"
)

// ask is signal for a request to the job, such as SIGTERM. It leaves out the job of a
// stile that runs inside this job, because that stile passes the signal on. Many programs
// take a second signal as the order to stop at once.
func (m *members) ask(s syscall.Signal) error {
	m.search()
	inner := m.innerGroups()
	return signalGroups(slices.DeleteFunc(m.groups(), func(group int) bool { return inner[group] }), s)
}

// withoutInnerJobs leaves out the processes that ask would leave out.
func (m *members) withoutInnerJobs(processes []process) []process {
	inner := m.innerGroups()
	return slices.DeleteFunc(slices.Clone(processes), func(p process) bool { return inner[p.group] })
}

func (m *members) innerGroups() map[int]bool {
	inner := map[int]bool{}
	for _, p := range m.members() {
		if !inner[p.group] && m.hasInnerMark(p.pid) {
			inner[p.group] = true
		}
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
		if err == nil && isMember && supervisor.group != m.known[pid].group {
			return true
		}
	}
	return false
}
