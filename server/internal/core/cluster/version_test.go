package cluster

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// restartAs starts a release that speaks a cluster version, with the version that the node has stored.
func (n *node) restartAs(speaks int) {
	if n.m != nil {
		n.version = n.m.Version()
		n.crash()
		n.w.rest()
	}
	n.speaks = speaks
	n.start(n.w.cfg.FailureTimeout)
}

// newWorldAtVersion4 has nodes whose epoch files are below the newest version.
func newWorldAtVersion4(nodes int, fatalf func(string, ...any)) *world {
	w := newWorld(nodes, usual(), fatalf)
	for _, n := range w.nodes {
		n.version = 4
	}
	return w
}

func (w *world) wantVersions(when string, want ...int) {
	w.tick(3*time.Second, true)
	var got []int
	for _, n := range w.nodes {
		if n.m == nil {
			got = append(got, 0)
		} else {
			got = append(got, n.m.Version())
		}
	}
	if !slices.Equal(got, want) {
		w.fatalf("%s: the nodes are at the versions %v, want %v\n%s", when, got, want, w.tail())
	}
}

func TestVersionWaitsForEveryNode(t *testing.T) {
	w := newWorldAtVersion4(3, t.Fatalf)
	for _, n := range w.nodes {
		n.restartAs(5 - n.id%2)
	}
	w.wantVersions("node 1 is old", 4, 4, 4)
	w.nodes[2].crash()
	w.nodes[1].restartAs(5)
	w.wantVersions("node 2 is down, and may come back old", 4, 4, 0)
	w.cut[[2]int{0, 2}], w.cut[[2]int{2, 0}] = "silent", "silent"
	w.nodes[2].restartAs(6)
	w.wantVersions("only node 1 reaches all", 5, 5, 5)
	w.nodes[1].crash()
	w.nodes[2].crash()
	w.nodes[0].restartAs(5)
	w.wantVersions("node 0 restarts alone", 5, 0, 0)
}

// Node 2 is missing, and may be pinned below the oldest version. Node 0 plays the release before, which stays at its version.
func TestOnlyAnActiveNodeRaisesItsPeersToTheOldestVersion(t *testing.T) {
	w := newWorld(3, usual(), t.Fatalf)
	for _, n := range w.nodes[:2] {
		n.version = 3
		n.restartAs(3 + n.id)
	}
	w.tick(w.cfg.StartupTimeout, true)
	w.wantVersions("node 0 is active", 3, 3, 0)
	if told := w.nodes[1].m.peers.byID(0).toldVersion; told != 0 {
		t.Errorf("the standby has announced version %d", told)
	}
	w.nodes[0].restartAs(4)
	w.wantVersions("node 1 has taken over", 4, 4, 0)
}

// While a node is added, it may be in the lists of only some nodes.
func TestVersionWaitsForAnUnlistedNode(t *testing.T) {
	w := newWorldAtVersion4(3, t.Fatalf)
	w.nodes[0].peers = "n0:1,n1:1"
	w.cut[[2]int{0, 2}], w.cut[[2]int{2, 0}] = "silent", "silent"
	for _, n := range w.nodes {
		n.restartAs(4 + n.id%2)
	}
	w.wantVersions("nodes 0 and 2 are old", 4, 4, 4)
	w.nodes[0].restartAs(5)
	w.wantVersions("node 0 knows of node 2 only from node 1", 4, 4, 4)
}

// Nodes go forth and back between releases. The version is that of the oldest release when all run, and
// never falls. The world checks that no node gets a message that it can't read.
func TestVersionInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorldAtVersion4(rapid.IntRange(1, 4).Draw(t, "nodes"), t.Fatalf)
		for _, n := range w.nodes {
			n.restartAs(4)
		}
		version := 4
		for range rapid.IntRange(1, 8).Draw(t, "restarts") {
			n := w.nodes[rapid.IntRange(0, len(w.nodes)-1).Draw(t, "node")]
			n.restartAs(rapid.IntRange(version, 6).Draw(t, "speaks"))
			version = slices.MinFunc(w.nodes, func(a, b *node) int { return a.speaks - b.speaks }).speaks
			w.wantVersions("after a restart", slices.Repeat([]int{version}, len(w.nodes))...)
		}
	})
}
