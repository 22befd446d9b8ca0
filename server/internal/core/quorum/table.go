package quorum

import (
	"log/slog"
	"math"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

// The data of an entry is its kind, the leader's clock, and records of package replication. An entry
// without data begins a term of the engine.
const (
	entryRecords = iota + 1 // changes of the table
	entryBegin              // a snapshot of the table begins
	entryRows               // a part of it: rows that were true after the changes before this entry
	entryEnd                // it is complete
	entryVersion            // instead of records, the cluster version: see version.go
)

const (
	entryHeader = 1 + 8

	// entryOverhead is about how many bytes of memory an entry takes beside its data.
	entryOverhead = 128

	// maxEntry is the greatest length of an entry's data.
	maxEntry = 64 << 10

	// changesLog is how many bytes of changes the shards can make before the next are proposed.
	changesLog = 64 << 20

	// applyAtOnce is how many bytes of entries are applied before other events get their turn.
	applyAtOnce = 1 << 20
)

// kindOf returns the kind of an entry, 0 if it has no data.
func kindOf(e *pb.Entry) byte {
	if len(e.GetData()) < entryHeader || e.GetType() != pb.EntryNormal {
		return 0
	}
	return e.GetData()[0]
}

// table is the lock table as a product of the log.
type table struct {
	to       Table
	at       uint64        // the last entry in it
	term     uint64        // of that entry
	complete bool          // all earlier entries, or a snapshot, are in it
	clock    time.Duration // in the last committed entry: see clock.go
	guess    guess
	changes  entryChanges
	made     uint64 // it has the changes up to this entry already, as this node has made them

	// A node that steps down with uncommitted changes reads its log again. The history must get each end
	// of a grant once, and the audit log those that this node has made.
	reported    uint64 // the last entry whose changes the table has reported as committed
	doubtedTerm uint64 // in which this node has made such changes

	// Snapshots within the log: see snapshot.go.
	begun    uint64               // the last entryBegin in the table
	begins   *pb.SnapshotMetadata // the position before the last committed entryBegin
	open     bool                 // no committed entryEnd follows that entry
	bytes    int                  // length of the log
	before   int                  // length of the log before the entry begun
	size     int                  // length of the last snapshot
	estimate int                  // what tableBytes said when that snapshot ended
	asked    uint64               // a member needs one that begins after this entry: see askForSnapshot
	lastRows rowCount             // of the last complete snapshot
	openRows rowCount             // of the one under way
	recent   recentChanges        // while the table is not complete

	// Of the active node.
	log     *replication.Log // nil: this node is not active
	reader  *replication.Reader
	began   Time
	base    time.Duration // the clock of the log at that time
	clockAt Time          // when the clock is recorded next, if no change comes before
	pending []uint64      // positions in log of proposed entries that have no index yet
	sent    []sent        // of those that are not committed
	last    uint64        // index of the last entry of this node
	buf     []byte
	snap    *snapshot

	version    int  // the highest in the log, or about to be
	versionDue bool // it is to be proposed next
}

type sent struct{ index, pos uint64 }

func (t *table) serves() bool { return t.log != nil }

func (t *table) each(f func(*locktable.Shard)) {
	for i := range t.to.Shards() {
		t.to.With(i, f)
	}
}

// initTable prepares the table for the entries on the disk.
func (m *Member) initTable(to Table, state State) {
	t := &m.table
	t.to, t.clock = to, state.older.clock
	for _, e := range state.known() {
		if e.GetIndex() <= state.hard.GetCommit() {
			t.noteClock(e)
			m.version = max(m.version, versionOf(e))
		}
	}
	now := to.Now()
	t.each(func(s *locktable.Shard) { s.Follow(now) })
	m.restart()
}

// restart makes the table, which is empty, begin where the log begins.
func (m *Member) restart() {
	t := &m.table
	base := m.base()
	t.at, t.term = base.GetIndex(), base.GetTerm()
	t.complete, t.guess = t.at == firstIndex, guess{}
	t.made, t.begun, t.bytes, t.before, t.size = 0, 0, 0, 0, 0
	m.applied = max(m.applied, t.at)
}

// clear empties the table.
func (t *table) clear() {
	t.recent = recentChanges{}
	now := t.to.Now()
	for i := range t.to.Shards() {
		fresh := t.to.NewShard(i)
		fresh.Follow(now)
		t.to.With(i, func(s *locktable.Shard) { s.Install(fresh, now) })
	}
}

// replaced is called when another member's log has replaced that of this one, which lacked too much.
func (m *Member) replaced(base *pb.SnapshotMetadata) {
	m.log(slog.LevelDebug, "log replaced by that of the active node", slog.Uint64("index", base.GetIndex()))
	m.setConf(base.GetConfState())
	m.table.begins, m.table.open = nil, false
	m.table.clear()
	m.restart()
}

// catchUp applies committed entries to the table.
func (m *Member) catchUp() {
	t := &m.table
	if m.readsBack() && m.detached() {
		return // the table begins with the new cluster
	}
	if m.awaitsClock() {
		return
	}
	for applied := 0; t.at < m.applied; {
		if applied >= applyAtOnce {
			m.env.Wake(0)
			return
		}
		entries, err := m.storage.Entries(t.at+1, m.applied+1, applyAtOnce)
		if err != nil {
			m.env.Fail("the log can't be read: " + err.Error())
			return
		}
		if len(entries) == 0 {
			return // until ReadEnded
		}
		for _, e := range entries {
			if err := m.apply(e); err != nil {
				m.env.Fail("the log has an entry that can't be read: " + err.Error())
				return
			}
			applied += len(e.GetData())
		}
	}
	m.promote()
}

func (m *Member) apply(e *pb.Entry) error {
	t := &m.table
	t.at, t.term = e.GetIndex(), e.GetTerm()
	kind := kindOf(e)
	if kind == 0 {
		return nil
	}
	size := sizeOf(e)
	switch kind {
	case entryBegin:
		t.begun, t.before, t.size = t.at, t.bytes, 0
		t.openRows = rowCount{}
		if !t.complete {
			// The snapshot before this one was given up. This one has all that the table needs.
			t.clear()
		}
	case entryRows:
		t.size += size
		t.openRows.Add(e.GetData()[entryHeader:])
	}
	t.bytes += size
	if kind == entryVersion {
		return m.applyVersion(e)
	}
	ofThisTerm := t.serves() && e.GetTerm() == m.engine.ledTerm
	own := ofThisTerm || t.at <= t.made
	// Rows only repeat what the changes before them have yielded. A complete table has had all those changes.
	if known := own || kind == entryRows && t.complete; !known {
		if err := m.applyRecords(e); err != nil {
			return err
		}
	}
	t.reported = max(t.reported, t.at)
	if kind == entryEnd {
		if !t.complete {
			m.log(slog.LevelDebug, "lock table restored from a snapshot", slog.Uint64("index", t.at), slog.Uint64("term", t.term))
		}
		t.complete, t.snap = true, nil
		t.lastRows = t.openRows
		t.recent = recentChanges{}
		t.estimate = m.tableBytes()
		m.space.table = t.estimate
		m.compact()
		m.disk.rewriteAt = m.applied // if a repair still waits, this snapshot was too early for it
	}
	return nil
}

// promote makes this node active when it is the leader, and its table has all that was committed
// before.
func (m *Member) promote() {
	t := &m.table
	if t.serves() || !t.complete {
		return
	}
	if !m.epochs.hasNext() {
		m.takeEpoch() // a standby has the next one ready, as that takes some writes
		return
	}
	if !m.engine.leads() || t.at < m.applied || t.term != m.engine.term {
		return
	}
	epoch, start := m.epochs.useNext()
	log := replication.NewLog(epoch, replication.Position{}, changesLog)
	log.Append(&replication.Record{Kind: replication.EpochTaken, Epoch: epoch})
	reader, err := log.NewReader()
	must(err) // the log has one record
	t.log, t.reader, t.began, t.base = log, reader, m.now, t.clock
	t.pending, t.sent, t.last, t.snap, t.asked = nil, nil, t.at, nil, 0
	// Each term begins with the version, because the log may be of a lower one. So no record comes before it.
	t.version, t.versionDue = max(m.version, versions.Oldest), true
	t.to.Committed(0)
	t.to.UseTokens(epoch, start, false)
	t.to.SetLog(log)
	now, gap := t.to.Now(), m.silence()
	t.each(func(s *locktable.Shard) { s.Promote(now, gap) })
	why := "it was elected by a majority"
	if len(m.peers) == 0 {
		why = "it is the only node"
	} else if m.handoffs.chosen {
		why = "an operator chose this node"
	}
	m.roles.promoted(why)
	m.log(slog.LevelInfo, "this node is active", slog.String("reason", why), slog.String("epoch", epoch.String()))
	m.watchStandbys()
}

// useAhead continues with a further epoch when the tokens of the present one are used up.
func (t *table) useAhead(e replication.Epoch, start uint32) {
	t.log.Append(&replication.Record{Kind: replication.EpochTaken, Epoch: e})
	t.to.UseTokens(e, start, true)
}

// demote makes the table a standby's. It reports whether the table had changes that may never be
// committed: then the clients are reset, and the table is read from the log again.
func (m *Member) demote() (lost bool) {
	t := &m.table
	// Clients run beside this goroutine, and an answer without a log would wait for no majority.
	m.useMode(contract.Freeze, 0)
	now := t.to.Now()
	t.each(func(s *locktable.Shard) { s.Follow(now) })
	t.to.SetLog(nil)
	lost = !t.settled()
	if lost {
		t.doubtedTerm = m.engine.ledTerm
		t.to.Reset()
		t.clear()
		m.restart()
	} else {
		t.made = min(t.last, m.engine.commit) // a majority may be ahead of this node's disk
	}
	t.log, t.reader, t.snap = nil, nil, nil
	t.to.Committed(math.MaxUint64)
	return lost
}

// settled reports whether all changes are committed.
func (t *table) settled() bool {
	return len(t.pending) == 0 && len(t.sent) == 0 && t.reader.Pos() == t.log.Pos()
}
