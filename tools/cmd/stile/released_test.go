//go:build unix

package main

import (
	"cmp"
	"context"
	"encoding/json"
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
	"github.com/stile-lock/stile/conformance/releases"
)

// programsOf returns the directory with the programs of a released commit.
func programsOf(t *testing.T, commit string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../../.ci/released", commit)
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		t.Fatalf("building %s: %v", commit, err)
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

// Today's stile operates the nodes of each release, and the stile of each release today's nodes.
func TestAcrossReleases(t *testing.T) {
	type pair struct{ name, stile, stiled, version string }
	const anyVersion = `[1-9]\d*`
	pairs := []pair{{"today", stile, stiled, anyVersion}}
	for _, commit := range releases.Sample("37bce33") {
		programs, version := programsOf(t, commit), releases.ClusterVersion(commit)
		oldNodes := pair{"nodes of " + commit, stile, programs + "/stiled", fmt.Sprint(version)}
		oldStile := pair{"stile of " + commit, programs + "/stile", stiled, anyVersion}
		if version == 0 {
			oldNodes.version = "unknown"
		}
		if version <= 1 {
			oldStile.version = "" // It prints none.
		}
		pairs = append(pairs, oldNodes, oldStile)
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
				want := []string{`active +served +yes +\d+`}
				if size > 1 {
					want = append(want, `standby +yes +yes +0`, `is standby: \w`)
				}
				if c.version != "" {
					want = append(want, "Cluster version: "+c.version)
				}
				t.Logf("%s", shows("status", want...))
				shows("acquire door --name porter --lease 10m")
				shows("keys", `door +\d+ +porter`)
				if c.stile != stile {
					return
				}
				shows("keys --json", `"holders": 1`)
				var status struct {
					Nodes []struct {
						Status struct {
							Cluster struct {
								Reason, Why string
								Peers       []struct{ Reachable, Reached bool }
							}
						}
					}
				}
				if err := json.Unmarshal(shows("status --json", `"keeps"`), &status); err != nil {
					t.Fatal(err)
				}
				if got := status.Nodes[0].Status.Cluster; got.Why != got.Reason || size > 1 && (got.Why == "" || !got.Peers[0].Reached || !got.Peers[0].Reachable) {
					t.Errorf("the old and new fields: %+v", got)
				}
			})
		}
	}
}
