//go:build linux

package faults

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// run takes one cluster through the faults of a plan. Only the test's goroutine uses it.
type run struct {
	plan
	*cluster
	t      *testing.T
	record *judge.Record
	stalls *stalls
	began  time.Time

	target    *callers.Target
	wire      *callers.Wire // for the canaries, as is http
	http      *callers.HTTP
	unrenewed *callers.Unrenewed
	crowd     *callers.Crowd
	probe     *callers.Probe
	load      *rig.Load        // nil unless it runs
	ballast   *callers.Ballast // nil without a long log

	rounds []*round
	*round     // the present one
	active int // the node that was active when the cluster last settled
}

// round is one fault, from a settled cluster to a settled cluster.
type round struct {
	fault    string
	random   *rand.Rand
	canaries []*judge.Grant // locks that are held throughout

	from, to      time.Time
	firstCrash    time.Time
	splits        bool // the fault may leave two nodes active
	losesMajority bool // or cuts off the clients, so they may stand still for as long as it lasts
}

func runPlan(t *testing.T, p plan) {
	if p.OneAddress && !hasFeature(t, p.Stiled, "--listen-forward") {
		fmt.Println("*** LEFT OUT: the balancer, because this stiled has no --listen-forward.")
		p.OneAddress = false
		p.Faults = p.applicable(p.Faults)
	}
	languages := slices.Sorted(maps.Keys(p.Testees))
	accounts := append([]string{callers.WireCaller, callers.HTTPCaller, callers.CommandCaller, callers.ResumeCaller, callers.StuckCaller, callers.ProbeCaller, loadCaller}, languages...)
	r := &run{plan: p, t: t, cluster: newCluster(t, p, accounts), began: time.Now()}
	r.record = &judge.Record{Mode: p.Mode, Nodes: p.Nodes, Clients: map[string]string{
		callers.WireCaller: callers.WireCaller, callers.CommandCaller: callers.CommandCaller, callers.HTTPCaller: callers.HTTPSource,
	}}
	r.stalls = watchStalls(r.record)
	r.target = callers.NewTarget(r.targetNodes(p.OneAddress), r.record)
	r.target.CA = r.ca
	r.target.LifelinesThroughStandby = p.NoRelays
	if p.OneAddress {
		r.target.Balancer = startBalancer(t, p.Nodes)
	}
	r.wire = callers.NewWire(r.target)
	r.http = callers.NewHTTP(r.target)
	r.unrenewed = callers.NewUnrenewed(r.target)

	// A step that gives up ends this function. What was seen until then is still judged.
	defer r.report()
	defer r.followAuditLogs()()

	r.beginRound("start")
	r.start(r.ids()...)
	r.settle()
	lasting := r.holdCanaries(50, r.ids()...)
	r.checkUnrenewed()
	if p.LongLog {
		r.holdBallast()
	}
	stopCallers := r.startCallers(languages)
	defer stopCallers()
	r.waitForCallers()
	r.endRound()

	order := slices.Clone(p.Faults)
	r.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, name := range order {
		r.cause(name)
	}

	r.beginRound("end")
	r.waitForCallers()
	r.releaseCanaries(lasting)
	if p.LongLog {
		r.renewBallast(callers.BallastLocks)
	}
	stopCallers()
	r.stop(r.ids()...) // which writes the rest of the audit logs
}

// beginRound gives each fault random numbers of its own, so that it makes the same choices when it runs alone.
func (r *run) beginRound(fault string) {
	name := fnv.New64()
	_, _ = name.Write([]byte(r.Name + " " + fault)) // a hash never fails
	r.round = &round{fault: fault, random: rand.New(rand.NewPCG(r.Seed, name.Sum64())), from: time.Now()}
	r.rounds = append(r.rounds, r.round)
	r.note("%s", fault)
}

func (r *run) endRound() {
	r.to = time.Now()
	if overloaded() {
		r.happened(judge.Overload, r.from)
	}
}

func (r *run) note(format string, args ...any) {
	fmt.Printf("%s %s\n", judge.Clock(time.Now()), fmt.Sprintf(format, args...))
}

