package cluster

import (
	"github.com/stile-lock/stile/server/internal/core/cluster/lineage"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Note is what a node stores beside its table. Above all, it tells a node that was active which peers it must wait for
// after a restart (sync-mode.md 4).
type Note struct {
	Serial uint64 // counts the notes of a process, and is not stored

	Epoch replication.Epoch // the highest known one

	Term    replication.Epoch // in which the node is active, or zero
	Awaited uint16            // ids of the peers that could take over from it without waiting

	// Timed is not stored. It says that a listed peer is not awaited. A restart is then safe only for as long as that peer
	// waits, so the disk must store the time of its last write.
	Timed bool

	Sole bool // no peer could take over from the node, so no other table has the latest changes of this one
	Gaps lineage.Gaps

	Identity Identity
}

// ignores has the ids of the nodes that a node would not wait for if it restarted with this note.
func (n *Note) ignores() uint16 {
	if n.Term == (replication.Epoch{}) {
		return 0
	}
	return ^n.Awaited
}

// updateNote has the note stored if it has changed.
func (m *Member) updateNote() {
	if m.stores() {
		m.disk.store(m.wantedNote())
	}
}

func (m *Member) wantedNote() Note {
	last := &m.disk.note
	note := Note{Serial: last.Serial, Epoch: m.epochs.known, Gaps: m.past.gaps, Identity: m.origin.Identity}
	switch {
	case m.term != nil:
		note.Term = m.term.epoch
		note.Awaited = m.peers.ids(func(p *peer) bool { return !p.Gone() || p.progress.InSync })
		note.Timed = m.peers.ids((*peer).isListed)&^note.Awaited != 0
		note.Sole = note.Awaited == 0
	case m.standby.sureness.mayComeBackAgain():
		return *last // after a new write, a second restart would believe that the peers have only just begun to wait
	case m.stopping && m.Position().Term == last.Term:
		// The node has handed off its role. The successor may be stopping too, and may never begin its term. Only this note
		// then says which peers must be back before the cluster can serve.
		note.Term, note.Awaited = last.Term, last.Awaited
	default:
		note.Sole = m.actions.Restored() && last.Sole
	}
	return note
}

// store has the note written, unless it is the latest one already.
func (d *disk) store(note Note) {
	if note != d.note {
		note.Serial++
		d.note, d.notedAt = note, d.now
		d.ignored |= note.ignores()
		d.cfg.Disk.Note(note)
	}
	// The earlier notes stop counting when the latest one is flushed. They also do so after PeerWait, because a restarted
	// node doesn't trust a note that is older than that.
	if d.Serial == d.note.Serial || d.now-d.notedAt > d.cfg.PeerWait {
		d.ignored = d.note.ignores()
	}
}

// ignores reports whether this node might not wait for the peer if it restarted now. That peer must not take over yet,
// or both nodes could become active.
func (d *disk) ignores(p *peer) bool { return d.ignored&bit(p.id) != 0 }
