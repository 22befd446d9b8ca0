package cluster

import (
	"fmt"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/cluster/message"
)

// A foreign table would bring the locks of another installation into the cluster, so its node exits (sync-mode.md 5). Only an
// unproven table can be foreign: one that has locks, and whose stored list has none of the node's peers. Both nodes apply the
// same rule, so neither takes anything from the other meanwhile.

// rejects reports whether the host's table makes the guest's foreign. The ranks are those of the two nodes.
//
// An own table is never foreign, and the first node yields only to an own table. So one of any two nodes stays.
func rejects(host, guest message.Identity, hostRank, guestRank int) bool {
	if guest.Tie != message.Unproven || host.ID == 0 || host.ID == guest.ID {
		return false
	}
	switch host.Tie {
	case message.Own:
		// On the way from one node to three, the new nodes may have begun without the first one.
		isAwaited := guestRank == 0 && host.AwaitsFirst
		return host.Used && !isAwaited
	case message.Unproven:
		// Of several single nodes, the first one brings its locks. The table of a cluster may have changed all addresses.
		return hostRank == 0 && guest.Single
	default:
		return false
	}
}

// isForeign reports whether the peer's table is foreign.
func (p *peer) isForeign() bool {
	l := p.local
	return p.identity.Tie == message.Foreign || rejects(l.origin.shown(), p.identity, l.rank, p.rank)
}

// isForeign reports whether this node's table is foreign.
func (l *local) isForeign() bool { return l.origin.tie == message.Foreign }

// takeIdentity takes the identity that has come with a report.
func (p *peer) takeIdentity(identity message.Identity) {
	if identity.Tie == message.Foreign && p.identity.Tie != message.Foreign {
		p.log(slog.LevelWarn, "peer has a foreign lock table, and exits: see its log", slog.String("address", p.local.Addr(p.id)))
	}
	p.identity = identity
}

// compareIdentities decides from the tables of the peers whether this node's table belongs to their cluster.
func (m *Member) compareIdentities() {
	o := &m.origin
	if o.ID == 0 || m.isForeign() {
		return
	}
	for _, p := range m.peers {
		if p.identity.ID == o.ID && !p.isApart() {
			m.accept(message.Own)
			o.used = o.used || p.identity.Used
			o.AwaitsFirst = o.AwaitsFirst && p.identity.AwaitsFirst
		}
	}
	if o.tie != message.Unproven {
		return
	}
	o.foreignTo = m.peers.first(func(p *peer) bool { return !p.mismatch && rejects(p.identity, o.shown(), p.rank, m.rank) })
	switch {
	case o.foreignTo != nil:
		o.tie, o.foreignSince = message.Foreign, m.now
	case m.peers.any((*peer).isActive):
		// A merge follows, after which the peer's table has locks. That must not make this table foreign. A peer that is
		// not active decides nothing, because its table may be from before the cluster's first lock.
		m.accept(message.Accepted)
	}
}

// leaveAsForeign ends the node after a failure timeout. By then its peers have learned that they need not wait for it.
func (m *Member) leaveAsForeign() {
	o := &m.origin
	isDue := m.stopping || m.now-o.foreignSince >= m.cfg.FailureTimeout
	if m.done || !isDue {
		return
	}
	m.done = true
	if m.stopping {
		m.actions.Done()
		return
	}
	owner := "the cluster " + o.Peers
	if o.isSingle() {
		owner = "the single node " + o.Peers
	}
	const text = "it belongs to %s, and node %d (%s) has the table of this cluster, %s"
	m.actions.FailForeign(fmt.Sprintf(text, owner, o.foreignTo.id, m.Addr(o.foreignTo.id), m.list))
}
