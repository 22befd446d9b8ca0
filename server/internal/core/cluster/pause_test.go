package cluster

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// After a pause, any event may come before the next tick. An active node must hold its clients from the first one on.
func TestEachEventNoticesAPause(t *testing.T) {
	for name, event := range map[string]func(n *node){
		"an epoch is wanted": func(n *node) { n.m.WantEpoch(n.w.now) },
		"an epoch is stored": func(n *node) { n.m.StoredEpoch(n.w.now, n.disk, nil) },
		"an epoch is taken":  func(n *node) { n.took(nil) },
		"a dial has failed":  func(n *node) { n.m.DialFailed(n.w.now, 1, false, false) },
		"a frame has come":   func(n *node) { n.m.receiveFrame(n.w.now, 1, nil) },
	} {
		w := running(t, 2)
		active := w.nodes[0]
		active.m.WantEpoch(w.now)
		w.now += 3 * time.Second
		event(active)
		if active.mode != contract.Freeze {
			t.Errorf("%s: the node is in mode %v", name, active.mode)
		}
	}
}

// The peer refuses connections, as it seems to do while this node's own network is not ready.
func TestPauseDoesNotCountAsStartupTime(t *testing.T) {
	const before, pause = 500 * time.Millisecond, 3 * time.Second
	w := newWorld(2, usual(), t.Fatalf)
	w.nodes[0].start(w.cfg.FailureTimeout)
	w.pass(before)
	w.nodes[0].pause(pause)
	ran := before + w.until("0 PROMOTE") - pause
	if (ran - w.cfg.StartupTimeout).Abs() > w.cfg.Heartbeat {
		t.Errorf("the node has waited for %v of its own time", ran)
	}
}

// The candidate's disk is slow. A standby that was paused can't know how long that candidate has had its turn.
func TestPauseBeginsTheElectionAgain(t *testing.T) {
	w := running(t, 3)
	w.nodes[1].how = "slow"
	w.nodes[0].crash()
	w.pass(1500 * time.Millisecond)
	w.nodes[2].pause(700 * time.Millisecond)
	w.until("2 log: this node was paused")
	if waited := w.until("2 log: skipped a node"); waited < 2*w.cfg.FailureTimeout {
		t.Errorf("the candidate is skipped %v after the pause", waited)
	}
}

// The receiver of a merge counts only its own time until it asks for the offer again.
func TestPauseDoesNotCountAsSilenceOfAMerge(t *testing.T) {
	const pause = 600 * time.Millisecond
	w := stalledMerge(t)
	w.nodes[0].pause(pause)
	if took := w.until("1 send "); took < pause+w.cfg.FailureTimeout {
		t.Errorf("the offer begins again after %v", took)
	}
}

// A failure timeout of zero in a heartbeat must not make a pause of each tick.
func TestPeerWithoutAFailureTimeout(t *testing.T) {
	m, now, echo := linked(t, 100)
	for range 10 {
		now += usual().Heartbeat / 4
		m.Tick(now)
		echo(now)
	}
	m.actions.(*node).w.want(0, "this node was paused")
}
