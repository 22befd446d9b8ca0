package e2e

import (
	"io"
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
