package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// resize is a cluster that changes its size as the Helm chart does it, while things go wrong.
type resize struct {
	change
	granted []string
}

// trouble causes a few faults that lose no data.
func (r *resize) trouble() {
	for range r.rng.IntN(3) {
		r.run(r.anyTime() / 2)
		pick(r.Sim, r.powerCut, r.powerCut, r.faultPause, r.faultOneWay, r.faultTwoWay, r.faultIsolate, r.faultReset,
			r.faultSlowLink, r.faultHungDisk, r.faultLargeFrames)()
	}
}

func (r *resize) powerCut() {
	n := r.victim()
	if n.proc != nil {
		n.powerOff()
		r.Sim.restart(n, r.anyTime())
	}
}

// roll restarts nodes with a list, and takes a lock after each.
func (r *resize) roll(list contract.List, ids ...int) {
	for _, id := range ids {
		n := r.nodes[id]
		r.halt(n)
		n.peers = list
		n.start()
		r.trouble()
		r.awaitReady(n)
		r.takeLock()
	}
}

// takeLock tries another key if a repeated request is answered "spent", which grants nothing.
func (r *resize) takeLock() {
	for try := range 3 {
		key := fmt.Sprint("key", len(r.granted), "try", try)
		answer := r.persist(request{op: protocol.OpAcquire, key: key, nonce: key, wait: protocol.NoQueue, lease: time.Hour})
		if answer.token != 0 {
			r.granted = append(r.granted, key)
			return
		}
	}
	r.fail("no free key is granted")
}

func (r *resize) halt(n *node) {
	n.restarting = false
	if p := n.proc; p != nil {
		p.stop()
		r.until("the node has stopped", func() bool { return p.dead })
	}
}

// awaitReady also does what the status of a node that has missed its removal tells the operator.
func (r *resize) awaitReady(n *node) {
	r.await(time.Minute, func() string {
		if n.proc == nil {
			return "the node is down"
		}
		status := n.status()
		if strings.Contains(status.Reason, "--discard-log") {
			r.checkRemoved(n.proc)
			r.replaceDisk(n.id)
		}
		return when(!status.Complete, fmt.Sprintf("n%d is not ready: %s", n.id, status.Reason))
	})
}

func (r *resize) awaitVoters(count int) {
	r.await(time.Minute, func() string {
		voters := r.agreed.furthest.Voters
		return when(len(voters) != count, fmt.Sprintf("%d nodes vote, want %d", len(voters), count))
	})
}

// The cluster goes from three nodes to five and back, twice. The test runs one seed for every 25 of -runs.
func TestResizeWithFaults(t *testing.T) {
	three, five := listOf(0, 1, 2), listOf(0, 1, 2, 3, 4)
	rejoined := 0
	for i := range uint64(max(*runs/25, 4)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := resize{change: change{newWorld(t, seed, 5, majority, func(p *plan) { p.longCut, p.slowBandwidth = 8*time.Second, 2000 })}}
			r.watchAdvice()
			for _, n := range r.nodes[:3] {
				n.peers = three
				n.start()
			}
			r.run(2 * failureTimeout)
			for range 2 {
				r.roll(five, 3, 4, 2, 1, 0)
				r.awaitVoters(5)
				r.roll(five, 4, 3)
				r.roll(three, 2, 1, 0)
				r.awaitVoters(3)
				for _, n := range r.nodes {
					r.awaitReady(n)
				}
				r.halt(r.nodes[3])
				r.halt(r.nodes[4])
				r.trouble()
			}
			for _, key := range r.granted {
				if r.try(key) != 0 {
					t.Errorf("the lock %s is lost", key)
				}
			}
			rejoined += r.counts["joining again with an empty log"]
		})
	}
	if rejoined == 0 {
		t.Error("no node has joined again by itself")
	}
}
