package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

func inEachMode(t *testing.T, test func(t *testing.T, mode []string)) {
	t.Helper()
	for name, mode := range map[string][]string{"default": nil, "async": {"--replication=async"}, "quorum": {"--replication=quorum"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, mode)
		})
	}
}

// start starts a single node on the disk.
func (d *faultyDisk) start(t *testing.T, dir string, flags ...string) *node {
	t.Helper()
	n := serve(t, dir, d.under(t, stiledCmd(stiled, dir, flags...)))
	n.waitFor(`"stiled serves"`)
	return n
}

func TestFileSystemWithoutLocksIsNamed(t *testing.T) {
	t.Parallel()
	var disk faultyDisk
	disk.set(failing(unix.SYS_FLOCK, syscall.ENOLCK))
	p := launch(t, disk.under(t, stiledCmd(stiled, t.TempDir())))
	status := p.status(patience)
	if status != 1 || !strings.Contains(p.stderr(), "can't be locked: no locks available; choose one on a local disk with --state-dir") {
		t.Errorf("it ended with the status %d:\n%s", status, p.stderr())
	}
}

func TestFileSystemThatCannotSyncDirectories(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode []string) {
		var disk faultyDisk
		disk.set(func(c diskCall) syscall.Errno {
			info, err := os.Stat(c.path)
			if c.isFlush() && err == nil && info.IsDir() {
				return syscall.EINVAL
			}
			return 0
		})
		disk.start(t, t.TempDir(), mode...).dial().acquire("key", "60")
	})
}

// On macOS each flush empties the cache of the whole drive.
func TestIdleNodeDoesNotFlush(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode []string) {
		var disk faultyDisk
		c := disk.start(t, t.TempDir(), mode...).dial()
		c.release("key", c.acquire("key", "60"))
		disk.wantRest(t)
	})
}

// wantRest waits until the node has not flushed for several seconds.
func (d *faultyDisk) wantRest(t *testing.T) {
	t.Helper()
	flushes, since := d.flushes.Load(), time.Now()
	if flushes == 0 {
		t.Fatal("no flush was ever seen")
	}
	_, err := rig.Until(patience, "the flushes end", func() (bool, error) {
		now := d.flushes.Load()
		if now != flushes {
			flushes, since = now, time.Now()
		}
		return time.Since(since) > 3*time.Second, nil
	})
	must(t, err)
}

// A supervisor can only start a node again that has ended.
func TestSingleQuorumNodeEndsIfItsFirstWriteFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startIn(t, dir, "--replication=quorum")
	n.dial().acquire("kept", "3600")
	n.kill()
	var disk faultyDisk
	written := size(t, firstFile(dir))
	// The node cuts the unused space off the file, and writes the last batch again. Only a further batch needs space.
	disk.set(func(c diskCall) syscall.Errno {
		info, err := os.Stat(c.path)
		if c.number == unix.SYS_PWRITE64 && filepath.Ext(c.path) == ".wal" && err == nil && info.Size() <= written {
			return syscall.ENOSPC
		}
		return 0
	})
	p := launch(t, disk.under(t, stiledCmd(stiled, dir, "--replication=quorum")))
	status := p.status(patience)
	if status != 1 || !strings.Contains(p.stderr(), "can't go on: the log can't be written") {
		t.Errorf("it ended with the status %d:\n%s", status, p.stderr())
	}
	c := startIn(t, dir, "--replication=quorum").dial()
	c.send("A kept -1 60")
	c.want("T kept")
}

// The node writes its log again, and the system refuses to remove the old file, as with a virus scanner.
func TestQuorumNodeOutlivesARefusedRemoval(t *testing.T) {
	t.Parallel()
	var disk faultyDisk
	dir := t.TempDir()
	n := disk.start(t, dir, "--replication=quorum")
	n.dial().acquire("before", "3600")
	disk.set(failing(unix.SYS_UNLINKAT, syscall.EBUSY))
	must(t, os.Truncate(firstFile(dir), 0))
	n.waitFor("an old file of the log can't be removed")
	n.dial().acquire("meanwhile", "3600")
	disk.mend()
	_, err := rig.Until(patience, "the old file is gone", func() (bool, error) {
		_, err := os.Stat(firstFile(dir))
		return os.IsNotExist(err), nil
	})
	must(t, err)
	n.kill()
	c := startIn(t, dir, "--replication=quorum").dial()
	for _, key := range []string{"before", "meanwhile"} {
		c.send("A %s -1 60", key)
		c.want("T %s", key)
	}
}
