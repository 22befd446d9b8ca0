//go:build unix

package job

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyNewPIDsAreLookedAt(t *testing.T) {
	const shell, command = 5, 1000
	groups := map[int]int{}
	for pid := 1; pid < command; pid++ {
		groups[pid] = pid
	}
	now := time.Unix(100, 0)
	recent := pidsFrom(command, now)
	for _, step := range []struct {
		name  string
		born  map[int]int // the group of each pid
		last  int
		want  []int
		calls int
	}{
		{"the start", map[int]int{command: command, 1001: command, 1002: shell, 1003: 1003}, 1005, []int{command, 1001, 1003}, 6},
		{"a slow fork, and the orphan of a leader that was never seen", map[int]int{1004: command, 1006: 1005}, 1006, []int{1004, 1006}, 3},
		{"nothing is new", nil, 1006, nil, 0},
		{"another job forks", map[int]int{1007: 1003}, 1007, nil, 1},
	} {
		for pid, group := range step.born {
			groups[pid] = group
		}
		calls := 0
		now = now.Add(time.Second)
		got, ok := recent.look(step.last, now, map[int]bool{command: true}, func(pid int) int {
			calls++
			group, exists := groups[pid]
			if !exists {
				return noGroup
			}
			return group
		})
		if !ok || !slices.Equal(got, step.want) || calls != step.calls {
			t.Errorf("%s: got %v, %t with %d calls, want %v with %d", step.name, got, ok, calls, step.want, step.calls)
		}
	}
}

func TestAnyPIDMayBeNew(t *testing.T) {
	const command = 1000
	start := time.Unix(100, 0)
	ownGroup := func(pid int) int { return pid }
	for name, test := range map[string]struct {
		last  int
		after time.Duration
	}{
		"the pids have wrapped around":    {300, time.Second},
		"they may have, during a SIGSTOP": {command, time.Minute},
		"there are very many":             {command + mostNewPIDs, time.Second},
	} {
		recent := pidsFrom(command, start)
		now := start.Add(test.after)
		_, ok := recent.look(test.last, now, nil, ownGroup)
		if ok {
			t.Errorf("%s: the new pids count as known", name)
		}
		got, _ := recent.look(test.last+1, now.Add(time.Second), nil, ownGroup)
		if !slices.Equal(got, []int{test.last + 1}) {
			t.Errorf("%s: the next look gives %v, want only %d", name, got, test.last+1)
		}
	}
	recent := pidsFrom(command, start)
	for range 2 {
		_, ok := recent.look(0, start, nil, ownGroup)
		if ok {
			t.Error("the new pids count as known on a system that doesn't tell the last pid")
		}
	}
}

func TestSkipStaysOneCallBehind(t *testing.T) {
	now := time.Unix(100, 0)
	recent := pidsFrom(1000, now)
	for _, last := range []int{5000, 300, 400, 402} { // the pids wrap around
		now = now.Add(pidsLast / 2)
		recent.skip(last, now)
	}
	got, _ := recent.look(403, now, nil, func(pid int) int { return pid })
	if !slices.Equal(got, []int{401, 402, 403}) {
		t.Errorf("the look gives %v, want the pids after 400", got)
	}
}
