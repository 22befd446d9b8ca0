package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// awaitStoredVersion waits until each node runs at the cluster version, and has it in its epoch file.
func (c *cluster) awaitStoredVersion(want int) {
	c.t.Helper()
	c.awaitVersion(want)
	for _, n := range c.Nodes() {
		until(c.t, fmt.Sprintf("node %d has stored version %d", n.ID, want), func() bool {
			text, err := os.ReadFile(filepath.Join(n.StateDir(), "epoch"))
			return err == nil && strings.HasPrefix(string(text), fmt.Sprintf("stile-epoch-%d ", want))
		})
	}
}

// releaseRefuses checks that the latest release leaves a directory alone, whatever it is asked to do.
func releaseRefuses(t *testing.T, dir string) {
	t.Helper()
	program, before := released(t, "stiled"), contents(t, dir)
	for _, flag := range []string{"--replication=async", "--replication=sync", "--replication=quorum", "--discard-log", "--force-new-cluster"} {
		status, said, err := rig.Run(rig.Patience, program, flag, "--listen=127.0.0.1:0", "--admin=off", "--state-dir", dir)
		if status != 2 || !strings.Contains(said, "later release") {
			t.Errorf("%s: status %d, %v:\n%s", flag, status, err, said)
		}
	}
	if diff := cmp.Diff(before, contents(t, dir)); diff != "" {
		t.Errorf("the latest release has changed the directory:\n%s", diff)
	}
}

func TestUpgradeRaisesTheVersionWithTheLastNode(t *testing.T) {
	t.Parallel()
	for _, mode := range allModes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := releasedCluster(t, mode)
			ok(t, c.StartAll())
			c.settled(1)
			held, valued := c.hold(1, 10, time.Hour), c.holdValues()
			c.replace(3, stiled)
			c.replace(2, stiled)
			c.atVersion(releasedVersion)
			c.replace(1, stiled)
			c.awaitStoredVersion(newest)

			c.stop(3)
			releaseRefuses(t, c.Node(3).StateDir())
			c.start(3)
			c.settled(1)
			if mode != "async" {
				c.restartAll(stiled)
			}
			c.tableHas(valued)
			c.released(1, held)
		})
	}
}

func TestUpgradeOfASingleNodeRaisesTheVersionUnlessItIsPinned(t *testing.T) {
	t.Parallel()
	for _, mode := range allModes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			run := func(version int, program string, flags ...string) {
				c := withoutPeers(t, program, append(flags, "--replication="+mode, "--state-dir", dir)...)
				c.start(1)
				c.active(1)
				c.awaitVersion(version)
				c.stop(1)
			}
			old := released(t, "stiled")
			run(releasedVersion, old)
			run(releasedVersion, stiled, pinned)
			run(releasedVersion, old)
			run(newest, stiled)
			releaseRefuses(t, dir)
			status, said, err := rig.Run(rig.Patience, stiled, pinned, "--replication="+mode, "--listen=127.0.0.1:0", "--admin=off", "--state-dir", dir)
			if status != 2 || !strings.Contains(said, "never falls") {
				t.Errorf("a pin that comes too late: status %d, %v:\n%s", status, err, said)
			}
		})
	}
}

func TestANewClusterHasTheVersionOfItsFounders(t *testing.T) {
	t.Parallel()
	for _, mode := range allModes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, false, "--replication="+mode)
			ok(t, c.StartAll())
			c.awaitStoredVersion(newest)
		})
	}
}

// A pinned node can grow with peers of the latest release.
func TestASingleNodeKeepsItsVersionWhenItGrows(t *testing.T) {
	t.Parallel()
	for version, peers := range map[int]string{newest: stiled, releasedVersion: released(t, "stiled")} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			t.Parallel()
			limit := fmt.Sprint("--max-cluster-version=", version)
			c := newCluster(t, 3, false, "--replication=sync")
			single := withoutPeers(t, stiled, limit, "--state-dir", c.Node(1).StateDir())
			single.start(1)
			single.active(1)
			held := single.hold(1, 3, time.Hour)
			single.stop(1)

			c.start(1, limit)
			for _, id := range []int{2, 3} {
				c.Node(id).Binary = peers
				c.start(id)
			}
			c.settled(1)
			c.awaitStoredVersion(version)
			c.released(1, held)
		})
	}
}
