package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The job may use up the limit on threads, so stile and its watchdog create theirs beforehand.
func TestThreadsAreReserved(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pids")
	env := append(startNode(t).env(), "GOMAXPROCS=3")
	p := beginAs(t, nil, env, "lock", "k", "-c", "echo GOMAXPROCS=$GOMAXPROCS; echo $$ >>"+file+"; exec sleep 100")
	pids(t, file, 1)
	// These numbers include the runtime's own threads.
	for pid, want := range map[int]int{p.cmd.Process.Pid: 11, guardOf(t, p.cmd.Process.Pid): 6} {
		within(t, 10*time.Second, fmt.Sprintf("a process has %d threads", want), func() bool {
			threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
			return err == nil && len(threads) >= want
		})
	}
	within(t, 10*time.Second, "the job has the caller's GOMAXPROCS", func() bool { return strings.Contains(p.stdout(), "GOMAXPROCS=3\n") })
}
