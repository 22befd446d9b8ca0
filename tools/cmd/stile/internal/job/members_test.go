//go:build unix

package job

import (
	"maps"
	"slices"
	"testing"
)

func TestMembersAmong(t *testing.T) {
	const stile, command, marked = 10, 20, 41
	table := []process{
		{pid: 5, parent: 1, group: 5, started: 1}, // the user's shell
		{pid: stile, parent: 5, group: stile, started: 2},
		{pid: 11, parent: stile, group: 5, started: 3}, // > >(tee log), in the command's tick
		{pid: 60, parent: stile, group: 5, started: 9}, // an orphan of that
		{pid: 3, parent: 30, group: 3, started: 5},     // after the pids have wrapped around
		{pid: command, parent: stile, group: command, started: 3},
		{pid: 30, parent: command, group: 30, started: 4},   // timeout
		{pid: 31, parent: 1, group: 30, started: 4},         // an orphan in its group
		{pid: 40, parent: stile, group: 40, started: 4},     // an adopted orphan
		{pid: marked, parent: 1, group: marked, started: 4}, // an orphan that init has adopted
		{pid: 42, parent: 1, group: 42, started: 4},         // such an orphan without the mark
		{pid: 50, parent: 5, group: 50, started: 6},         // the user's next command
	}
	known := map[int]process{42: {pid: 42, started: 4}, 50: {pid: 50, started: 4}} // 50 was reused
	for name, test := range map[string]struct {
		members members
		want    []int
	}{
		"stile adopts orphans":         {members{adopter: stile}, []int{3, command, 30, 31, 40}},
		"nobody adopts orphans":        {members{}, []int{3, command, 30, 31, marked}},
		"after a search":               {members{known: known}, []int{3, command, 30, 31, marked, 42}},
		"the group's number is reused": {members{groupEnded: true}, []int{marked}},
	} {
		test.members.command = process{pid: command, started: 3}
		found := test.members.among(table, func(pid int) bool { return pid == marked })
		got := slices.Sorted(maps.Keys(found))
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the members are %v, want %v", name, got, test.want)
		}
	}
}

func TestMembersInTheCallersGroup(t *testing.T) {
	const caller, stile, command, marked = 5, 10, 20, 41
	table := []process{
		{pid: caller, parent: 1, group: caller, started: 1},
		{pid: stile, parent: caller, group: caller, started: 2},
		{pid: 12, parent: stile, group: caller, started: 3}, // the witness
		{pid: command, parent: stile, group: caller, started: 3},
		{pid: 21, parent: caller, group: caller, started: 4}, // the rest of the pipeline
		{pid: 22, parent: 1, group: caller, started: 4},      // an orphan of that
		{pid: 30, parent: command, group: caller, started: 4},
		{pid: 31, parent: 30, group: 31, started: 4},            // timeout
		{pid: 40, parent: stile, group: caller, started: 4},     // an adopted orphan
		{pid: marked, parent: stile, group: caller, started: 4}, // such an orphan with the mark
	}
	for name, test := range map[string]struct {
		members members
		want    []int
	}{
		"stile adopts orphans": {members{adopter: stile}, []int{command, 30, -31, 40, marked}},
		"stile has died":       {members{}, []int{command, 30, -31, marked}},
	} {
		m := test.members
		m.command = process{pid: command, started: 3}
		m.shared = caller
		m.groupEnded = true
		m.known = m.among(table, func(pid int) bool { return pid == marked || pid == 12 })
		got := m.targets(wholeJob)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the targets are %v, want %v", name, got, test.want)
		}
	}
}
