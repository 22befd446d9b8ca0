package sim

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// wantMode checks how the node answers clients, and whether it takes the active node for out of reach.
func (n *node) wantMode(mode contract.Mode, redirect string, cutOff bool) {
	p := n.proc
	if p.mode != mode || p.redirect != redirect || p.quorum.CutOff() != cutOff {
		n.s.fail("n%d has the mode %v %q, cut off %t; want %v %q, cut off %t", n.id, p.mode, p.redirect, p.quorum.CutOff(), mode, redirect, cutOff)
	}
}

// A standby that has lost its link holds requests for a failure timeout, in which a failover would end. Then it
// redirects to the active node again (quorum.md 2).
func TestStandbyWaitsBeforeItRedirectsByAWitness(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(2 * failureTimeout)
	n := w.nodes[2]
	n.wantMode(contract.Redirect, address(0), false)
	w.split(0, 2)
	w.until("the standby misses the active node", func() bool { return n.proc.mode != contract.Redirect })
	w.run(failureTimeout - heartbeat)
	n.wantMode(contract.Hold, "", false)
	w.run(2 * heartbeat)
	n.wantMode(contract.Redirect, address(0), true)
	w.nodes[0].wantMode(contract.Serve, "", false)
	w.nodes[1].wantMode(contract.Redirect, address(0), false)

	// Its idle time began with the first of these modes.
	if idle := n.status().Idle; idle < failureTimeout || idle > failureTimeout+heartbeat {
		t.Errorf("the standby has been idle for %v", idle)
	}
}

// One witness still names the earlier active node until the other witness names its successor.
func TestRedirectFollowsTheWitnesses(t *testing.T) {
	w := startCluster(t, 1, 5, majority)
	w.split(4, 0)
	w.split(4, 1)
	w.run(3 * failureTimeout)
	w.nodes[4].wantMode(contract.Redirect, address(0), true)
	w.nodes[3].proc.pause(2 * heartbeat)
	w.handOff(1)
	w.run(heartbeat)
	w.nodes[4].wantMode(contract.Redirect, address(1), true)
}

// Neither a standby nor a node outside the cluster sends clients to an active node that is stopping.
func TestNoRedirectToAStoppingNode(t *testing.T) {
	w := startCluster(t, 1, 5, majority)
	standby, outsider := w.nodes[3], w.nodes[4]
	outsider.kill()
	outsider.must(outsider.forceNewCluster())
	outsider.start()
	w.run(2 * failureTimeout)
	outsider.wantMode(contract.Redirect, address(0), false)
	w.plan.slowLog = heartbeat // so that the handoff waits for the next change
	w.nodes[0].acquire("key", "")
	w.nodes[0].proc.stop()
	w.run(moment)
	standby.wantMode(contract.Hold, "", false)
	outsider.wantMode(contract.Refuse, "", false)
}

// A node that reaches no majority holds requests only during its startup timeout (quorum.md 2).
func TestLoneNodeHoldsRequestsAtItsStart(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	n := w.nodes[0]
	n.start()
	w.run(w.plan.startupTimeout - heartbeat)
	n.wantMode(contract.Hold, "", false)
	w.run(2 * heartbeat)
	n.wantMode(contract.Refuse, "", false)
}

// After a pause, another node may have been elected. A single node has no such doubt.
func TestActiveNodeHoldsRequestsAfterAPause(t *testing.T) {
	for size, mode := range map[int]contract.Mode{1: contract.Serve, 3: contract.Freeze} {
		w := startCluster(t, 1, size, majority)
		n := w.nodes[0]
		n.proc.pause(2 * heartbeat)
		w.run(2*heartbeat + moment)
		n.wantMode(mode, "", false)
		w.run(heartbeat)
		n.wantMode(contract.Serve, "", false)
	}
}

// The first event after a pause need not be a tick.
func TestPauseIsNoticedWhenTokensRunOut(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	n := w.nodes[0]
	n.proc.member.WantEpoch(n.proc.clock() + 2*heartbeat)
	n.wantMode(contract.Freeze, "", false)
}

// To set the mode takes the lock of each shard, so a cluster at rest must not do it.
func TestModeIsSetOnlyWhenItChanges(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	log := w.watchLog()
	w.try("key")
	w.run(time.Second)
	log.want(": mode ")
}
