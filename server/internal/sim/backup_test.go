package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// startFrom replaces the process of the node with one that starts from a backup.
func (n *node) startFrom(backup *waltest.Disk) {
	n.kill()
	n.disk.files, n.disk.damaged = backup, true
	n.start()
}

// The backup has other entries than the cluster has committed, but it never took them for committed. So no lock is lost,
// and the node joins again by itself.
func TestRestoredDiskWithUncommittedEntries(t *testing.T) {
	w := startCluster(t, 1, 3, majority, noFailback)
	n := w.nodes[0]
	w.try("held")
	w.splitFromAll(n.id)
	for i := range 40 {
		n.acquire(fmt.Sprint("uncommitted", i), "")
		w.run(moment)
	}
	n.disk.backup, n.disk.backupID = n.disk.files.Clone(), n.engine().ID
	w.run(failureTimeout)
	w.healAll()
	w.calm()
	w.run(heartbeat) // until the node has acknowledged the entries that replace those
	w.restore(n)
	if n.engine().ID == n.disk.backupID || w.try("held") != 0 {
		t.Error("the node has kept its identity, or the lock is lost")
	}
}

// A node that discards its log shows nothing of it any more, and does not find it again after a power cut.
func TestDiscardedLogLeavesNoTrace(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	active, n := w.nodes[0], w.nodes[2]
	token := w.try("released")
	w.run(failureTimeout)
	backup, oldID := n.disk.files.Clone(), n.engine().ID
	active.release("released", token)
	w.run(heartbeat)
	w.split(active.id, n.id)
	n.startFrom(backup)
	w.until("the node shows the lock of its backup", func() bool { return strings.Contains(n.table(), "released") })

	active.muteTo(n.id, true) // so that no new log replaces the old one
	w.healAll()
	w.until("the node follows the active node", func() bool { return n.status().Lag != nil })
	w.run(2 * heartbeat)
	if table := n.table(); strings.Contains(table, "released") {
		t.Errorf("the node still shows %q", table)
	}
	if lag, all := *n.status().Lag, active.engine().Applied; lag != all {
		t.Errorf("the node says that it lacks %d of %d entries", lag, all)
	}
	n.powerOff()
	n.start()
	if n.engine().ID == oldID {
		t.Error("the node starts with the discarded log")
	}
}

// A restored node was elected by a node that lags, while the active node was out of reach. A late heartbeat of that node
// shows that the log is outdated.
func TestActiveNodeThatDiscardsItsLogStepsDown(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	first, restored, lagging := w.nodes[0], w.nodes[1], w.nodes[2]
	w.run(heartbeat)
	lagging.kill()
	backup := restored.disk.files.Clone()
	w.fill(10)
	var late []byte
	w.tap = func(_, to *node, payload []byte) {
		if to == restored && engineMessage(payload).GetType() == pb.MsgHeartbeat {
			late = slices.Clone(payload)
		}
	}
	w.until("the active node sends a heartbeat", func() bool { return late != nil })
	w.tap = nil
	first.kill()
	restored.startFrom(backup)
	lagging.start()
	w.until("the restored node is active", func() bool { return w.serving() == restored })
	restored.proc.member.Receive(restored.proc.clock(), uint8(first.id), late)
	if s := restored.status(); s.Role != "joining" || w.serving() != nil {
		t.Errorf("the node is %s, in the mode %s", s.Role, s.Mode)
	}
}

// A node waits for the check of its log only while another node may be active (quorum.md 5).
func TestNoWaitForALogCheckWithoutAnActiveNode(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.powerOffAll()
	w.startAll()
	w.run(w.plan.startupTimeout / 2)
	if w.serving() == nil {
		t.Error("no node is active")
	}
}
