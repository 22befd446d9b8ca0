package cluster

import (
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/cluster/link"
	"github.com/stile-lock/stile/server/internal/core/cluster/message"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// local is what every part of a member may use: the settings, the time, the peers and the actions. Apart from acted,
// only the Member sets its fields.
type local struct {
	cfg   Config
	rank  int    // of this node
	list  string // Config.Peers
	peers peers

	origin tableOrigin

	actions actions // reached through do, if a call may change what the rules see
	acted   bool    // since step last applied the rules

	now         Time
	startedAt   Time
	resumedAt   Time // the end of the last pause; the start counts as one
	startupEnds Time // the end of the startup timeout, in which pauses don't count
	lastActive  Time // when this node last was active, or it or a witness last heard an active node

	beat       uint64 // the number of the last heartbeat
	metVeteran bool   // a peer has had an epoch file or a table, so the cluster is not new

	shutOut bool // see shutout.go

	stopping      bool
	stoppingSince Time
}

// base is what a node keeps when its role changes. The rules of both roles build on it.
type base struct {
	local
	epochs epochs
	disk   disk
	past   past

	lastOffer   uint64           // the greatest id of an offer of this node, as far as this process knows
	lastHandoff uint64           // the id of the last handoff that this node has begun
	replaced    contract.Backoff // how often another node has taken over while this one was paused or cut off
	conflicts   uint64           // how many keys its merges have found held on both sides
}

// do returns the actions for the next call, and has step apply the rules once more
// after it.
func (l *local) do() actions {
	l.acted = true
	return l.actions
}

func (l *local) send(peer uint8, msg message.Message) { l.do().Send(peer, message.Append(nil, msg)) }

func (l *local) log(level slog.Level, text string, attrs ...slog.Attr) {
	l.do().Log(level, text, attrs)
}

// Addr is the address of a node, also for clients. It is empty if it is unknown.
func (l *local) Addr(id uint8) string {
	if i, ok := l.cfg.Peers.Index(id); ok {
		return l.cfg.Peers[i].Addr
	}
	if p := l.peers.byID(id); p != nil {
		return p.advertise
	}
	return ""
}

// Position is the log position of the table.
func (l *local) Position() replication.Position { return l.actions.Position() }

// hasNoTable reports whether this node has no table of any term, or only the one from its disk, as after its start.
func (l *local) hasNoTable() bool {
	return l.actions.Restored() || l.Position() == (replication.Position{}) && !l.actions.Diverged()
}

// stores reports whether this node has a Disk.
func (l *local) stores() bool { return l.cfg.Durability == contract.Disk }

// noteActive notes that some node was active at a time.
func (l *local) noteActive(at Time) { l.lastActive = max(l.lastActive, at) }

func (l *local) addPeer(id uint8, rank int) *peer {
	p := &peer{local: l, id: id, rank: rank, Link: link.Link{Heartbeat: l.cfg.Heartbeat, FailureTimeout: l.cfg.FailureTimeout}}
	p.SilentSince = l.now
	l.peers = append(l.peers, p)
	l.actions.ForgetSharedWith(id)
	return p
}

// cannotPersist reports whether this node can't store what an active node must.
func (b *base) cannotPersist() bool { return b.epochs.cannotPersist || !b.disk.works() }

func bit(id uint8) uint16 { return 1 << id }
