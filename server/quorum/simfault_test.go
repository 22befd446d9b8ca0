package quorum

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/quorum/wal"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
)

// awaitFault runs the cluster until the next fault is due.
func (w *world) awaitFault() {
	gap := w.someTime()
	w.faultAt = w.now + gap
	w.run(gap)
}

// someTime returns about the time of an election, or one around the failure timeout.
func (w *world) someTime() Time {
	if w.oneIn(2) {
		return w.between(0, 100*time.Millisecond)
	}
	return w.between(0, 5*timeout/2)
}

// fault lets something go wrong, most often with the active node.
func (w *world) fault() {
	w.counts["faults"]++
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if a := w.active(); a != nil && w.oneIn(3) {
		n = a.simNode
	}
	p, redundant := n.p, len(w.nodes) >= 3 && w.whole()
	switch kind := w.rng.IntN(16); {
	case kind <= 1 && p != nil:
		p.crash(kind == 0)
	case kind == 2 && p != nil:
		w.logf("n%d is told to stop", n.id)
		p.deliver(func() { p.member.Stop(w.now) })
	case kind == 3:
		w.powerCut()
	case kind == 4 && p != nil:
		p.pause(w.someTime())
	case (kind == 5 || kind == 6) && redundant:
		if kind == 6 {
			w.powerCut() // no leader is left that knows what the node had acknowledged
		}
		w.wipe(n)
		if w.oneIn(3) {
			w.cut(1<<n.id, ^(1 << n.id))
		}
	case kind == 7 && redundant && n.backup != nil:
		w.restore(n)
	case kind == 8:
		w.cut(1<<n.id, 1<<w.rng.IntN(len(w.nodes)))
	case kind == 9 && redundant:
		w.depose(w.active())
	case kind == 10:
		n.logHangs = w.now + w.between(0, 3*stallAfter/2)
		n.epochHangs = n.logHangs
		w.logf("the disk of n%d hangs until %v", n.id, n.logHangs)
		w.counts["hung disks"]++
	case kind == 12 && redundant:
		w.loseEnd(n)
	case kind == 13:
		w.cleanUp(n)
	case kind == 11:
		w.noData[n.id] = w.rng.IntN(1<<len(w.nodes)) | w.rng.IntN(1<<len(w.nodes))
		w.logf("large frames of n%d don't reach %08b", n.id, w.noData[n.id])
		w.after(w.between(0, 8*timeout), w.healData)
	default:
		side := 1<<n.id | w.rng.IntN(1<<len(w.nodes))&w.rng.IntN(1<<len(w.nodes))
		w.cut(side, ^side)
	}
	if n := w.nodes[w.rng.IntN(len(w.nodes))]; n.p != nil {
		n.backup, n.backupID = n.disk.Clone(), n.p.member.id
	}
}

func (w *world) powerCut() {
	for _, n := range w.nodes {
		if n.p != nil {
			n.p.crash(true)
		}
	}
}

func (w *world) wipe(n *simNode) {
	w.logf("n%d loses its disk", n.id)
	w.counts["lost disks"]++
	if n.p != nil {
		n.p.crash(true)
	}
	n.disk = waltest.New()
}

// restore starts a node from a backup. Only the active node can notice that, so there is no other
// fault until the two have met (quorum.md 5).
func (w *world) restore(n *simNode) {
	if n.backupID != n.p.member.id {
		return // the log of a replaced member needs an operator: see TestReplacedMember
	}
	w.flaky = false
	w.heal()
	w.healData()
	w.until("the cluster is calm", w.calm)
	w.logf("n%d is restored from a backup", n.id)
	w.counts["restored disks"]++
	n.p.kill(true)
	w.until("another node is active", func() bool { return w.active() != nil && w.active().member.table.settled() })
	delete(w.votes, n.backupID)
	n.disk, n.backup, n.restored = n.backup, nil, true
	n.start()
	committed := w.active().member.commit
	w.until("the restored node has caught up", func() bool { return w.calm() && n.p.member.applied >= committed })
	w.flaky, n.restored = true, false
}

// quietly ends all other faults until the node is a member with a whole log again. Damage to the disks of a
// majority needs an operator.
func (w *world) quietly(n *simNode, damage func()) {
	w.flaky = false
	w.heal()
	w.healData()
	w.until("the cluster is calm", w.calm)
	n.restored, n.backup = true, nil
	damage()
	w.until("the damaged node is whole", func() bool { return w.calm() && !n.p.member.inDoubt && n.p.log.Check() == nil && !n.p.filesLost })
	w.flaky, n.restored = true, false
}

