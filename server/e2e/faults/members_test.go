//go:build linux

package faults

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// changeMembers removes a node from the cluster and adds it again, by the steps of docs/cluster.md.
func (r *run) changeMembers() {
	id := r.minority()[0]
	kept := r.except(id)
	r.losesMajority = len(kept) == 2 // while one of two members restarts

	r.restartWithPeers(kept, kept)
	r.awaitMembers(kept, func() {
		if slices.Contains(r.serving(), id) {
			r.active = id
			r.note("  the error of stile handoff: %v", r.askHandoff(kept[0])())
		}
	})
	r.stop(id)

	if r.random.IntN(2) == 0 {
		r.note("  node %d returns with an empty disk", id)
		ok(r.t, r.disks[id].Replace())
	}
	r.start(id)
	r.restartWithPeers(kept, r.ids())
	r.awaitMembers(r.ids(), func() {})
}

// restartWithPeers gives some nodes a new list, one at a time.
func (r *run) restartWithPeers(ids, members []int) {
	var peers []string
	for _, id := range members {
		peers = append(peers, fmt.Sprint(r.Node(id).Advertise, "#", id-1))
	}
	for _, id := range ids {
		r.stop(id)
		r.Node(id).Peers = strings.Join(peers, ",")
		r.start(id)
		r.until("a node is ready", func() error { return r.checkReady(id) })
	}
}

// awaitMembers waits until the active node is one of the members, and has logged exactly their ids.
func (r *run) awaitMembers(members []int, meanwhile func()) {
	var ids []int
	for _, id := range members {
		ids = append(ids, id-1)
	}
	line := fmt.Sprintf(`msg="members changed" ids="%v"`, ids)
	r.until("the members change", func() error {
		r.checkRunning(r.ids()...)
		meanwhile()
		for _, id := range r.serving() {
			if slices.Contains(members, id) && r.Node(id).Said(line) {
				return nil
			}
		}
		return errors.New("the active node has not logged " + line)
	})
}
