package sim

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// forceNewCluster does what stiled --force-new-cluster does.
func (n *node) forceNewCluster() error {
	log, state := n.openLog()
	batch, err := state.ForceNewCluster(n.s.rng.Uint64())
	if err != nil {
		return err
	}
	return log.Append(0, batch)
}

// storedTable returns the table of a process as --force-new-cluster would read it from the files of sync mode.
func (p *process) storedTable() quorum.StoredTable {
	locks := locktable.New(locktable.Config{MaxFinished: 1 << 16, MaxWaitersPerKey: 1, RememberFinished: rememberFinished})
	locks.Follow(0)
	source := replication.NewSource(p.Shards(), p.With, nil, p.Now, (*locktable.Shard).Snapshot)
	for more := true; more; {
		var rows []byte
		rows, _, more = source.Rows(math.MaxInt, nil)
		for len(rows) > 0 {
			var rec replication.Record
			var err error
			rows, err = replication.DecodeRecord(rows, &rec)
			p.n.must(err)
			locks.Apply(0, &rec.Change)
		}
	}
	return quorum.StoredTable{Locks: locks, Epoch: p.n.disk.epoch, Version: p.member.Version()}
}

// A log that begins with a table founds a cluster, also if all nodes lose power meanwhile, and if the command is repeated.
func TestClusterFromATable(t *testing.T) {
	for seed := range uint64(30) {
		w := startCluster(t, seed, 3, majority, func(p *plan) { p.tail = 256 << (seed % 7) })
		keys, last := 1+w.rng.IntN(30), uint64(0)
		for i := range keys {
			last = w.try(fmt.Sprint("k", i))
		}
		table, image := w.active().proc.storedTable(), w.active().proc.image()
		founder := w.nodes[w.rng.IntN(len(w.nodes))]
		for _, n := range w.nodes {
			n.powerOff()
			n.disk.files = waltest.New()
			w.restart(n, 0)
		}
		log, _ := founder.openLog()
		for index, batch := range quorum.LogOf(table, quorum.NewID(uint8(founder.id), w.rng.Uint64())) {
			founder.must(log.Append(index, batch))
			w.originals[entryID{index, 1}] = original{image, false} // for checkRestored
		}
		if seed%2 == 0 {
			founder.must(founder.forceNewCluster())
		}
		w.run(w.between(0, 400*time.Millisecond))
		w.faultAllDown()
		w.recover()
		founder.powerOff()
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

// One survivor founds a new cluster with its locks, also if all nodes lose power meanwhile. Its log
// may have snapshots and changes of members.
func TestForceNewCluster(t *testing.T) {
	for seed := range uint64(60) {
		w := startCluster(t, seed, 3+2*int(seed%2), majority, func(p *plan) { p.tail = 256 << (seed % 7) })
		w.plan.snapshotAfter = 256
		keys, last := 1+w.rng.IntN(30), uint64(0)
		w.replaceDisk(0)
		w.calm()
		for i := range keys {
			last = w.try(fmt.Sprint("k", i))
		}
		w.run(heartbeat)
		survivor := w.nodes[w.rng.IntN(len(w.nodes))]
		for _, n := range w.nodes {
			if n.powerOff(); n != survivor {
				n.disk.files = waltest.New()
			}
			w.restart(n, 0)
		}
		survivor.must(survivor.forceNewCluster())
		w.run(w.between(0, 400*time.Millisecond))
		w.faultAllDown()
		w.recover()
		survivor.powerOff()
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
	w := startCluster(t, 1, 3, majority)
	w.try("held")
	n := w.nodes[0]
	n.kill()
	n.must(n.forceNewCluster())
	n.start()
	w.run(10 * time.Second)
	if s := n.status(); s.Role != "joining" || !strings.Contains(s.Reason, "--discard-log here") {
		t.Errorf("the node is %s: %s", s.Role, s.Reason)
	}
	if w.try("held") != 0 {
		t.Error("the lock is lost")
	}
}

// A node that starts from a backup joins as a new member.
func TestRestoredDisk(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	n := w.nodes[2]
	n.disk.backup, n.disk.backupID = n.disk.files.Clone(), n.engine().ID
	w.try("held")
	w.run(moment) // until this node has it too
	w.restore(n)
	w.faultAllDown()
	w.recover()
	if slices.Contains(w.serving().engine().Voters, n.disk.backupID) || w.try("held") != 0 {
		t.Error("the identity in the backup still counts, or the lock is lost")
	}
}

// The log of a member that was replaced looks like that of another cluster, so only an operator discards it.
func TestReplacedMember(t *testing.T) {
	for id, place := range map[int]int{0: 0, 2: 1} {
		w := startCluster(t, 1, 3, majority)
		n := w.nodes[id]
		old := n.disk.files.Clone()
		w.replaceDisk(n.id)
		w.recover()
		n.kill()
		n.disk.files, n.disk.damaged = old, true
		n.start()
		w.try("held")
		w.run(10 * time.Second)
		status := w.serving().status()
		if p := status.Peers[place]; p.Replicating || !strings.Contains(p.Problem, "--discard-log") {
			t.Errorf("the active node says of it: %+v", p)
		}
		if len(status.Problems) > 0 {
			t.Errorf("the active node blames something else too: %q", status.Problems)
		}
	}
}

// A node catches up although the log is compacted again while the node stores its new beginning.
func TestCompactionOvertakesNode(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	leader, n := w.serving(), w.nodes[2]
	compact := func() {
		for i, before := 0, w.counts["compactions"]; w.counts["compactions"] < before+2; i++ { // on both nodes that run
			leader.acquire(fmt.Sprintf("%v%0200d", w.now, i), "")
			w.run(time.Millisecond)
		}
	}
	n.kill()
	w.try("held")
	compact()
	sent := false
	w.tap = func(_, _ *node, payload []byte) { sent = sent || engineMessage(payload).GetType() == pb.MsgSnap }
	n.start()
	w.until("the node is sent a new beginning", func() bool { return sent })
	n.proc.pause(failureTimeout / 2)
	compact()
	w.recover()
}

// If a restored node has helped to elect a node that lacks changes, the node that has them keeps its log.
func TestClusterLostChanges(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(heartbeat)
	w.nodes[2].kill()
	backup := w.nodes[1].disk.files.Clone()
	w.try("a")
	w.try("b")
	w.nodes[0].kill()
	w.nodes[1].kill()
	w.nodes[1].disk.files, w.nodes[1].disk.damaged = backup, true
	w.nodes[1].start()
	w.nodes[2].start()
	w.try("c")
	why := ""
	w.failed = func(text string) { why = text }
	w.nodes[0].start()
	w.until("the node gives up", func() bool { return why != "" })
	if !strings.Contains(why, "n0 gives up: the cluster has lost changes") {
		t.Errorf("got %q", why)
	}
}

// A restored node and one that has lost the active node are a majority without the latest locks.
// They elect nobody before the active node has checked the restored log.
func TestRestoredDiskBesideLaggingNode(t *testing.T) {
	for seed := range uint64(20) {
		w := startCluster(t, seed, 3, majority)
		restored, lagging := w.nodes[1+seed%2], 2-int(seed%2)
		backup := restored.disk.files.Clone()
		w.split(0, lagging)
		w.try("held")
		w.run(w.between(failureTimeout, 2*failureTimeout))
		restored.powerOff()
		restored.disk.files, restored.disk.damaged = backup, true
		restored.start()
		w.run(failureTimeout)
		w.recover()
		if w.try("held") != 0 {
			t.Fatalf("seed %d: the lock is lost", seed)
		}
	}
}

// stored returns the cluster version that a release needs to read the node's disk.
func (n *node) stored(t *testing.T) int {
	t.Helper()
	loader := quorum.Loader{Newest: n.speaks()}
	err := wal.Read(n.disk.files, loader.Add)
	if err != nil {
		t.Fatal(err)
	}
	state, err := loader.State()
	if err != nil {
		t.Fatal(err)
	}
	return state.Version()
}

func TestVersionIsInTheLog(t *testing.T) {
	w := newWorld(t, 1, 3, majority, func(p *plan) { p.clients, p.keys = 4, 3 })
	want := func(when string, version int, nodes ...*node) {
		t.Helper()
		w.run(5 * time.Second)
		for _, n := range nodes {
			if got, stored := n.proc.member.Version(), n.stored(t); got != version || stored != version {
				t.Fatalf("%s: node %d is at version %d, and its disk at %d; want %d", when, n.id, got, stored, version)
			}
		}
	}
	restart := func(n *node, old bool) {
		if n.proc != nil {
			n.powerOff()
		}
		n.old = old
		n.start()
	}
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	b.old = true
	w.begin()
	want("a standby is old", versions.Oldest, a, b, c)
	c.kill()
	restart(b, false)
	want("a member is down, and may come back old", versions.Oldest, a, b)
	restart(c, true)
	want("it has come back old", versions.Oldest, a, b, c)
	restart(c, false)
	want("all are new", versions.Newest+1, a, b, c)

	compactions := w.counts["compactions"]
	w.until("the entry is compacted away", func() bool { return w.counts["compactions"] > compactions+12 })
	for _, n := range w.nodes {
		n.powerOff()
	}
	a.start()
	want("one node runs alone", versions.Newest+1, a)
	b.start()
	c.disk.files = waltest.New()
	c.start()
	want("a node has a new disk", versions.Newest+1, a, b, c)
}

// The first node returns from a power cut, and nothing ever closes the connection that the active node has to its
// earlier process. Its changes arrive over the other connection, so there is no silence.
func TestFailbackAfterAPowerCutWithoutReset(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	first := w.nodes[0]
	first.proc.stop()
	w.until("the first node has ended", func() bool { return first.proc == nil })
	first.start()
	w.run(heartbeat)
	w.nodes[1].proc.outs[0].fwd.stalled = true
	first.proc.end("the power is off", func() bool { return true })
	first.start()
	w.try("k") // so that there are changes all the time
	w.run(5 * time.Second)
	w.roles(0)
}
