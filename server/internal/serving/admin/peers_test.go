package admin

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// What is wrong with a peer is a problem, and leaves the probes as they are.
func TestProblemsOfPeers(t *testing.T) {
	type peers = []contract.PeerStatus
	well := contract.PeerStatus{ID: 1, Addr: "b:1", Reachable: true}
	dead := contract.PeerStatus{ID: 2, Addr: "c:1", Problem: "node 2: dial tcp: connection refused", Cause: "connection refused"}
	const unreachable = "node 2 at c:1 is unreachable (connection refused)"
	for name, test := range map[string]struct {
		health   health
		view     contract.Status
		problems []string // a part of each
	}{
		"healthy":           {view: contract.Status{Peers: peers{well}}},
		"a handoff":         {view: contract.Status{Role: "active", Mode: "freeze", Handoff: "asked", Peers: peers{well}}},
		"one is dead":       {view: contract.Status{Peers: peers{well, dead}}, problems: []string{unreachable}},
		"seen by a standby": {view: contract.Status{Mode: "redirect", Complete: true, Peers: peers{well, dead}}, problems: []string{unreachable}},
		"starting":          {view: contract.Status{Mode: "hold", Starting: true, Peers: peers{dead}}},
		"joining":           {view: contract.Status{Role: "joining", Mode: "hold", Peers: peers{dead}}},
		"joining for long":  {view: contract.Status{Role: "joining", Mode: "hold", Idle: idleFor, Peers: peers{dead}}, problems: []string{"for more than 1m", unreachable}},
		"stopping":          {health: health{stopping: true}, view: contract.Status{Peers: peers{dead}}},
		"alone":             {view: contract.Status{Peers: peers{dead}}, problems: []string{alone, unreachable}},
		"alone, sync":       {view: contract.Status{Sync: true, Peers: peers{dead}}, problems: []string{noneInSync + "; " + alone, unreachable}},
		"alone, quorum":     {health: health{durability: contract.Quorum}, view: contract.Status{Sync: true, Peers: peers{dead}}, problems: []string{noneInSync, unreachable}},
		"alone since its restart": {
			view:     contract.Status{Isolated: true, Peers: peers{dead}},
			problems: []string{"or --peers; no other node has its locks", unreachable},
		},
		"short of space": {view: contract.Status{Peers: peers{{Reachable: true, ShortOfSpace: true}}}, problems: []string{"is short of disk space"}},
		"can't store":    {view: contract.Status{Peers: peers{{Reachable: true, CannotPersist: true, Problem: "stalled"}}}, problems: []string{"can't store its state: stalled"}},
		"a wrong log":    {view: contract.Status{Peers: peers{{Reachable: true, Problem: "another cluster"}}}, problems: []string{"does not replicate: another cluster"}},
		"a new disk":     {view: contract.Status{Peers: peers{{Reachable: true, Problem: "new", CatchesUp: true}}}},
	} {
		h := test.health
		h.cluster = test.view
		if h.cluster.Mode == "" {
			h.cluster.Mode = "serve"
		}
		found := h.findings()
		got := problems(found)
		isRight := len(got) == len(test.problems)
		for i := range min(len(got), len(test.problems)) {
			isRight = isRight && strings.Contains(got[i], test.problems[i])
		}
		if !isRight || h.durability == contract.Quorum && strings.Contains(got[0], alone) {
			t.Errorf("%s: %q, want %q", name, got, test.problems)
		}
		said, _ := h.ready(found)
		h.cluster.Peers = peers{well}
		withHealthyPeer, _ := h.ready(h.findings())
		if said != withHealthyPeer {
			t.Errorf("%s: /readyz says %q instead of %q", name, said, withHealthyPeer)
		}
	}
}

func TestAnAccountGetsOnlyTheNumberOfProblems(t *testing.T) {
	s := serverWithAccounts(t)
	s.cfg.Unreachable = func() string { return "a problem" }
	for _, path := range []string{"/status", "/overview"} {
		for secret, hidden := range map[string]int{"a": 1, "read": 0} {
			var got struct {
				Problems []string
				Hidden   int `json:"hidden_problems"`
			}
			err := json.NewDecoder(request(s.handler(), "GET", path, far, secret, "").Body).Decode(&got)
			if err != nil || got.Hidden != hidden || len(got.Problems) != 1-hidden {
				t.Errorf("%s with the secret %s: %+v, %v", path, secret, got, err)
			}
		}
	}
}
