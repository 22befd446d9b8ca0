package raftlog

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The test preallocates space behind the end of a file, as XFS does by itself.
func TestPreallocatedSpaceIsTaken(t *testing.T) {
	withWriter(t, func(r *running) {
		const preallocated = 1 << 20
		file, err := os.OpenFile(filepath.Join(r.cfg.StateDir, firstSegment), os.O_WRONLY, 0)
		r.must(err)
		r.must(unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, preallocated))
		r.must(file.Close())
		time.Sleep(checkEvery)
		r.want("a check", "measured")
		if s := r.space.get(); s.Log >= preallocated || s.Taken() < preallocated {
			r.t.Errorf("the space is %+v", s)
		}
	})
}
