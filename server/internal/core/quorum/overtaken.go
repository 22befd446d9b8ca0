package quorum

import (
	"maps"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The releases up to 3ac54846 let changes overtake the rows of a snapshot. They read 256 grants and waiters at once.
// If those rows needed several entries, later changes could get between these entries. A stale row would then bring
// back a grant that has ended, evict the key's next holder, or take back a renewal.
//
// Nothing marks such a row. But the changes that have overtaken it are in the log, shortly before the row. So a node
// that restores its table remembers the recent changes, and lets them win over each row. That is also right for a
// row that is not stale, because such a row agrees with the changes before it.
//
// The restored table thus has only grants that the writer's table has at the same point of the log. These grants fit
// beside each other, so no row evicts a holder.

const (
	// mostReadAtOnce is the most bytes of rows that those releases read together. A grant has up to three rows.
	mostReadAtOnce = 256 * 3 * replication.MaxRecord

	// recentParts is how many entries those rows take at most. No older change has overtaken a row.
	recentParts = mostReadAtOnce/(maxEntry-entryHeader-replication.MaxRecord) + 1
)

// recentChanges are the changes that may have overtaken a row of the snapshot that is being restored.
type recentChanges struct {
	parts int // of the snapshot so far
	byRow map[row]rowChanges
}

// rowChanges are the recent changes of one grant or one waiter.
type rowChanges struct {
	parts  int             // of the snapshot before the last change
	latest []appliedChange // of a grant: the last one of each kind, in their order
}

type appliedChange struct {
	change locktable.Change
	at     locktable.Time // when the times in the change were true
}

// grantRow identifies the row of the grant that a change names.
func grantRow(c *locktable.Change) row { return row{locktable.GrantMade, c.Subject()} }

// waiterRow identifies the row that the request in a change has while it waits.
func waiterRow(c *locktable.Change) row {
	waiter := locktable.Change{Kind: locktable.WaiterQueued, Key: c.Key, Nonce: c.Nonce}
	return row{waiter.Kind, waiter.Subject()}
}

// note remembers a change that the table gets now.
func (r *recentChanges) note(c *locktable.Change, now locktable.Time) {
	if r.byRow == nil {
		r.byRow = map[row]rowChanges{}
	}
	if len(c.Nonce.Bytes()) > 0 {
		r.byRow[waiterRow(c)] = rowChanges{parts: r.parts}
	}
	if c.Token != 0 {
		id := grantRow(c)
		others := slices.DeleteFunc(r.byRow[id].latest, func(a appliedChange) bool { return a.change.Kind == c.Kind })
		r.byRow[id] = rowChanges{r.parts, append(others, appliedChange{*c, now})}
	}
}

// endPart counts a part of the snapshot. It forgets old changes, so that a long snapshot needs no more memory than a
// short one.
func (r *recentChanges) endPart() {
	r.parts++
	if r.parts%recentParts == 0 {
		maps.DeleteFunc(r.byRow, func(_ row, c rowChanges) bool { return r.parts-c.parts > recentParts })
	}
}

// appendRow appends what the table gets for a row.
func (r *recentChanges) appendRow(all []locktable.Change, c *locktable.Change, now locktable.Time) []locktable.Change {
	switch c.Kind {
	case locktable.GrantMade:
		return appendGrant(all, c, r.byRow[grantRow(c)].latest, now)
	case locktable.WaiterQueued:
		// Each change of a request says all about it: that it waits and where, holds the key, or is gone.
		if _, changed := r.byRow[waiterRow(c)]; changed {
			return all
		}
	}
	// The other rows can't be stale. No change takes back an untie, a soft break or the highest token, and the table
	// ignores a mark of a grant that it lacks, and the end of a request that is live.
	return append(all, *c)
}

// appendGrant appends the row of a grant and then its recent changes, unless those have ended the grant. The table
// has ignored a renewal or a mark that came before the grant, and a change that is applied twice does no harm.
func appendGrant(all []locktable.Change, grant *locktable.Change, recent []appliedChange, now locktable.Time) []locktable.Change {
	start := len(all)
	all = append(all, *grant)
	for _, applied := range recent {
		c := applied.change
		backdate(&c, time.Duration(now-applied.at))
		switch c.Kind {
		case locktable.GrantUndone:
			return all[:start]
		case locktable.GrantEnded:
			return appendSpent(all[:start], grant, &c)
		}
		all = append(all, c)
	}
	return all
}

// appendSpent appends that the nonce of an ended grant is spent (SPEC.md 9.7). Only the grant's row has that nonce.
func appendSpent(all []locktable.Change, grant, end *locktable.Change) []locktable.Change {
	if len(grant.Nonce.Bytes()) == 0 {
		return all
	}
	return append(all, locktable.Change{Kind: locktable.FinishedEarlier, Pair: waiterRow(grant).subject, Age: end.Age, Expired: end.Expired})
}
