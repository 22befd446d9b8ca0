package tablefile

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// slowFlushes has each flush of a segment wait while a value is in hold.
type slowFlushes struct {
	wal.RenamingFS
	hold chan struct{}
}

type slowFile struct {
	wal.File
	hold chan struct{}
}

func (s slowFlushes) Open(name string, size int64) (wal.File, error) {
	file, err := s.RenamingFS.Open(name, size)
	return slowFile{file, s.hold}, err
}

func (f slowFile) Sync() error {
	f.hold <- struct{}{}
	<-f.hold
	return f.File.Sync()
}

// running is a rig whose File has a Writer. It needs a bubble of synctest.
type running struct {
	*rig
	*Writer
	hold     chan struct{}
	reported atomic.Pointer[cluster.DiskState] // as of the last progress
}

func newRunning(t *testing.T) *running {
	r := &running{rig: newRig(t), hold: make(chan struct{}, 1)}
	cfg, began := r.config(), time.Now()
	cfg.FS = slowFlushes{r.disk, r.hold}
	cfg.Clock = func() time.Duration { return r.now + time.Since(began) }
	file, _, err := Open(cfg)
	must(t, err)
	r.file, r.Writer = file, newWriter(file, dirIn(t.TempDir()))
	r.Attach(r.rig, r.Kick)
	r.beginTerm(true)
	r.WriteNow() // too early
	go r.Run(t.Context().Done(), func() { r.reported.Store(new(r.state())) })
	time.Sleep(2 * flushWithin)
	r.want(r.log.Position(), r.log.Position())
	return r
}

func (r *running) want(written, flushed replication.Position) {
	r.t.Helper()
	synctest.Wait()
	if got := r.reported.Load(); got.Written != written || got.Flushed != flushed {
		r.t.Fatalf("the disk is at %+v, want %v written and %v flushed", got, written, flushed)
	}
}

func TestWriteNowDoesNotWaitForAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunning(t)
		before := r.log.Position()
		r.hold <- struct{}{}
		r.grant("key", time.Hour)
		r.Flush()
		r.want(r.log.Position(), before)
		r.release("key")
		r.WriteNow()
		r.want(r.log.Position(), before)

		r.grant("next", time.Hour)
		r.Flush()
		r.WriteNow() // takes the request for the flush
		<-r.hold
		r.want(r.log.Position(), r.log.Position())
	})
}

func TestWhatWriteNowHasWrittenIsFlushedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunning(t)
		before := r.log.Position()
		r.grant("key", time.Hour)
		r.WriteNow()
		r.want(r.log.Position(), before)
		time.Sleep(flushWithin)
		r.want(r.log.Position(), r.log.Position())

		r.release("key")
		r.flush.Store(true) // and the goroutine has missed it
		r.WriteNow()
		r.want(r.log.Position(), r.log.Position())
	})
}

func TestWriteNowLeavesABusyFileToTheGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunning(t)
		before := r.log.Position()
		r.grant("key", time.Hour)
		r.mu.Lock()
		r.WriteNow()
		r.mu.Unlock()
		r.want(r.log.Position(), before)
	})
}
