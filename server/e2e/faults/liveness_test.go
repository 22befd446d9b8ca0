//go:build linux

package faults

import (
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// These faults last longer than clients may stand still, so only a cluster that serves during the fault passes.

// outlasting is longer than the checker lets a client wait.
const outlasting = 8 * time.Second

// failure makes nodes fail, runs a function, and lets the nodes recover.
type failure struct {
	name  string
	cause func(r *run, ids []int, meanwhile func())
}

var failures = []failure{
	{"killed", (*run).killed},
	{"paused", (*run).pause},
	{"cut off", (*run).cutOff},
	{"without power", (*run).withoutPower},
}

func (r *run) killed(ids []int, meanwhile func()) {
	r.kill(ids...)
	meanwhile()
	r.start(ids...)
}

func (r *run) cutOff(ids []int, meanwhile func()) {
	r.cutLinks(func() {
		r.Net.Partition(ids, r.except(ids...))
		meanwhile()
	})
}

func (r *run) withoutPower(ids []int, meanwhile func()) {
	r.cutPower(ids, afterChanges(r.random.IntN(30), anyChange), failureTimeout/2, r.anyLoss())
	meanwhile()
	r.Net.Heal()
	r.start(ids...)
}

func (r *run) failAnyWay(choices []failure, ids []int, meanwhile func()) {
	f := choices[r.random.IntN(len(choices))]
	r.note("  the nodes %v are %s", ids, f.name)
	f.cause(r, ids, meanwhile)
}

func (r *run) longFailure() {
	r.failAnyWay(failures, r.minority(), func() { time.Sleep(outlasting) })
}

// twoAtOnce lets a second node fail while the cluster deals with the first. If a node has taken over, it is that one.
func (r *run) twoAtOnce() {
	const majorityWithoutTwo = 5
	r.losesMajority = r.plan.Nodes < majorityWithoutTwo
	choices := append([]failure{{"slow to sync", (*run).slowToSync}}, failures...)
	for range 3 {
		r.settle()
		first := r.minority()[0]
		others := r.except(first)
		second := others[r.random.IntN(len(others))]
		r.failAnyWay(choices, []int{first}, func() {
			time.Sleep(r.away())
			for _, id := range r.serving() {
				if id != first {
					second = id
				}
			}
			r.failAnyWay(choices, []int{second}, func() { time.Sleep(failureTimeout/2 + r.away()) })
			time.Sleep(r.away() / 2)
		})
	}
}

// preferred is the node with the highest priority.
const preferred = 1

// makeActive hands the role to a node, unless a failback has done that.
func (r *run) makeActive(id int) {
	r.settle() // which may take longer than the next step may
	r.until("the chosen node is active", func() error {
		r.settle()
		if r.active == id {
			return nil
		}
		return errors.Join(r.askHandoff(id)(), fmt.Errorf("node %d is", r.active))
	})
}

// slowPreferredStandby invites failbacks that can't succeed in time. The standby catches up only in a quiet cluster.
func (r *run) slowPreferredStandby() {
	r.makeActive(preferred) // and its stop ends the effect of an earlier handoff, which prevents a failback
	r.quietly(func() {
		r.stop(preferred)
		r.faultyDisk(preferred).SlowSyncs(slowestSync)
		r.start(preferred)
		time.Sleep(25 * time.Second)
		r.faultyDisk(preferred).Heal()
	})
}

// longAbsence lets a node return and take over a lease that it knows from before its stop. The cluster is quiet, so
// that no snapshot replaces what the node has in its log.
func (r *run) longAbsence() {
	const (
		lease   = 16 * time.Second
		absence = 10 * time.Second
	)
	r.makeActive(preferred)
	r.quietly(func() {
		g := r.abandon(lease)
		time.Sleep(failureTimeout)
		r.stop(preferred)
		time.Sleep(absence)
		r.start(preferred)
		r.makeActive(preferred)
		r.awaitEndOfLease(g)
	})
}

// abandon acquires a new key, and leaves it to its lease.
func (r *run) abandon(lease time.Duration) (g *judge.Grant) {
	r.until("a new key is granted", func() error {
		g = r.wire.Abandon(r.t.Context(), lease)
		if g == nil {
			return errors.New("it is not")
		}
		return nil
	})
	return g
}

// awaitEndOfLease asks for the holder of a key again and again, so that the checker sees when the lease ends.
func (r *run) awaitEndOfLease(g *judge.Grant) {
	r.until("a lease ends", func() error {
		if !r.wire.Ended(r.t.Context(), g) {
			return fmt.Errorf("%v goes on", g)
		}
		return nil
	})
}
