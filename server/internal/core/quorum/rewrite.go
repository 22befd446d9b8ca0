package quorum

import (
	"iter"
	"log/slog"
)

// This is how the whole log is written again from memory. lostfiles.go decides when.

// maxRewritten is about the length of a batch that rewritten returns.
const maxRewritten = 4 << 20

// rewritten returns all that the disk should have, as batches with their indexes. They may be read by
// any goroutine, as entries never change.
func (m *Member) rewritten() iter.Seq2[uint64, []byte] {
	// The old files stay before the new one for as long as their removal is refused.
	head := AppendID(appendVersion([]byte{itemDiscarded}, m.disk.version), m.id)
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
