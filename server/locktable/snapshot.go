package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
	"github.com/stile-lock/stile/server/internal/hashtable"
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
	started bool
	partial bool // only what changed after since
	since   Time
	grants  []*grant
	waiters []*request

	// Finished requests come last, with those that finish during the snapshot: the
	// reader may not have known their grants when they ended.
	finishedStarted           bool
	nextFinished, endFinished uint64 // numbers in Shard.finished
}

// Snapshot starts a snapshot.
func (s *Shard) Snapshot() *Snapshot {
	n := &Snapshot{
		s:       s,
		grants:  make([]*grant, len(s.leases.items)),
		waiters: make([]*request, len(s.waiters.items)),
	}
	for i := range s.leases.items {
		n.grants[i] = s.leases.items[i].v
	}
	for i := range s.waiters.items {
		n.waiters[i] = s.waiters.items[i].v
	}
	return n
}

// SnapshotSince starts a snapshot for another node that was active at the same time and has
// every change made before `since`; see [Shard.Merge]. It has the requests that clients
// ended since then, the grants that were made or renewed, and all waiters.
//
// The shard is a standby and does not change meanwhile. Leases and the ages of waiters are
// as of the moment when it became one.
func (s *Shard) SnapshotSince(since Time) *Snapshot {
	n := s.Snapshot()
	n.partial, n.since = true, since
	return n
}

// Next appends the next rows to buf[:0], after looking at no more than `most` items, and
// reports whether there are more. The keys are valid until the next call of a method. The
// changes of the shard must be taken before.
func (n *Snapshot) Next(now Time, most int, buf []Change) (rows []Change, more bool) {
	s, rows := n.s, buf[:0]
	s.begin(now)
	at := s.now
	if n.partial {
		at = s.standbySince
	}
	for ; most > 0; most-- {
		switch {
		case !n.started:
			n.started = true
			rows = append(rows, Change{Kind: TokenSeen, Token: s.highestToken})
			if n.partial {
				n.startFinished()
			}
		case n.nextFinished < n.endFinished:
			n.nextFinished = max(n.nextFinished, s.finished.first)
			if n.nextFinished >= n.endFinished {
				break
			}
			if sp := s.finished.at(n.nextFinished); !sp.forgotten && !(n.partial && (sp.expired || sp.at < n.since)) {
				rows = append(rows, Change{Kind: FinishedEarlier, Pair: encodeFingerprint(sp.fp), Age: time.Duration(s.now - sp.at), Expired: sp.expired})
			}
			n.nextFinished++
		case len(n.grants) > 0:
			if g := n.grants[0]; g.token != 0 && !(n.partial && (s.ends(g) <= at || second(s.now)-g.updatedAt > second(s.now)-second(n.since))) {
				rows = append(rows, s.grantChange(g, at))
			}
			n.grants = n.grants[1:]
		case len(n.waiters) > 0:
			// If another request took over the place, a change said so.
			if r := n.waiters[0]; r.id != nil && r.id.request == r {
				row := s.waiterChange(r)
				row.Age -= time.Duration(s.now - at)
				rows = append(rows, row)
			}
			n.waiters = n.waiters[1:]
		case !n.finishedStarted:
			n.startFinished()
		default:
			return rows, false
		}
	}
	return rows, true
}

// grantChange returns the row of a grant, with what was left of its lease at that time.
func (s *Shard) grantChange(g *grant, at Time) Change {
	c := Change{
		Kind: GrantMade, Key: g.lock.key, Token: g.token, Nonce: g.id.nonceOrNone(), Record: g.record, Waited: g.waited,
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
	s.keys, s.leases, s.waiters, s.leaseExtension = staged.keys, staged.leases, staged.waiters, staged.leaseExtension
	s.sharing, s.requestIDs, s.finished = staged.sharing, staged.requestIDs, staged.finished
	s.lastArrival, s.highestToken = max(s.lastArrival, staged.lastArrival), staged.highestToken
	s.additions++
	s.installUse(staged)
	values := s.requestValues
	s.grantValues, s.requestValues = staged.grantValues, staged.requestValues
	orders := s.replyOrders
	s.replyOrders = hashtable.Table[request, *request]{}
	orders.All(func(last *request) {
		lock := s.findOrCreate(last.lock.key)
		q := s.queueOf(lock)
		for r := last; r != nil; r = r.older {
			r.lock = lock
			s.setValueOfRequest(r, values[r])
			s.count(r.owner, 0, 1)
			q.pendingReplies++
		}
		s.replyOrders.Add(last)
	})
	*staged = Shard{}
}
