package locktable

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
	"github.com/stile-lock/stile/server/internal/core/slab"
)

// Snapshot reads the whole table as rows, which a standby applies like changes.
//
// The table may change between two portions. A row has the state at the time when it is
// read, and whatever is added or changed later is in the changes. So a reader that applies
// rows and changes in order misses nothing.
//
// A snapshot ends when the table is replaced by [Shard.Install].
type Snapshot struct {
	s       *Shard
	store   *store
	started bool

	// For a merge: the table stood still at `at`, and the reader had the changes before `since`.
	merge      bool
	at, since  Time
	partial    bool                 // the reader still has them
	newHolders *map[*lockState]bool // the results of hasNewHolder; a pointer keeps Snapshot comparable

	locks, furtherGrants, waiters slab.Cursor

	// Finished requests come last, with those that finish during the snapshot: the
	// reader may not have known their grants when they ended.
	finishedStarted           bool
	nextFinished, endFinished uint64 // numbers in Shard.finished
}

// Snapshot starts a snapshot. Its time and memory don't depend on the size of the table.
func (s *Shard) Snapshot() *Snapshot {
	return &Snapshot{
		s: s, store: s.store,
		locks: s.locks.Cursor(), furtherGrants: s.furtherGrants.Cursor(), waiters: s.waitersWithID.Cursor(),
	}
}

// SnapshotForMerge starts a snapshot for an active node that has other changes; see [Shard.Merge]. That node
// has had every change made before `since`. The snapshot has the requests that clients ended since then, the
// grants that were made or renewed, and all waiters. With `all` it has the older grants too, for a reader that
// may have lost them in a restart.
//
// The shard is a standby and does not change meanwhile. Leases and the ages of waiters are as of the time `at`.
func (s *Shard) SnapshotForMerge(at, since Time, all bool) *Snapshot {
	n := s.Snapshot()
	n.merge, n.partial = true, !all
	n.at, n.since = at, since
	n.newHolders = &map[*lockState]bool{}
	return n
}

// Next appends the next rows to buf[:0], after looking at no more than `most` items, and
// reports whether there are more. The keys are valid until the next call of a method. The
// changes of the shard must be taken before.
func (n *Snapshot) Next(now Time, most int, buf []Change) (rows []Change, more bool) {
	n.s.begin(now)
	s, rows := n.s.reading(n.store), buf[:0]
	at := s.now
	if n.merge {
		at = n.at
	}
	for ; most > 0; most-- {
		switch {
		case !n.started:
			n.started = true
			rows = append(rows, Change{Kind: TokenSeen, Token: s.highestToken})
			if n.merge {
				n.startFinished()
			}
		case n.nextFinished < n.endFinished:
			n.nextFinished = max(n.nextFinished, s.finished.first)
			if n.nextFinished >= n.endFinished {
				break
			}
			if sp := s.finished.at(n.nextFinished); !sp.forgotten && !(n.merge && (sp.expired || sp.at < n.since)) {
				rows = append(rows, Change{Kind: FinishedEarlier, Pair: encodeFingerprint(sp.fp), Age: time.Duration(s.now - sp.at), Expired: sp.expired})
			}
			n.nextFinished++
		case s.locks.More(&n.locks):
			rows = n.appendGrant(rows, s, &s.locks.Next(&n.locks).first, at)
		case s.furtherGrants.More(&n.furtherGrants):
			rows = n.appendGrant(rows, s, s.furtherGrants.Next(&n.furtherGrants), at)
		case s.waitersWithID.More(&n.waiters):
			row := s.waiterChange(s.waitersWithID.Next(&n.waiters).request)
			row.Age -= time.Duration(s.now - at)
			rows = append(rows, row)
		case !n.finishedStarted:
			n.startFinished()
		default:
			return rows, false
		}
	}
	return rows, true
}

