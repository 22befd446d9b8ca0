package tablefile

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// rig is a File with a table, a disk in memory and virtual time. The test is the member.
type rig struct {
	t         *testing.T
	disk      *waltest.Disk
	now       time.Duration
	boot      uint64
	version   int   // in the epoch file
	volume    int64 // 0: it doesn't tell its size
	others    int64 // what other programs take of it
	isCrowded bool  // other programs take all free space, whenever there is any

	file   *File
	shards [3]*locktable.Shard
	log    *replication.Log
	term   uint32
	token  uint64

	held     map[string]uint64
	heldAt   map[replication.Position]map[string]uint64 // nil: not recorded
	meddling func()                                     // is called between two portions of a snapshot
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newRig has an empty table that is stored.
func newRig(t *testing.T) *rig { return newRigAt(t, versions.GuardedTable) }

func newRigAt(t *testing.T, version int) *rig {
	r := &rig{t: t, disk: waltest.New(), now: time.Hour, boot: 1, version: version, token: 1}
	r.start()
	r.beginTerm(false)
	r.settle()
	return r
}

func (r *rig) Now() locktable.Time { return locktable.Time(r.now) }
func (r *rig) Shards() int         { return len(r.shards) }

func (r *rig) With(shard int, f func(*locktable.Shard)) {
	if r.meddling != nil {
		r.meddling()
	}
	f(r.shards[shard])
}

func (r *rig) taken() (bytes int64) {
	for _, data := range r.disk.Files() {
		bytes += int64(len(data))
	}
	return bytes
}

func (r *rig) config() Config {
	return Config{
		FS: r.disk, Dir: "table", Logger: slog.New(slog.DiscardHandler), Boot: r.boot, Unit: 16,
		Version: func() int { return r.version },
		Clock:   func() time.Duration { return r.now },
		Space: func() (free, size int64) {
			if r.isCrowded {
				r.others = max(r.others, r.volume-r.taken())
			}
			return max(0, r.volume-r.others-r.taken()), r.volume
		},
	}
}

// start is that of a process. The table is the saved one.
func (r *rig) start() *cluster.Saved {
	r.t.Helper()
	file, saved, err := Open(r.config())
	must(r.t, err)
	r.file, r.log, r.held = file, nil, map[string]uint64{}
	file.Attach(r, func() {})
	r.clearTable()
	must(r.t, saved.Records(func(rec *replication.Record) { r.apply(&rec.Change) }))
	return saved
}

func (r *rig) clearTable() {
	clear(r.held)
	for i := range r.shards {
		r.shards[i] = locktable.New(locktable.Config{MaxFinished: 4, MaxWaitersPerKey: 4})
		r.shards[i].Follow(r.Now())
	}
}

func (r *rig) apply(c *locktable.Change) {
	r.shards[c.KeyHash()%uint64(len(r.shards))].Apply(r.Now(), c)
	switch key := string(c.Key); {
	case c.Kind == locktable.GrantMade:
		r.held[key] = c.Token
	case c.Kind == locktable.GrantEnded && r.held[key] == c.Token:
		delete(r.held, key)
	}
}

func (r *rig) beginTerm(continues bool) {
	r.term++
	r.log = replication.NewLogAt(replication.Position{Term: replication.Epoch{N: r.term}, Pos: 1}, replication.Position{}, 256<<10)
	r.record()
	r.file.Follow(r.log, continues)
}

func (r *rig) record() {
	if r.heldAt != nil {
		r.heldAt[r.log.Position()] = maps.Clone(r.held)
	}
}

func (r *rig) change(c locktable.Change) {
	r.apply(&c)
	r.log.AppendChanges([]locktable.Change{c})
	r.record()
}

func (r *rig) grant(key string, lease time.Duration) {
	r.token++
	r.change(locktable.Change{Kind: locktable.GrantMade, Key: []byte(key), Token: r.token, Lease: lease})
}

func (r *rig) release(key string) {
	r.change(locktable.Change{Kind: locktable.GrantEnded, Key: []byte(key), Token: r.held[key]})
}

func (r *rig) renew(key string) {
	r.change(locktable.Change{Kind: locktable.GrantKept, Key: []byte(key), Token: r.held[key], Lease: time.Hour})
}

func (r *rig) grantMany(from, to int) {
	for i := from; i < to; i++ {
		r.grant(fmt.Sprint("key/", i), time.Hour)
	}
}

// step is that of a Writer.
func (r *rig) step() (more bool) {
	more = r.file.Write()
	flush, due := r.file.BeginFlush()
	if due {
		r.file.EndFlush(flush, flush.Wait())
	}
	return more || due
}

func (r *rig) rest() {
	for r.step() {
	}
}

// settle has all changes flushed, as for an answer.
func (r *rig) settle() {
	r.file.Flush()
	r.rest()
}

// pass lets time pass, with a step whenever one is due.
func (r *rig) pass(d time.Duration) {
	end := r.now + d
	for r.rest(); r.file.Due() <= end; r.rest() {
		r.now = max(r.now, r.file.Due())
	}
	r.now = end
}

func (r *rig) state() cluster.DiskState { return r.file.State(r.now) }

func (r *rig) wantFlushed() {
	r.t.Helper()
	if state := r.state(); state.Flushed != r.log.Position() || state.Failed {
		r.t.Fatalf("the table is at %v, and the disk at %+v: %q", r.log.Position(), state, r.file.Problems())
	}
}

// wantSameAfterCrash restarts the process.
func (r *rig) wantSameAfterCrash() {
	r.t.Helper()
	before := maps.Clone(r.held)
	r.start()
	if !maps.Equal(r.held, before) {
		r.t.Fatalf("%d locks before the crash, and %d others after it", len(before), len(r.held))
	}
}

func (r *rig) segments() []string {
	names, err := ownFiles(r.disk)
	must(r.t, err)
	return slices.DeleteFunc(names, func(name string) bool { return name == "last-write" })
}
