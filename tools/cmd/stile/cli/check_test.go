package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/probe"
)

func TestCheckSaysThatTheDefaultIsNotShared(t *testing.T) {
	t.Setenv("STILE_ADDRS", "") // restores it afterwards
	err := os.Unsetenv("STILE_ADDRS")
	if err != nil {
		t.Fatal(err)
	}
	got := new(app).originOfAddrs()
	if !strings.Contains(got, "the default, which only this machine shares") {
		t.Error(got)
	}
}

func TestCheckClaimsFailoverOnlyAfterARedirect(t *testing.T) {
	for want, targets := range map[string][]*probe.Target{
		"failover is unknown": {{Serves: true}},
		"has no peers":        {{Serves: true, Nodes: []string{"a:1"}}},
		// A node in quorum mode without --advertise names itself by the address that was dialled.
		"only one node": {{Serves: true, InCluster: true, Nodes: []string{"a:1"}}, {Serves: true, InCluster: true, Nodes: []string{"b:1"}}},
		"2 nodes":       {{Serves: true, InCluster: true, Nodes: []string{"a:1"}}, {Redirects: []string{"a:1"}, InCluster: true, Nodes: []string{"b:1"}}},
	} {
		got := failoverOf(probe.Result{Targets: targets})
		if !strings.Contains(got.text, want) {
			t.Errorf("%v, want %q", got, want)
		}
	}
}