// cause runs the round of one fault.
func (r *run) cause(fault string) {
	r.beginRound(fault)
	r.canaries = r.holdCanaries(3, r.ids()...)
	r.settle()
	r.holdUnrenewed()
	began := time.Now()
	healthySince := began
	faults[fault].cause(r)
	if r.losesMajority {
		healthySince = time.Now()
	}
	r.settle()
	r.happened(judge.HealthyMajority, healthySince)
	if r.LongLog {
		r.checkBallast()
	}
	r.readHolders()
	r.releaseCanaries(r.canaries)
	r.readHistories()
	healthyUntil := time.Now().Add(300 * time.Millisecond) // so that the callers also meet a healthy cluster
	r.checkUnrenewed()
	time.Sleep(time.Until(healthyUntil))
	r.endRound()
}

// happened records an event that has lasted until now.
func (r *run) happened(event judge.Event, since time.Time, nodes ...int) {
	r.record.AddWindow(judge.Window{Event: event, From: since, To: time.Now(), Nodes: nodes})
}

const (
	// patience is how long anything may take that must happen. It is far more than any step needs.
	patience = 40 * time.Second
	// longestBackoff is how long a node may put off a merge, or keep a standby out of sync, after repeated failures.
	longestBackoff = time.Minute
	pollEvery      = 100 * time.Millisecond
)

// until waits for a condition, and ends the run if it doesn't come about. If a busy machine may be
// to blame, the wait is repeated.
func (r *run) until(what string, condition func() error) {
	r.t.Helper()
	r.within(patience, what, condition)
}

// within is until with another limit.
func (r *run) within(limit time.Duration, what string, condition func() error) {
	r.t.Helper()
	var err error
	for range 4 {
		began := time.Now()
		err = condition()
		for err != nil && time.Since(began) < limit {
			time.Sleep(pollEvery)
			err = condition()
		}
		if err == nil {
			return
		}
		if !r.stalls.since(began) && !overloaded() {
			r.giveUp(judge.NoProgress, "not within %v: %s: %v", limit, what, err)
		}
	}
	r.t.Fatalf("no verdict: the machine was too busy, four times, to wait until %s: %v", what, err)
}

// giveUp ends the run with a finding.
func (r *run) giveUp(rule judge.Rule, format string, args ...any) {
	r.record.Report(rule, "", time.Now(), format, args...)
	r.t.FailNow()
}

// settle waits until one node serves, and all others follow it and have its table. In sync mode they are in sync.
func (r *run) settle() {
	r.t.Helper()
	status := r.awaitOneTable(patience)
	if r.checkInSync(status) == nil {
		return
	}
	r.within(longestBackoff+patience, "all standbys are in sync", func() error {
		status, err := r.checkSettled()
		if err != nil {
			return err
		}
		return r.checkInSync(status)
	})
}

// awaitOneTable is settle, except that a standby need not be in sync. It returns the status of the active node.
func (r *run) awaitOneTable(limit time.Duration) (status nodeStatus) {
	r.t.Helper()
	r.within(limit, "the cluster settles", func() (err error) {
		status, err = r.checkSettled()
		return err
	})
	return status
}

// checkSettled returns the status of the active node.
func (r *run) checkSettled() (status nodeStatus, err error) {
	r.checkRunning(r.ids()...)
	serving := r.serving()
	if len(serving) != 1 {
		return status, fmt.Errorf("the nodes %v serve", serving)
	}
	r.active = serving[0]
	_, err = r.WaitSettled(r.active, 0)
	if err != nil {
		return status, err
	}
	return r.readStatus(r.active)
}

func (r *run) checkInSync(status nodeStatus) error {
	if r.Mode == judge.Sync && len(status.Cluster.InSync) < r.plan.Nodes-1 {
		return fmt.Errorf("only %v are in sync", status.Cluster.InSync)
	}
	return nil
}

// checkReady is what an operator waits for after a restart.
func (r *run) checkReady(id int) error {
	status, err := r.Node(id).Status()
	if err == nil && !status.Ready {
		return fmt.Errorf("node %d is not ready: %+v", id, status.Cluster)
	}
	return err
}

func (r *run) checkRunning(ids ...int) {
	for _, id := range ids {
		n := r.Node(id)
		switch {
		case n.Running():
		case n.Said("can't be resolved: it may be on another machine"):
			// Only a node on loopback has this check, which a busy machine can make time out.
			r.awaitEnd(id)
			r.launch(id)
		default:
			r.giveUp(judge.NodeFailed, "node %d has ended by itself:\n%s", id, n.Tail(5))
		}
	}
}
