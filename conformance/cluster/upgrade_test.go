package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/releases"
)

// The releases that single tests need, and the cluster version of this one.
const (
	firstRelease  = "37bce33"
	secondRelease = "aa8c2a8"
	thirdRelease  = "27520dbd"
	fourthRelease = "3ac54846"
	newest        = 4
)

var lastRelease = releases.Latest()

// released returns the path of a program of a released commit.
func released(t *testing.T, commit, program string) string {
	t.Helper()
	cmd := exec.Command("../../.ci/released", commit)
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		t.Fatalf("release %s can't be built: %v", commit, err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "bin", program)
}

// The scripts and the Go tests choose the same releases.
func TestScriptsReadTheSameReleases(t *testing.T) {
	t.Parallel()
	for option, want := range map[string][]string{"--list": releases.Since(thirdRelease), "--sample": releases.Sample(thirdRelease)} {
		out, err := exec.CommandContext(t.Context(), "../../.ci/released", option, thirdRelease).Output()
		ok(t, err)
		if !slices.Equal(strings.Fields(string(out)), want) {
			t.Errorf(".ci/released %s prints %q, want %q", option, out, want)
		}
	}
}

// get returns the status and the body of an answer of the admin server.
func get(t *testing.T, n *rig.Node, path string) (int, []byte) {
	t.Helper()
	resp, err := (&http.Client{Timeout: rig.Patience}).Get("http://" + n.Admin + path)
	ok(t, err)
	body, err := io.ReadAll(resp.Body)
	ok(t, err)
	ok(t, resp.Body.Close())
	return resp.StatusCode, body
}

// versions is what /status says of them. The second release says nothing.
type versions struct {
	Version int `json:"cluster_version"`
	Cluster struct {
		Peers []struct {
			ID      int
			Release string
			Speaks  int `json:"max_cluster_version"`
		}
	}
}

func (c *cluster) versions(id int) (v versions) {
	c.t.Helper()
	_, body := get(c.t, c.Node(id), "/status")
	ok(c.t, json.Unmarshal(body, &v))
	return v
}

// replace restarts a node with another program, and waits as the manual says: until it is ready. Then
// it waits for the failback, so that each step begins from the same state.
func (c *cluster) replace(id int, program string, flags ...string) {
	c.t.Helper()
	c.stop(id)
	c.Node(id).Binary = program
	c.start(id, flags...)
	until(c.t, fmt.Sprintf("node %d is ready", id), func() bool { return c.status(id).Ready })
	c.settled(1)
}

// atVersion waits until each node of this commit is at the cluster version, and knows its peers.
// The other nodes run the release.
func (c *cluster) atVersion(want int, release string) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if n.Binary != stiled {
			continue
		}
		until(c.t, fmt.Sprintf("node %d is at version %d, and names the releases of its peers", n.ID, want), func() bool {
			v := c.versions(n.ID)
			for _, p := range v.Cluster.Peers {
				if old := c.Node(p.ID+1).Binary != stiled; p.Speaks == 0 || p.Release == "" || old && (p.Release != release || p.Speaks != releases.ClusterVersion(release)) {
					return false
				}
			}
			return v.Version == want
		})
	}
}

// oldCluster starts three nodes of a release, with a cluster secret and an admin secret. It has a long
// failure timeout: a failover in async mode may lose a lock, and a busy machine must not cause one.
func oldCluster(t *testing.T, release, mode string) *cluster {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte("the-secret-of-the-cluster\n"), 0o600))
	admin := filepath.Join(t.TempDir(), "admin")
	ok(t, os.WriteFile(admin, []byte(adminSecret), 0o600))
	c := newCluster(t, 3, false, "--replication="+mode, "--cluster-secret-file="+secret, "--admin-secret-file="+admin,
		"--heartbeat=200ms", "--failure-timeout=3s", "--failback-delay=100ms")
	for _, n := range c.Nodes() {
		n.Binary = released(t, release, "stiled")
	}
	ok(t, c.StartAll())
	c.settled(1)
	if releases.ClusterVersion(release) > 1 {
		until(t, "the cluster version has risen", func() bool { return c.versions(1).Version == releases.ClusterVersion(release) })
	}
	return c
}

