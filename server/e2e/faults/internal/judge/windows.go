package judge

import (
	"slices"
	"time"
)

// Event is a set of things that can happen to a cluster.
type Event int

// The events.
const (
	Crash           Event = 1 << iota // the window's nodes are killed, or lose power
	Stop                              // the window's node stops gracefully
	Split                             // the window's two nodes have separate tables, and their merge has not completed
	Merge                             // an active node merges the table of another one
	Outage                            // all nodes end
	Pause                             // the test has stopped a process
	Stall                             // the machine was too busy to keep the time
	RoleChange                        // a node becomes active, or ceases to be
	Unreplicated                      // what the window's nodes change may never reach the others
	InSync                            // the active node is asked, and the window's nodes are that node and its standbys in sync
	OutOfSync                         // the active node no longer waits for the window's node
	HealthyMajority                   // the nodes that the mode needs work, and reach each other and the clients
	Quiet                             // all callers pause, except the one that measures standstills
	SlowLink                          // the links of the window's node are slow, or lose packets
	HungDisk                          // a node's syncs don't return
	FullDisk                          // the disks of the window's nodes have no room for new locks
	PowerCut                          // the Crash of the window's nodes loses what their disks have not flushed
	LostDisk                          // the Crash of the window's node loses its disk
	Overload                          // many programs have waited for each CPU
)

// eventCauses names the events that excuse something else than a lost change.
var eventCauses = map[Event]Cause{
	Crash:      "a node crashed",
	Split:      "split brain",
	Outage:     "all nodes ended",
	Pause:      "a node was paused",
	Stall:      "the machine stalled",
	RoleChange: "the active node changed",
	Overload:   "the machine was overloaded",
}

// Window is the time of an event.
type Window struct {
	Event    Event
	From, To time.Time
	Nodes    []int // counted from 1
}

func (w Window) span() Span { return Span{w.From, w.To} }

func (w Window) has(node int) bool { return slices.Contains(w.Nodes, node) }

func (w Window) overlaps(events Event, from, to time.Time) bool {
	return w.Event&events != 0 && w.span().overlaps(Span{from, to})
}

// windowsOf returns the windows of events.
func (r *Record) windowsOf(events Event) (windows []Window) {
	for _, w := range r.windows {
		if w.Event&events != 0 {
			windows = append(windows, w)
		}
	}
	return windows
}

// happenedTo reports whether one of the events happened to a node within a span.
func (r *Record) happenedTo(node int, events Event, s Span) bool {
	return slices.ContainsFunc(r.windows, func(w Window) bool { return w.has(node) && w.overlaps(events, s.From, s.To) })
}

// causeAmong names one of the events that happened within a span, or returns "" if none did.
func (r *Record) causeAmong(events Event, s Span) Cause {
	for event := Event(1); event <= events; event <<= 1 {
		if r.happened(events&event, s.From, s.To) {
			return eventCauses[event]
		}
	}
	return ""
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
