package quorum

import (
	"log/slog"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The table changes while its snapshot is written, so the rows are of different moments. Two rules make the restored
// table right nevertheless (quorum.md 6):
//
//   - A row stands in the log where it was true: after the changes that it includes, and before all others. So the
//     later changes find the row's grant or waiter, and keep it up to date.
//   - Whatever is in the table from the first entry of the snapshot to the last one gets a row. All else was added by
//     a change after the first entry, or is gone at the last one.
//
// Neither rule depends on which node writes a row, because each active node begins with the table that the committed
// entries yield. So a snapshot belongs to the log, and not to the node that has begun it. The next active node adds
// the rows that are missing, and the log has each row once, however often the role moves.

const (
	// maxParts is how many parts of a snapshot are under way, so that changes don't wait behind
	// them for long. A part has the rows that are read under one hold of a shard's lock.
	maxParts = 16

	// partEvery paces a snapshot, so that it leaves the processors and the disks to the clients. A
	// million locks take about 8 s.
	partEvery = 2 * time.Millisecond

	// skipFaster is how much faster a snapshot passes rows that the log has already.
	skipFaster = 16

	// rowsPerChange is how many bytes of rows an urgent snapshot writes for each byte of changes. So the changes
	// during a snapshot take about half of its length at most, however fast they come.
	rowsPerChange = 2
)

// snapshot is one that this node is writing into the log.
type snapshot struct {
	rows  replication.Source
	buf   []byte // rows that are not proposed yet
	at    uint64 // the position in the log of changes at which they were true
	next  Time   // when the next part is due
	owed  int    // bytes of rows that are due before that time, because of the changes: see rowsPerChange
	more  bool
	begun bool // its first entry is proposed
	ended bool // and its last one

	// Of a snapshot that was begun in an earlier term. Changes keep its rows up to date, so none is needed twice.
	earlier      map[row]struct{}
	read, readTo uint64 // the last entry whose rows are in earlier, and the last one of those terms
}

// row identifies a row of a snapshot. The subject alone would not: a grant, its untie and its soft break have the same
// one, and a term can end between their rows.
type row struct {
	kind    locktable.ChangeKind
	subject [16]byte
}

// eachRow calls f with each row, and with its bytes. The rows are from the table, or from committed entries.
func eachRow(part []byte, f func(id row, encoded []byte)) {
	var rec replication.Record
	for len(part) > 0 {
		rest, err := replication.DecodeRecord(part, &rec)
		must(err)
		f(row{rec.Change.Kind, rec.Change.Subject()}, part[:len(part)-len(rest)])
		part = rest
	}
}

// lengthOfPart returns the bytes of the first rows that fit into an entry.
func lengthOfPart(rows []byte) (length int) {
	const most = maxEntry - entryHeader
	if len(rows) <= most {
		return len(rows)
	}
	end := 0
	eachRow(rows, func(_ row, encoded []byte) {
		end += len(encoded)
		if end <= most {
			length = end
		}
	})
	return length
}

// noteSnapshot takes a committed entry. Only a committed beginning may be continued: the next active node could lack
// any other one. The members are noted now, as they may change before the log is cut here.
func (m *Member) noteSnapshot(e *pb.Entry) {
	t := &m.table
	switch kindOf(e) {
	case entryBegin:
		t.begins = &pb.SnapshotMetadata{Index: new(e.GetIndex() - 1), ConfState: m.members.conf}
		t.open = true
	case entryEnd:
		t.open = false
	}
}

// compact removes the log before the last snapshot, which is complete now. The snapshot's last entry is committed and
// on this node's disk, so no later active node replaces it, and the node can restore its table after a crash. A member
// that lacks removed entries gets the log from the snapshot's first entry on.
func (m *Member) compact() {
	t := &m.table
	if t.begins.GetIndex()+1 != t.begun {
		return // the next snapshot has begun already, and a cut there would leave no complete one
	}
	m.storage.compact(t.begins.GetIndex(), t.begins.GetConfState())
	t.bytes -= t.before
	t.before = 0
	m.disk.compactTo = t.begins.GetIndex()
}

// newLearner reports whether the log begins before a learner was added. It refuses such a log.
func (m *Member) newLearner() bool {
	if len(m.members.conf.GetLearners()) == 0 {
		return false
	}
	_, base, err := m.storage.InitialState()
	must(err)
	return slices.ContainsFunc(m.members.conf.GetLearners(), func(id uint64) bool { return !slices.Contains(base.GetLearners(), id) })
}

// dueSnapshot returns the snapshot that the active node is to write now, nil if there is none.
func (m *Member) dueSnapshot() *snapshot {
	t := &m.table
	// Rows in lost files can't be read back. And only a snapshot that begins after the loss makes those files needless.
	// Beginning again is always safe: the log keeps the last complete snapshot until the new one has ended.
	continues := t.open && !m.awaitsSnapshot()
	due := m.exceedsPeriod() || m.newLearner() || t.asked > m.storage.base.GetIndex()
	if !continues && (!due || !m.snapshotFits()) {
		return nil
	}
	s := &snapshot{
		rows: replication.NewSource(t.to.Shards(), t.to.With, t.log, t.to.Now, (*locktable.Shard).Snapshot),
		at:   t.log.Pos(), next: m.now, more: true,
	}
	if continues {
		// The node became active only when it had applied all entries of earlier terms. So t.at is beyond each of their
		// rows, and it has noted no row that a later active node could replace.
		s.begun, s.earlier = true, map[row]struct{}{}
		s.read, s.readTo = t.begins.GetIndex(), t.at
	}
	m.log(slog.LevelDebug, "writing a snapshot", slog.Bool("continued", continues))
	return s
}

// repeatVersion has the cluster version proposed next. Each snapshot needs that entry, because the entry that has
// raised the version is removed with the log before the snapshot.
func (t *table) repeatVersion() { t.versionDue = true }

// nextRows returns the snapshot if it has something to propose now. The caller then proposes the changes up to s.at,
// and no later ones.
func (m *Member) nextRows() *snapshot {
	t := &m.table
	s := t.snap
	if s != nil && (len(s.buf) > 0 || !s.begun) {
		return s // without a pause, in which a change could overtake the rows that were read
	}
	if m.handoffs.underWay() {
		return nil // the successor goes on with it
	}
	earlierRowsLost := s != nil && s.read < s.readTo && m.awaitsSnapshot()
	if s == nil || earlierRowsLost {
		s = m.dueSnapshot()
		t.snap = s
	}
	if s == nil || !s.begun {
		return s
	}
	hurries := s.owed > 0
	if s.ended || !hurries && len(t.pending)+len(t.sent) >= maxParts {
		return nil
	}
	if hurries {
		s.next = min(s.next, m.now)
	}
	s.next = max(s.next, m.now-maxParts*partEvery)
	s.at = t.reader.Pos()
	for len(s.buf) == 0 && s.more {
		if m.now < s.next {
			m.wake(s.next)
			return nil
		}
		if s.read == s.readTo {
			s.readTable()
		} else if !m.readEarlierRows(s) {
			return nil // until ReadEnded
		}
	}
	return s
}

// paceSnapshot takes the length of changes that are proposed.
func (m *Member) paceSnapshot(bytes int) {
	s := m.table.snap
	if s != nil && s.begun && m.snapshotIsUrgent() {
		s.owed += rowsPerChange * bytes
	}
}

// readEarlierRows notes the rows in the next entries of earlier terms. It reports false if those are not in memory.
func (m *Member) readEarlierRows(s *snapshot) bool {
	entries, err := m.storage.Entries(s.read+1, s.readTo+1, 2*maxEntry)
	must(err) // the log keeps an open snapshot
	for _, e := range entries {
		if kindOf(e) == entryRows {
			eachRow(e.GetData()[entryHeader:], func(id row, _ []byte) { s.earlier[id] = struct{}{} })
		}
		s.read++
	}
	if len(entries) > 0 {
		s.next += partEvery
	}
	return len(entries) > 0
}

// readTable puts the next rows into buf, except those that the log has. The table may differ from such a row by now,
// but each difference is a change that follows the row in the log.
func (s *snapshot) readTable() {
	// All that was true at one position: a change must not overtake any of these rows.
	s.buf, s.at, s.more = s.rows.Rows(math.MaxInt, s.buf)
	all := len(s.buf)
	if all == 0 {
		return
	}
	if len(s.earlier) > 0 {
		missing := s.buf[:0]
		eachRow(s.buf, func(id row, encoded []byte) {
			if _, written := s.earlier[id]; !written {
				missing = append(missing, encoded...)
			}
		})
		s.buf = missing
	}
	s.next += max(partEvery*Time(len(s.buf))/Time(all), partEvery/skipFaster)
}

// takeRows appends the next part of the snapshot to the entry in buf, and returns its kind.
func (m *Member) takeRows(s *snapshot) (kind byte) {
	t := &m.table
	switch {
	case !s.begun:
		s.begun = true
		t.repeatVersion()
		// Rows don't have the epoch. Without it, a node that has only this snapshot could grant lower tokens.
		t.buf = replication.AppendRecord(t.buf, &replication.Record{Kind: replication.EpochTaken, Epoch: m.epochs.known})
		return entryBegin
	case len(s.buf) > 0:
		length := lengthOfPart(s.buf)
		t.buf = append(t.buf, s.buf[:length]...)
		s.buf = slices.Delete(s.buf, 0, length)
		s.owed = max(0, s.owed-length)
		return entryRows
	}
	s.ended = true
	return entryEnd
}
