package raftlog

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// running is a writer on virtual time, and its Observer.
type running struct {
	stateOnDisk
	*Writer
	batch  []byte // that a log may have any number of times
	logged bytes.Buffer

	mu     sync.Mutex
	events []string
}

func withWriter(t *testing.T, test func(r *running)) {
	synctest.Test(t, func(t *testing.T) {
		r := &running{stateOnDisk: stateOnDisk{t, alone(t)}}
		l, err := Open(r.cfg)
		r.must(err)
		r.batch = quorum.AppendID(nil, l.TakeState().ID)
		if l.TakeState().ID != 0 {
			t.Error("the log keeps its entries in memory")
		}
		r.Writer = l.NewWriter(r, slog.New(slog.NewTextHandler(&r.logged, nil)))
		if r.space.get() != (wal.Space{}) {
			t.Errorf("before the start the space is %+v", r.space.get())
		}
		quit := make(chan struct{})
		defer close(quit)
		go r.Run(quit)
		r.want("the start", "measured")
		r.Append(0, r.batch)
		r.want("the first write, which writes space ahead", "written measured")
		test(r)
	})
}

func (r *running) note(event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, event)
}

func (r *running) Written()           { r.note("written") }
func (r *running) ReadEnded()         { r.note("read") }
func (r *running) FilesLost()         { r.note("lost") }
func (r *running) Measured(wal.Space) { r.note("measured") }
func (r *running) Failed(string)      { r.note("failed") }

// want checks the events since its last call.
func (r *running) want(when, events string) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Join(r.events, " "); got != events {
		r.t.Errorf("%s: the events are %q, want %q", when, got, events)
	}
	r.events = nil
}

func (r *running) wantProblem(when, part string) {
	r.t.Helper()
	got := strings.Join(r.repair.problems(), "\n")
	if (got == "") != (part == "") || !strings.Contains(got, part) {
		r.t.Errorf("%s: the problems are %q, want %q", when, got, part)
	}
}

func TestWritesAndReadsAreReported(t *testing.T) {
	withWriter(t, func(r *running) {
		r.Append(5, r.batch)
		r.want("a small write", "written")
		large := bytes.Repeat(r.batch, measureEvery/len(r.batch))
		r.Append(6, large)
		r.want("a large one", "written measured")
		if s := r.space.get(); s.Log < measureEvery || s.Free <= 0 || s.Volume < s.Free {
			r.t.Errorf("the space is %+v", s)
		}
		r.Append(7, r.batch)
		r.want("the next small one", "written")

		found := false
		r.Read(6, func(batch []byte) bool {
			found = found || bytes.Equal(batch, large)
			return true
		})
		r.want("a read", "read")
		if !found {
			r.t.Error("the read lacks a batch")
		}
		r.Compact(7, r.batch)
		r.want("the log has shrunk", "written measured")
		time.Sleep(checkEvery)
		r.want("a check", "measured")
		writes := r.Status().Writes
		if writes.Count() != 5 || len(r.Problems(true, 0)) != 1 {
			r.t.Errorf("%d writes are counted, and a full disk has the problems %q", writes.Count(), r.Problems(true, 0))
		}
	})
}

// reportVolume has each measurement yield these results, and waits for the first one.
func (r *running) reportVolume(free, size int64, err error) {
	r.writes <- func() error {
		r.space.ofVolume = func(string) (int64, int64, error) { return free, size, err }
		return nil
	}
	time.Sleep(checkEvery)
	r.want("a check", "written measured")
}

func TestRemovedFileIsTakenUntilItIsFree(t *testing.T) {
	withWriter(t, func(r *running) {
		const free, size = 1 << 30, 2 << 30
		r.Append(5, bytes.Repeat(r.batch, measureEvery/len(r.batch)+1))
		r.want("a large write", "written measured")
		r.reportVolume(free, size, nil)
		before := r.space.get()
		r.Compact(5, r.batch)
		r.want("the log has shrunk", "written measured")
		if s := r.space.get(); s.Log >= measureEvery || s.Taken() < before.Taken() || s.Free != free {
			r.t.Errorf("the space was %+v, and is %+v", before, s)
		}
		r.reportVolume(free+before.Taken(), size, nil)
		if s := r.space.get(); s.Taken() != s.Log+r.files.preallocated() {
			r.t.Errorf("the file is free, and the space is %+v", s)
		}
	})
}

// A volume that does not tell its free space is not full. The log still has a size, and an operator is told once.
func TestUnknownFreeSpace(t *testing.T) {
	for _, err := range []error{nil, syscall.ENOSYS} {
		withWriter(t, func(r *running) {
			r.reportVolume(0, 0, err)
			time.Sleep(checkEvery)
			r.want("another check", "measured")
			problems := r.Problems(false, 0)
			if s := r.space.get(); s.Reported() || s.Log == 0 || len(problems) > 0 {
				r.t.Errorf("error %v: the space is %+v, and the problems are %q", err, s, problems)
			}
			if strings.Count(r.logged.String(), "the free space for the log is unknown") != 1 {
				r.t.Errorf("error %v: the writer has logged %q", err, &r.logged)
			}
		})
	}
}

func TestLostFilesAreWrittenAgain(t *testing.T) {
	for noticedBy, notice := range map[string]func(r *running){
		"a check": func(r *running) {
			time.Sleep(checkEvery)
			r.want("the loss", "lost measured")
		},
		"a read": func(r *running) {
			r.Read(0, func([]byte) bool { return true })
			r.want("the loss", "lost read")
		},
	} {
		t.Run(noticedBy, func(t *testing.T) {
			withWriter(t, func(r *running) {
				r.wantProblem("before", "")
				r.must(os.Remove(r.path(firstSegment)))
				notice(r)
				r.wantProblem("until the rewrite", "don't stop it now")
				time.Sleep(checkEvery)
				r.want("a check meanwhile", "measured")
				r.Read(0, func([]byte) bool { return true })
				r.want("a read meanwhile", "read")
				if strings.Count(r.logged.String(), "was removed or cut") != 1 {
					r.t.Errorf("the files are %v, and it has logged:\n%s", r.files.paths, &r.logged)
				}

				r.Rewrite(func(yield func(uint64, []byte) bool) { yield(0, r.batch) })
				r.want("the rewrite", "written measured")
				r.wantProblem("after it", "has written it again")
				time.Sleep(rememberLoss)
				r.wantProblem("much later", "")
				_, err := r.start()
				r.must(err)
			})
		})
	}
}

func TestARemovedMarkComesBack(t *testing.T) {
	withWriter(t, func(r *running) {
		r.Append(1, r.batch)
		r.want("a write", "written")
		r.must(os.Remove(r.path(wal.MarkName)))
		time.Sleep(checkEvery)
		r.want("a check", "measured")
		r.Append(2, r.batch)
		r.want("a write", "written")
		if !exists(r.path(wal.MarkName)) {
			r.t.Error("the mark is written to a file without a name")
		}
	})
}

func TestNothingFollowsAFailedWrite(t *testing.T) {
	for name, fail := range map[string]func(r *running){
		"a new file": func(r *running) {
			r.must(os.Mkdir(r.path("wal/0000000000000001.wal"), 0o700))
			r.Compact(0, r.batch)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWriter(t, func(r *running) {
				fail(r)
				r.want("the failure", "failed")
				r.Append(1, r.batch)
				time.Sleep(2 * checkEvery)
				r.want("afterwards", "")
			})
		})
	}
}
