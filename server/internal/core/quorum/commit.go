package quorum

import (
	"encoding/binary"
	"log/slog"
	"math"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// propose proposes the changes of the table, and the next part of a snapshot.
func (m *Member) propose() {
	t := &m.table
	if m.disk.busy && len(t.sent) > 0 {
		// So the next entry has the changes of more clients. Waiting for the commit too would
		// cost a round trip for each entry.
		return
	}
	var rounds contract.Rounds
	var parts uint64 // an urgent snapshot can have many at once, and the table has only so many
	for t.serves() && m.engine.leads() && !m.handoffs.sent() {
		if m.inLivelock(&rounds, t.reader.Pos()+parts, "the proposals of quorum mode") {
			return
		}
		kind := byte(entryRecords)
		last := uint64(math.MaxUint64)
		s := m.nextRows()
		if s != nil {
			last = s.at
		}
		t.buf = append(t.buf[:0], entryRecords)
		t.buf = binary.BigEndian.AppendUint64(t.buf, uint64(t.base+m.now-t.began))
		var err error
		if t.versionDue {
			kind = entryVersion
			t.buf = binary.AppendUvarint(t.buf, uint64(t.version))
			t.versionDue = false
		} else if t.buf, err = t.reader.Read(t.buf, maxEntry-entryHeader, last); err != nil {
			m.env.Fail("the disk is too slow: more than 64 MiB of changes waited for it, and the oldest are lost; check the disk and start the node again")
			return
		}
		pos := t.reader.Pos()
		t.log.Done(pos)
		m.paceSnapshot(len(t.buf) - entryHeader)
		if len(t.buf) == entryHeader {
			if s == nil {
				return
			}
			kind = m.takeRows(s)
		}
		if kind == entryRows {
			parts++
		}
		t.buf[0], t.clockAt = kind, m.now+clockEvery
		err = m.engine.Propose(append([]byte(nil), t.buf...))
		t.pending = append(t.pending, pos)
		if err != nil {
			// The engine has lost the role, and says so next. These changes are lost: see demote.
			return
		}
	}
}

// proposed learns the index of the entries that this node has proposed.
func (m *Member) proposed(entries []*pb.Entry) {
	t := &m.table
	if !t.serves() {
		return
	}
	for _, e := range entries {
		if e.GetTerm() != m.engine.term {
			continue
		}
		t.last = e.GetIndex()
		if kindOf(e) == entryEnd {
			m.log(slog.LevelDebug, "snapshot written",
				slog.Uint64("index", t.last), slog.Uint64("term", e.GetTerm()), slog.Uint64("position", t.pending[0]))
		}
		if kindOf(e) != 0 {
			t.sent = append(t.sent, sent{t.last, t.pending[0]})
			t.pending = t.pending[1:]
		}
	}
}

// release sends the answers to changes that are committed. A majority has those on its disks, and every later
// active node is elected by a majority, so no failover can take back what a client was told.
func (m *Member) release() {
	t := &m.table
	done := 0
	for done < len(t.sent) && t.sent[done].index <= m.engine.commit {
		done++
	}
	if done > 0 && t.serves() {
		t.to.Committed(t.sent[done-1].pos)
		t.reported = max(t.reported, t.sent[done-1].index)
		t.sent = t.sent[:copy(t.sent, t.sent[done:])]
	}
}
