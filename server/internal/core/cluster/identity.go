package cluster

import (
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/core/cluster/message"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// A stored table has an identity, by which the nodes tell a foreign table from their own (sync-mode.md 5). This file says
// how a table gets its identity, and foreign.go when a table is foreign.

// Identity is what a [Note] says of the table's origin. It is zero for a table that was stored below cluster version 5.
type Identity struct {
	ID uint64
	// Peers is the last list of peers that has accepted the table, or else the list with which the table has begun.
	Peers string
	// AwaitsFirst says that the first node of a cluster's list has never had the table.
	AwaitsFirst bool
}

// tableOrigin is what a node knows of the identity of its table.
type tableOrigin struct {
	Identity
	tie  message.Tie
	used bool // a lock has been granted from a table with this id

	foreignTo    *peer // whose table has shown that this one is foreign
	foreignSince Time
}

// shown is the identity as the peers are told it.
func (o *tableOrigin) shown() message.Identity {
	return message.Identity{ID: o.ID, Tie: o.tie, Single: o.isSingle(), Used: o.used, AwaitsFirst: o.AwaitsFirst}
}

// isSingle reports whether the table has only ever run on a single node.
func (o *tableOrigin) isSingle() bool { return !strings.Contains(o.Peers, ",") }

// restoreIdentity takes the identity of a stored table that has the given number of locks and records.
func (m *Member) restoreIdentity(stored Identity, grants int) {
	m.origin.Identity = stored
	switch {
	case stored.ID == 0 || len(m.peers) == 0:
		// A single node keeps the stored list, so that it can return to its cluster.
	case m.listsPeerOf(stored.Peers):
		m.accept(message.Own)
	case grants == 0:
		m.accept(message.Accepted)
	default:
		m.origin.tie = message.Unproven
	}
	m.noteUse()
}

// listsPeerOf reports whether one of this node's peers is in the other list too. The node's own address says nothing,
// because a machine can move to another cluster.
func (l *local) listsPeerOf(other string) bool {
	list, _ := contract.Parse(other) // the address of a single node may be unfit for a list, and is then no peer's
	return slices.ContainsFunc(l.cfg.Peers, func(p contract.Peer) bool {
		_, shared := list.Find(p.Addr)
		return shared && p.ID != l.cfg.Self
	})
}

// accept ties the table to the present list of peers, so that no later start with that list finds it foreign.
func (m *Member) accept(tie message.Tie) { m.origin.tie, m.origin.Peers = tie, m.list }

// noteUse notes whether the table has ever had a lock. That visits each shard, so it is left to the ticks.
func (m *Member) noteUse() {
	if m.origin.ID != 0 && !m.origin.used {
		m.origin.used = m.actions.Used()
	}
}

// updateIdentity gives the table the identity of the node that it comes from, or else a new one.
func (m *Member) updateIdentity() {
	if !m.stores() {
		return
	}
	if source := m.standby.sourceOfTable(); source != nil && source.identity.ID != m.origin.ID {
		m.adoptIdentity(source)
	}
	if m.term != nil && m.origin.ID == 0 {
		m.beginIdentity()
	}
	// From then on the first node would be foreign with its former identity, so that identity must be gone from the disk.
	isFlushed := m.disk.note.Identity == m.origin.Identity && m.disk.Serial == m.disk.note.Serial
	isFirstOfCluster := m.rank == 0 && len(m.cfg.Peers) > 1
	if isFirstOfCluster && m.origin.tie == message.Own && isFlushed {
		m.origin.AwaitsFirst = false
	}
}

// sourceOfTable returns the peer with an identity whose table this node has, or nil. A node without a table takes the identity
// before the table comes, so that its disk never has the table without the identity.
func (s *standby) sourceOfTable() *peer {
	if s.follow == nil || s.follow.peer.identity.ID == 0 || s.actions.Restored() || s.actions.Diverged() {
		return nil
	}
	at := s.Position()
	if at != (replication.Position{}) && at.Term != s.follow.term {
		return nil
	}
	return s.follow.peer
}

func (m *Member) adoptIdentity(from *peer) {
	m.origin.ID, m.origin.AwaitsFirst, m.origin.used = from.identity.ID, from.identity.AwaitsFirst, from.identity.Used
	m.accept(message.Own)
}

// beginIdentity is called when a table without an identity is active. The id of a cluster comes from its list, so two halves
// that each begin as a new cluster have the same id. Many single nodes have the same address, so their ids are random.
func (m *Member) beginIdentity() {
	// This node may have stopped just before it could store the identity that its peers have.
	if p := m.peers.first(func(p *peer) bool { return p.usable() && p.identity.ID != 0 }); p != nil {
		m.adoptIdentity(p)
		return
	}
	id := m.cfg.Incarnation
	if len(m.cfg.Peers) > 1 {
		id = locktable.HashKey([]byte(m.list))
	}
	m.origin.Identity = Identity{ID: id | 1, Peers: m.list, AwaitsFirst: true}
}

// hasOtherOrigin reports whether both nodes have tables, with different ids.
func (p *peer) hasOtherOrigin() bool {
	own, none := p.local.origin.ID, replication.Position{}
	differs := own != 0 && p.identity.ID != 0 && p.identity.ID != own
	return differs && p.state.Position != none && p.local.Position() != none
}
