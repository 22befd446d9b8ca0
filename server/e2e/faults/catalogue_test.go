//go:build linux

package faults

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
	"github.com/stile-lock/stile/server/e2e/faults/internal/names"
)

// fault is an entry of the catalogue.
type fault struct {
	// cause finds a settled cluster, and returns when all nodes run and all links and disks work again.
	cause func(*run)
	needs func(layout) bool // nil: it applies to every cluster
	alone bool              // it also applies to a single node
	long  bool              // only -long causes it
}

// faults has each fault by its name.
var faults = map[string]fault{
	"kill":     {cause: (*run).killSome},
	"kill-all": {cause: (*run).killAll, alone: true},
	"stop":     {cause: (*run).stopSome},
	"stop-all": {cause: (*run).stopAll, alone: true},
	"pause":    {cause: (*run).pauseSome},

	"partition":       {cause: (*run).partition},
	"one-way-cuts":    {cause: (*run).oneWayCuts},
	"cut-one-link":    {cause: (*run).cutOneLink},
	"cut-off-clients": {cause: (*run).cutOffClients, alone: true},
	"resets":          {cause: (*run).resets},

	"lost-disk":           {cause: (*run).lostDisk},
	"power-cut":           {cause: (*run).powerCutSome},
	"power-cut-all":       {cause: (*run).powerCutAll, alone: true},
	"power-cut-torn":      {cause: (*run).powerCutTorn, alone: true},
	"power-cut-twice":     {cause: (*run).powerCutTwice, alone: true},
	"power-cut-lagging":   {cause: (*run).powerCutLagging, needs: layout.hasTwoStandbys},
	"handoff":             {cause: (*run).handoff},
	"handoff-pause":       {cause: (*run).handoffPause},
	"handoff-restart":     {cause: (*run).handoffRestart},
	"refused-connections": {cause: (*run).refusedConnections},
	"failing-lookups":     {cause: (*run).failingLookups},
	"slow-lookups":        {cause: (*run).slowLookups},
	"late-network":        {cause: (*run).lateNetwork, needs: layout.hasNoQuorum},

	"cut-off-standby":   {cause: (*run).cutOffStandby, needs: layout.hasQuorum},
	"kill-standbys":     {cause: (*run).killStandbys, needs: layout.forwardsLifelines},
	"short-connections": {cause: (*run).shortConnections, needs: layout.forwards},

	"long-failure":   {cause: (*run).longFailure, long: true},
	"long-absence":   {cause: (*run).longAbsence, long: true},
	"two-at-once":    {cause: (*run).twoAtOnce, needs: layout.hasFaultyLog, long: true},
	"change-members": {cause: (*run).changeMembers, needs: layout.hasQuorum, long: true},

	"late-network-in-quorum": {cause: (*run).lateNetwork, needs: layout.hasQuorum, long: true},
	"short-stalls":           {cause: (*run).shortStalls, long: true},
	"stalling-preferred":     {cause: (*run).stallingPreferred, long: true},
	"lossy-standby":          {cause: (*run).lossyStandby, long: true},
	"lossy-standby-one-way":  {cause: (*run).lossyStandbyOneWay, long: true},

	"late-network-paused-standby": {cause: (*run).lateNetworkPausedStandby, needs: layout.mayHaveStaleStandby, long: true},
	"stale-standby-slow-fetch":    {cause: (*run).staleStandbySlowFetch, needs: layout.mayHaveStaleStandby, long: true},
	"stale-standby-after-merge":   {cause: (*run).staleStandbyAfterMerge, needs: layout.mayHaveStaleStandby, long: true},
	"cut-off-successor":           {cause: (*run).cutOffSuccessor, needs: layout.mayHaveStaleStandby, long: true},

	"slow-disk":              {cause: (*run).slowDisk, needs: layout.hasFaultyDisks, long: true},
	"slow-preferred-standby": {cause: (*run).slowPreferredStandby, needs: layout.hasFaultyLog, long: true},
	"power-cut-slow-disks":   {cause: (*run).powerCutSlowDisks, needs: layout.hasFaultyDisks, alone: true, long: true},
	"hung-disk":              {cause: (*run).hungDisk, needs: layout.hasFaultyDisks, long: true},
	"failing-disk":           {cause: (*run).failingDisk, needs: layout.hasFaultyDisks, long: true},
	"nearly-full-disk":       {cause: (*run).nearlyFullDisk, needs: layout.hasLongLog, long: true},
	"leak":                   {cause: (*run).leak, needs: layout.hasDifferentDisks, long: true},
	"full-disk":              {cause: (*run).fullDisk, needs: layout.hasFaultyDisks, long: true},
	"damaged-log":            {cause: (*run).damagedLog, needs: layout.hasQuorum, long: true},
	"removed-log":            {cause: (*run).removedLog, needs: layout.hasQuorum, long: true},

	"lagging-standby":       {cause: (*run).laggingStandby, needs: layout.hasLongLog, long: true},
	"interrupted-snapshots": {cause: (*run).interruptedSnapshots, needs: layout.hasLongLog, long: true},
}

