package quorum

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// oneShard is a Table for a member that only applies entries.
type oneShard struct {
	Table
	shard *locktable.Shard
	now   locktable.Time
}

func (o *oneShard) Now() locktable.Time                  { return o.now }
func (o *oneShard) Shards() int                          { return 1 }
func (o *oneShard) ShardOf(uint64) int                   { return 0 }
func (o *oneShard) With(_ int, f func(*locktable.Shard)) { f(o.shard) }

// restoring is a member whose table is not complete, and the table of the node that writes its log.
type restoring struct {
	t        *testing.T
	member   Member
	restored oneShard
	writer   *locktable.Shard
	tokens   uint64
	changes  []byte // of the writer, not applied yet
}

var testKey = []byte("key")

const tiedNonce = "exit-of-a-test-process1"

func newRestoring(t *testing.T) *restoring {
	t.Helper()
	r := &restoring{t: t}
	cfg := locktable.Config{
		DefaultLease: time.Minute, MaxLease: 24 * time.Hour, ReattachGrace: time.Hour,
		RememberFinished: time.Hour, MaxFinished: 100, MaxWaitersPerKey: 100, Record: true,
		NextToken: func() (uint64, bool) {
			r.tokens++
			return r.tokens, true
		},
	}
	r.writer, r.restored.shard = locktable.New(cfg), locktable.New(cfg)
	r.restored.shard.Follow(0)
	r.member.table.to = &r.restored
	return r
}

func encoded(buf []byte, changes []locktable.Change) []byte {
	for _, c := range changes {
		buf = replication.AppendRecord(buf, &replication.Record{Kind: replication.TableChange, Change: c})
	}
	return buf
}

// settle takes what the last call of the writer's table has caused.
func (r *restoring) settle() {
	r.changes = encoded(r.changes, r.writer.Changes())
	r.writer.Effects()
}

func (r *restoring) apply(kind byte, records []byte) {
	r.t.Helper()
	data := binary.BigEndian.AppendUint64([]byte{kind}, 0)
	if err := r.member.applyRecords(&pb.Entry{Data: append(data, records...)}); err != nil {
		r.t.Fatal(err)
	}
}

func rowsOf(s *locktable.Shard) []locktable.Change {
	rows, _ := s.Snapshot().Next(s.Now(), math.MaxInt, nil)
	return rows
}

