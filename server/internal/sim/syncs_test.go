package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func (w *world) powerOffAll() {
	for _, n := range w.nodes {
		n.powerOff()
	}
}

// A commit takes so long here that the active node announces it without an entry.
func TestOneSyncForEachEntry(t *testing.T) {
	const grants = 20
	w := startCluster(t, 1, 3, majority, func(p *plan) { p.snapshotAfter = 1 << 20 })
	w.run(time.Second)
	w.plan.slowLog = 6 * time.Millisecond
	before := w.counts["writes of the log"]
	for i := range grants {
		w.try(fmt.Sprint(i))
		w.run(moment)
	}
	if got, want := w.counts["writes of the log"]-before, grants*len(w.nodes); got != want {
		t.Errorf("%d writes, want %d", got, want)
	}
}

// No disk says that the last change is committed. Any majority has it all the same.
func TestLastChangeOutlastsAPowerCut(t *testing.T) {
	for lost := range 3 {
		w := startCluster(t, 1, 3, majority)
		w.run(time.Second)
		token := w.try("released")
		w.try("held")
		w.nodes[0].release("released", token)
		w.run(heartbeat) // all nodes learn of the commit
		commit := w.nodes[0].engine().Commit
		w.powerOffAll()
		for _, n := range w.nodes {
			if n.id == lost {
				continue
			}
			n.start()
			if n.engine().Commit >= commit {
				t.Fatalf("node %d has stored the commit, so this shows nothing", n.id)
			}
		}
		if w.try("held") != 0 || w.try("released") <= token {
			t.Errorf("without node %d, a grant or a release is lost", lost)
		}
	}
}

// A node without a majority shows what its disk has as committed.
func TestIdleClusterStoresItsLastCommit(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.nodes[0].release("key", w.try("key"))
	w.run(700 * time.Millisecond)
	before := w.counts["writes of the log"]
	w.run(time.Minute)
	if more := w.counts["writes of the log"] - before; more != 0 {
		t.Errorf("the idle cluster has written %d more times", more)
	}
	w.powerOffAll()
	for _, n := range w.nodes {
		n.start()
		w.run(2 * failureTimeout)
		if table := n.table(); strings.Contains(table, "key") {
			t.Errorf("node %d shows a lock that was released:\n%s", n.id, table)
		}
		n.kill()
	}
}

// With the oldest version, a node would refuse an active node that it no longer lists.
func TestClusterVersionIsStoredAtOnce(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	for _, n := range w.nodes {
		w.until("the version is raised", func() bool { return n.proc.member.Version() == n.speaks() })
	}
	w.run(moment)
	w.powerOffAll()
	for _, n := range w.nodes {
		n.start()
		if got := n.proc.member.Version(); got != n.speaks() {
			t.Errorf("node %d starts with the cluster version %d, want %d", n.id, got, n.speaks())
		}
	}
}

// With the earlier members, a node could wait for the vote of one that is gone.
func TestMembersAreStoredAtOnce(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(time.Second)
	w.replaceDisk(2)
	w.calm()
	w.run(heartbeat) // all nodes learn of the commit
	want := w.nodes[0].engine()
	w.powerOffAll()
	for _, n := range w.nodes {
		n.start()
		n.proc.member.Tick(n.proc.clock())
		if got := n.engine(); got.Applied != want.Applied || !slices.Equal(got.Voters, want.Voters) {
			t.Errorf("node %d starts with %+v, want the entries and members of %+v", n.id, got, want)
		}
		n.kill()
	}
}

// An entry waits for a busy disk, and a commit index follows it. The entry must still be synced before it is acknowledged.
func TestCommitIndexCancelsNoSync(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(time.Second)
	active, slow, fast := w.nodes[0], w.nodes[1], w.nodes[2]
	slow.disk.slowLog = 80 * time.Millisecond
	fast.disk.slowLog = 20 * time.Millisecond

	// The fast standby commits the first grant while the slow standby still writes it.
	active.acquire("first", "")
	w.run(5 * time.Millisecond)

	// Only the slow standby gets the second grant. The commit index of the first grant arrives after it.
	active.muteTo(fast.id, true)
	second := active.ask(request{op: protocol.OpAcquire, key: "second", lease: time.Minute})
	w.until("the acquire is answered", func() bool { return second.answer != nil })
	if second.answer.token == 0 {
		t.Fatal("the key was not granted, so this shows nothing")
	}

	w.powerOffAll()
	slow.start()
	fast.start()
	if w.try("second") != 0 {
		t.Error("the confirmed grant is lost")
	}
}
