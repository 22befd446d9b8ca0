package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

func TestCandidateWithdrawsForANodeThatComesFirst(t *testing.T) {
	w := running(t, 3)
	w.nodes[1].how, w.nodes[2].how = "slow", "slow"
	w.split(1, 2)
	w.pass(2 * time.Second)
	w.nodes[0].crash()
	w.pass(500 * time.Millisecond)
	if role := w.nodes[2].m.Role(); role != contract.Candidate {
		t.Fatalf("node 2 is %v", role)
	}
	w.heal(1, 2)
	w.until("2 log: peer connected peer=1")
	if role := w.nodes[2].m.Role(); role != contract.Standby {
		t.Errorf("node 2 is %v beside a candidate of higher priority", role)
	}
}

// A node is joining only until it has heard all its peers.
func TestStartingNodeWaitsForItsTurnAsAStandby(t *testing.T) {
	w := newWorld(2, usual(), t.Fatalf)
	w.nodes[0].how = "slow"
	for _, n := range w.nodes {
		n.start(w.cfg.FailureTimeout)
	}
	w.pass(time.Second)
	if s := w.nodes[1].m.Status(); s.Role != "standby" || !strings.Contains(s.Reason, "node 0 is next in line") {
		t.Errorf("node 1 is %s: %s", s.Role, s.Reason)
	}
}

// Much may have happened while the node waited for the one that it skips.
func TestNodeAsksAgainAfterItHasSkippedOne(t *testing.T) {
	w := running(t, 3)
	w.nodes[1].how = "slow"
	w.nodes[0].crash()
	w.pass(2*w.cfg.FailureTimeout - w.cfg.Heartbeat)
	w.nodes[1].pause(500 * time.Millisecond)
	w.until("2 log: skipped a node")
	w.pass(w.cfg.Heartbeat)
	w.want(0, "2 take epoch")
	w.until("2 PROMOTE")
}

// Only a node that can't become active has the table. The others must still agree on one of them.
func TestOneOfTheEmptyNodesIsTheCandidate(t *testing.T) {
	w := running(t, 3)
	w.nodes[2].how = "fails"
	w.until("2 log: an epoch can't be stored")
	w.stall(2, 0)
	w.stall(2, 1)
	w.nodes[0].restart()
	w.nodes[1].restart()
	w.pass(5 * time.Second)
	w.want(1, "0 PROMOTE")
	w.want(0, "1 log: fetching")
	w.want(0, "1 take epoch")
}

// A candidate fetches a donor's table only if that loses no change. Otherwise it becomes active at once, and merges the table.
func TestCandidateFetchesOnlyATableThatIncludesItsOwn(t *testing.T) {
	older := replication.Position{Term: replication.Epoch{N: 900}, Pos: 5}
	for name, c := range map[string]struct {
		prepare func(candidate, donor *node)
		fetches int
	}{
		"it lags":                {func(_, _ *node) {}, 1},
		"it is of an older term": {func(candidate, _ *node) { candidate.position = older }, 0},
		"it has diverged":        {func(candidate, _ *node) { candidate.diverged = true }, 0},
		"the donor has diverged": {func(_, donor *node) { donor.diverged = true }, 0},
		// There can be no merge, and the donor has the latest term.
	} {
		t.Run(name, func(t *testing.T) {
			w := running(t, 3)
			candidate, donor := w.nodes[1], w.nodes[2]
			donor.how = "fails"
			w.until("2 log: an epoch can't be stored")
			w.nodes[0].crash()
			donor.position.Pos += 10
			c.prepare(candidate, donor)
			w.until("1 PROMOTE")
			w.want(c.fetches, "1 log: fetching")
		})
	}
}

// A standby that can't become active was sending its table to the active node, which restarts.
func TestInterruptedOfferDoesNotKeepAStandbyFromBeingADonor(t *testing.T) {
	w := stalledMergeOfAStandby(t)
	w.nodes[1].how = "fails"
	w.nodes[0].m.WantEpoch(w.now)
	w.until("1 log: an epoch can't be stored")
	table := w.nodes[1].position
	w.resume(1, 0)
	w.nodes[0].restart()
	w.until("0 PROMOTE")
	w.want(1, "fork point "+table.String())
}
