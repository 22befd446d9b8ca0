package quorum

import (
	"encoding/binary"
	"iter"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
)

// This is what a member does when its log has lost data (quorum.md 5).

const whyInDoubt = "its log has lost its end, so it does not vote before an active node has replaced that log. " +
	"If no majority of the logs is whole, see stiled --force-new-cluster"

// resolveDoubt discards a log that has lost its end, when another node is active without this one. The
// lost part may have had a vote, or changes that only this node and the active one had.
func (m *Member) resolveDoubt() {
	if !m.health.inDoubt() {
		return
	}
	for _, p := range m.peers {
		// A node that needs this one for its majority has stepped down by then.
		if m.live(p) && p.said.Role == contract.Active && p.heard-m.startedAt > 2*m.cfg.FailureTimeout {
			m.health.endDoubt()
			m.discard()
			return
		}
	}
}

// FilesLost reports that files of the log were removed or cut. The member passes the whole log to
// Config.Rewrite, as soon as it has all of it in memory.
func (m *Member) FilesLost(now Time) {
	m.pass(now)
	m.disk.rewrite = !m.health.inDoubt() // a new file would pass for a whole log
	m.disk.rewriteAt = m.applied
	m.askForSnapshot()
	m.step()
}

const whatADiscardCosts = "after stiled --discard-log the other nodes send this node the log, but a single node loses all locks"

// repairs reports whether lost files are still to be written again.
func (d *disk) repairs() bool { return d.rewrite || d.rewriting }

// awaitsSnapshot reports whether the log is to be written again, and some of it was only in the lost files. A
// snapshot that begins after disk.rewriteAt makes that part needless. Meanwhile nothing leaves the tail.
func (m *Member) awaitsSnapshot() bool { return m.disk.rewrite && !m.storage.older.empty() }

// askForSnapshot asks for one that replaces lost files, or that frees a disk with less room than that of the active
// node. It is repeated with each heartbeat, as the active node may change.
func (m *Member) askForSnapshot() {
	var after uint64
	switch {
	case m.awaitsSnapshot():
		after = m.disk.rewriteAt
		m.table.asked = max(m.table.asked, after)
	case !m.table.open && m.table.at == m.applied && m.outgrown():
		after = m.storage.base.GetIndex() + 1
	default:
		return
	}
	if l := m.liveLeader(); l != nil && l.speaks >= versions.LogOnDisk {
		m.env.Send(l.id, binary.AppendUvarint([]byte{payloadSnapshot}, after))
	}
}

// askedForSnapshot takes such a message.
func (m *Member) askedForSnapshot(payload []byte) error {
	index, n := binary.Uvarint(payload[1:])
	if n <= 0 {
		return errMessage
	}
	if m.table.serves() && index <= m.engine.commit {
		m.table.asked = max(m.table.asked, index)
	}
	return nil
}

// maxRewritten is about the length of a batch that rewritten returns.
const maxRewritten = 4 << 20

// rewritten returns all that the disk should have, as batches with their indexes. They may be read by
// any goroutine, as entries never change.
func (m *Member) rewritten() iter.Seq2[uint64, []byte] {
	head := AppendID(appendVersion(nil, m.disk.version), m.id)
	if m.base().GetIndex() > 0 {
		head = appendBase(head, itemBase, m.base())
	}
	if m.disk.hard != nil {
		head = appendHard(head, m.writtenHard())
	}
	entries := m.storage.entries
	m.log(slog.LevelInfo, "writing the log again", slog.Int("entries", len(entries)))
	return func(yield func(uint64, []byte) bool) {
		batch, high := head, uint64(0)
		for _, e := range entries {
			if len(batch) >= maxRewritten {
				if !yield(high, batch) {
					return
				}
				batch = batch[:0]
			}
			batch, high = appendEntry(batch, e), e.GetIndex()
		}
		yield(high, batch)
	}
}
