package sim

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// An operator changes the list of peers of a cluster without a quorum, with the slips of priority-failover.md 11. Every
// list has some of the run's nodes in the order of their ids, so all lists are compatible.

// lists is the state of the operator.
type lists struct {
	latest   contract.List // that the operator has written; nil: the run changes no list
	changing bool
}

// listOf returns the list of these nodes.
func listOf(ids ...int) (list contract.List) {
	for _, id := range ids {
		list = append(list, contract.Peer{ID: uint8(id), Addr: address(id)})
	}
	return list
}

// drawFirstList gives the nodes their list. A spare machine, which no node lists, may have any priority.
func (s *Sim) drawFirstList() {
	if !s.hasFault("list") {
		return
	}
	if len(s.nodes) > 2 && s.chance(0.7) {
		spare := pick(s, s.nodes...)
		spare.removed, spare.old, spare.storesNothing = true, false, false
	}
	s.lists.latest = s.listWith(func(n *node) bool { return !n.removed })
	for _, n := range s.nodes {
		n.peers = s.lists.latest
	}
}

func (s *Sim) listWith(listed func(*node) bool) contract.List {
	var ids []int
	for _, n := range s.nodes {
		if listed(n) {
			ids = append(ids, n.id)
		}
	}
	return listOf(ids...)
}

func (n *node) isIn(list contract.List) bool {
	_, listed := list.Index(uint8(n.id))
	return listed
}

// inService returns the nodes that run, or that will start again.
func (s *Sim) inService() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.removed && n.proc == nil })
}

// expected returns the nodes in service, and the removed nodes that a process still lists. Any other node that is gone has
// no effect (priority-failover.md 11).
func (s *Sim) expected() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool {
		return n.removed && n.proc == nil && !slices.ContainsFunc(s.alive(), func(o *node) bool { return n.isIn(o.proc.peers) })
	})
}

// faultList adds a node, removes one, or does both. The new list keeps at least two of the old nodes.
func (s *Sim) faultList() {
	if s.lists.changing {
		return
	}
	old := s.lists.latest
	leaving := s.victim()
	if !leaving.isIn(old) || len(old) < 3 || s.chance(0.2) {
		leaving = nil
	}
	spare := slices.IndexFunc(s.nodes, func(n *node) bool { return n.removed && n.proc == nil })
	var joining *node
	if spare >= 0 && (leaving == nil || s.chance(0.7)) {
		joining = s.nodes[spare]
	}
	if leaving == nil && joining == nil {
		return
	}
	s.lists.latest = s.listWith(func(n *node) bool { return n == joining || n != leaving && n.isIn(old) })
	s.lists.changing = true
	s.logf("the list changes from %v to %v", old, s.lists.latest)
	s.changeList(leaving, joining)
}

// changeList takes the steps of the manual at a fixed pace, whatever else goes wrong meanwhile.
func (s *Sim) changeList(leaving, joining *node) {
	list := s.lists.latest
	var steps []func()
	for _, i := range s.rng.Perm(len(s.nodes)) {
		n := s.nodes[i]
		if n != joining && n.isIn(list) {
			steps = append(steps, func() { s.restartWith(n, list) })
		}
	}
	if s.chance(0.4) {
		s.count("kept nodes forgotten")
		steps = steps[1:]
	}
	if joining != nil {
		at := pick(s, len(steps), len(steps), 0) // a StatefulSet starts the new node first
		steps = slices.Insert(steps, at, func() { s.add(joining, list) })
	}
	if leaving != nil {
		s.remove(leaving)
	}
	steps = append(steps, func() {
		s.lists.changing = false
		s.count("lists changed")
		// Two removed nodes might be in no common list, and could then never connect.
		anotherIsBack := slices.ContainsFunc(s.nodes, func(n *node) bool { return !n.removed && !n.isIn(list) })
		if leaving != nil && !anotherIsBack && s.chance(0.6) {
			s.bringBack(leaving)
		}
	})
	gap := s.between(500*time.Millisecond, 1500*time.Millisecond)
	for i, step := range steps {
		s.later(Time(i+1)*gap, step)
	}
	s.plan.chaos += Time(len(steps)) * gap / 2 // so that other faults meet the new lists
}

// remove ends a node for good, by a crash or in good order.
func (s *Sim) remove(n *node) {
	s.logf("n%d is removed", n.id)
	n.removed, n.restarting = true, false
	n.old = false // the others would refuse an older release once their cluster version has risen
	if n.proc != nil && s.chance(0.5) {
		n.proc.stop()
		return
	}
	s.crash(n)
}

func (s *Sim) restartWith(n *node, list contract.List) {
	s.logf("n%d gets the list %v", n.id, list)
	n.peers = list
	if n.proc != nil {
		n.proc.stop()
		s.awaitEnd(n, n.proc, s.between(10*time.Millisecond, 300*time.Millisecond))
	}
}

func (s *Sim) add(n *node, list contract.List) {
	s.logf("n%d is added", n.id)
	n.peers, n.removed = list, false
	s.restart(n, 0)
}

// bringBack boots a removed machine whose service is still enabled. It has its old list.
func (s *Sim) bringBack(n *node) {
	s.logf("n%d is back with its old list", n.id)
	s.count("removed nodes back")
	n.removed = false
	if n.proc != nil {
		s.awaitEnd(n, n.proc, 0)
		return
	}
	s.restart(n, 0)
}

// listsDiffer reports whether a node in service has another list than the latest.
func (s *Sim) listsDiffer() bool {
	return slices.ContainsFunc(s.inService(), func(n *node) bool { return !slices.Equal(n.peers, s.lists.latest) })
}

// cannotMeet reports whether two processes don't list each other, and have no link, not even through a third one. They
// may not know of each other then (priority-failover.md 11).
func (s *Sim) cannotMeet(p, q *process) bool {
	if p.n.isIn(q.peers) || q.n.isIn(p.peers) || s.linked(p, q) {
		return false
	}
	return !slices.ContainsFunc(s.alive(), func(n *node) bool { return s.linked(p, n.proc) && s.linked(q, n.proc) })
}

// needsAllNodes reports whether two nodes in service don't list each other. They can meet only through the other nodes
// (priority-failover.md 11).
func (s *Sim) needsAllNodes() bool {
	nodes := s.inService()
	return s.lists.latest != nil && slices.ContainsFunc(nodes, func(n *node) bool {
		return slices.ContainsFunc(nodes, func(o *node) bool { return !n.isIn(o.peers) && !o.isIn(n.peers) })
	})
}
