package tablefile

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

func leaseIn(t *testing.T, saved *cluster.Saved) (lease time.Duration) {
	t.Helper()
	must(t, saved.Records(func(rec *replication.Record) {
		if rec.Change.Kind == locktable.GrantMade {
			lease = rec.Change.Lease
		}
	}))
	return lease
}

func TestOnlyTheTimeWithACurrentTableCounts(t *testing.T) {
	r := newRig(t)
	r.grant("daily", 24*time.Hour)
	r.pass(10 * time.Minute)
	r.now += 7 * 24 * time.Hour
	saved := r.start()
	want := 24*time.Hour - 10*time.Minute
	if got := leaseIn(t, saved); got != want || saved.DownFor != 7*24*time.Hour {
		t.Errorf("after a week: a lease of %v, want %v; down for %v", got, want, saved.DownFor)
	}

	r.pass(time.Minute) // waiting for peers
	r.beginTerm(true)
	r.pass(5 * time.Minute)
	r.disk.Crash(rand.New(rand.NewPCG(1, 1)))
	r.boot++
	saved = r.start()
	want -= 5 * time.Minute
	if got := leaseIn(t, saved); got < want || got > want+flushClockEvery || saved.DownFor >= 0 {
		t.Errorf("after a power cut: a lease of %v, want %v or a little more; down for %v", got, want, saved.DownFor)
	}
}

func TestIdleNodeRarelyFlushes(t *testing.T) {
	r := newRig(t)
	r.file.cfg.Unit = 1 << 10
	r.pass(2 * time.Second) // the spare file grows
	before, size := r.state().Flushes, r.file.space.used
	r.pass(10 * time.Minute)
	if got := r.state().Flushes - before; got != 0 || r.file.space.used != size {
		t.Errorf("without locks: %d flushes, and %d bytes", got, r.file.space.used-size)
	}
	r.grant("daily", 24*time.Hour)
	r.settle()
	before = r.state().Flushes
	r.file.markChanged.Store(false)
	r.pass(10 * time.Minute)
	if got := r.state().Flushes - before; got != 20 || r.file.markChanged.Load() {
		t.Errorf("with a record: %d flushes in ten minutes, want 20; the mark is synced: %t", got, r.file.markChanged.Load())
	}
}

func TestTimeIsWrittenWhileAPeerIsIgnored(t *testing.T) {
	r := newRig(t)
	note := cluster.Note{Serial: 7, Term: r.log.Term(), Awaited: 2, Timed: true}
	r.file.Note(note)
	r.pass(time.Minute)
	if got := r.state().Serial; got != note.Serial {
		t.Errorf("note %d is flushed, want %d", got, note.Serial)
	}
	saved := r.start()
	if saved.DownFor != 0 || saved.Note != (cluster.Note{Term: note.Term, Awaited: 2}) {
		t.Errorf("down for %v, with the note %+v", saved.DownFor, saved.Note)
	}
	r.pass(10 * time.Second)
	must(t, r.file.Close())
	if again := r.start(); again.DownFor != 10*time.Second || again.Note != saved.Note {
		t.Errorf("after a second restart: down for %v, with the note %+v", again.DownFor, again.Note)
	}
}

func TestChangeIsWrittenAtOnceAndFlushedSoon(t *testing.T) {
	r := newRig(t)
	r.grant("key", time.Hour)
	r.settle()
	r.release("key")
	r.rest()
	if state := r.state(); state.Written != r.log.Position() || state.Flushed == state.Written {
		t.Errorf("at once: %+v", state)
	}
	r.pass(flushWithin)
	r.wantFlushed()
}
