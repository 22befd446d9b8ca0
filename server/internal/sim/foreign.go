package sim

import (
	"slices"
	"strconv"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// A node with a foreign table exits, and no other node ever does (sync-mode.md 5). To all other checks, such a node is one
// without a table.

// foreignFor is how long the operator takes to discard a foreign table.
const foreignFor = 3 * time.Second

// faultForeignTable waits for the other faults to end, because a cluster that has lost its table can't notice a foreign one.
func (s *Sim) faultForeignTable() {
	const calm = 1500 * time.Millisecond
	s.noFaultsUntil = max(s.noFaultsUntil, s.now+calm+foreignFor)
	s.plan.chaos = max(s.plan.chaos, s.now+calm+heartbeat)
	s.later(calm, func() {
		// The first node serves if it meets no peer, so only a script can say what it must do.
		n := s.victim()
		if n.id == 0 || !s.noticesForeignTables() {
			return
		}
		restarting := []*node{n}
		if s.chance(0.5) {
			restarting = s.nodes
		}
		for _, o := range restarting {
			o.kill()
			s.restart(o, s.between(0, failureTimeout))
		}
		n.takeForeignTable(pick(s, 1, 2))
		s.after(foreignFor, n.discardForeignTable)
	})
}

// noticesForeignTables reports whether all nodes are well, and have stored a table that has had a lock.
func (s *Sim) noticesForeignTables() bool {
	active := s.active()
	if active == nil || s.lists.latest != nil || s.mixed() || s.splitNodes != 0 || !s.well() {
		return false
	}
	return !slices.ContainsFunc(s.nodes, func(n *node) bool {
		p := n.proc
		hasStored := p.store.file.State(p.clock()).Flushed.Term == active.proc.term.epoch && len(n.copiesOnDisk()) > 0
		return n.old || n.foreign || n.restarting || !hasStored
	})
}

// elsewhere returns the list of these nodes at other addresses.
func elsewhere(ids ...int) contract.List {
	list := listOf(ids...)
	for i, id := range ids {
		list[i].Addr = "n" + strconv.Itoa(id) + ":2"
	}
	return list
}

// takeForeignTable gives a node that is down the table of another installation, which has that many nodes and a lock. That
// installation has begun lately, so its term is often the latest one.
func (n *node) takeForeignTable(nodes int) {
	s := n.s
	other := newSim(Options{Seed: s.rng.Uint64()})
	other.plan = plan{
		scripted: true, sync: true, nodes: nodes, failback: -1, startupTimeout: time.Second,
		wall:    s.plan.wall + s.now + n.clockOffset - time.Second,
		latency: time.Millisecond, window: 1 << 30, chunk: 64 << 10, weights: make([]int, len(faults)),
		peerWait: s.plan.peerWait, flush: time.Millisecond, unit: s.plan.unit,
	}
	other.quiet, other.failed = true, s.failed
	other.build()
	for _, o := range other.nodes {
		o.peers = elsewhere([]int{0, 1}[:nodes]...)
		o.start()
	}
	first := other.nodes[0]
	other.await(settleSoon, func() string { return when(first.proc.mode != contract.Serve, "the other installation doesn't serve") })
	r := first.ask(request{op: protocol.OpAcquire, key: "foreign", lease: time.Hour})
	other.await(settleSoon, func() string { return when(r.answer == nil, "the other installation grants nothing") })
	other.run(heartbeat)
	first.kill()
	s.logf("n%d gets a foreign table", n.id)
	s.count("foreign tables")
	n.foreign, n.disk.files = true, first.disk.files
	n.disk.directory++
}

// discardForeignTable does what the node's last words advise.
func (n *node) discardForeignTable() {
	if n.proc != nil {
		n.kill()
	}
	n.foreign, n.disk.files = false, waltest.New()
	n.s.restart(n, 0)
}

// FailForeign ends the process, which nothing restarts.
func (p *process) FailForeign(reason string) {
	s := p.s
	if !p.n.foreign {
		s.fail("n%d takes its own table for a foreign one: %s", p.n.id, reason)
	}
	s.count("foreign tables noticed")
	s.after(0, func() { p.end("its table is foreign", func() bool { return false }) })
}

// checkForeign is called with each line of the log. A table gets into the cluster only from a node that is active or that
// follows one, and only such a node gets another table.
func (s *Sim) checkForeign(p *process, text string) {
	takesPart := text == "this node is active" || text == "following the active node"
	if p.n.foreign && takesPart {
		s.fail("n%d has a foreign table, and logs: %s", p.n.id, text)
	}
}
