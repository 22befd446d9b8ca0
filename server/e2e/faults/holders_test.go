//go:build linux

package faults

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// holdersCluster is the name by which -clusters selects the faults of the holder's own process.
const holdersCluster = "holders"

// holderFaults has each fault of a holder by its name.
var holderFaults = map[string]func(*trial){
	"blocked-output": (*trial).blockedOutput,
	"burst":          (*trial).burst,
}

// chosenHolderFaults returns those that the flags ask for.
func chosenHolderFaults() (chosen []string) {
	isNamed := func(list, name string) bool { return list == "" || slices.Contains(strings.Split(list, ","), name) }
	for _, name := range slices.Sorted(maps.Keys(holderFaults)) {
		if isNamed(*onlyClusters, holdersCluster) && isNamed(*onlyFaults, name) {
			chosen = append(chosen, name)
		}
	}
	return chosen
}

// runHolders takes each client and stile lock through the faults. The trials mostly wait, so all run side by side.
func runHolders(t *testing.T, p plan, chosen []string) {
	var trials sync.WaitGroup
	for _, fault := range chosen {
		for _, name := range append(slices.Sorted(maps.Keys(p.Testees)), callers.CommandCaller) {
			trials.Go(func() {
				t.Run(fault+"/"+name, func(t *testing.T) { runTrial(t, p, fault, name) })
			})
		}
	}
	trials.Wait()
	if t.Failed() {
		t.Logf("To repeat it:\n\n    make faults CLUSTERS=%s FAULTS=%s\n", holdersCluster, strings.Join(chosen, ","))
	}
}

// runTrial judges one holder. If a busy machine may be to blame for a lost lock, the trial is repeated.
// Nothing excuses a holder that was not told.
func runTrial(t *testing.T, p plan, fault, name string) {
	const attempts = 3
	for attempt := 1; ; attempt++ {
		tr := newTrial(t, p, name)
		// The first attempt shares the CPUs with the start of all other trials, which can starve a holder.
		wasBusy := isBusyDuring(func() { holderFaults[fault](tr) }) || attempt == 1
		if tr.untold > 0 {
			t.Errorf("two holders: the work was not told before its key passed on (keys: %d)", tr.untold)
		}
		if tr.lost == 0 {
			return
		}
		finding := fmt.Sprintf("a lock was lost that could have been kept (keys: %d)", tr.lost)
		if t.Failed() || !wasBusy || attempt == attempts {
			t.Fatal(finding)
		}
		t.Log("no verdict, because the machine was busy:", finding)
		tr.holder.kill()
		tr.node.Kill()
	}
}

func isBusyDuring(work func()) bool {
	began := time.Now()
	watch := watchStalls(new(judge.Record))
	defer watch.stop()
	work()
	return watch.since(began) || overloaded()
}

// trial is one fault for one holder, which has a node to itself.
type trial struct {
	t      *testing.T
	plan   plan
	name   string // a language, or callers.CommandCaller
	node   *rig.Single
	stderr *output // of the holder
	holder victim
	rival  *client.Client // has no fault, and wants the holder's keys

	// The verdict, in numbers of keys.
	lost   int // although the holder could have kept them
	untold int // were free for the rival before the work was told
}

func newTrial(t *testing.T, p plan, name string) *trial {
	node := rig.Serve(t, rig.Command(p.Stiled, t.TempDir()))
	rival, err := client.Dial(t.Context(), node.Addr, client.RetryFor(patience), client.Logger(slog.New(slog.DiscardHandler)))
	ok(t, err)
	t.Cleanup(func() { _ = rival.Close() }) // always nil
	return &trial{t: t, plan: p, name: name, node: node, stderr: openStderr(t, name), rival: rival}
}

// startHolder starts the holder's process, which knows only this address.
func (tr *trial) startHolder(addr string) {
	if tr.name == callers.CommandCaller {
		tr.holder = &commandVictim{t: tr.t, program: tr.plan.Stile, addr: addr, stderr: tr.stderr}
	} else {
		tr.holder = openLibraryVictim(tr.t, tr.plan.Testees[tr.name], addr, tr.stderr)
	}
	tr.t.Cleanup(tr.holder.kill)
}

// until waits for a condition, and ends the trial if it doesn't come about.
func (tr *trial) until(what string, condition func() bool) {
	tr.t.Helper()
	deadline := time.Now().Add(patience)
	for !condition() {
		if time.Now().After(deadline) {
			tr.t.Fatalf("not within %v: %s", patience, what)
		}
		time.Sleep(pollEvery)
	}
}
