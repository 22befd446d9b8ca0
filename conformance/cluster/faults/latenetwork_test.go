//go:build linux

package faults

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/faults/internal/judge"
)

// In these faults the preferred node restarts, and reaches no peer for longer than its startup timeout. Without a quorum
// it then serves with an empty table, and wins the merge by its priority. The locks of the other nodes must survive that.

// startAlone starts the preferred node with the default startup timeout, and waits until that timeout has had its effect.
func (r *run) startAlone() {
	r.startupTimeouts[preferred] = defaultStartupTimeout
	defer delete(r.startupTimeouts, preferred)
	r.start(preferred)
	if r.Mode == judge.Quorum {
		time.Sleep(defaultStartupTimeout + failureTimeout/2)
		return
	}
	r.awaitServing(preferred)
	time.Sleep(failureTimeout / 4) // so that some callers find the node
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
	r.awaitFollowing(standby, preferred)
	// The logs show no two terms that overlap, although there were two tables.
	r.happened(judge.Split, began, preferred, standby)
	r.start(r.except(preferred, standby)...)
}