func faultNames() []string { return slices.Sorted(maps.Keys(faults)) }

// diskFaults are the faults whose outcome depends on the file system.
var diskFaults = []string{"lost-disk", "power-cut", "power-cut-all", "power-cut-lagging", "power-cut-torn", "power-cut-twice"}

// faultsOf returns the faults that the flags ask for, and that apply to a cluster. A run on a real file system is
// short: it has only the diskFaults, unless -faults names others.
func faultsOf(l layout) []string {
	var chosen []string
	switch {
	case *onlyFaults != "":
		chosen = strings.Split(*onlyFaults, ",")
	case l.Disk != disk.Model:
		return diskFaults
	default:
		chosen = slices.DeleteFunc(faultNames(), func(name string) bool { return faults[name].long && !*long })
	}
	return l.applicable(chosen)
}

func (l layout) applicable(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		f, isOfClusters := faults[name]
		return !isOfClusters || l.Nodes == 1 && !f.alone || f.needs != nil && !f.needs(l)
	})
}

func (r *run) killSome() {
	ids := r.minority()
	r.kill(ids...)
	time.Sleep(r.away())
	r.start(ids...)
}

func (r *run) killAll() {
	r.kill(r.ids()...)
	time.Sleep(r.away())
	r.start(r.ids()...)
}

func (r *run) stopSome() {
	ids := r.minority()
	r.stop(ids...)
	time.Sleep(r.away())
	r.start(ids...)
}

// stopAll stops the active node last, so that it has nobody to hand its locks to.
func (r *run) stopAll() {
	began := time.Now()
	r.stop(append(r.except(r.active), r.active)...)
	r.happened(judge.Outage|judge.Unreplicated, began, r.ids()...)
	r.losesMajority = true
	r.firstCrash = began // an election follows
	for _, g := range r.canaries {
		g.HeldAtAStop = true
	}
	r.start(r.ids()...)
}

func (r *run) pauseSome() {
	r.pause(r.minority(), func() { time.Sleep(failureTimeout/2 + r.away()) })
}

// partition leaves the clients their links to both sides.
func (r *run) partition() {
	ids := r.minority()
	r.cutLinks(func() {
		began := time.Now()
		r.Net.Partition(ids, r.except(ids...))
		time.Sleep(2*failureTimeout + r.away())
		for _, id := range r.serving() {
			if r.Mode == judge.Quorum && slices.Contains(ids, id) {
				r.record.Report(judge.MinorityServes, "", began, "node %d", id)
			}
		}
	})
}

func (r *run) oneWayCuts() {
	ids := r.minority()
	others := r.except(ids...)
	r.cutLinks(func() {
		for _, to := range others[r.random.IntN(len(others)):] {
			for _, from := range ids {
				r.Net.CutOneWay(from, to)
			}
		}
		time.Sleep(2*failureTimeout + r.away())
	})
}

// cutOneLink outlasts a lease, while the standby goes on passing HTTP requests to the active node.
func (r *run) cutOneLink() {
	r.cutLinks(func() {
		r.Net.Cut(r.active, r.standby())
		time.Sleep(5 * failureTimeout)
	})
}

func (r *run) cutOffClients() {
	r.losesMajority = true
	r.Net.Cut(rig.Clients, r.active)
	time.Sleep(failureTimeout + r.away())
	r.Net.Heal()
}

func (r *run) resets() {
	ids := r.minority()
	r.cutLinks(func() {
		for _, other := range append(r.except(ids...), rig.Clients) {
			for _, id := range ids {
				r.Net.Reset(id, other)
			}
			time.Sleep(r.away() / 8)
		}
	})
}

func (r *run) lostDisk() {
	id := r.minority()[0]
	began := time.Now()
	r.Node(id).Kill()
	r.crashed(began, []int{id}, judge.LostDisk)
	ok(r.t, r.disks[id].Replace())
	time.Sleep(r.away())
	r.start(id)
}

func (r *run) powerCutSome() {
	ids := r.minority()
	r.cutPower(ids, afterChanges(r.random.IntN(30), anyChange), failureTimeout/2, r.anyLoss())
	time.Sleep(r.away())
	r.Net.Heal()
	r.start(ids...)
}

// activeFirst returns all nodes, for a power cut at a moment of the active node's disk.
func (r *run) activeFirst() []int { return append([]int{r.active}, r.except(r.active)...) }

func (r *run) powerCutAll() {
	r.cutPower(r.activeFirst(), afterChanges(r.random.IntN(30), anyChange), failureTimeout/2, disk.Everything)
	r.Net.Heal()
	r.start(r.ids()...)
}

// powerCutTorn cuts the power of all nodes while the active node's disk has writes that it has not
// flushed. Only some of these writes are kept.
func (r *run) powerCutTorn() {
	r.cutPower(r.activeFirst(), beforeSync(r.random.IntN(10)), failureTimeout/2, r.Disk.Tearing())
	r.Net.Heal()
	r.start(r.ids()...)
}

