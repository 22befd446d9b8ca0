//go:build linux

package faults

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// In these faults the preferred node restarts, and reaches no peer for longer than its startup timeout. In async mode
// it then serves with an empty table, and wins the merge by its priority. The locks of the other nodes must survive that.
// In the other modes it must not serve.

// startAlone starts the preferred node with the default startup timeout, and waits until that timeout has had its effect.
func (r *run) startAlone() {
	r.startupTimeouts[preferred] = defaultStartupTimeout
	defer delete(r.startupTimeouts, preferred)
	r.start(preferred)
	switch r.Mode {
	case judge.Quorum:
		time.Sleep(defaultStartupTimeout + failureTimeout/2)
	case judge.Sync:
		r.awaitPeers(preferred)
	case judge.Async:
		r.awaitServing(preferred)
		time.Sleep(failureTimeout / 4) // so that some callers find the node
	}
}

// awaitPeers demands that nodes which have just started don't serve after their startup timeout (sync-mode.md 4).
func (r *run) awaitPeers(ids ...int) {
	began := time.Now()
	time.Sleep(defaultStartupTimeout + failureTimeout/2)
	for _, id := range ids {
		if r.Node(id).Said("this node is active") {
			r.record.Report(judge.ServesUnsure, "", began, "node %d", id)
		}
	}
}

// awaitServing waits until one of the nodes serves.
func (r *run) awaitServing(ids ...int) {
	r.until("a node takes over", func() error {
		r.checkRunning(ids...)
		for _, id := range ids {
			status, err := r.Node(id).Status()
			if err == nil && status.Serves() {
				return nil
			}
		}
		return fmt.Errorf("none of the nodes %v serves", ids)
	})
}

// lateNetwork is the reboot of a machine whose network comes up after stiled.
func (r *run) lateNetwork() {
	r.stop(preferred)
	r.cutOff([]int{preferred}, r.startAlone)
}

// lateNetworkPausedStandby leaves the only copy of the table with a node that is not active, and so has no merge to begin.
func (r *run) lateNetworkPausedStandby() {
	r.makeActive(preferred)
	standby := r.standby()
	crashing := r.except(standby)
	r.losesMajority = true
	var began time.Time
	r.pause([]int{standby}, func() {
		r.kill(crashing...)
		began = time.Now()
		r.startAlone()
	})
	if r.Mode == judge.Async {
		r.awaitFollowing(standby, preferred)
		// The logs show no two terms that overlap, although there were two tables.
		r.happened(judge.Split, began, preferred, standby)
	}
	r.start(r.except(preferred, standby)...)
}
