package cluster

import (
	"slices"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/suite"
)

// cutEachNode cuts each node off once under the mixed workload, the active node first. The next step tries the held
// keys, because a try that comes before a merge may take a key from its holder (SPEC.md 12.6).
func (f *faults) cutEachNode() error {
	if why := f.w.Target.Missing["partitions"]; why != "" {
		f.w.Note("", "no node is cut off: %s", why)
		return nil
	}
	err := inOrder(f.agree, f.replicate)
	if err != nil {
		return err
	}
	f.workload.Split()
	first := f.active
	for i := range nodes {
		err = f.cutAndHeal(f.c.Node((first-1+i)%nodes + 1))
		if err != nil {
			return err
		}
	}
	f.workload.Merge()
	f.verified = 0
	return nil
}

// cutAndHeal ends when one node serves again, and the standbys have its table.
func (f *faults) cutAndHeal(lone *rig.Node) error {
	others := slices.DeleteFunc(slices.Clone(f.c.Nodes()), func(n *rig.Node) bool { return n == lone })
	cut := func() error {
		f.w.Note("", "%s is cut off", f.label(lone.ID))
		f.c.Net.Partition([]int{lone.ID}, []int{others[0].ID, others[1].ID})
		return nil
	}
	work := func() error {
		f.workload.WorkApart([]int{lone.ID - 1, f.active - 1})
		return f.change()
	}
	return inOrder(
		func() error { return f.workload.Do(lone.ID-1, "is cut off", cut) },
		func() error { return f.bothSidesServe(lone, others) },
		work,
		func() error { return f.workload.Do(lone.ID-1, "is reached again", f.heal) },
		f.agree,
		func() error { return f.w.Sleep(suite.Joined) },
	)
}

// bothSidesServe waits until one of the others serves. Without a quorum the lone node should serve too, but other
// scenarios check that. With a quorum it gets the time to call an election.
func (f *faults) bothSidesServe(lone *rig.Node, others []*rig.Node) error {
	cut := f.w.Now()
	err := f.agreeAmong(others)
	if err != nil {
		return err
	}
	if f.workload.Quorum {
		return f.w.SleepUntil(cut + suite.Alone)
	}
	for err == nil && f.w.Now() < cut+f.t.FailoverWithin {
		active, _ := f.askNodes([]*rig.Node{lone})
		if active != 0 {
			return nil
		}
		err = f.w.Sleep(suite.PollEvery)
	}
	return err
}
