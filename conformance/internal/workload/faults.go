package workload

import (
	"cmp"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
)

// event is a line of a proof.
type event struct {
	at   time.Duration
	text string
}

// note records what is done to a node, for the proofs.
func (l *Workload) note(node int, what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, event{l.w.Now(), l.Nodes[node].Name + " " + what})
}

// Do records that do changes a node in a way that may lose no lock. what follows the node's name, as in "is started".
func (l *Workload) Do(node int, what string, do func() error) error {
	l.note(node, what)
	return do()
}

// Crash records that kill ends a node at once.
func (l *Workload) Crash(node int, kill func() error) error {
	l.note(node, "is killed")
	return l.fault(node, 0, kill)
}

// Pause records that pause stops the process of a node. The clients go on sending to that node until Leave.
func (l *Workload) Pause(node int, pause func() error) error {
	l.note(node, "is paused")
	return l.fault(node, history.Never, pause)
}

func (l *Workload) fault(node int, resumed time.Duration, do func() error) error {
	before := l.w.Now()
	l.mu.Lock()
	l.faults = append(l.faults, history.Fault{Node: node, Before: before, After: history.Never, Resumed: resumed})
	l.mu.Unlock()
	err := do()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults[len(l.faults)-1].After = l.w.Now()
	return err
}

// Leave makes the clients ask other nodes than the paused one. Their connections to it stay open, so the history has
// what that node answers when it wakes up.
func (l *Workload) Leave(node int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.avoided = node
	for _, c := range l.conns {
		if c.node == node {
			c.leave(l.w.Now())
		}
	}
}

// Resume records that resume lets the paused node run again.
func (l *Workload) Resume(node int, resume func() error) error {
	before := l.w.Now()
	err := l.Do(node, "is resumed", resume)
	l.mu.Lock()
	defer l.mu.Unlock()
	paused := slices.IndexFunc(l.faults, func(f history.Fault) bool { return f.Node == node && f.Resumed == history.Never })
	l.faults[paused].Resumed = before
	l.avoided = none
	return err
}

// Outage records that the cluster need not serve until do returns, because it may wait for a node that starts. Answers
// and the ends of leases may be later by that time (SPEC.md 12.4).
func (l *Workload) Outage(do func() error) error {
	l.mu.Lock()
	l.outageSince = l.w.Now()
	l.mu.Unlock()
	err := do()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outages += l.w.Now() - l.outageSince
	l.outageSince = history.Never
	return err
}

// late is Late with the outages until now.
func (l *Workload) late() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Late + l.outages + max(l.w.Now()-l.outageSince, 0)
}

// Split records that partitions begin. Until Merge, each node may have a table of its own, so don't call Verify.
func (l *Workload) Split() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.splits = append(l.splits, history.Split{From: l.w.Now(), Until: history.Never})
}

// WorkApart has the holder take and release keys at each of these nodes. It also asks all of them for the same keys,
// with leases that end in any order.
func (l *Workload) WorkApart(nodes []int) {
	h := &l.holder
	contested := l.acquires("contested", eachWay, l.Lease)
	for _, node := range nodes {
		own := l.described(l.acquires("apart", eachWay, long))
		h.held.add(granted(own, l.askNode(node, own))...)
		for i, r := range contested {
			contested[i].Lease = l.Lease + part(l.random(l.Nodes[node].Name, r.Key), l.Lease)
		}
		h.contested = append(h.contested, granted(contested, l.askNode(node, contested))...)
		oldest := h.held.takeOldest(eachWay)
		l.askNode(node, l.requestsFor('R', oldest))
		h.free = append(h.free, oldest...)
	}
}

// Merge records that the nodes have one table again. Of the grants of a contested key, the holder keeps the one with the
// greatest token (SPEC.md 12.6), and uses the others too late.
func (l *Workload) Merge() {
	l.mu.Lock()
	l.splits[len(l.splits)-1].Until = l.w.Now()
	l.mu.Unlock()
	h := &l.holder
	slices.SortFunc(h.contested, func(a, b lock) int { return cmp.Compare(b.token, a.token) })
	won := map[string]bool{}
	var lost []lock
	for _, k := range h.contested {
		if won[k.Key] {
			lost = append(lost, k)
		} else {
			h.held.add(k)
		}
		won[k.Key] = true
	}
	h.contested = nil
	l.sendLate(&l.slots[0], lost)
}
