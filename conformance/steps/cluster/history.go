package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/internal/workload"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

const (
	// heldLease outlasts the scenario, unless the nodes have a lower maximum.
	heldLease = 10 * time.Minute
	// contendedLease is long enough for a lease to be replicated, and to span a fault afterwards.
	contendedLease = 3 * time.Second
)

// faults causes faults under the mixed workload. The workload counts nodes from 0, and the cluster from 1.
type faults struct {
	*scenario
	workload *workload.Workload
	random   *rand.Rand // chooses the overlaps
	verified int        // the node that was active when the held keys were tried last
}

// historySteps registers the steps of the mixed workload.
func (s *scenario) historySteps(sc *godog.ScenarioContext) {
	f := &faults{scenario: s}
	sc.Step(`^a mixed workload that holds (\d+) keys$`, f.start)
	sc.Step(`^each node in turn (crashes|stops|pauses) and returns$`, f.eachNode)
	sc.Step(`^the standbys restart, and the active node pauses when all has settled$`, f.restartedTakesOver)
	sc.Step(`^each node in turn is cut off from the others, and clients work on both sides$`, f.cutEachNode)
	sc.Step(`^active nodes crash for as long as the cluster must go on serving$`, f.crashActives)
	sc.Step(`^the history of the workload follows the protocol$`, func() error { return f.workload.Finish() })
}

func (f *faults) start(keys int) (err error) {
	o := workload.Options{
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{Timeout: suite.Answer}).DialContext(ctx, "tcp", addr)
		},
		Keys: keys, Lease: heldLease, AnyLease: true, ContendedLease: contendedLease, Advice: f.logsAdvice(),
		Promises: history.Promises{
			Quorum: f.w.Target.Has["quorum"], Replicated: suite.Replicated, Merged: suite.Settled, Late: f.patience(),
		},
	}
	if f.t.Secret != "" {
		o.Hello = "H 1 " + clientName + secretField(f.t.Secret)
	}
	for _, n := range f.c.Nodes() {
		o.Nodes = append(o.Nodes, workload.Node{Name: f.label(n.ID), Addr: n.Advertise})
	}
	f.random = rand.New(rand.NewPCG(uint64(f.w.Seed), 0))
	f.verified = f.active
	f.workload, err = workload.Start(f.w, o)
	return err
}

// logsAdvice points to the logs of the nodes, which show the elections that the clients can't see.
func (f *faults) logsAdvice() string {
	if f.t.Logs == "" {
		return "To see what the nodes have logged, run the suite with --node-logs DIR."
	}
	return fmt.Sprintf("--node-logs has saved the logs of the nodes in %s.", f.t.Logs)
}

// patience is how long the cluster may take to recover. Other scenarios check the failover time itself.
func (f *faults) patience() time.Duration { return f.t.FailoverWithin + suite.Settled }

// eachNode hits each node once. The active node comes first whenever it is one of those that are left. The first fault
// overlaps with another one.
func (f *faults) eachNode(how string) error {
	hit := map[string]func(int, secondFault) error{"crashes": f.crashAndStart, "stops": f.stopAndStart, "pauses": f.pauseAndResume}[how]
	done, err := f.hitBoth(how, hit)
	if err != nil {
		return err
	}
	return f.hitOthers(done, how, hit)
}

// hitOthers hits each node that has not had its turn, with a single fault.
func (f *faults) hitOthers(done []int, how string, hit func(int, secondFault) error) error {
	left := slices.DeleteFunc([]int{1, 2, 3}, func(id int) bool { return slices.Contains(done, id) })
	for len(left) > 0 {
		err := f.agree()
		if err == nil && (how == "pauses" && f.active != f.verified || f.mayBeActive(left[0])) {
			err = f.replicate()
		}
		if err != nil {
			return err
		}
		next := max(slices.Index(left, f.active), 0)
		err = hit(left[next], secondFault{})
		if err != nil {
			return err
		}
		left = slices.Delete(left, next, next+1)
	}
	return nil
}

// restartedTakesOver makes a standby take over with only the table that it got after its restart. A new active node may
// send its standbys the whole table, which would hide what they lack. So they restart again if the role has moved meanwhile.
func (f *faults) restartedTakesOver() error {
	restartStandbys := func() error { return f.hitOthers([]int{f.active}, "crashes", f.crashAndStart) }
	err := f.agree()
	for err == nil {
		before := f.active
		err = inOrder(restartStandbys, f.agree, f.replicate)
		if err == nil && f.active == before {
			return f.pauseAndResume(f.active, secondFault{})
		}
	}
	return err
}

// crashActives leaves one node, or a majority (SPEC.md 12.1, 12.7).
func (f *faults) crashActives() error {
	needed := 1
	if f.workload.Quorum {
		needed = nodes/2 + 1
	}
	err := f.agree()
	for err == nil && len(f.alive()) > needed {
		err = inOrder(f.replicate, func() error { return f.crash(f.active) }, f.agree)
	}
	return err
}

// inOrder calls the functions until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		err := step()
		if err != nil {
			return err
		}
	}
	return nil
}

