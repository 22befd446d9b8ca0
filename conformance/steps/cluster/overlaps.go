package cluster

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/suite"
)

// In each round of the history, a fault of the successor overlaps the fault of the active node. The successor is the
// standby of highest priority, so it is the node that a careless election or handoff would choose.
//
// The third node is never touched, and has had the time to get every change. So the cluster may lose only its last
// changes, as in a single fault (SPEC.md 12.6). With a quorum, all disks survive (SPEC.md 12.7). No overlap lets a running
// standby fall behind before an election, or kills a node that may just have taken over. SPEC.md promises too little then.

// longestGap limits the time between two faults. It is well below the time for which an election waits for a silent node.
const longestGap = 200 * time.Millisecond

// secondFault is what happens just before and just after the fault of a node. The zero value stands for a single fault.
type secondFault struct {
	before, after []func() error
	startsIt      bool // whether after starts that node again
}

// overlapKind is a way in which two faults overlap.
type overlapKind int

const (
	startsAfter  overlapKind = iota // the successor is down, and starts just after the fault of the active node
	startsBefore                    // the successor is down, and starts just before that fault
	bothStart                       // the successor is down, and the active node crashes; then both start
	staysSilent                     // the successor is paused, and the active node crashes and starts
)

// overlapKinds lists what the seed chooses from in each round. Only an election that waits for a silent node is certain to
// meet a node without a table, so the round of pauses leaves no choice.
var overlapKinds = map[string][]overlapKind{
	"crashes": {startsAfter, startsBefore, bothStart, staysSilent},
	"stops":   {startsAfter, startsBefore},
	"pauses":  {startsAfter},
}

// hitBoth hits the active node and its successor. It returns the nodes that have had their turn in this round.
func (f *faults) hitBoth(how string, hit func(int, secondFault) error) (done []int, err error) {
	kind := overlapKinds[how][f.random.IntN(len(overlapKinds[how]))]
	between := time.Duration(f.random.Int64N(int64(longestGap))) >> f.random.IntN(8)
	gap := func() error { return f.w.Sleep(between) }

	err = inOrder(f.agree, f.awaitStandbys)
	if err != nil {
		return nil, err
	}
	if kind == staysSilent {
		err = f.replicate()
		if err != nil {
			return nil, err
		}
		active := f.active
		crash := func() error { return f.crash(active) }
		return []int{active}, f.pauseAndResume(f.successor(), secondFault{after: steps(gap, crash, f.harmless(active, "started"))})
	}

	successor := f.successor()
	err = inOrder(func() error { return f.takeDown(successor, how) }, f.agree, f.replicate)
	if err != nil {
		return nil, err
	}
	active, start := f.active, f.harmless(successor, "started")
	second := map[overlapKind]secondFault{
		startsAfter:  {after: steps(gap, start)},
		startsBefore: {before: steps(start, gap)},
		bothStart:    {after: steps(f.harmless(active, "started"), gap, start), startsIt: true},
	}[kind]
	done = []int{active}
	if how != "pauses" {
		done = append(done, successor)
	}
	return done, hit(active, second)
}

// awaitStandbys gives a node that has just returned the time to get the table, because the only copy may soon be its own.
// If the successor may take the role back meanwhile, the changes until now must also be safe from its fault.
func (f *faults) awaitStandbys() error {
	if f.mayBeActive(f.successor()) {
		return f.replicate()
	}
	return f.w.Sleep(suite.Joined)
}

func steps(list ...func() error) []func() error { return list }

// successor returns the standby of highest priority.
func (f *faults) successor() int {
	if f.active == 1 {
		return 2
	}
	return 1
}

// takeDown ends a node in the manner of the round.
func (f *faults) takeDown(id int, how string) error {
	if how == "stops" {
		return inOrder(f.harmless(id, "asked to stop"), func() error { return f.ends(f.label(id)) })
	}
	return f.crash(id)
}

// failOver returns a function that causes a fault and the second one, and waits until one node serves. After an overlap
// that may take as long as a start and a failover, because the cluster may need the node that starts.
func (f *faults) failOver(second secondFault, fault func() error, settle ...func() error) func() error {
	all := slices.Concat(second.before, steps(fault), second.after, settle)
	if second.before == nil && second.after == nil {
		return func() error { return inOrder(append(all, f.agree)...) }
	}
	agree := func() error { return f.agreeWithin(f.t.StartWithin+f.patience(), f.alive()) }
	overlapping := func() error { return inOrder(append(all, agree)...) }
	return func() error {
		f.verified = 0 // the same node may be active again, and have lost its table
		return f.workload.Outage(overlapping)
	}
}