// A cluster of a release is upgraded under load, one node at a time, with one step back. No
// call fails, no lock is lost, and the queue keeps its order.
func TestUpgradeRolling(t *testing.T) {
	t.Parallel()
	for _, release := range releases.Sample(secondRelease) {
		for _, mode := range []string{"async", "sync", "quorum"} {
			for _, order := range [][3]int{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} {
				t.Run(fmt.Sprint(release, "/", mode, order), func(t *testing.T) {
					t.Parallel()
					upgradeRolling(t, release, mode, order)
				})
			}
		}
	}
}

func upgradeRolling(t *testing.T, release, mode string, order [3]int) {
	c := oldCluster(t, release, mode)
	old := c.Node(1).Binary
	held := c.hold(1, 100, time.Hour)
	share, err := c.client().Acquire(t.Context(), "share", client.Share(2), client.Lease(time.Hour))
	ok(t, err)
	valued := map[string]string{}
	if releases.ClusterVersion(release) >= 3 {
		conn := c.dial(1)
		_, token, _ := rig.Granted(ask(t, conn, "A valued 0 3600 =here"))
		_, record, _ := rig.Granted(ask(t, conn, "A record 0 3600"))
		ask(t, conn, "F record %d 3600 =done", record)
		valued = map[string]string{"valued": fmt.Sprint(token, " =here"), "record": fmt.Sprint(record, " =done record")}
	}
	var broken uint64
	if releases.ClusterVersion(release) >= 4 {
		broken = c.markGrants()
	}
	line := c.waitFor(1, held[0].key, 3, 10*rig.Patience)
	l := c.load(func(l *rig.Load) { l.Hold = 20 * time.Millisecond })

	c.replace(order[0], stiled)
	c.replace(order[1], stiled)
	c.atVersion(releases.ClusterVersion(release), release)
	c.replace(order[0], old)
	c.replace(order[2], stiled)
	c.atVersion(releases.ClusterVersion(release), release)
	c.replace(order[0], stiled)
	c.atVersion(newest, release)
	if releases.ClusterVersion(release) == newest {
		// The version has not risen, so the way back stays open after the last node.
		c.replace(order[1], old)
		c.atVersion(newest, release)
		c.replace(order[1], stiled)
	}

	ops := l.Stop()
	for _, o := range ops {
		if o.Err != nil {
			t.Errorf("a failed call: %v", o)
		}
	}
	judge(t, l, ops, true)
	c.stillHeld(1, held)
	c.released(1, held)
	ok(t, share.Release(t.Context()))
	line.inOrder(t)
	table := c.table()
	for key, want := range valued {
		if table[key] != want {
			t.Errorf("the key %s has %q, want %q", key, table[key], want)
		}
	}
	if broken != 0 {
		wantMarks(t, func() *rig.Conn { return c.dial(1) }, broken)
	}
}

// One node's setting keeps the way back open. When the version has risen, the second release stays out:
// with its directory it refuses to start, and with an empty one it does not serve.
func TestUpgradeAndBack(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := oldCluster(t, secondRelease, mode)
			old, last := c.Node(1).Binary, c.Node(3)
			held := c.hold(1, 10, time.Hour)
			c.replace(3, stiled, "--max-cluster-version=1")
			c.replace(2, stiled)
			c.replace(1, stiled)
			c.atVersion(1, secondRelease)
			c.replace(1, old)
			c.replace(1, stiled)
			c.replace(3, stiled)
			c.atVersion(newest, secondRelease)

			until(t, "the directory has the version", func() bool {
				epoch, err := os.ReadFile(filepath.Join(last.StateDir(), "epoch"))
				return err == nil && strings.HasPrefix(string(epoch), fmt.Sprintf("stile-epoch-%d ", newest))
			})
			c.stop(3)
			if status, said, err := rig.Run(rig.Patience, old, last.Args()...); status == 0 || err != nil {
				t.Errorf("the second release ends with status %d, %v:\n%s", status, err, said)
			}
			if status, said, err := rig.Run(rig.Patience, stiled, last.Args("--max-cluster-version=1")...); status != 2 || !strings.Contains(said, "remove that setting") {
				t.Errorf("with --max-cluster-version: status %d, %v:\n%s", status, err, said)
			}
			ok(t, last.Wipe())
			last.Binary = old
			c.start(3)
			until(t, "both sides say why node 3 does not join", func() bool {
				s := c.status(1)
				return last.Said("upgrade node 2") && len(s.Problems) > 0 && strings.Contains(s.Cluster.Peers[1].Problem, "upgrade the peer")
			})
			time.Sleep(2 * failureTimeout) // beyond the startup timeout
			if s := c.status(3); s.Ready || last.Said("this node is active") {
				t.Errorf("the second release beside a later cluster version: %+v", s)
			}
			c.stillHeld(1, held)
		})
	}
}

