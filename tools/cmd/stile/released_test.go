//go:build unix

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
)

// releasedPrograms returns the directory with the programs of the latest release.
func releasedPrograms(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../../.ci/released")
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		t.Fatalf("building the latest release: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "bin")
}

// nodesOf starts a cluster of a program, and returns the variables of its clients.
func nodesOf(t *testing.T, program string, size int) []string {
	t.Helper()
	addrs := make([]string, 2*size)
	for i := range addrs {
		addr, err := ports.Addr("127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ports.Free(addr) })
		addrs[i] = addr
	}
	peers, admins := strings.Join(addrs[:size], ","), addrs[size:]
	for i := range size {
		cmd := exec.Command(program, "--listen", addrs[i], "--admin", admins[i], "--state-dir", t.TempDir())
		if size > 1 {
			cmd.Args = append(cmd.Args, "--peers", peers, "--replication", "sync", "--failure-timeout", "10s")
		}
		rig.Spawn(t, cmd)
	}
	return append(cleanEnv(), "STILE_ADDRS="+peers, "STILE_ADMIN_ADDRS="+strings.Join(admins, ","))
}

// Today's stile operates the nodes of the latest release, and the stile of that release today's nodes.
func TestAcrossReleases(t *testing.T) {
	programs := releasedPrograms(t)
	pairs := []struct{ name, stile, stiled string }{
		{"today", stile, stiled},
		{"released nodes", stile, programs + "/stiled"},
		{"released stile", programs + "/stile", stiled},
	}
	for _, c := range pairs {
		for _, size := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s/%d", c.name, size), func(t *testing.T) {
				t.Parallel()
				env := nodesOf(t, c.stiled, size)
				// shows repeats a command until it succeeds, and its output has all patterns.
				shows := func(command string, patterns ...string) []byte {
					t.Helper()
					ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
					defer cancel()
					for last := ""; ; time.Sleep(100 * time.Millisecond) {
						cmd := exec.CommandContext(ctx, c.stile, strings.Fields(command)...)
						cmd.Env = env
						out, err := cmd.CombinedOutput()
						for _, p := range patterns {
							if !regexp.MustCompile(p).Match(out) {
								err = cmp.Or(err, fmt.Errorf("it lacks %s", p))
							}
						}
						if err == nil {
							return out
						}
						if ctx.Err() != nil {
							t.Fatalf("stile %s: %s", command, last)
						}
						last = fmt.Sprintf("%v:\n%s", err, out)
					}
				}
				want := []string{`active +served +yes +\d+`, `Cluster version: [1-9]`}
				if size > 1 {
					want = append(want, `standby +yes +yes +0`, `is standby: \w`)
				}
				t.Logf("%s", shows("status", want...))
				shows("acquire door --name porter --lease 10m")
				shows("keys", `door +\d+ +porter`)
				shows("keys --json", `"holders": 1`)
				shows("status --json", `"renewals"`, `"reason": "\w`)
			})
		}
	}
}
