package disk

import (
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// newNode returns an empty file on a disk of 8 sectors, which is not mounted.
func newNode() *node {
	b := &boot{supply: newSupply(), health: newHealth(), size: 8 * sector, cache: &cache{root: newDirectory()}}
	return &node{boot: b, file: create(b.cache, b.cache.root, "log", "")}
}

func TestFullDisk(t *testing.T) {
	n := newNode()
	write := func(what string, from, sectors int, want syscall.Errno) {
		t.Helper()
		_, got := n.Write(t.Context(), nil, make([]byte, sectors*sector), int64(from*sector))
		if got != want {
			t.Errorf("%s: got the error %d, want %d", what, got, want)
		}
	}
	write("more than the disk has", 0, 9, syscall.ENOSPC)
	write("a part of the disk", 0, 2, 0)

	n.boot.Fill(sector)
	var space fuse.StatfsOut
	errno := n.Statfs(t.Context(), &space)
	if errno != 0 || space.Bavail != 1 {
		t.Errorf("got the error %d and %d free sectors, want 1 sector", errno, space.Bavail)
	}
	write("more than is left", 2, 2, syscall.ENOSPC)
	write("all that is left", 2, 1, 0)
	write("over old data", 0, 3, 0)

	n.boot.health.Heal()
	write("the freed space", 3, 5, 0)
}

func TestFailingSyncSavesNothing(t *testing.T) {
	n := newNode()
	n.file.write(write{data: []byte("new")})
	n.boot.health.FailSyncs()
	errno := n.Fsync(t.Context(), nil, 0)
	if errno != syscall.EIO || len(n.file.syncedData) > 0 {
		t.Errorf("got the error %d, and the disk has %q", errno, n.file.syncedData)
	}
}

func TestHealEndsASlowSync(t *testing.T) {
	n := newNode()
	n.boot.health.SlowSyncs(time.Hour)
	const hangs = 20 * time.Millisecond
	began := time.Now()
	time.AfterFunc(hangs, n.boot.health.Heal)
	errno := n.Fsync(t.Context(), nil, 0)
	if errno != 0 || time.Since(began) < hangs {
		t.Errorf("got the error %d after %v", errno, time.Since(began))
	}
}