// appendGrant appends the row of a grant, unless the grant is unused or the reader does not need it.
func (n *Snapshot) appendGrant(rows []Change, s *Shard, g *grant, at Time) []Change {
	if g.token == 0 {
		return rows
	}
	if n.merge && s.ends(g) <= at {
		return rows
	}
	unchanged := second(s.now)-g.updatedAt > second(s.now)-second(n.since)
	if n.partial && unchanged {
		return n.appendUnchanged(rows, s, g)
	}
	rows = append(rows, s.grantChange(g, at))
	if s.isUntied(g) {
		rows = append(rows, s.untieChange(g))
	}
	if g.isSoftBroken() {
		rows = append(rows, s.softBreakChange(g))
	}
	return rows
}

// appendUnchanged names a holder that the reader knows, if its key has a new holder too. The reader could not tell it
// otherwise from a holder whose place the new one has taken (see mergeShares). The row has no lease, so it can't undo what
// the reader has done to the grant.
func (n *Snapshot) appendUnchanged(rows []Change, s *Shard, g *grant) []Change {
	if s.shareOf(g) == 0 || !n.hasNewHolder(s, s.lockOf(g)) {
		return rows
	}
	return append(rows, Change{Kind: GrantKept, Key: s.keyOfGrant(g), Token: g.token ^ namesHolder})
}

func (n *Snapshot) hasNewHolder(s *Shard, lock *lockState) bool {
	if s.holderCount(lock) == 1 {
		return false
	}
	has, known := (*n.newHolders)[lock]
	if !known {
		has = slices.ContainsFunc(slices.Collect(s.grants(lock)), func(g *grant) bool { return g.since >= n.since })
		(*n.newHolders)[lock] = has
	}
	return has
}

// grantChange returns the row of a grant, with what was left of its lease at that time.
func (s *Shard) grantChange(g *grant, at Time) Change {
	c := Change{
		Kind: GrantMade, Key: s.keyOfGrant(g), Token: g.token, Nonce: s.nonceOf(s.idOf(g)), Record: g.isRecord(), Waited: s.waited(g),
		Lease: max(0, time.Duration(s.ends(g)-at)), Age: time.Duration(s.now - g.since),
	}
	s.setTermsOfChange(&c, s.termsOfGrant(g))
	return c
}

func (n *Snapshot) startFinished() {
	n.finishedStarted, n.nextFinished, n.endFinished = true, n.s.finished.first, n.s.finished.next
}

// Install replaces the table of a standby by that of another one with the same Config,
// which must not be used afterwards. Held requests stay held. Snapshots of the old table
// end.
func (s *Shard) Install(staged *Shard, now Time) {
	s.begin(now)
	if !s.standby || !staged.standby {
		if invariants.Enabled {
			panic("locktable: Install was called on a shard that serves")
		}
		return
	}
	if invariants.Enabled {
		defer s.check()
	}
	s.now = max(s.now, staged.now)
	old := s.store
	s.store, s.sharing = staged.store, staged.sharing
	s.waiters = staged.waiters
	s.finished.replace(&staged.finished)
	s.lastArrival, s.highestToken = max(s.lastArrival, staged.lastArrival), staged.highestToken
	s.additions++
	s.usage.replace(&staged.usage)
	for _, it := range s.watchers.deadlines.items { // they stay
		s.usage.add(it.v.owner, 0, 1)
	}
	values := s.requestValues
	s.requestValues = staged.requestValues
	s.replyOrder.rehash(func(last *request) {
		lock := s.findOrCreate(old.key(last.lock))
		q := s.queueOf(lock)
		for r := last; r != nil; r = r.older {
			r.lock = lock
			if r.id != nil {
				r.id = s.newUnindexedID(new(old.nonceOf(r.id)))
			}
			s.requestValues.set(r, values[r])
			s.usage.add(r.owner, 0, 1)
			q.pendingReplies++
		}
	})
	*staged = Shard{}
}
