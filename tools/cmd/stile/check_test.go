//go:build unix

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/relay"
	"github.com/stile-lock/stile/protocol/testca"
)

func balancerOf(t *testing.T, nodes ...*node) string {
	t.Helper()
	var targets []string
	for _, n := range nodes {
		targets = append(targets, n.addr)
	}
	r, err := relay.Start(relay.Config{Targets: targets})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r.Addr
}

func (n *node) wantNoLock(t *testing.T) {
	t.Helper()
	held, _, _ := n.count(t)
	if held != 0 {
		t.Errorf("%d locks are left", held)
	}
}

func TestCheckOfOneNode(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	run(t, n.env(), "check").want(t, 0, "Checking "+n.addr+", from STILE_ADDRS", n.addr+" serves", "one lock table", "the node has no peers", "loopback addresses", "locks work")
	run(t, n.env(), "check", "10.0.0.9:5625").want(t, 0, "begins with 10.0.0.9:5625", "give it with --addrs")
	run(t, n.env(), "check", "--addrs", n.addr+","+balancerOf(t, n)).want(t, 0, "from --addrs", "one lock table")
	n.wantNoLock(t)

	run(t, n.env(), "check", "--addrs", n.addr+","+n.admin).want(t, 1, "FAIL  "+n.admin, "speaks HTTP", "take the client port")
	run(t, n.env(), "check", "--addrs", n.addr+",http://x:1").want(t, 125, "host:port")
	run(t, n.env(), "check", "a b").want(t, 125, "up to 223 bytes")
	run(t, n.env(), "check", strings.Repeat("k", 224)).want(t, 125, "up to 223 bytes")
	run(t, n.env(), "check", strings.Repeat("k", 223)).want(t, 0)
	run(t, n.env(), "check", "--tls").want(t, 125, "do not speak TLS")
	n.kill()
	run(t, n.env(), "check", "--retry-for", "0s").want(t, 122, "refused", "Is a node running")
}

func TestCheckNamesADamagedCA(t *testing.T) {
	t.Parallel()
	whole, err := os.ReadFile(testca.New(t, "ca").File)
	if err != nil {
		t.Fatal(err)
	}
	cutOff, _, _ := strings.Cut(string(whole), "-----END")
	name := filepath.Join(t.TempDir(), "ca.pem")
	err = os.WriteFile(name, []byte("\ufeff"+string(whole)+"# -----BEGIN in a comment\n"+cutOff), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	run(t, startNode(t).env(), "check", "--tls-ca", name).want(t, 125, "ca.pem: block 2 is damaged")
}

func TestCheckFindsReplicasWithoutPeers(t *testing.T) {
	t.Parallel()
	same := []string{"--advertise", "stile:5625", "--replication", "quorum"}
	first, second := startNode(t, same...), startNode(t, same...)
	run(t, nil, "check", "--addrs", balancerOf(t, first, second)).want(t, 1, "2 lock tables", "not one cluster", "the same --peers")
	first.wantNoLock(t)
	second.wantNoLock(t)
}

func TestCheckOfACluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	// A standby is active first if it has started before the others.
	within(t, 20*time.Second, "the first node is active", func() bool {
		return strings.Contains(run(t, c.env(), "check").stdout, c.nodes[0].addr+" serves")
	})
	run(t, c.env(), "check").want(t, 0, c.nodes[1].addr+" redirects to "+c.nodes[0].addr, "3 nodes of the cluster")
	run(t, c.env(), "check", "--addrs", c.nodes[0].addr).want(t, 0, "name only one node")
	run(t, c.env(), "check", "--addrs", c.nodes[1].addr).want(t, 0, "name only one node")
	run(t, c.env(), "check", "--addrs", balancerOf(t, c.nodes[0])).want(t, 0, "stop "+c.nodes[0].addr+", and check")
	run(t, c.env(), "check", "--addrs", c.nodes[1].addr+","+startNode(t).addr).want(t, 1, "2 lock tables")

	c.nodes[0].kill()
	run(t, c.env(), "check", "--retry-for", "30s").want(t, 1, "FAIL  "+c.nodes[0].addr, "one lock table", "an address doesn't work")
}

func TestCheckWithAnAccount(t *testing.T) {
	t.Parallel()
	secret, accounts := secretFile(t, "of-billing"), secretFile(t, "")
	err := os.WriteFile(accounts, []byte("billing: {secret-file: '"+secret+"', keys: b/, max-held: 1}"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	env := startNode(t, "--accounts-file", accounts).env()
	run(t, env, "check").want(t, 125, "unauthorized", "--secret-file")
	run(t, env, "check", "--secret-file", secret).want(t, 125, "forbidden", "give a prefix")
	run(t, env, "check", "--secret-file", secret, "b/").want(t, 0)
}

func TestCheckEndsAtASignal(t *testing.T) {
	t.Parallel()
	var dialled atomic.Bool
	hangsUp, err := relay.Start(relay.Config{Targets: []string{startNode(t).addr}, Carry: func(_, _ *net.TCPConn) error {
		dialled.Store(true)
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(hangsUp.Close)
	p := begin(t, nil, "check", "--addrs", hangsUp.Addr, "--retry-for", "1h")
	within(t, 10*time.Second, "it has dialled", dialled.Load)
	signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
	p.end(t, 10*time.Second).result().want(t, 128+int(syscall.SIGTERM))
}

func TestStatusOfOneNodeUnderTwoAddresses(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	other, _ := relayTo(t, n.admin)
	r := run(t, nil, "status", "--admin", n.admin+","+other)
	r.want(t, 0, other)
	if strings.Count(r.stdout, " is active") != 1 {
		t.Error(r.stdout)
	}

	same := []string{"--advertise", "stile:5625"}
	run(t, nil, "status", "--admin", startNode(t, same...).admin+","+startNode(t, same...).admin).want(t, 1, "belong to separate clusters")
}
