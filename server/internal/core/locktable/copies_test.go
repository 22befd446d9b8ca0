package locktable

import (
	"bytes"
	"slices"

	"github.com/google/go-cmp/cmp"
)

// copies are two standbys of a shard that serves. One gets every change from the start, and
// replaces its table by each complete snapshot. The other one gets that snapshot.
type copies struct {
	t         tb
	active    *Shard
	standby   *Shard
	staged    *Shard    // nil without a running snapshot
	reading   *Snapshot // the running snapshot
	rows      []Change
	snapshots int // completed ones
}

func newCopies(t tb, active *Shard) copies {
	c := copies{t: t, active: active}
	c.standby = c.fresh()
	return c
}

// fresh returns an empty standby with another hash of the keys.
func (c *copies) fresh() *Shard {
	cfg := c.active.cfg
	cfg.Seed++
	s := New(cfg)
	s.hashMask = c.active.hashMask
	s.Follow(c.active.now)
	return s
}

// follow applies the changes of the last call to both standbys, and compares them.
func (c *copies) follow() {
	c.t.Helper()
	changes := c.active.Changes()
	for i := range changes {
		// Some are applied twice, which must do no harm.
		for range 1 + i%2 {
			c.standby.Apply(c.active.now, &changes[i])
		}
		if c.staged != nil {
			c.staged.Apply(c.active.now, &changes[i])
		}
	}
	c.same(c.standby, "standby")
}

// snapshot continues the running snapshot, or starts one. A complete one is compared, and
// installed on the standby.
func (c *copies) snapshot(most int) {
	c.t.Helper()
	if c.staged == nil {
		c.staged, c.reading = c.fresh(), c.active.Snapshot()
	}
	var more bool
	c.rows, more = c.reading.Next(c.active.now, most, c.rows)
	if len(c.rows) > most {
		c.t.Fatalf("%d rows, asked for %d", len(c.rows), most)
	}
	for i := range c.rows {
		c.staged.Apply(c.active.now, &c.rows[i])
	}
	if !more {
		c.same(c.staged, "snapshot")
		if c.staged.highestToken != c.active.highestToken {
			c.t.Fatalf("the highest token of a snapshot is %d, want %d", c.staged.highestToken, c.active.highestToken)
		}
		c.standby.Install(c.staged, c.active.now)
		c.same(c.standby, "standby after a snapshot")
		c.staged, c.reading = nil, nil
		c.snapshots++
	}
}

// same compares a standby with the active table: the digests, and the times that are not in
// them.
func (c *copies) same(s *Shard, what string) {
	c.t.Helper()
	want, got := c.active.Digest(nil), s.Digest(nil)
	if !bytes.Equal(want, got) {
		c.t.Fatalf("%s (-table +%s):\n%s", what, what, cmp.Diff(string(want), string(got)))
	}
	if len(s.effects) != 0 {
		c.t.Fatalf("a standby replied: %v", show(s.effects))
	}
	for g := range c.active.allGrants() {
		key := c.active.keyOfGrant(g)
		owner, waited := c.active.ownerOfGrant(g), c.active.waited(g)
		// A lease on a standby is up to 0.1 % longer, for the drift of the clocks.
		want, most := c.active.ends(g), c.active.ends(g)+Time(c.active.cfg.MaxLease/1000)
		if of := s.holderWith(s.find(key), g.token); (s.ends(of) < want || s.ends(of) > most) && want > c.active.now {
			c.t.Fatalf("%s: the lease of %q ends at %d, want %d", what, key, s.ends(of), want)
		} else if s.ownerOfGrant(of) != owner || s.waited(of) != waited {
			c.t.Fatalf("%s: %q is held by %v after %v, want %v after %v", what, key, s.ownerOfGrant(of), s.waited(of), owner, waited)
		} else if of.since != g.since {
			c.t.Fatalf("%s: %q is held since %d, want %d", what, key, of.since, g.since)
		}
	}
	for _, it := range c.active.waiters.items {
		r := it.v
		if r.id == nil {
			continue
		}
		if of := s.requestOf(s.findRequestID(c.active.fingerprintOfID(r.id, r.lock))); of.owner != r.owner || of.place != r.place && r.place.until > c.active.now {
			c.t.Fatalf("%s: the place of %s is %+v, want %+v", what, c.active.nonceBytes(r.id), of.place, r.place)
		}
	}
	// If few finished requests are remembered, the tables may forget different ones.
	if c.active.cfg.MaxFinished < 1000 {
		return
	}
	finished := func(s *Shard) (list []finishedID) {
		for number := s.finished.first; number < s.finished.next; number++ {
			if sp := *s.finished.at(number); !sp.forgotten && sp.at+Time(s.cfg.RememberFinished) > c.active.now {
				sp.older = 0 // depends on the ring
				list = append(list, sp)
			}
		}
		slices.SortFunc(list, func(a, b finishedID) int {
			x, y := encodeFingerprint(a.fp), encodeFingerprint(b.fp)
			return bytes.Compare(x[:], y[:])
		})
		return list
	}
	if diff := cmp.Diff(finished(c.active), finished(s), cmp.AllowUnexported(finishedID{})); diff != "" {
		c.t.Fatalf("%s: finished requests (-table +%s):\n%s", what, what, diff)
	}
}