// Nodes of the first release and of this one can't form a cluster, but whichever starts second never
// becomes a second active. What a node makes of the other's handshake depends on a random number
// of that process, so there are many tries. Package transport tests all numbers.
func TestUpgradeBesideFirstRelease(t *testing.T) {
	// Not in parallel: so many processes would disturb the tests that depend on time.
	first := released(t, firstRelease, "stiled")
	for _, oldRunsFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("the old node runs first: ", oldRunsFirst), func(t *testing.T) {
			t.Parallel()
			var clusters []*cluster
			for range 12 {
				c, err := rig.New(rig.Options{Binary: stiled, Nodes: 2, Dir: t.TempDir(), Flags: []string{"--failure-timeout=2s", "--boot-grace=2s"}})
				ok(t, err)
				t.Cleanup(c.Close)
				clusters = append(clusters, &cluster{c, t})
				if oldRunsFirst {
					c.Node(1).Binary = first
				} else {
					c.Node(2).Binary = first
				}
				ok(t, c.Node(1).Launch())
			}
			for _, c := range clusters {
				until(t, "node 1 serves", func() bool { s, _ := c.Node(1).Status(); return s.Ready })
				ok(t, c.Node(2).Launch())
			}
			for _, c := range clusters {
				n := c.Node(1)
				if oldRunsFirst {
					n = c.Node(2)
				}
				until(t, "the new node says why there is no cluster", func() bool {
					s, _ := n.Status()
					return len(s.Problems) > 0 && (n.Said("runs release 37bce33") || n.Said("first message can't be read"))
				})
			}
			time.Sleep(5 * time.Second) // beyond the startup timeout and a failure timeout
			for _, c := range clusters {
				if s := c.status(2); s.Ready || s.Cluster.Role == "active" {
					t.Fatalf("node 2 is %s:\n%s", s.Cluster.Role, c.Logs())
				}
			}
		})
	}
}

// A new cluster of the third release refuses values while one node has not started. A candidate and a
// watch go on, and work on their old connections when that node is up (SPEC.md 13.20).
func TestLeadAndWatchWaitForALateNodeOfTheThirdRelease(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false, "--failure-timeout=3s")
	for _, n := range c.Nodes() {
		n.Binary = released(t, thirdRelease, "stiled")
	}
	c.start(1)
	c.start(2)
	c.active(1)
	locks := c.client()
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 3*rig.Patience)
	defer cancel()
	term := func(ctx context.Context, _ *client.Lock) error {
		<-ctx.Done()
		return nil
	}
	calls.Go(func() {
		err := locks.Lead(ctx, "scheduler", term, client.Value("here"))
		if ctx.Err() == nil {
			t.Errorf("the candidate has ended: %v", err)
		}
	})
	leader := make(chan string, 1)
	calls.Go(func() {
		defer close(leader)
		for h := range locks.Watch(ctx, "scheduler") {
			if h != nil {
				leader <- h.Value
				return
			}
		}
	})
	until(t, "the cluster refuses values", func() bool {
		_, err := locks.Holder(ctx, "scheduler")
		return errors.Is(err, errors.ErrUnsupported)
	})
	time.Sleep(time.Second) // so that the two calls are refused too
	c.start(3)
	got := <-leader
	if got != "here" {
		t.Errorf("the watch has ended with the leader %q", got)
	}
}
