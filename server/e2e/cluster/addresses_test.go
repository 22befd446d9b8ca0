package cluster

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// These tests follow docs/cluster.md step by step.

// listEntry gives a machine, which is a node of the rig, an id in the list of peers.
type listEntry struct{ machine, id int }

// movingCluster has six machines, of which three are listed at a time.
type movingCluster struct {
	*cluster
	quorum    bool
	lastToken uint64
}

func startMovingCluster(t *testing.T, mode string, list []listEntry) *movingCluster {
	c := &movingCluster{quorum: mode == "quorum", cluster: newCluster(t, 6, false, "--replication="+mode,
		"--cluster-secret-file", fileWith(t, "of-the-cluster"), "--admin-secret-file", fileWith(t, "of-the-admin"))}
	c.startAll(list)
	return c
}

func (c *movingCluster) startWith(machine int, list []listEntry) {
	c.t.Helper()
	var peers []string
	for _, e := range list {
		peers = append(peers, fmt.Sprintf("%s#%d", c.Node(e.machine).Advertise, e.id))
	}
	c.Node(machine).Peers = strings.Join(peers, ",")
	c.start(machine)
}

func (c *movingCluster) startAll(list []listEntry) {
	c.t.Helper()
	for _, e := range list {
		c.startWith(e.machine, list)
	}
	c.awaitList(list)
}

func (c *movingCluster) awaitReady(machine int) {
	c.t.Helper()
	until(c.t, fmt.Sprintf("machine %d is ready", machine), func() bool { return c.probe(machine, "/readyz") == http.StatusOK })
}

// awaitList waits until all nodes are ready, and the first one is active.
func (c *movingCluster) awaitList(list []listEntry) {
	c.t.Helper()
	for _, e := range list {
		c.awaitReady(e.machine)
	}
	c.active(list[0].machine)
}

// tokenRises takes a lock at a node, whose id the token must have.
func (c *movingCluster) tokenRises(at listEntry) {
	c.t.Helper()
	answer := ask(c.t, c.dial(at.machine), "A after/%d -1 3600", c.lastToken)
	_, token, granted := rig.Granted(answer)
	const sequenceBits, ids = 28, 16 // see package fencing of the server
	if !granted || token <= c.lastToken || int(token>>sequenceBits%ids) != at.id {
		c.t.Fatalf("node %d answers %q after the token %d", at.id, answer, c.lastToken)
	}
	c.lastToken = token
}

// replaceFirst replaces the active node by a new one at the end of the list, and returns that list.
func (c *movingCluster) replaceFirst(old []listEntry, added listEntry) []listEntry {
	c.t.Helper()
	removed, kept := old[0], old[1:]
	list := append(slices.Clone(kept), added)
	if c.quorum {
		c.startWith(added.machine, list)
	} else {
		c.stop(removed.machine)
	}
	for _, e := range kept {
		c.stop(e.machine)
		c.startWith(e.machine, list)
		c.awaitReady(e.machine)
	}
	if c.quorum {
		c.handOff(removed.machine, kept[0].id)
		ids := []int{list[0].id, list[1].id, list[2].id}
		slices.Sort(ids)
		changed := fmt.Sprintf(`msg="members changed" ids="%d"`, ids)
		until(c.t, changed, func() bool { return c.Node(kept[0].machine).Said(changed) })
		c.stop(removed.machine)
	} else {
		c.startWith(added.machine, list)
	}
	c.awaitList(list)
	return list
}

// handOff repeats the request while the successor, which has just started, is not in sync.
func (c *movingCluster) handOff(machine, id int) {
	c.t.Helper()
	url := "http://" + c.Node(machine).Admin + "/handoff"
	until(c.t, "the handoff succeeds", func() bool {
		body := strings.NewReader(fmt.Sprintf(`{"node": %d}`, id))
		request, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, url, body)
		ok(c.t, err)
		request.Header.Set("Authorization", "Bearer of-the-admin")
		response, err := (&http.Client{Timeout: rig.Patience}).Do(request)
		ok(c.t, err)
		ok(c.t, response.Body.Close())
		return response.StatusCode == http.StatusOK
	})
}

// Four ids are enough to move a running cluster to new addresses. Each id is given away as soon as it is free, and
// in the end a new machine grants locks under the id of the first active node.
func TestIDsAreUsedAgain(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			list := []listEntry{{1, 0}, {2, 1}, {3, 2}}
			c := startMovingCluster(t, mode, list)
			held := c.hold(1, 20, time.Hour)
			for _, added := range []listEntry{{4, 3}, {5, 0}, {6, 1}} {
				c.tokenRises(list[0])
				list = c.replaceFirst(list, added)
				c.stillHeld(list[0].machine, held)
			}
			c.tokenRises(list[0])
			c.stop(list[0].machine)
			c.active(list[1].machine)
			c.tokenRises(list[1])
			c.released(list[1].machine, held)
		})
	}
}

// Each id keeps its state directory. Only async mode has no locks in there.
func TestAllAddressesChangeAtOnce(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			before, after := []listEntry{{1, 0}, {2, 1}, {3, 2}}, []listEntry{{4, 0}, {5, 1}, {6, 2}}
			c := startMovingCluster(t, mode, before)
			held := c.hold(1, 20, time.Hour)
			c.tokenRises(before[0])
			for _, e := range before {
				c.stop(e.machine)
			}
			for i, e := range before {
				ok(t, os.CopyFS(c.Node(after[i].machine).StateDir(), os.DirFS(c.Node(e.machine).StateDir())))
			}
			c.startAll(after)
			c.tokenRises(after[0])
			if mode != "async" {
				c.stillHeld(after[0].machine, held)
				c.released(after[0].machine, held)
			} else if left := c.status(after[0].machine).Held; left != 1 {
				t.Errorf("%d locks are held, want only the new one", left)
			}
		})
	}
}
