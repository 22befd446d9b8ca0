package cluster

import "github.com/stile-lock/stile/server/internal/core/contract"

// Nodes with different lists must still agree on their priority (priority-failover.md 11). Compatible lists order the
// nodes that they share alike. The rules here are for the other nodes: one that was removed and runs again, or one that
// is new to a node with an old list. No node can tell which of two lists is the newer one.

// lists reports whether the peer has the node in its list. A peer whose list is unknown may have any node there.
func (p *peer) lists(id uint8) bool {
	_, found := p.peers.Index(id)
	return found || p.peers == nil
}

// prevails reports whether the peer stays active if both nodes are. The peer comes to the opposite result.
func (p *peer) prevails() bool {
	self := p.local.cfg.Self
	switch {
	case p.lists(self):
		return p.rank < p.local.rank
	case p.isListed():
		return true // it gives this node the lowest priority
	}
	return p.id > self // a new node usually has a higher id than the node that it replaces
}

// electionRank is the rank of a node in an election; listRank is the one in this node's list. The more lists lack a
// node, the later it comes. All nodes that reach each other come to the same order, which prevails doesn't give for more
// than two nodes.
func (s *standby) electionRank(id uint8, listRank int) int {
	lacking := 0
	if listRank >= len(s.cfg.Peers) {
		lacking++
	}
	for _, p := range s.peers {
		if p.usable() && !p.lists(id) {
			lacking++
		}
	}
	if lacking == 0 {
		return listRank
	}
	return lacking*contract.MaxPeers + contract.MaxID - int(id)
}

// addPeersOf adds the nodes of the peer's list that the peer reaches and this node doesn't know. A removed node and its
// replacement would never connect otherwise, and both could stay active.
func (m *Member) addPeersOf(p *peer) {
	for _, other := range p.peers {
		unknown := other.ID != m.cfg.Self && m.peers.byID(other.ID) == nil
		if unknown && !p.isApart() && p.state.Reach&bit(other.ID) != 0 {
			m.addUnlisted(other.ID).advertise = other.Addr
		}
	}
}

// addUnlisted adds a node that is not in this node's list. It has a lower priority than all that are.
func (m *Member) addUnlisted(id uint8) *peer { return m.addPeer(id, len(m.cfg.Peers)+int(id)) }