// powerCutTwice cuts the power while the log begins a new file, and again while the nodes start.
func (r *run) powerCutTwice() {
	within := 5 * time.Second
	if r.Mode != judge.Quorum {
		within = 0 // no new file is due so soon
	}
	r.cutPower(r.activeFirst(), afterChanges(r.random.IntN(12), newFile), within, r.anyLoss())
	r.Net.Heal()
	starting := afterChanges(r.random.IntN(12), anyChange)
	r.disks[r.active].FailBefore(starting) // already now, so that the count has the first change
	r.launch(r.ids()...)
	r.cutPower(r.activeFirst(), starting, failureTimeout, r.anyLoss())
	r.Net.Heal()
	r.start(r.ids()...)
}

// powerCutLagging lets a minority fall behind before all nodes lose power. That minority then needs
// just one more node for a majority, so the latest changes must be on every disk that acknowledged them. In sync mode
// only the active node's disk has them, so the others must wait for that node.
func (r *run) powerCutLagging() {
	standbys := r.except(r.active)
	r.random.Shuffle(len(standbys), func(i, j int) { standbys[i], standbys[j] = standbys[j], standbys[i] })
	first := standbys[:r.plan.Nodes/2+1]
	lagging := first[1:]
	promotions := r.BecameActive()
	r.cutLinks(func() {
		r.Net.Partition(lagging, r.except(lagging...))
		time.Sleep(failureTimeout / 2)
		r.cutPower(r.activeFirst(), afterChanges(r.random.IntN(30), anyChange), failureTimeout/2, disk.Everything)
	})
	keptRole := r.BecameActive() == promotions // a node that has taken over meanwhile need not wait
	r.start(first...)
	if r.Mode == judge.Sync && keptRole {
		r.awaitPeers(first...)
	}
	if r.Mode == judge.Quorum {
		r.until("a majority serves", func() error {
			if len(r.serving()) == 0 {
				return errors.New("no node does")
			}
			return nil
		})
		time.Sleep(failureTimeout / 2)
	}
	r.start(r.except(first...)...)
}

func (r *run) handoff() {
	for range 3 {
		// A failback may get in the way, and a busy machine may let a handoff time out.
		r.until("a handoff succeeds", func() error {
			r.settle()
			return r.askHandoff(r.standby())()
		})
		time.Sleep(r.away() / 4)
	}
}

// handoffPause asks for a handoff to a node that stands still. The handoff may fail.
func (r *run) handoffPause() {
	successor := r.standby()
	var wait func() error
	r.pause([]int{successor}, func() {
		wait = r.askHandoff(successor)
		time.Sleep(failureTimeout + failureTimeout/2)
	})
	r.note("  the error of stile handoff: %v", wait())
}

// handoffRestart asks for a handoff to a node that restarts meanwhile. The handoff may fail.
func (r *run) handoffRestart() {
	successor := r.standby()
	began := r.beginSplit()
	r.Node(successor).Pause()
	wait := r.askHandoff(successor)
	time.Sleep(r.away() / 3)
	r.kill(successor)
	r.happened(judge.Pause, began)
	r.start(successor)
	r.note("  the error of stile handoff: %v", wait())
}

// In the next faults a node restarts cleanly, and can't dial its peers for a few seconds. That must
// cost nothing in any mode. The callers' readers notice if the node serves alone.

func (r *run) hinderedFor() time.Duration { return 2*failureTimeout + r.away()/2 }

// refusedConnections is the start of a node whose sidecar or network policy is late.
func (r *run) refusedConnections() {
	id := r.minority()[0]
	r.stop(id)
	var rules []string
	for _, other := range r.except(id) {
		const rule = "ip saddr %s tcp dport %s %s"
		rules = append(rules,
			fmt.Sprintf(rule, nodeIP(id), port(r.Node(other)), refuse),
			fmt.Sprintf(rule, nodeIP(other), port(r.Node(id)), refuse))
	}
	ok(r.t, setFirewall(rules...))
	began := time.Now()
	r.start(id)
	time.Sleep(r.hinderedFor())
	status, err := r.Node(id).Status()
	if err == nil && status.Ready {
		r.record.Report(judge.ReadyAlone, "", began, "node %d has the role %s", id, status.Cluster.Role)
	}
	ok(r.t, setFirewall())
}

func (r *run) failingLookups() {
	forgets := r.random.IntN(2) == 0
	r.restartWithLookups(names.Behaviour{Fails: !forgets, Forgets: forgets})
}

func (r *run) slowLookups() {
	r.restartWithLookups(names.Behaviour{Delay: failureTimeout + r.away()/2})
}

func (r *run) restartWithLookups(b names.Behaviour) {
	id := r.minority()[0]
	r.stop(id)
	r.resolvers[id].Behave(b)
	r.start(id)
	time.Sleep(r.hinderedFor())
	r.resolvers[id].Behave(names.Behaviour{})
}
