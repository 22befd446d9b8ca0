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
func (m *members) ask(to reach, s syscall.Signal) error {
	m.search()
	inner := m.innerTargets()
	return signalTargets(slices.DeleteFunc(m.targets(to), func(target int) bool { return inner[target] }), s)
}

// withoutInnerJobs leaves out the processes that ask would leave out.
func (m *members) withoutInnerJobs(processes []process) []process {
	inner := m.innerTargets()
	return slices.DeleteFunc(slices.Clone(processes), func(p process) bool { return inner[m.targetOf(p)] })
}

func (m *members) innerTargets() map[int]bool {
	inner := map[int]bool{}
	for _, p := range m.members() {
		if !inner[m.targetOf(p)] && m.hasInnerMark(p.pid) {
			inner[m.targetOf(p)] = true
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
		if err == nil && isMember && m.targetOf(supervisor) != m.targetOf(m.known[pid]) {
			return true
		}
	}
	return false
}
