package quorum

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

var errEntry = errors.New("unknown kind")

// entryChanges has the changes of the entry that is being applied. The next entry uses the same memory.
type entryChanges struct {
	all     []locktable.Change
	byShard [][]*locktable.Change
}

// applyRecords gives the records of a committed entry to the table. A table that is being restored also gets the
// changes between the rows. It ignores a change of a grant that it lacks, and that loses nothing: the grant has ended,
// or its row is still to come. See overtaken.go for a row that is older than the change.
func (m *Member) applyRecords(e *pb.Entry) error {
	t := &m.table
	if kindOf(e) > entryEnd {
		return errEntry
	}
	now, age := t.to.Now(), m.ageOf(e)
	t.changes.all = t.changes.all[:0]
	var rec replication.Record
	for b := e.GetData()[entryHeader:]; len(b) > 0; {
		var err error
		b, err = replication.DecodeRecord(b, &rec)
		if err != nil {
			return err
		}
		switch rec.Kind {
		case replication.EpochTaken:
			m.epochs.learn(rec.Epoch)
		case replication.TableChange:
			c := &rec.Change
			backdate(c, age)
			c.Reported, c.Own = e.GetIndex() <= t.reported, e.GetTerm() == t.doubtedTerm
			t.addChange(c, kindOf(e), now)
		}
	}
	if kindOf(e) == entryRows {
		t.recent.endPart()
	}
	t.changes.applyTo(t.to, now)
	return nil
}

// addChange adds a change or a row to those of the entry. Only a table that is being restored gets rows.
func (t *table) addChange(c *locktable.Change, entryKind byte, now locktable.Time) {
	if entryKind == entryRows {
		t.changes.all = t.recent.appendRow(t.changes.all, c, now)
		return
	}
	if !t.complete {
		t.recent.note(c, now)
	}
	t.changes.all = append(t.changes.all, *c)
}

// applyTo gives each shard all its changes at once. Only the order within a shard matters, because all changes of a
// key go to one shard. The highest token has no key, and any shard may keep it.
func (ec *entryChanges) applyTo(to Table, now locktable.Time) {
	if ec.byShard == nil {
		ec.byShard = make([][]*locktable.Change, to.Shards())
	}
	for i := range ec.all {
		c := &ec.all[i]
		hash := uint64(0)
		if c.Kind != locktable.TokenSeen {
			hash = c.KeyHash()
		}
		shard := to.ShardOf(hash)
		ec.byShard[shard] = append(ec.byShard[shard], c)
	}
	var changes []*locktable.Change
	apply := func(s *locktable.Shard) { s.ApplyAll(now, changes) } // in the loop, it would be allocated for each shard
	for shard := range ec.byShard {
		changes = ec.byShard[shard]
		if len(changes) > 0 {
			to.With(shard, apply)
			ec.byShard[shard] = changes[:0]
		}
	}
	clear(ec.all) // their keys would keep the entry in memory
}
