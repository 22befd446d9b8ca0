package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// These tests follow the steps under "Resetting the epoch" in docs/internals/edge-cases.md.

// repairClock stops all nodes, removes their epochs and the tables of sync mode, and starts them again.
func (c *quorumCluster) repairClock(discardLogs bool) {
	c.t.Helper()
	for i := range c.nodes {
		c.end(i, syscall.SIGTERM)
	}
	for _, dir := range c.dirs {
		if discardLogs {
			repair(c.t, 0, "Moved the log", "--discard-log", "--state-dir="+dir)
		}
		must(c.t, os.Remove(filepath.Join(dir, "epoch")))
		must(c.t, os.RemoveAll(filepath.Join(dir, "table")))
	}
	c.startAll()
}

// awaitEpochs waits until each node has stored an epoch, as in a cluster that has run for some time.
func (c *quorumCluster) awaitEpochs() {
	c.t.Helper()
	for begin := time.Now(); slices.ContainsFunc(c.dirs, lacksEpoch); time.Sleep(10 * time.Millisecond) {
		if time.Since(begin) > patience {
			c.t.Fatal("a node has stored no epoch")
		}
	}
}

func lacksEpoch(dir string) bool { return !fencing.HasEpoch(dir) }

// The operator has waited, so the clock is past the epochs of the log.
func TestRepairAfterWaitingForTheClockKeepsTheLocks(t *testing.T) {
	t.Parallel()
	c := startQuorum(t)
	before := c.isFree("kept")
	c.awaitEpochs()
	c.repairClock(false)
	c.isHeld("kept", "after the repair")
	if after := c.isFree("new"); after <= before {
		t.Errorf("token %d after %d", after, before)
	}
}

// The operator can't wait for a year.
func TestRepairAfterAClockWasFarAhead(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, mode)
			for _, dir := range c.dirs {
				writeEpoch(t, dir, time.Now().AddDate(1, 0, 0))
			}
			c.startAll()
			if ahead := time.Until(timeOfToken(c.isFree("before"))); ahead < 300*24*time.Hour {
				t.Fatalf("before the repair, a token is only %v ahead of the clock", ahead)
			}
			c.repairClock(mode == "quorum" && manualDiscardsLogs(t))
			// With the same key, a lock that is left would show its old token.
			if ahead := time.Until(timeOfToken(c.isFree("before"))); ahead.Abs() > time.Hour {
				t.Errorf("after the repair, a token is %v ahead of the clock", ahead)
			}
		})
	}
}

func manualDiscardsLogs(t *testing.T) bool {
	t.Helper()
	page, err := os.ReadFile("../../docs/internals/edge-cases.md")
	must(t, err)
	_, rest, _ := strings.Cut(string(page), "# Resetting the epoch")
	section, _, _ := strings.Cut(rest, "\n#")
	return strings.Contains(section, "`stiled --discard-log`")
}

// timeOfToken returns the time for which the token's epoch stands.
func timeOfToken(token uint64) time.Time {
	return fencing.Origin.Add(time.Duration(token>>32) * time.Second)
}
