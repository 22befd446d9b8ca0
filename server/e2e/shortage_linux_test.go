package e2e

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRenewalsGoOnWithoutFileDescriptors(t *testing.T) {
	t.Parallel()
	n := start(t)
	c := n.dial()
	key := strings.Repeat("k", 240)
	token := c.acquire(key, "3600")
	if !n.limitDescriptors(3) {
		t.Fatal("the limit on open files can't be set")
	}
	// These renewals take more than 8 MiB, so each of the two files gets a snapshot.
	first := filepath.Base(tableFile(t, n.dir))
	c.renewFor(9<<20, key, token)
	c.release(key, token)
	if filepath.Base(tableFile(t, n.dir)) == first {
		t.Error("no snapshot was written")
	}
}

func TestHardLinkOfABackupIsNotReused(t *testing.T) {
	t.Parallel()
	n := start(t)
	c := n.dial()
	key := strings.Repeat("k", 240)
	token := c.acquire(key, "3600")
	backup := filepath.Join(n.dir, "backup")
	must(t, os.Link(tableFile(t, n.dir), backup))
	c.renewFor(5<<20, key, token)
	n.kill()
	if used := size(t, backup); used < 4<<20 {
		t.Errorf("the backup has only %d bytes of batches", used)
	}
}

func TestNodeThatCannotStoreIsNotReady(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.dial().acquire("lock", "3600")
	var before unix.Rlimit
	must(t, unix.Prlimit(n.Cmd.Process.Pid, unix.RLIMIT_FSIZE, nil, &before))
	must(t, unix.Prlimit(n.Cmd.Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Max: before.Max}, nil))
	n.eventually("the node is not ready", func(s state) bool { return !s.Ready })
	answer, err := statusClient.Get("http://" + n.admin + "/metrics")
	must(t, err)
	defer func() { _ = answer.Body.Close() }()
	metrics, err := io.ReadAll(answer.Body)
	must(t, err)
	if !strings.Contains(string(metrics), "\nstile_serving 0\n") {
		t.Errorf("the metrics are:\n%s", metrics)
	}
	must(t, unix.Prlimit(n.Cmd.Process.Pid, unix.RLIMIT_FSIZE, &before, nil))
	n.eventually("the node is ready again", func(s state) bool { return s.Ready })
}
