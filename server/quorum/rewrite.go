package quorum

import (
	"iter"
	"log/slog"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/contract"
)

// This is what a member does when its log has lost data (quorum.md 5).

const whyInDoubt = "its log has lost its end, so it does not vote before an active node has replaced that log. " +
	"If no majority of the logs is whole, see stiled --force-new-cluster"

// resolveDoubt discards a log that has lost its end, when another node is active without this one. The
// lost part may have had a vote, or changes that only this node and the active one had.
func (m *Member) resolveDoubt() {
	if !m.inDoubt {
		return
	}
	for _, p := range m.peers {
		// A node that needs this one for its majority has stepped down by then.
		if m.live(p) && p.said.Role == contract.Active && p.heard-m.startedAt > 2*m.cfg.FailureTimeout {
			m.inDoubt, m.stalled = false, false
			m.discard()
			return
		}
	}
}

// FilesLost reports that files of the log were removed or cut. The member has the whole log in memory, and
// passes it to Config.Rewrite.
func (m *Member) FilesLost(now Time) {
	m.pass(now)
	m.disk.rewrite = !m.inDoubt // a new file would pass for a whole log
	m.step()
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
	entries := m.entries()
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

// entries returns the entries on the disk.
func (m *Member) entries() []*pb.Entry {
	last, err := m.storage.LastIndex()
	must(err)
	entries, _ := m.storage.Entries(m.base().GetIndex()+1, last+1, 1<<64-1) // an error says that there are none
	return entries
}
