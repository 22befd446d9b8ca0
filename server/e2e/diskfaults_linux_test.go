package e2e

import (
	"context"
	"fmt"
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
	awaitRemoval(t, firstFile(dir))
	n.kill()
	c := startIn(t, dir, "--replication=quorum").dial()
	for _, key := range []string{"before", "meanwhile"} {
		c.send("A %s -1 60", key)
		c.want("T %s", key)
	}
}

func TestNodeWithOnlyARecordDoesNotFlush(t *testing.T) {
	t.Parallel()
	var disk faultyDisk
	c := disk.start(t, t.TempDir()).dial()
	token := c.acquire("job", "60")
	c.send("F job %d 3600 =done", token)
	c.want("F job %d 3600", token)
	disk.wantRest(t)
}

// handsOffWithin is what docs/guarantees.md promises of a node whose disk doesn't work.
const handsOffWithin = 2 * time.Second

// wantHandoff checks that node 0, whose disk has just got a fault, gives its role to node 1 and shows a problem.
func (c *quorumCluster) wantHandoff(s *kept) {
	c.t.Helper()
	took := c.withAdmin(1).eventually("node 1 is active", func(s state) bool { return s.Cluster.Role == "active" })
	c.t.Logf("the handoff took %v", took)
	if took > handsOffWithin+tooLate {
		c.t.Errorf("the handoff took %v", took)
	}
	s.check()
	c.withAdmin(0).problem("disk")
}

// A badDisk returns a fault, and a function that ends the calls which hang.
type badDisk func(t *testing.T) (fault, func())

var badDisks = map[string]badDisk{
	"writes fail":  func(*testing.T) (fault, func()) { return failing(unix.SYS_PWRITE64, syscall.EIO), func() {} },
	"flushes fail": func(*testing.T) (fault, func()) { return failing(unix.SYS_FDATASYNC, syscall.EIO), func() {} },
	"it hangs": func(t *testing.T) (fault, func()) {
		hanging, resume := context.WithCancel(t.Context())
		return func(diskCall) syscall.Errno {
			<-hanging.Done()
			return 0
		}, resume
	},
}

func TestActiveNodeWithABadDiskHandsOff(t *testing.T) {
	t.Parallel()
	for name, bad := range badDisks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var disk faultyDisk
			c := newCluster(t, defaultMode)
			c.nodes[0] = launch(t, disk.under(t, c.command(0)))
			c.start(1)
			c.start(2)
			c.awaitInSync(1, 2)
			s := keepSome(t, c.answer)
			holder := c.withAdmin(0).dial()
			token := holder.acquire("unconfirmed", "3600")
			fault, resume := bad(t)
			disk.set(fault)
			holder.send("R unconfirmed %d\nA unconfirmed -1 1", token) // the reader of a release uses the disk itself
			c.wantHandoff(s)

			disk.mend()
			resume()
			c.withAdmin(0).eventually("the problem is gone", func(s state) bool { return !strings.Contains(fmt.Sprint(s.Problems), "disk") })
			c.endAll(syscall.SIGKILL)
			c.startAll()
			s.check()
		})
	}
}

func TestSingleNodeAnswersOnlyWhenItsDiskWorks(t *testing.T) {
	t.Parallel()
	for name, bad := range badDisks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var disk faultyDisk
			n := disk.start(t, t.TempDir())
			c := n.dial()
			before := c.acquire("before", "3600")
			fault, resume := bad(t)
			disk.set(fault)
			c.send("A meanwhile -1 3600")
			n.problem("disk")
			c.quiet(time.Second)

			disk.mend()
			resume()
			meanwhile := c.grant("meanwhile")
			n.kill()
			c = startIn(t, n.dir).dial()
			c.release("before", before)
			c.release("meanwhile", meanwhile)
		})
	}
}

func TestNodeOutlivesARefusedRemovalOfItsOldTable(t *testing.T) {
	t.Parallel()
	var disk faultyDisk
	n := disk.start(t, t.TempDir())
	c := n.dial()
	key := longKey(0)
	token := c.acquire(key, "3600")
	old := tableFile(t, n.dir)
	disk.set(failing(unix.SYS_UNLINKAT, syscall.EBUSY))
	c.renewFor(5<<20, key, token)
	if tableFile(t, n.dir) == old {
		t.Fatal("the node has begun no new file")
	}
	disk.mend()
	awaitRemoval(t, old)
	n.kill()
	startIn(t, n.dir).dial().release(key, token)
}

func awaitRemoval(t *testing.T, file string) {
	t.Helper()
	_, err := rig.Until(patience, file+" is gone", func() (bool, error) {
		_, err := os.Stat(file)
		return os.IsNotExist(err), nil
	})
	must(t, err)
}
