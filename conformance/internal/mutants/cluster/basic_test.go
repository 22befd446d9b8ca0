package cluster

import (
	"slices"
	"testing"

	"github.com/stile-lock/stile/conformance/internal/mutants"
	clients "github.com/stile-lock/stile/conformance/internal/mutants/client"
	steps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/suite"
)

// The profile basic must catch wrong clients too, which here talk to real nodes. Its rules for servers have their
// mutants in mutants/server and mutants/cluster, under other ids.
func TestBasic(t *testing.T) {
	t.Parallel()
	x := &mutants.Matrix{Smoke: []string{"B-6.2-first-come"}, Own: 2, At: 3, Concurrency: 24}
	x.Open = func(m *mutants.Mutant) (suite.Half, error) {
		i := slices.IndexFunc(clients.Mutants, func(c clients.Mutant) bool { return c.Name == m.Name })
		return steps.Basic(clients.Program(m.Name, clients.Mutants[i].Faults), stiled), nil
	}
	x.Mutants = []mutants.Mutant{
		{Name: "redirect-is-an-error", Clause: "13.8", Fails: []string{"B-12.2-redirect"},
			Sometimes: []string{"B-6.2-first-come", "B-12.1-failover", "B-12.1-handoff"}}, // if it asks a standby
		{Name: "beat-1s", Clause: "13.2", Fails: []string{"B-13.2-reconnect"}},
		{Name: "beat-10s", Clause: "13.2", Fails: []string{"B-13.2-reconnect"}},
		{Name: "release-sent-once", Clause: "13.12", Fails: []string{"B-13.12-release-retry"},
			Sometimes: []string{"B-12.1-failback"}}, // if its release goes to the node that was active
		{Name: "gives-up-on-loss", Clause: "13.7", Fails: []string{"B-12.1-failover"}},
	}
	x.Run(t)
}
