package adminapi

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

func TestProblems(t *testing.T) {
	type answer = Answer[Status]
	member := func(addr, mode string, peers ...Peer) answer {
		return answer{Addr: "admin-" + addr, Got: &Status{Addr: addr, Ready: true, Cluster: Cluster{Mode: mode, Active: -1, Peers: peers}}}
	}
	// c of the cluster a, b, c.
	standby := func(active int) answer {
		n := member("c", "redirect", Peer{ID: 0, Addr: "a", Reachable: true}, Peer{ID: 1, Addr: "b", Reachable: true})
		n.Got.Cluster.ID, n.Got.Cluster.Active = 2, active
		return n
	}
	unready := func(n answer) answer { n.Got.Ready = false; return n }
	with := func(n answer, problems ...string) answer { n.Got.Problems = problems; return n }
	const short = "node 1 at b is short of disk space: enlarge it"
	ofB := Peer{ID: 1, Addr: "b", Reachable: true}
	ofA := Peer{ID: 0, Addr: "a", Reachable: true}
	dead := answer{Addr: "admin-z", Err: errors.New("admin-z: refused")}
	silent := answer{Addr: "admin-y", Err: &TimeoutError{"admin-y", 3 * time.Second}}
	for name, test := range map[string]struct {
		nodes []answer
		want  []string // in the problems, in this order
		lack  string   // in none of them
	}{
		"one":               {nodes: []answer{member("a", "serve")}},
		"two without peers": {nodes: []answer{member("a", "serve"), member("b", "serve")}, want: []string{"belong to separate clusters"}},
		"all well":          {nodes: []answer{member("a", "serve", Peer{Addr: "b", Reachable: true}), member("b", "redirect", Peer{Addr: "a", Reachable: true})}},
		"two serve": {
			nodes: []answer{member("a", "serve", Peer{Addr: "b", Reachable: true}), member("b", "serve", Peer{Addr: "a", Reachable: true})},
			want:  []string{"a and b serve clients at the same time: the network between them is partitioned"},
		},
		"two clusters": {
			nodes: []answer{member("a", "serve", Peer{Addr: "b", Reachable: true}), member("b", "redirect", Peer{Addr: "a", Reachable: true}), member("c", "serve")},
			want:  []string{"a and c belong to separate clusters"}, lack: "partitioned",
		},
		"one beside a cluster": {nodes: []answer{member("z", "serve"), member("a", "serve", Peer{Addr: "b", Reachable: true})}, want: []string{"z and a belong to separate clusters"}, lack: "partitioned"},
		"one beside a cluster that is cut": {
			nodes: []answer{member("z", "serve"), member("a", "serve", Peer{Addr: "b", Reachable: true}), member("b", "serve", Peer{Addr: "a", Reachable: true})},
			want:  []string{"a and b serve clients at the same time: the network between them is partitioned", "z and a belong to separate clusters"},
		},
		"one without peers that others list": {
			nodes: []answer{member("a", "serve"), member("b", "serve", Peer{Addr: "a", Reachable: true})},
			want:  []string{"a and b serve clients at the same time, and b is missing in the --peers of a: stop the wrong one"}, lack: "partitioned",
		},
		"two serve, and are incompatible": {
			nodes: []answer{member("a", "serve", Peer{Addr: "b", Incompatible: true, Problem: "no TLS"}), member("b", "serve")},
			want:  []string{"can't connect to each other", "b: no TLS (reported by a)"},
		},
		"none serves": {nodes: []answer{member("a", "refuse"), member("b", "hold")}, want: []string{"no node serves clients"}},
		"the active does not serve": {
			nodes: []answer{{Addr: "admin-a", Got: &Status{Addr: "a", Ready: true, Cluster: Cluster{Role: "active", Mode: "refuse", Peers: []Peer{{Addr: "b", Reachable: true}}}}}, silent},
			want:  []string{"no node serves clients: a is active, but clients are refused", "admin-y"}, lack: "asked",
		},
		"the active ends": {
			nodes: []answer{{Addr: "admin-a", Got: &Status{Addr: "a", Stopping: true, Ready: true, Cluster: Cluster{Role: "active", Mode: "serve"}}}},
			want:  []string{"no node serves clients: a is active, and shutting down"},
		},
		"one is dead": {nodes: []answer{member("a", "serve", Peer{Addr: "z"}), dead}, want: []string{"admin-z: refused", "z: unreachable (reported by a)"}},
		"a problem":   {nodes: []answer{member("a", "serve", Peer{Addr: "z", Problem: "other\x1bversion"})}, want: []string{`z: "other\x1bversion" (reported by a)`}},
		"a failed dial": {
			nodes: []answer{member("a", "serve", Peer{Addr: "z", Problem: "node 1: dial tcp z: connect: connection refused", Cause: "connection refused"})},
			want:  []string{"z: connection refused (reported by a)"},
		},
		"a problem without a short cause": {
			nodes: []answer{member("a", "serve", Peer{Addr: "z", Problem: "node 1: dial tcp z: connect: connection refused"})},
			want:  []string{"z: node 1: dial tcp z: connect: connection refused (reported by a)"},
		},
		"two say the same of one, and a third says more": {
			nodes: []answer{member("a", "serve", Peer{Addr: "z"}), member("b", "redirect", Peer{Addr: "z"}), member("c", "redirect", Peer{Addr: "z", Problem: "refused"})},
			want:  []string{"z: unreachable (reported by a and b)", "z: refused (reported by c)"},
		},
		"problems of nodes": {
			nodes: []answer{{Addr: "admin-a", Got: &Status{Addr: "a", Ready: true, Problems: []string{"one", "two\x1b"}, Cluster: Cluster{Mode: "serve"}}}},
			want:  []string{"a: one", `a: "two\x1b"`},
		},
		"a dead peer is in the list and in the fields": {
			nodes: []answer{with(member("a", "serve", Peer{ID: 2, Addr: "z"}), "node 2 at z is unreachable (no heartbeat): start it"), member("b", "redirect", Peer{ID: 2, Addr: "z"})},
			want:  []string{"z: unreachable (reported by a and b)"},
		},
		"and one that receives no data": {
			nodes: []answer{with(member("a", "serve", Peer{ID: 1, Addr: "b", Reachable: true, Problem: "MTU"}), "node 1 at b receives no data: MTU", "node 1 at b has different settings")},
			want:  []string{"a: node 1 at b has different settings", "b: MTU (reported by a)"},
		},
		"the disk of a peer that was not asked": {
			nodes: []answer{with(member("a", "serve", ofB), short), with(member("c", "redirect", ofB), short)},
			want:  []string{"b is short of disk space: enlarge it (reported by a and c)"},
		},
		"the disk of a peer that says so itself": {
			nodes: []answer{with(member("a", "serve", ofB), short), with(member("b", "redirect", ofA), "the disk is full")},
			want:  []string{"b: the disk is full"},
		},
		"the disk of a peer that does not say so": {
			nodes: []answer{with(member("a", "serve", ofB), short), member("b", "redirect", ofA)},
			want:  []string{"b is short of disk space"},
		},
		"a standby that is cut off": {
			nodes: []answer{member("a", "serve"), unready(func() answer { n := member("b", "redirect", Peer{Addr: "a"}); n.Got.Cluster.Active = 0; return n }())},
			want:  []string{"b is not ready: see its problems", "a: unreachable"},
		},
		"a standby in its copy": {
			nodes: []answer{member("a", "serve"), unready(member("b", "redirect", ofA))},
			want:  []string{"b is not ready: it has no complete copy of the lock table yet"},
		},
		"a standby that is ready": {nodes: []answer{member("a", "serve"), member("b", "redirect", ofA)}},
		"an active that is not ready": {
			nodes: []answer{{Addr: "admin-a", Got: &Status{Addr: "a", Problems: []string{"a certificate has expired"}, Cluster: Cluster{Mode: "serve"}}}},
			want:  []string{"a is not ready: see its problems, or its /readyz", "a: a certificate has expired"},
		},
		"one that ends": {
			nodes: []answer{member("a", "serve"), {Addr: "admin-b", Got: &Status{Addr: "b", Stopping: true}}},
			want:  []string{"b is not ready: it is shutting down"},
		},
		"none is ready as none serves": {nodes: []answer{unready(member("b", "hold", ofA))}, want: []string{"a was not asked"}, lack: "ready"},
		"active alone asked":           {nodes: []answer{member("a", "serve", Peer{Addr: "b", Reachable: true})}},
		"one standby asked":            {nodes: []answer{standby(0)}, want: []string{"c is a standby; the active node is a, which was not asked: add its admin address"}, lack: "no node"},
		"none knows one":               {nodes: []answer{standby(-1)}, want: []string{"or knows the active node; a and b were not asked: add their admin addresses"}},
		// Which of the others it is that did not answer nobody can say.
		"one of two is silent": {nodes: []answer{standby(0), silent}, want: []string{"the active node is a, which did not answer, or was not asked", "admin-y: no answer within 3s"}},
		"both are silent":      {nodes: []answer{standby(0), silent, silent}, want: []string{"the active node is a, which did not answer within 3s", "admin-y", "admin-y"}, lack: "asked"},
		"both are silent, and none knows one": {
			nodes: []answer{standby(-1), silent, silent},
			want:  []string{"or knows the active node; a and b did not answer within 3s", "admin-y", "admin-y"}, lack: "asked",
		},
		"silent and dead": {nodes: []answer{standby(0), silent, dead}, want: []string{"which did not answer", "admin-y", "admin-z"}, lack: "--admin"},
		"nobody told":     {nodes: []answer{silent, dead}, want: []string{"admin-y: no answer within 3s", "admin-z: refused"}},
	} {
		got := ProblemsOf(test.nodes).All()
		if len(got) != len(test.want) {
			t.Errorf("%s: %q, want %q", name, got, test.want)
			continue
		}
		for i, w := range test.want {
			if !strings.Contains(got[i], w) || test.lack != "" && strings.Contains(got[i], test.lack) {
				t.Errorf("%s: %q, want %q, and no %q", name, got, test.want, test.lack)
			}
		}
	}
}

// A server that accepts a connection and does not respond differs from one that is
// unreachable.
func TestTimeout(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // nobody accepts
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := &Client{Timeout: 50 * time.Millisecond}
	if _, err := c.Status(t.Context(), l.Addr().String()); !TimedOut(err) || !strings.Contains(err.Error(), "no answer within 50ms") {
		t.Errorf("%v", err)
	}
	l.Close()
	if _, err := c.Status(t.Context(), l.Addr().String()); err == nil || TimedOut(err) {
		t.Errorf("%v", err)
	}
}
