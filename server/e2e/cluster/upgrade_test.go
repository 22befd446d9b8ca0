package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/releases"
)

// newest is the highest cluster version of this commit, and releasedVersion that of the latest release.
const newest, releasedVersion = 5, 4

// pinned keeps the way back open, as in "Go back" of docs/upgrades.md.
var pinned = fmt.Sprint("--max-cluster-version=", releasedVersion)

// released returns the path of a program of the latest release.
func released(t *testing.T, program string) string {
	t.Helper()
	return filepath.Join(releasedFiles(t), "bin", program)
}

// releasedFiles returns the directory with the sources of the latest release.
func releasedFiles(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../../.ci/released", releases.Latest())
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		t.Fatalf("release %s can't be built: %v", releases.Latest(), err)
	}
	return strings.TrimSpace(string(dir))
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

// versions is what /status says of them.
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
// The other nodes run the latest release. pinnedIDs are the nodes that have the setting pinned.
func (c *cluster) atVersion(want int, pinnedIDs ...int) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if n.Binary != stiled {
			continue
		}
		until(c.t, fmt.Sprintf("node %d is at version %d, and names the releases of its peers", n.ID, want), func() bool {
			v := c.versions(n.ID)
			for _, p := range v.Cluster.Peers {
				speaks := newest
				if slices.Contains(pinnedIDs, p.ID+1) {
					speaks = releasedVersion
				}
				isKnown := p.Speaks == speaks && p.Release != ""
				if c.Node(p.ID+1).Binary != stiled {
					isKnown = p.Speaks == releasedVersion && p.Release == releases.Latest()
				}
				if !isKnown {
					return false
				}
			}
			return v.Version == want
		})
	}
}

var allModes = []string{"async", "sync", "quorum"}

// releasedCluster returns three nodes of the latest release, with a cluster secret and an admin secret, and starts none.
// It has a long failure timeout: a failover in async mode may lose a lock, and a busy machine must not cause one.
func releasedCluster(t *testing.T, mode string) *cluster {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte("the-secret-of-the-cluster\n"), 0o600))
	admin := filepath.Join(t.TempDir(), "admin")
	ok(t, os.WriteFile(admin, []byte(adminSecret), 0o600))
	c := newCluster(t, 3, false, "--replication="+mode, "--cluster-secret-file="+secret, "--admin-secret-file="+admin,
		"--heartbeat=200ms", "--failure-timeout=3s", "--failback-delay=100ms")
	program := released(t, "stiled")
	for _, n := range c.Nodes() {
		n.Binary = program
	}
	return c
}

// awaitVersion waits until each running node is at the cluster version.
func (c *cluster) awaitVersion(want int) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if n.Running() {
			until(c.t, fmt.Sprintf("node %d is at version %d", n.ID, want), func() bool { return c.versions(n.ID).Version == want })
		}
	}
}

// holdValues makes a grant with a value and a record, and returns their entries in the table.
func (c *cluster) holdValues() map[string]string {
	c.t.Helper()
	conn := c.dial(1)
	_, token, _ := rig.Granted(answers(c.t, conn, "A valued 0 3600 =here", "A "))
	_, record, _ := rig.Granted(answers(c.t, conn, "A record 0 3600", "A "))
	answers(c.t, conn, fmt.Sprintf("F record %d 3600 =done", record), "F ")
	return map[string]string{"valued": fmt.Sprint(token, " =here"), "record": fmt.Sprint(record, " =done record")}
}

// tableHas checks that the active node's table has these entries.
func (c *cluster) tableHas(entries map[string]string) {
	c.t.Helper()
	table := c.table()
	for key, want := range entries {
		if table[key] != want {
			c.t.Errorf("the key %s has %q, want %q", key, table[key], want)
		}
	}
}

// A cluster of the latest release is upgraded under load, one node at a time, and is then rolled back. No
// call fails, no lock is lost, and the queue keeps its order.
func TestUpgradeRolling(t *testing.T) {
	t.Parallel()
	for _, mode := range allModes {
		for _, order := range [][3]int{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} {
			t.Run(fmt.Sprint(mode, order), func(t *testing.T) {
				t.Parallel()
				upgradeRolling(t, mode, order)
			})
		}
	}
}

func upgradeRolling(t *testing.T, mode string, order [3]int) {
	c := releasedCluster(t, mode)
	ok(t, c.StartAll())
	c.settled(1)
	c.awaitVersion(releasedVersion)
	old := c.Node(1).Binary
	held := c.hold(1, 100, time.Hour)
	share, err := c.client().Acquire(t.Context(), "share", client.Share(2), client.Lease(time.Hour))
	ok(t, err)
	valued := c.holdValues()
	broken := c.markGrants()
	line := c.waitFor(1, held[0].key, 3, 10*rig.Patience)
	l := c.load(func(l *rig.Load) { l.Hold = 20 * time.Millisecond })

	c.replace(order[0], stiled, pinned)
	c.replace(order[1], stiled)
	c.atVersion(releasedVersion, order[0])
	c.replace(order[2], stiled)
	c.atVersion(releasedVersion, order[0])
	c.replace(order[1], old)
	c.replace(order[2], old)
	c.atVersion(releasedVersion, order[0])
	c.replace(order[0], old)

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
	c.tableHas(valued)
	wantMarks(t, func() *rig.Conn { return c.dial(1) }, broken)
}

// startWithoutThirdNode runs the nodes 1 and 2 of the latest release.
func startWithoutThirdNode(t *testing.T, mode string) *cluster {
	t.Helper()
	c := releasedCluster(t, mode)
	c.start(1)
	c.start(2)
	if mode == "quorum" {
		// Only all nodes together found a quorum.
		c.start(3)
		c.settled(1)
		c.Node(3).Kill()
	}
	c.settled(1)
	c.awaitVersion(releasedVersion)
	return c
}

// While a node is missing, the other two are upgraded and rolled back. No lock is lost, and the missing node
// can still join.
func TestUpgradeWhileANodeIsMissing(t *testing.T) {
	t.Parallel()
	for _, mode := range allModes {
		for _, order := range [][2]int{{1, 2}, {2, 1}} {
			t.Run(fmt.Sprint(mode, order), func(t *testing.T) {
				t.Parallel()
				c := startWithoutThirdNode(t, mode)
				old := c.Node(1).Binary
				held := c.hold(1, 100, time.Hour)
				for _, id := range order {
					c.replace(id, stiled)
					c.stillHeld(1, held)
				}
				valued := c.holdValues()
				for _, id := range order {
					c.replace(id, old)
					c.stillHeld(1, held)
					c.tableHas(valued)
				}
				c.start(3)
				c.settled(1)
				c.awaitVersion(releasedVersion)
				c.released(1, held)
			})
		}
	}
}