// describe returns the grants with the ends of their leases, the waiters, and the spent nonces.
func describe(s *locktable.Shard) string {
	var lines []string
	for _, c := range rowsOf(s) {
		switch c.Kind {
		case locktable.GrantMade:
			ends := time.Duration(s.Now()) + c.Lease
			lines = append(lines, fmt.Sprintf("%d ends at %v", c.Token, ends.Round(time.Second)))
		case locktable.FinishedEarlier:
			lines = append(lines, fmt.Sprintf("%x is spent", c.Pair))
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s%q", s.Digest(nil), lines)
}

// A step is a call of the writer's table. The tokens count from 1.
type step func(*locktable.Shard)

func acquire(nonce string, share uint16, value string) step {
	return func(s *locktable.Shard) {
		a := locktable.Acquire{Session: 1, Key: testKey, Nonce: locktable.MakeNonce([]byte(nonce)), Share: share, Value: value}
		s.Acquire(0, &a, locktable.Refusals{})
	}
}

func lock(nonce string) step   { return acquire(nonce, 0, "") }
func permit(nonce string) step { return acquire(nonce, 2, "") }

func release(token uint64) step {
	return func(s *locktable.Shard) { s.Release(0, testKey, token) }
}

func cancel(nonce string) step {
	return func(s *locktable.Shard) { s.Cancel(0, testKey, locktable.MakeNonce([]byte(nonce))) }
}

func keep(lease time.Duration) step {
	return func(s *locktable.Shard) { s.Keep(0, locktable.Keeper{Session: 1}, testKey, 1, lease) }
}

func finish(s *locktable.Shard) {
	s.Finish(0, locktable.Keeper{Session: 1}, testKey, 1, 2*time.Hour, "done")
}
func untie(s *locktable.Shard)     { s.Untie(0, nil, testKey, 1) }
func softBreak(s *locktable.Shard) { s.SoftBreak(0, testKey, 1, "operator") }
func undo(s *locktable.Shard)      { s.Undo(0, 1, testKey, 1, locktable.Place{}) }

// overtakings has the steps before the rows are read, and those that overtake the rows.
var overtakings = map[string]struct{ before, after []step }{
	"released":                {[]step{lock("a")}, []step{release(1)}},
	"released without nonce":  {[]step{lock("")}, []step{release(1)}},
	"passed on":               {[]step{lock("a")}, []step{release(1), lock("b")}},
	"passed on to readers":    {[]step{lock("a")}, []step{release(1), permit("b"), permit("c")}},
	"passed on and released":  {[]step{lock("a")}, []step{release(1), lock("b"), release(2)}},
	"permit passed on":        {[]step{permit("a"), permit("b")}, []step{release(2), permit("c")}},
	"undone":                  {[]step{lock("")}, []step{undo, lock("b")}},
	"renewed":                 {[]step{lock("a")}, []step{keep(time.Hour)}},
	"renewed twice":           {[]step{lock("a")}, []step{keep(2 * time.Hour), keep(time.Hour)}},
	"renewed and released":    {[]step{lock("a")}, []step{keep(time.Hour), release(1)}},
	"finished":                {[]step{acquire("a", 0, "running")}, []step{keep(time.Hour), finish}},
	"untied":                  {[]step{lock(tiedNonce)}, []step{untie}},
	"untied and finished":     {[]step{lock(tiedNonce)}, []step{untie, finish}},
	"broken softly":           {[]step{lock("a")}, []step{softBreak}},
	"marked and passed on":    {[]step{lock(tiedNonce), untie, softBreak}, []step{release(1), lock("b")}},
	"waiter granted":          {[]step{lock("a"), lock("b"), lock("c")}, []step{release(1)}},
	"waiter granted and gone": {[]step{lock("a"), lock("b")}, []step{release(1), release(2)}},
	"waiter cancelled":        {[]step{lock("a"), lock("b")}, []step{cancel("b")}},
	"waiter asks again":       {[]step{lock("a"), acquire("b", 0, "old")}, []step{acquire("b", 0, "new")}},
}

// The restored table is that of the writer, whether the rows were read before the changes or after them.
func TestChangesWinOverRows(t *testing.T) {
	for name, steps := range overtakings {
		for _, stale := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/stale=%v", name, stale), func(t *testing.T) {
				r := newRestoring(t)
				r.run(steps.before)
				r.changes = nil // they are before the snapshot
				rows := encoded(nil, rowsOf(r.writer))
				r.run(steps.after)
				if len(r.changes) == 0 {
					t.Fatal("the steps have changed nothing")
				}
				if !stale {
					rows = encoded(nil, rowsOf(r.writer))
				}
				r.apply(entryRecords, r.changes)
				r.apply(entryRows, rows)
				r.wantTableOfWriter()
			})
		}
	}
}

func (r *restoring) run(steps []step) {
	for _, do := range steps {
		do(r.writer)
		r.settle()
	}
}

func (r *restoring) wantTableOfWriter() {
	r.t.Helper()
	got, want := describe(r.restored.shard), describe(r.writer)
	if got != want {
		r.t.Errorf("the restored table is\n%s\nand that of the writer\n%s", got, want)
	}
}

// A renewal that is applied again does not begin again.
func TestRenewalAgesUntilItsRow(t *testing.T) {
	r := newRestoring(t)
	r.run([]step{lock("a")})
	r.changes = nil
	rows := encoded(nil, rowsOf(r.writer))
	r.run([]step{keep(time.Hour)})
	r.apply(entryRecords, r.changes)
	r.restored.now += locktable.Time(10 * time.Second)
	r.apply(entryRows, rows)
	r.wantTableOfWriter()
}

// A change is remembered for as many parts as it can have overtaken, wherever in the snapshot it comes.
func TestRecentChangesAreForgotten(t *testing.T) {
	for earlier := range 2 * recentParts {
		r := newRestoring(t)
		passParts := func(count int) {
			for range count {
				r.apply(entryRows, nil)
			}
		}
		passParts(earlier)
		r.run([]step{lock("a")})
		r.changes = nil
		rows := encoded(nil, rowsOf(r.writer))
		r.run([]step{release(1)})
		r.apply(entryRecords, r.changes)
		passParts(recentParts - 1)
		r.apply(entryRows, rows)
		r.wantTableOfWriter()
		passParts(recentParts)
		if left := len(r.member.table.recent.byRow); left != 0 {
			t.Errorf("after %d earlier parts, %d changes are still remembered", earlier, left)
		}
	}
}
