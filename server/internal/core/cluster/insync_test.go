package cluster

import (
	"slices"
	"testing"
	"time"
)

// The node that has handed off its role is stopping, so it was never in sync.
func TestHandoffAtAStopDropsNoStandby(t *testing.T) {
	w := running(t, 3, syncMode)
	w.nodes[0].m.Stop(w.now)
	w.pass(time.Second)
	w.want(1, "1 PROMOTE")
	w.want(0, "standby no longer in sync")
}

// Under steady load, a standby never has the very last record.
func TestStandbyReturnsToSyncUnderLoad(t *testing.T) {
	w := running(t, 2, syncMode)
	active := w.nodes[0]
	w.stall(0, 1)
	active.position.Pos++
	w.until("0 log: standby no longer in sync")
	for range 10 {
		w.resume(0, 1)
		w.flow(func(_, _ *node) bool { return true })
		w.stall(0, 1)
		active.position.Pos++
		w.pass(w.cfg.Heartbeat / 4)
	}
	if inSync := active.m.Status().InSync; !slices.Equal(inSync, []int{1}) {
		t.Errorf("the nodes %v are in sync", inSync)
	}
}

// The heartbeats of a standby arrive, but its stream hangs again and again. It soon delays no answer.
func TestStandbyThatKeepsLaggingStaysOutOfSync(t *testing.T) {
	w := running(t, 3, syncMode)
	for range 20 {
		w.stall(0, 1)
		w.nodes[0].position.Pos++
		w.pass(2 * time.Second)
		w.resume(0, 1)
		w.pass(3 * time.Second)
	}
	w.want(3, "standby no longer in sync peer=1")
}
