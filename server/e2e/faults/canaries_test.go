//go:build linux

package faults

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// A canary is a lock that is held through a fault. The callers' other locks last milliseconds, so
// a node could lose its whole table without their noticing.

// holdCanaries acquires new keys, the first one over HTTP, and waits until the nodes list them. That tells the
// checker that these nodes also have every earlier change.
func (r *run) holdCanaries(count int, nodes ...int) (canaries []*judge.Grant) {
	for len(canaries) < count {
		hold := r.wire.Hold
		if len(canaries) == 0 {
			hold = r.http.Hold
		}
		r.until("a new key is granted", func() error {
			g := hold(r.t.Context())
			if g == nil {
				return errors.New("it is not")
			}
			canaries = append(canaries, g)
			return nil
		})
	}
	for _, id := range nodes {
		r.until("the nodes have the new locks", func() error { return r.checkListed(id, canaries) })
		for _, g := range canaries {
			r.record.AddCopy(judge.Copy{Node: id, Grant: g, Seen: time.Now()})
		}
	}
	r.target.SetCanary(canaries[0].Key)
	return canaries
}

func (r *run) checkListed(id int, canaries []*judge.Grant) error {
	var list keyList
	err := r.get(id, "/keys?prefix=canary/&limit=1000", &list)
	if err != nil {
		return err
	}
	for _, g := range canaries {
		if !slices.ContainsFunc(list.Keys, func(k listedKey) bool { return k.Token == g.Token }) {
			return fmt.Errorf("node %d lacks %v", id, g)
		}
	}
	return nil
}

// releaseCanaries asks who holds the canaries, and releases them. The checker judges the answers.
func (r *run) releaseCanaries(canaries []*judge.Grant) {
	for _, g := range canaries {
		r.until("a lock is released", func() error {
			answered := r.wire.Look(r.t.Context(), g.Key) && r.wire.Release(r.t.Context(), g)
			if !answered {
				return fmt.Errorf("no node answers for %v", g)
			}
			return nil
		})
	}
	r.checkInHistory(canaries[0])
}

// holdUnrenewed takes a lock that no standby is known to have, unless that standby is in sync.
func (r *run) holdUnrenewed() {
	r.until("a new key is granted", func() error { return r.unrenewed.TakeRecent(r.t.Context()) })
}

func (r *run) checkUnrenewed() {
	r.until("the locks that nobody renews are checked", func() error { return r.unrenewed.Check(r.t.Context()) })
}

// checkInHistory demands that a release appears in the history of a node.
func (r *run) checkInHistory(g *judge.Grant) {
	if g.Released.IsZero() {
		return
	}
	for range 100 {
		for _, id := range r.ids() {
			lines := r.readHistory(id, "key="+g.Key)
			if slices.ContainsFunc(lines, func(l judge.Line) bool { return l.Token == g.Token }) {
				return
			}
		}
		time.Sleep(pollEvery)
	}
	r.record.Report(judge.NotInHistory, g.Caller, g.ReleaseSent, "%v", g)
}
