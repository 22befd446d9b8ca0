//go:build linux

package faults

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// In these faults the active node crashes while one standby has long been out of touch with it.

// The standbys of a cluster of three nodes, in the order of their priority.
const (
	secondNode = 2
	thirdNode  = 3
)

// crashBeside lets the preferred node crash, just after it has confirmed locks that only one standby has.
func (r *run) crashBeside(current, locks int) {
	if r.Mode == judge.Sync {
		r.awaitOnlyInSync(current)
	}
	r.canaries = append(r.canaries, r.holdCanaries(locks, current)...)
	r.holdUnrenewed()
	r.kill(preferred)
	r.awaitServing(secondNode, thirdNode)
}

func (r *run) awaitOnlyInSync(id int) {
	r.until("only one standby is in sync", func() error {
		status, err := r.readStatus(preferred)
		if err == nil && !slices.Equal(status.Cluster.InSync, []int{id - 1}) { // the nodes count from 0
			return fmt.Errorf("%v are", status.Cluster.InSync)
		}
		return err
	})
}

// staleStandbySlowFetch makes the stale standby the next node, and lets it fetch what it lacks over a slow link.
func (r *run) staleStandbySlowFetch() {
	const (
		locks          = 300
		bytesPerSecond = 10_000
	)
	r.makeActive(preferred)
	began := time.Now()
	r.cutLinks(func() {
		r.Net.Cut(preferred, secondNode)
		r.Cluster.Net.Throttle(thirdNode, secondNode, bytesPerSecond)
		time.Sleep(2 * failureTimeout)
		r.crashBeside(thirdNode, locks)
	})
	r.happened(judge.SlowLink, began, secondNode)
	r.start(preferred)
}

// staleStandbyAfterMerge leaves one standby with the table of the node that has lost a merge, whose term began later
// than that of the winner.
func (r *run) staleStandbyAfterMerge() {
	// A node that remembers an earlier failure of its own would hand the role back after the merge.
	r.stop(preferred)
	r.start(preferred)
	r.makeActive(preferred)
	r.cutLinks(func() {
		r.Net.Partition([]int{preferred}, r.except(preferred))
		r.awaitFollowing(thirdNode, secondNode)
		r.Cluster.Net.Mend(preferred, secondNode)
		r.awaitFollowing(secondNode, preferred)
		r.crashBeside(secondNode, 3)
	})
	r.start(preferred)
}

// awaitFollowing waits until a standby has the table of an active node.
func (r *run) awaitFollowing(standby, active int) {
	r.until("a standby has the table", func() error {
		status, err := r.Node(active).Status()
		if err != nil {
			return err
		}
		for _, p := range status.Cluster.Peers {
			follows := p.ID == standby-1 && p.Replicating && p.Lag != nil // the nodes count from 0
			if follows && status.Serves() {
				return nil
			}
		}
		return fmt.Errorf("node %d has %+v", active, status.Cluster)
	})
}

// cutOffSuccessor lets a standby take over that has not heard the active node for long. That node has served all the
// time, so the leases must not grow by that time.
func (r *run) cutOffSuccessor() {
	const lease = outlasting + 4*time.Second
	r.makeActive(preferred)
	// A standby that has to fetch a snapshot gets new leases with it, so the cluster is quiet.
	r.quietly(func() {
		g := r.abandon(lease)
		r.canaries = append(r.canaries, r.holdCanaries(1, r.ids()...)...)
		r.cutLinks(func() {
			r.Net.Cut(preferred, secondNode)
			time.Sleep(outlasting)
			r.crashBeside(thirdNode, 1)
		})
		r.awaitEndOfLease(g)
	})
	r.start(preferred)
}
