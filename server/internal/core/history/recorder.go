package history

import (
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Config is what the recorders of a node share.
type Config struct {
	// Durability is that of the node. With Quorum, a change of the active node counts only when it is committed.
	Durability contract.Durability
	// Audit is called with each grant that this node has ended, once that counts. It must not keep the
	// key. It is nil without an audit log.
	Audit func(key []byte, g Grant)
	// NoHistory leaves the tables of the recorders empty.
	NoHistory bool

	split      atomic.Bool
	splitUntil atomic.Int64 // when split was last true; 0: never
}

// NoteSplit reports whether another node may be active too, which can happen only without a quorum.
func (c *Config) NoteSplit(now locktable.Time, split bool) {
	if c.split.Load() != split {
		c.splitUntil.Store(int64(now))
		c.split.Store(split)
	}
}

// Split is what NoteSplit was last told.
func (c *Config) Split() bool { return c.split.Load() }

// uncertain reports whether another node may tell otherwise of an ending. That includes a lease that was not
// renewed since a split: the other side may have ended it long ago.
func (c *Config) uncertain(e *locktable.Ending) bool {
	if c.Split() {
		return true
	}
	expiredHere := e.How == locktable.Expired && !e.Copied
	return expiredHere && int64(e.Renewed) < c.splitUntil.Load()
}

// Recorder decides when the end of a grant enters the history and the audit log, for one shard of the lock
// table. Its methods must not be called concurrently with each other, or with those of the shard.
type Recorder struct {
	Table
	cfg   *Config
	shard *locktable.Shard

	// The endings in waiting[first:] are not committed. Those from unplaced on have no position yet.
	waiting         []uncommitted
	first, unplaced int
	keys            []byte // of all in waiting
}

type uncommitted struct {
	Grant
	pos            uint64 // of its change in the log
	hash           uint32
	keyFrom, keyTo int
}

// maxKept is for how many uncommitted endings the memory is kept after a burst.
const maxKept = 1024

// Watch makes the recorder that of a shard.
func (r *Recorder) Watch(shard *locktable.Shard, cfg *Config) {
	r.cfg, r.shard = cfg, shard
	if !cfg.NoHistory || cfg.Audit != nil {
		shard.OnEnd(r.ended)
	}
}

func (r *Recorder) ended(e *locktable.Ending) {
	var u uncommitted
	u.set(e)
	u.hash = e.Hash
	switch {
	case r.cfg.Durability != contract.Quorum:
		merges := r.shard.Standby() && !e.Copied
		u.Uncertain = merges || r.cfg.uncertain(e)
	case !r.shard.Standby(): // a standby applies only what is committed
		u.keyFrom, u.keyTo = len(r.keys), len(r.keys)+len(e.Key)
		r.keys, r.waiting = append(r.keys, e.Key...), append(r.waiting, u)
		return
	}
	r.record(e.Key, &u)
}

func (r *Recorder) record(key []byte, u *uncommitted) {
	if !r.cfg.NoHistory {
		r.Add(key, u.hash, &u.Grant)
	}
	if !u.Copied && r.cfg.Audit != nil {
		r.cfg.Audit(key, u.Grant)
	}
}

// Logged is called with the changes of each call of the shard, and the position of the last one in the log.
func (r *Recorder) Logged(changes []locktable.Change, last uint64) {
	for i := 0; i < len(changes) && r.unplaced < len(r.waiting); i++ {
		c, u := &changes[i], &r.waiting[r.unplaced]
		if c.Token == u.Token && (c.Kind == locktable.GrantEnded || c.Record) {
			u.pos = last - uint64(len(changes)-1-i)
			r.unplaced++
		}
	}
}

// Waits reports whether endings wait for Committed.
func (r *Recorder) Waits() bool { return len(r.waiting) > 0 }

// Committed records the endings up to a position in the log.
func (r *Recorder) Committed(pos uint64) {
	for ; r.first < r.unplaced && r.waiting[r.first].pos <= pos; r.first++ {
		u := &r.waiting[r.first]
		r.record(r.keys[u.keyFrom:u.keyTo], u)
	}
	switch left := r.waiting[r.first:]; {
	case len(left) == 0:
		r.Discard()
	case len(left) <= r.first: // so that each ending moves once on average
		gone := left[0].keyFrom
		for i := range left {
			left[i].keyFrom -= gone
			left[i].keyTo -= gone
		}
		r.keys, r.waiting = append(r.keys[:0], r.keys[gone:]...), append(r.waiting[:0], left...)
		r.first, r.unplaced = 0, r.unplaced-r.first
	}
}

// Discard forgets the endings that are not committed, as the node is no longer active. If a majority has one
// of them after all, the node finds it when it reads its log again; see locktable.Change.Own.
func (r *Recorder) Discard() {
	r.waiting, r.keys = r.waiting[:0], r.keys[:0]
	r.first, r.unplaced = 0, 0
	if cap(r.waiting) > maxKept {
		r.waiting, r.keys = nil, nil
	}
}
