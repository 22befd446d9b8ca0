package cli

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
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
		"only one node":                 {{Serves: true, InCluster: true, Nodes: []string{"a:1"}}, {Serves: true, InCluster: true, Nodes: []string{"b:1"}}},
		"only two nodes in quorum mode": {{Serves: true, InCluster: true, InQuorum: true, Nodes: []string{"a:1"}}, {Redirects: []string{"a:1"}, Nodes: []string{"b:1"}}},
		"2 nodes":                       {{Serves: true, InCluster: true, Nodes: []string{"a:1"}}, {Redirects: []string{"a:1"}, InCluster: true, Nodes: []string{"b:1"}}},
	} {
		got := failoverOf(probe.Result{Targets: targets})
		if !strings.Contains(got.text, want) {
			t.Errorf("%v, want %q", got, want)
		}
	}
}

func TestCheckNamesTheCure(t *testing.T) {
	unauthorized := &client.ServerError{Code: protocol.CodeUnauthorized}
	for _, test := range []struct {
		target probe.Target
		status int
		cure   string
	}{
		{probe.Target{Err: unauthorized}, ExitFailure, "--secret-file"},
		{probe.Target{Err: &probe.RedirectError{To: "a:1", Cause: unauthorized}}, ExitNoServer, "--listen-forward"},
		{probe.Target{Err: io.EOF}, ExitNoServer, "Is a node running"},
		{probe.Target{Err: io.EOF, Serves: true}, ExitNoServer, "Only some connections work"},
		{probe.Target{Err: &client.ServerError{Code: protocol.CodeLimit}, Serves: true}, ExitNoServer, "limit of connections"},
		{probe.Target{Err: &client.ServerError{Code: protocol.CodeNoActive}}, ExitNoServer, "waiting for"},
	} {
		status, cure := cureOf(&test.target)
		if status != test.status || !strings.Contains(cure, test.cure) {
			t.Errorf("%v: status %d and %q, want %d and %q", test.target.Err, status, cure, test.status, test.cure)
		}
	}
}
