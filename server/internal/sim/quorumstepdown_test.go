package sim

import (
	"strings"
	"testing"
	"time"
)

// noFailback leaves the role where it is.
func noFailback(p *plan) { p.failback = -1 }

// splitFromAll drops all packets between the node and the other nodes, until heal.
func (w *world) splitFromAll(id int) {
	for _, n := range w.nodes {
		if n.id != id {
			w.split(id, n.id)
		}
	}
}

// handOff asks the active node to pass its role on, as an operator does.
func (w *world) handOff(to int) {
	active := w.serving()
	_, err := active.proc.member.HandOff(active.proc.clock(), to)
	active.must(err)
}

// Each end of the active role has one line in the log, and counts as a handoff or as a step-down (monitoring.md).
func TestEndOfTheRoleIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		cause func(*world)
		attrs string
	}{
		"handoff": {
			func(w *world) { w.handOff(2) },
			"reason=it handed off the role, because an operator asked for it clients_reset=false successor=2",
		},
		"no majority": {
			func(w *world) { w.splitFromAll(0) },
			"reason=it reaches no majority clients_reset=false",
		},
		"no majority for a change": {
			func(w *world) {
				w.splitFromAll(0)
				w.nodes[0].acquire("key", "")
			},
			"reason=it reaches no majority clients_reset=true",
		},
		"hung disk": {
			func(w *world) {
				w.nodes[0].disk.logHangs = forever
				w.nodes[0].release("key", w.try("key"))
			},
			"reason=it can't write its state directory clients_reset=false",
		},
		"another node is elected": {
			func(w *world) {
				w.nodes[0].proc.pause(3 * failureTimeout)
				w.run(3*failureTimeout - moment)
				w.split(0, 2)
			},
			"reason=another node was elected clients_reset=false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, majority, noFailback)
			w.run(failureTimeout)
			n, log := w.nodes[0], w.watchLog()
			c.cause(w)
			w.until("the role ends", func() bool { return !n.proc.active() })
			log.want("no longer active", "n0: INFO this node is no longer active "+c.attrs)
			s := n.status()
			handedOff := strings.Contains(c.attrs, "successor")
			if s.Promotions != 1 || s.Handoffs+s.StepDowns != 1 || (s.Handoffs == 1) != handedOff {
				t.Errorf("%d promotions, %d handoffs and %d step-downs", s.Promotions, s.Handoffs, s.StepDowns)
			}
		})
	}
}

func TestActiveNodeSaysWhyItIsActive(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(failureTimeout)
	if got := w.nodes[0].status().Reason; got != "it was elected by a majority" {
		t.Errorf("after an election: %q", got)
	}
	w.handOff(2)
	w.run(heartbeat)
	if got := w.nodes[2].status().Reason; got != "an operator chose this node" {
		t.Errorf("after a handoff: %q", got)
	}
}

// A node that is elected again adds the outage to the leases, and not the time for which it was active before.
func TestReelectionAddsOnlyTheOutageToLeases(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(10 * time.Second)
	n := w.nodes[0]
	n.keep("key", w.try("key"), 5*time.Second)
	end := w.now + 5*time.Second
	w.run(moment)
	w.split(1, 2)
	w.splitFromAll(0)
	w.until("the node steps down", func() bool { return !n.proc.active() })
	w.heal(0, 1)
	w.until("a node is active", func() bool { return w.serving() != nil })
	if w.serving() != n {
		t.Fatal("another node is active, so this shows nothing")
	}
	w.run(end + 3*time.Second - w.now)
	if w.try("key") == 0 {
		t.Error("the lease ends more than 3 s late")
	}
}

// A majority has committed a release that the active node's own disk lacks. When the node reads its log again, it must
// not record that ending a second time (quorum.md 2).
func TestEndingIsAuditedOnceAfterAStepDown(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	n := w.nodes[0]
	token := w.try("key")
	n.disk.logHangs = w.now + 3*failureTimeout
	n.release("key", token)
	w.run(heartbeat)
	w.splitFromAll(0)
	n.acquire("uncommitted", "")
	w.run(4 * failureTimeout)
	w.recover()
	if got := w.counts["endings audited"]; got != 1 {
		t.Errorf("%d endings are audited, want one", got)
	}
	w.checkHistories()
}

// A leader that can't store an epoch leaves the role to another node after 5 s, however often it has tried (quorum.md 3).
func TestLeaderWithoutAnEpochResigns(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	w.nodes[0].disk.badUntil = forever
	w.startAll()
	w.run(stallAfter - heartbeat)
	if w.elected() != w.nodes[0] {
		t.Fatal("the first node is not the leader")
	}
	w.run(failureTimeout)
	if w.serving() != w.nodes[1] {
		t.Error("the second node is not active")
	}
}
