package quorum

import "encoding/binary"

// This is what a running node does when files of its log were removed or cut (quorum.md 5). It may go on voting
// while it repairs them: after a crash it would find the damage at its start, so it never takes part with a log
// that lacks what it has acknowledged.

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
// snapshot that begins after disk.rewriteAt makes that part needless. Meanwhile nothing leaves the tail, so all of that
// snapshot is in memory when it ends. A log that was written again any earlier would have a gap, and the node could not
// restore its table from it.
func (m *Member) awaitsSnapshot() bool { return m.disk.rewrite && !m.storage.older.empty() }

// askForSnapshot asks for one that replaces lost files, or that frees a disk with less room than that of the active
// node. A request is repeated with each heartbeat, as the active node may change.
func (m *Member) askForSnapshot() {
	var after uint64
	switch {
	case m.awaitsSnapshot():
		after = m.disk.rewriteAt
		m.table.asked = max(m.table.asked, after)
	case !m.table.open && m.table.at == m.applied && m.exceedsPeriod():
		after = m.storage.base.GetIndex() + 1
	default:
		return
	}
	if l := m.liveLeader(); l != nil {
		m.env.Send(l.id, binary.AppendUvarint([]byte{payloadSnapshot}, after))
	}
}

// askedForSnapshot takes such a message. A repeated or late one causes no further snapshot, because the log then begins
// after its index. An index beyond the committed entries is ignored, or else one snapshot would follow the other until
// the log reaches that index.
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