// does returns a function that does something to a node, in the words of the feature files.
func (f *faults) does(id int, how string) func() error {
	return func() error { return f.do(f.label(id), how) }
}

// harmless is does for a change that may lose no lock.
func (f *faults) harmless(id int, how string) func() error {
	return func() error { return f.workload.Do(id-1, "is "+how, f.does(id, how)) }
}

// mayBeActive reports whether a node is active, or may take the role back at any moment (SPEC.md 12.1).
func (f *faults) mayBeActive(id int) bool { return id <= f.active }

// crash kills a node. The crash of a standby allows no loss, so the history has no such fault.
func (f *faults) crash(id int) error {
	if !f.mayBeActive(id) {
		return f.harmless(id, "killed")()
	}
	return f.workload.Crash(id-1, f.does(id, "killed"))
}

func (f *faults) crashAndStart(id int, second secondFault) error {
	crash := func() error { return f.crash(id) }
	err := inOrder(f.failOver(second, crash), f.verify, f.change)
	if err != nil || second.startsIt {
		return err
	}
	return f.harmless(id, "started")()
}

func (f *faults) stopAndStart(id int, second secondFault) error {
	ends := func() error { return f.ends(f.label(id)) }
	return inOrder(f.failOver(second, f.harmless(id, "asked to stop"), ends), f.verify, f.change, f.harmless(id, "started"))
}

// pauseAndResume pauses a node for so long that the others take it for dead.
func (f *faults) pauseAndResume(id int, second secondFault) error {
	resumeAt := f.w.Now() + suite.Alone
	leave := func() error {
		f.workload.Leave(id - 1)
		return nil
	}
	return inOrder(
		f.failOver(second, func() error { return f.workload.Pause(id-1, f.does(id, "paused")) }),
		leave, f.verify, f.change,
		func() error { return f.w.SleepUntil(resumeAt) },
		func() error { return f.workload.Resume(id-1, f.does(id, "resumed")) },
	)
}

// change changes the held keys, so that a node that is away has something to learn.
func (f *faults) change() error {
	f.workload.Change()
	return nil
}

// replicate changes the held keys, and gives the changes time to reach the standbys (SPEC.md 12.6). It begins again if
// the active role has moved meanwhile, because the standbys may then need a new copy of the table.
func (f *faults) replicate() error {
	for {
		before := f.active
		f.workload.Change()
		replicated := f.w.Now() + suite.Replicated + suite.Settle
		err := inOrder(f.verify, func() error { return f.w.SleepUntil(replicated) }, f.agree)
		if err != nil || f.active == before {
			return err
		}
	}
}

// verify tries the held keys and checks the history until now, if another node has become active.
func (f *faults) verify() error {
	if f.active == f.verified {
		return nil
	}
	f.verified = f.active
	f.workload.Verify()
	return f.workload.Check()
}

// agree waits until one node serves, and the other live nodes redirect to it.
func (f *faults) agree() error { return f.agreeAmong(f.alive()) }

func (f *faults) agreeAmong(asked []*rig.Node) error {
	return f.agreeWithin(max(f.patience(), f.t.StartWithin), asked)
}

func (f *faults) agreeWithin(limit time.Duration, asked []*rig.Node) error {
	end := f.w.Now() + limit
	for {
		active, seen := f.askNodes(asked)
		if active != 0 && active != f.active {
			f.w.Note("", "%s serves", f.label(active))
		}
		if active != 0 {
			f.active = active
			return nil
		}
		if f.w.Now() > end {
			expected := fmt.Sprintf("one node to grant a free key within %v, and the others to redirect to it", limit)
			failure := f.w.Fail(expected, fmt.Sprintf("%s (--seed %d)", seen, f.w.Seed))
			return f.workload.Excuse(stalled.Overdue(suite.Settled, failure))
		}
		err := f.w.Sleep(suite.PollEvery)
		if err != nil {
			return err
		}
	}
}

// askNodes returns the one of these nodes that all of them take for the active one, or 0, and their answers.
func (f *faults) askNodes(alive []*rig.Node) (active int, seen string) {
	named, answers := make([]string, len(alive)), make([]string, len(alive))
	var asking sync.WaitGroup
	for i, n := range alive {
		f.probes++
		request := fmt.Sprintf("A %s -1 1", f.w.Key(fmt.Sprintf("agree/%d", f.probes)))
		asking.Go(func() {
			a, err := f.t.ask(n.Advertise, request, suite.Answer)
			if err != nil {
				a.Text = err.Error()
			}
			// Only the active node looks at its limits (SPEC.md 5.1).
			atLimit := a.Code == protocol.CodeNoRoom.String() || a.Code == protocol.CodeOverQuota.String()
			if a.Op == 'A' || atLimit {
				a.Addr = n.Advertise
			}
			named[i], answers[i] = a.Addr, f.label(n.ID)+": "+a.Text
		})
	}
	asking.Wait()
	i := slices.IndexFunc(alive, func(n *rig.Node) bool { return n.Advertise == named[0] })
	if i >= 0 && len(slices.Compact(named)) == 1 {
		active = alive[i].ID
	}
	return active, strings.Join(answers, "; ")
}
