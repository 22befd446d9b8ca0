package quorum

import (
	"math"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// tinyParts is a table that yields one row at a time. A real one needs 256 locks for each part.
type tinyParts struct {
	left int
	at   uint64
}

func (p *tinyParts) Rows(_ int, buf []byte) (rows []byte, at uint64, more bool) {
	p.left--
	row := replication.Record{Kind: replication.TableChange, Change: locktable.Change{Kind: locktable.TokenSeen, Token: 1}}
	return replication.AppendRecord(buf, &row), p.at, p.left > 0
}

// After a burst of changes, an urgent snapshot owes many parts, and no change comes between those.
func TestManyPartsAtOnceAreNoLivelock(t *testing.T) {
	m := activeNode(t).member
	parts := &tinyParts{left: 5000, at: m.table.log.Pos()}
	m.table.snap = &snapshot{rows: parts, at: parts.at, more: true, owed: math.MaxInt}
	m.propose()
	if parts.left > 0 {
		t.Errorf("%d parts were not proposed", parts.left)
	}
}

// racedPart is a table with one row. A client changes the table just after that row was read.
type racedPart struct{ log *replication.Log }

func (p racedPart) Rows(_ int, buf []byte) (rows []byte, at uint64, more bool) {
	at = p.log.Pos()
	p.log.Barrier()
	return encoded(buf, []locktable.Change{{Kind: locktable.TokenSeen, Token: 1}}), at, false
}

// A row stands in the log before the changes that it does not include (quorum.md 6). The simulator can't show that,
// because its clients never run beside the member.
func TestRowComesBeforeALaterChange(t *testing.T) {
	n := activeNode(t)
	before := len(n.storedKinds())
	log := n.member.table.log
	n.member.table.snap = &snapshot{rows: racedPart{log}, begun: true, more: true}
	n.run(testHeartbeat)
	kinds := n.storedKinds()[before:]
	row, change := slices.Index(kinds, entryRows), slices.Index(kinds, entryRecords)
	if row < 0 || change < row {
		t.Errorf("the entries have the kinds %v, want the row before the change", kinds)
	}
}

// The changes that come during a write share the next entry.
func TestChangesDuringAWriteShareAnEntry(t *testing.T) {
	n := activeNode(t)
	before := len(n.storedKinds())
	for range 10 {
		n.member.table.log.Barrier()
		n.member.Tick(n.now)
	}
	n.run(testHeartbeat)
	if got := len(n.storedKinds()) - before; got != 2 {
		t.Errorf("the changes take %d entries, want one for the first change and one for the others", got)
	}
}
