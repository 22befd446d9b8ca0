package tablefile

import (
	"testing"
	"testing/synctest"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// slowFlushes has each flush of a segment wait while a value is in hold.
type slowFlushes struct {
	wal.FS
	hold chan struct{}
}

type slowFile struct {
	wal.File
	hold chan struct{}
}

func (s slowFlushes) Open(name string, size int64) (wal.File, error) {
	file, err := s.FS.Open(name, size)
	return slowFile{file, s.hold}, err
}

func (f slowFile) Sync() error {
	f.hold <- struct{}{}
	<-f.hold
	return f.File.Sync()
}

func TestWriteNowDoesNotWaitForAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		cfg, hold := r.config(), make(chan struct{}, 1)
		cfg.FS = slowFlushes{r.disk, hold}
		file, _, err := Open(cfg)
		must(t, err)
		r.file = file
		w := newWriter(file, dirIn(t.TempDir()))
		file.Attach(r, w.Kick)
		r.beginTerm(true)
		quit := make(chan struct{})
		defer close(quit)
		go w.Run(quit, func() {})
		synctest.Wait()

		hold <- struct{}{}
		r.grant("key", 1<<40)
		granted := r.log.Position()
		w.Flush()
		synctest.Wait()
		r.release("key")
		w.WriteNow()
		if state := r.state(); state.Written != r.log.Position() || state.Flushed == granted {
			t.Errorf("the release is at %v, and during the flush of the grant the disk is at %+v", r.log.Position(), state)
		}

		r.grant("next", 1<<40)
		w.Flush()
		w.WriteNow() // takes the request for the flush
		<-hold
		synctest.Wait()
		r.wantFlushed()
	})
}
