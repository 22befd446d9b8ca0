package cli

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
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

func TestCheckClaimsOnlyWhatTheHellosShow(t *testing.T) {
	const oneNode, forwarded = "note  no failover: the addresses name only one node", "If that node has peers, test the failover: stop a:1, and check"
	serves := func(addr, ip, node string) *probe.Target {
		return &probe.Target{Addr: addr, IP: ip, Serves: true, InCluster: true, Nodes: []string{node}}
	}
	active := serves("a:1", "", "a:1")
	standby := &probe.Target{Addr: "b:1", Redirects: []string{"a:1"}, InCluster: true, Nodes: []string{"b:1"}}
	for _, test := range []struct {
		want    string
		targets []*probe.Target
	}{
		{"failover is unknown", []*probe.Target{{Serves: true}}},
		{"has no peers", []*probe.Target{{Serves: true, Nodes: []string{"a:1"}}}},
		{oneNode, []*probe.Target{active}},
		{oneNode, []*probe.Target{standby}},
		{oneNode, []*probe.Target{{Addr: "alias:1", Redirects: []string{"a:1"}, InCluster: true, Nodes: []string{"b:1"}}}},
		{oneNode, []*probe.Target{serves("A.:1", "10.0.0.1", "a:1")}},
		{oneNode, []*probe.Target{serves("a:1", "::1", "[::1]:1"), {Addr: "a:1", IP: "127.0.0.1", IsOfUnusedIPVersion: true}}},
		// A node in quorum mode without --advertise names itself by the address that was dialled.
		{oneNode, []*probe.Target{active, serves("b:1", "", "b:1")}},
		{forwarded, []*probe.Target{serves("service:1", "10.0.0.9", "a:1")}},
		{forwarded, []*probe.Target{serves("a:2", "", "a:1"), serves("b:2", "", "a:1")}},
		{"only two nodes in quorum mode", []*probe.Target{{Serves: true, InCluster: true, InQuorum: true, Nodes: []string{"a:1"}}, standby}},
		{"ok    2 nodes of the cluster have answered: if it has more nodes, list", []*probe.Target{active, standby}},
	} {
		got := failoverOf(probe.Result{Targets: test.targets}).String()
		if !strings.Contains(got, test.want) {
			t.Errorf("%v: %s, want %q", test.targets, got, test.want)
		}
	}
}

func TestCheckAdvisesOtherSettingsOnlyIfNoNodeAcceptsThem(t *testing.T) {
	works := &probe.Target{Addr: "a:1", Serves: true, InCluster: true, Nodes: []string{"a:1"}}
	waits := &probe.Target{Addr: "a:1", Nodes: []string{"a:1"}, Err: &client.ServerError{Code: protocol.CodeNoActive}}
	for _, failure := range []error{
		io.EOF,
		tls.RecordHeaderError{},
		&net.OpError{Op: "remote error", Err: io.EOF},
		&client.ServerError{Code: protocol.CodeBadRequest},
		&client.ServerError{Code: protocol.CodeUnauthorized},
	} {
		fails := &probe.Target{Addr: "b:1", Err: failure}
		_, err := reportOf(probe.Result{Targets: []*probe.Target{fails}})
		if !advisesAFlag(err) {
			t.Errorf("%v alone: %v", failure, err)
		}
		lines, err := reportOf(probe.Result{Targets: []*probe.Target{fails, works}, Tables: []*probe.Target{works}})
		if advisesAFlag(err) || strings.Contains(fmt.Sprint(lines), "failover") {
			t.Errorf("%v beside a node that works: %v %v", failure, lines, err)
		}
		_, err = reportOf(probe.Result{Targets: []*probe.Target{fails, waits}})
		if advisesAFlag(err) {
			t.Errorf("%v beside a node that waits for it: %v", failure, err)
		}
	}
}

func advisesAFlag(err error) bool {
	return strings.Contains(err.Error(), "--tls") || strings.Contains(err.Error(), "--secret-file")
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
