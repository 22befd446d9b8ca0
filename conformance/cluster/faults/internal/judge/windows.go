package judge

import (
	"slices"
	"time"
)

// Event is a set of things that can happen to a cluster.
type Event int

// The events.
const (
	Crash           Event = 1 << iota // nodes are killed, or lose power
	Split                             // two nodes may be active, or several have crashed
	Outage                            // all nodes end
	Pause                             // the test has stopped a process
	Stall                             // the machine was too busy to keep the time
	RoleChange                        // a node becomes active, or ceases to be
	Unreplicated                      // what the window's nodes change may never reach the others
	HealthyMajority                   // a majority of the nodes works, and its nodes reach each other and the clients
	Quiet                             // all callers pause, except the one that measures standstills
	HungDisk                          // a node's syncs don't return
	FullDisk                          // a node's disk has little or no free space
	Overload                          // many programs have waited for each CPU
)

// Window is the time of an event.
type Window struct {
	Event    Event
	From, To time.Time
	Nodes    []int // for Unreplicated
}

func (w Window) overlaps(events Event, from, to time.Time) bool {
	return w.Event&events != 0 && !w.From.After(to) && !w.To.Before(from)
}

// happened reports whether one of the events happened between two times.
func (r *Record) happened(events Event, from, to time.Time) bool {
	return slices.ContainsFunc(r.windows, func(w Window) bool { return w.overlaps(events, from, to) })
}

// withoutQuorum returns the events, or none in quorum mode, where nothing may be lost.
func (r *Record) withoutQuorum(events Event) Event {
	if r.Mode == Quorum {
		return 0
	}
	return events
}

// losses are the events in which the mode may lose an answered change (docs/guarantees.md).
func (r *Record) losses() Event {
	events := Split | Outage | Stall
	if r.Mode == Async {
		events |= Crash
	}
	return r.withoutQuorum(events)
}

// lossesOf are the events in which a grant may be lost. A grant that every node has, and that no
// other caller asks for, survives as long as one node does.
func (r *Record) lossesOf(g *Grant) Event {
	if g.Replicated {
		return r.withoutQuorum(Outage | Stall)
	}
	return r.losses()
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
