package quorum

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/quorum/wal"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
)

// startCluster returns a calm cluster without clients and faults.
func startCluster(seed uint64, nodes int) *world {
	w := newWorld(seed, nodes)
	for _, n := range w.nodes {
		n.start()
	}
	w.until("the cluster is calm", w.calm)
	return w
}

// try acquires a key for a minute without waiting. It returns the token, 0 if the key is held.
func (w *world) try(key string) uint64 {
	var answer *reply
	c := &simClient{w: w}
	c.persist(request{op: protocol.OpAcquire, key: key, wait: protocol.NoQueue, lease: time.Minute}, func(a *reply) { answer = a })
	w.until("the acquire is answered", func() bool { return answer != nil })
	return answer.token
}

// forceNewCluster does what stiled --force-new-cluster does.
func (n *simNode) forceNewCluster() error {
	log, batches, err := wal.OpenMarked(n.disk, nil)
	must(err)
	state, err := Load(batches)
	must(err)
	batch, err := state.ForceNewCluster(n.w.rng.Uint64())
	if err != nil {
		return err
	}
	return log.Append(0, batch)
}

// One survivor founds a new cluster with its locks, also if all nodes lose power meanwhile. Its log
// may have snapshots and changes of members.
func TestForceNewCluster(t *testing.T) {
	for seed := range uint64(60) {
		w := startCluster(seed, 3+2*int(seed%2))
		w.snapshotAfter = 256
		keys, last := 1+w.rng.IntN(30), uint64(0)
		w.wipe(w.nodes[0])
		w.until("the disk is replaced", w.calm)
		for i := range keys {
			last = w.try(fmt.Sprint("k", i))
		}
		w.run(beat)
		survivor := w.nodes[w.rng.IntN(len(w.nodes))]
		for _, n := range w.nodes {
			if n.p.kill(true); n != survivor {
				n.disk = waltest.New()
			}
			n.startAfter(0)
		}
		must(survivor.forceNewCluster())
		w.run(w.between(0, 400*time.Millisecond))
		w.powerCut()
		w.settle()
		survivor.p.kill(true)
		for i := range keys {
			if w.try(fmt.Sprint("k", i)) != 0 {
				t.Fatalf("seed %d: lock %d is lost", seed, i)
			}
		}
		if token := w.try("new"); token <= last {
			t.Fatalf("seed %d: token %d after %d", seed, token, last)
		}
	}
}

// If the majority was not lost after all, no second cluster begins beside it.
func TestForceNewClusterByMistake(t *testing.T) {
	w := startCluster(1, 3)
	w.try("held")
	n := w.nodes[0]
	n.p.kill(false)
	must(n.forceNewCluster())
	n.start()
	w.run(10 * time.Second)
	if s := n.p.member.Status(); s.Role != "joining" || !strings.Contains(s.Reason, "--discard-log") {
		t.Errorf("the node is %s: %s", s.Role, s.Reason)
	}
	if w.try("held") != 0 {
		t.Error("the lock is lost")
	}
}

func TestForceNewClusterNeedsATable(t *testing.T) {
	for name, s := range map[string]State{"no log": {}, "half a snapshot": {base: base(7), entries: []*pb.Entry{entry(1, 8)}}} {
		if _, err := s.ForceNewCluster(1); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// A node that starts from a backup joins as a new member.
func TestRestoredDisk(t *testing.T) {
	w := startCluster(1, 3)
	n := w.nodes[2]
	n.backup, n.backupID = n.disk.Clone(), n.p.member.id
	w.try("held")
	w.restore(n)
	w.powerCut()
	w.settle()
	if w.active().member.counts(n.backupID) || w.try("held") != 0 {
		t.Error("the identity in the backup still counts, or the lock is lost")
	}
}

// The log of a member that was replaced looks like that of another cluster, so only an operator discards it.
func TestReplacedMember(t *testing.T) {
	w := startCluster(1, 3)
	n := w.nodes[2]
	old := n.disk.Clone()
	w.wipe(n)
	w.settle()
	n.p.kill(false)
	n.disk = old
	n.start()
	w.run(5 * time.Second)
	if p := w.active().member.Status().Peers[1]; p.Replicating || !strings.Contains(p.Problem, "--discard-log") {
		t.Errorf("the active node says of it: %+v", p)
	}
}

// A node catches up although the log is compacted again while the node stores its new beginning.
func TestCompactionOvertakesNode(t *testing.T) {
	w := startCluster(1, 3)
	leader, n := w.active().member, w.nodes[2]
	compact := func() {
		before := leader.base().GetIndex()
		leader.table.bytes += 1 << 20
		w.until("the log is compacted", func() bool { return leader.base().GetIndex() > before })
	}
	n.p.kill(false)
	w.try("held")
	compact()
	n.start()
	for leader.raft.Status().Progress[n.p.member.id].PendingSnapshot == 0 {
		w.run(10 * time.Microsecond)
	}
	n.p.pause(timeout / 2)
	compact()
	w.settle()
}

// If a restored node has helped to elect a node that lacks changes, the node that has them keeps its log.
func TestClusterLostChanges(t *testing.T) {
	w := startCluster(1, 3)
	w.run(beat)
	w.nodes[2].p.kill(false)
	backup := w.nodes[1].disk.Clone()
	w.try("a")
	w.try("b")
	w.nodes[0].p.kill(false)
	w.nodes[1].p.kill(false)
	w.nodes[1].disk = backup
	w.nodes[1].start()
	w.nodes[2].start()
	w.try("c")
	defer func() {
		if why, _ := recover().(failed); !strings.Contains(string(why), "n0 fails: the cluster has lost changes") {
			t.Errorf("got %q", why)
		}
	}()
	w.nodes[0].start()
	w.run(timeout)
}

// A restored node and one that has lost the active node are a majority without the latest locks.
// They elect nobody before the active node has checked the restored log.
func TestRestoredDiskBesideLaggingNode(t *testing.T) {
	for seed := range uint64(20) {
		w := startCluster(seed, 3)
		restored, lagging := w.nodes[1+seed%2], 2-seed%2
		backup := restored.disk.Clone()
		w.blocked[0][lagging], w.blocked[lagging][0] = true, true
		w.try("held")
		w.run(w.between(timeout, 2*timeout))
		restored.p.kill(true)
		restored.disk, restored.restored = backup, true
		restored.start()
		w.run(timeout)
		w.settle()
		if w.try("held") != 0 {
			t.Fatalf("seed %d: the lock is lost", seed)
		}
	}
}