// loseEnd cuts off the end of a node's log. Only that node and the active one have those changes, and all
// nodes restart, the active one last.
func (w *world) loseEnd(n *simNode) {
	w.quietly(n, func() {
		active := w.active()
		if active.simNode == n {
			return
		}
		w.logf("the log of n%d loses its end", n.id)
		w.counts["lost ends"]++
		name, size := n.lastFile()
		for _, other := range w.nodes {
			w.blocked[active.id][other.id] = other != n && len(w.nodes) == 3
		}
		w.run(timeout / 2)
		for _, other := range w.nodes {
			if other.p != nil {
				other.p.kill(false)
			}
		}
		if last, now := n.lastFile(); last == name && now > size {
			n.disk.Put(name, n.disk.Files()[name][:size])
		}
		w.heal()
		for _, other := range w.nodes {
			if other == active.simNode {
				other.startAfter(3 * timeout)
			} else {
				other.startAfter(0)
			}
		}
	})
}

func (n *simNode) lastFile() (name string, size int) {
	for file, data := range n.disk.Files() {
		if file != wal.MarkName && file > name {
			name, size = file, len(data)
		}
	}
	return name, size
}

// cleanUp empties the files of a running node, which notices that.
func (w *world) cleanUp(n *simNode) {
	w.quietly(n, func() {
		w.logf("the files of n%d are cleaned up", n.id)
		w.counts["lost files"]++
		for name := range n.disk.Files() {
			if name != wal.MarkName {
				n.disk.Put(name, nil)
			}
		}
		n.p.filesLost = true
		n.p.member.FilesLost(w.now)
	})
	if p := n.p; w.oneIn(2) {
		p.crash(true)
	}
}

// depose cuts off the active node until the others have had the time to replace it. Then a client
// tries a held key on each node, and last on the old active one.
func (w *world) depose(p *proc) {
	try := func(n *simNode) {
		c := &simClient{w: w, node: n.id}
		// Without a nonce, a timeout changes nothing in the table.
		c.send(request{op: protocol.OpAcquire, key: "held", wait: protocol.NoQueue, lease: 2 * timeout}, func(*reply) {})
		w.run(10 * time.Millisecond)
	}
	try(p.simNode)
	w.logf("n%d is cut off", p.id)
	w.faultAt = w.now + timeout + w.between(0, beat)
	for id := range w.nodes {
		w.blocked[p.id][id], w.blocked[id][p.id] = true, true
	}
	w.run(timeout + beat)
	for _, n := range w.nodes {
		try(n)
	}
	try(p.simNode)
	w.after(w.someTime(), w.heal)
}

// cut separates two sets of nodes for a while, in one direction or in both. A set has a bit for each node.
func (w *world) cut(from, to int) {
	if w.oneIn(2) {
		from, to = to, from
	}
	oneWay := w.oneIn(2)
	w.logf("cut: from %08b to %08b, one way: %t", uint8(from), uint8(to), oneWay)
	for a := range w.nodes {
		for b := range w.nodes {
			if from>>a&1 == 1 && to>>b&1 == 1 {
				w.blocked[a][b] = true
				w.blocked[b][a] = w.blocked[b][a] || !oneWay
			}
		}
	}
	w.after(w.between(10*time.Millisecond, 3*timeout), w.heal)
}

func (w *world) heal() {
	w.logf("the network heals")
	clear(w.blocked[:])
	for _, deliver := range w.stalled {
		w.after(w.between(0, 20*time.Millisecond), deliver)
	}
	w.stalled = nil
}

// voted notes a vote that leaves the node, which may lose power right afterwards.
func (p *proc) voted(msg *pb.Message) {
	w := p.w
	if msg.GetType() != pb.MsgVoteResp || msg.GetReject() {
		return
	}
	w.votes[msg.GetFrom()] = msg
	if w.oneIn(16) {
		w.after(w.between(0, 2*time.Millisecond), func() {
			if w.flaky {
				p.crash(true)
			}
		})
	}
}

// checkVote fails if a node that starts could vote twice in a term.
func (w *world) checkVote(s State) {
	vote, term := w.votes[s.ID], s.hard.GetTerm()
	if vote != nil && (term < vote.GetTerm() || term == vote.GetTerm() && s.hard.GetVote() != vote.GetTo()) {
		w.fail("n%d has forgotten its vote in term %d", nodeOf(s.ID), vote.GetTerm())
	}
}

// foundHastily breaks a rule: after the startup timeout, the first node leaves out those that it does not reach.
func (p *proc) foundHastily() {
	m := p.member
	if !m.empty() || m.rank != 0 || m.now-m.startedAt < m.cfg.StartupTimeout {
		return
	}
	voters := []uint64{m.id}
	for _, peer := range m.peers {
		if !m.live(peer) {
			continue
		}
		if !peer.said.Empty {
			return
		}
		voters = append(voters, peer.said.ID)
	}
	m.found(&pb.ConfState{Voters: voters, AutoLeave: new(false)})
}
