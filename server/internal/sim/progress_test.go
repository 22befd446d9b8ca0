package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

var largeKey = strings.Repeat("k", 2*largeFrame)

func (w *world) problems(id int) string {
	return strings.Join(w.nodes[id].status().Problems, "\n")
}

// The large packets of the active node are lost, so it can't commit. The other two are a healthy majority.
func TestLeaderWithoutDataResigns(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.lossy[w.way(0, 1)], w.lossy[w.way(0, 2)] = forever, forever
	for round, aside := range []Time{10 * time.Second, 20 * time.Second, 40 * time.Second} {
		began := w.now
		if w.try(largeKey+string(rune('a'+round))) == 0 || w.now-began > 4*failureTimeout || w.serving().id == 0 {
			t.Fatalf("round %d: node %d is active after %v", round, w.serving().id, w.now-began)
		}
		if !strings.Contains(w.problems(0), "check the MTU") {
			t.Errorf("round %d: the problems of node 0 are %q", round, w.problems(0))
		}
		if w.run(aside - failureTimeout); w.serving().id == 0 {
			t.Fatalf("round %d: node 0 is active again within %v", round, aside)
		}
		w.await(settleSoon, func() string {
			return when(w.serving() != w.nodes[0] || w.uncaughtUp() != "", "node 0 is not active again")
		})
	}
	clear(w.lossy)
	if w.run(2 * time.Minute); w.problems(0) != "" {
		t.Errorf("the problem stays: %q", w.problems(0))
	}
}

// Only the node that has resigned has the last change, so no other node can be elected. It waits for its own failure
// timeout, and then takes the role again, although its time aside is not over.
func TestResignedNodeIsBetterThanNone(t *testing.T) {
	w := newWorld(t, 1, 2, majority)
	first := w.nodes[0]
	first.failureTimeout = 3 * failureTimeout
	w.startAll()
	w.calm()
	w.lossy[w.way(0, 1)] = forever
	first.ask(request{op: protocol.OpAcquire, key: largeKey, lease: time.Minute})
	w.until("node 0 resigns", func() bool { return !first.proc.active() })
	w.checkService()
	clear(w.lossy)

	began := w.now
	for w.serving() == nil {
		w.run(monitorEvery)
		w.checkService()
	}
	took := w.now - began
	if w.serving() != first || took < first.failureTimeout || took > first.failureTimeout+3*heartbeat {
		t.Errorf("node %d is active after %v", w.serving().id, took)
	}
}

// One standby gets no changes. Both ends say so, and the active node serves on.
func TestStandbyWithoutData(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.lossy[w.way(0, 2)] = forever
	w.try(largeKey)
	w.run(5 * failureTimeout)
	leader, standby := w.nodes[0].status(), w.nodes[2].status()
	if leader.Role != "active" || leader.Peers[0].NoData || !leader.Peers[1].NoData || len(leader.InSync) != 1 || !standby.NoData || w.nodes[1].status().NoData {
		t.Errorf("node 0 says %+v\nnode 2 says %+v", leader, standby)
	}
	clear(w.lossy)
	w.recover()
	if w.run(failureTimeout); w.nodes[0].status().Peers[1].NoData || w.nodes[2].status().NoData {
		t.Error("the problem stays")
	}
}

// Slow disks are no reason to resign: every node would be as slow.
func TestSlowDisksKeepTheirLeader(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.plan.slowLog = 2 * time.Second
	for _, key := range []string{"a", "b", "c"} {
		w.try(key)
	}
	if s := w.nodes[0].status(); s.StepDowns > 0 || len(s.Problems) > 0 {
		t.Errorf("%+v", s)
	}
}

// The first node reaches only the active one of five. It could not be elected, so it is not offered the role.
func TestNoFailbackWithoutMajority(t *testing.T) {
	w := startCluster(t, 1, 5, majority)
	for id := 2; id < 5; id++ {
		w.split(0, id)
	}
	w.run(4 * time.Second)
	clear(w.counts)
	w.run(15 * time.Second)
	if n := w.counts["this node is active"]; n > 0 || w.counts["handoff aborted"] > 0 || w.serving().id != 1 {
		t.Errorf("%d promotions, %d aborted handoffs", n, w.counts["handoff aborted"])
	}
}

// One machine is gone without a word, and another node restarts with a long startup timeout.
func TestMajorityDoesNotWaitForTheStartupTimeout(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.plan.startupTimeout = 30 * time.Second
	for id := 1; id < 3; id++ {
		w.split(0, id)
	}
	w.nodes[0].kill()
	w.nodes[2].kill()
	w.nodes[2].start()
	if w.run(3 * failureTimeout); w.serving() == nil {
		t.Error("no node is active")
	}
}

// A lease of a day ends on time after a restart at any moment of it.
func TestRestartAddsUnderASecond(t *testing.T) {
	for seed := range uint64(30) {
		w := startCluster(t, seed, 1, majority)
		n := w.nodes[0]
		sleep := func(d Time) { // which costs no ticks
			n.proc.pause(d)
			w.run(d + time.Second)
		}
		end := w.now + 24*time.Hour
		n.ask(request{op: protocol.OpAcquire, key: "key", lease: 24 * time.Hour})
		w.run(time.Second)
		sleep(20 * time.Hour)
		w.run(w.between(10*time.Second, 11*time.Second))
		n.kill()
		n.start()
		w.run(time.Second)
		sleep(end - w.now - 10*time.Second)
		if w.run(end - w.now - heartbeat/2); w.try("key") != 0 {
			t.Errorf("seed %d: the lease ends early", seed)
		}
		if w.run(end + time.Second - w.now); w.try("key") == 0 {
			t.Errorf("seed %d: the lease ends more than a second late", seed)
		}
	}
}

// The files stay within their room while locks come and go, and up to the size of table that Fill allows.
func TestLogStaysInItsRoom(t *testing.T) {
	const room = 1 << 20
	w := newWorld(t, 1, 1, majority)
	w.plan.snapshotAfter = 32 << 20
	n := w.nodes[0]
	n.start()
	w.calm()
	m, held := n.proc.quorum, 0
	m.SetSpace(n.proc.clock(), 0, room)
	for i := range 20_000 {
		lease := time.Millisecond
		if i%10 == 0 && m.Fill() <= 1 {
			lease, held = time.Minute, held+1
		}
		n.ask(request{op: protocol.OpAcquire, key: fmt.Sprintf("%0200d", i), wait: protocol.NoQueue, lease: lease})
		if w.run(time.Millisecond); n.proc.wal.Size() > room*3/4 {
			t.Fatalf("the log has %d bytes with %d locks", n.proc.wal.Size(), held)
		}
	}
	if held < 400 || held > 1100 || m.Fill() < 0.9 || w.counts["compactions"] > 100 {
		t.Errorf("%d locks fit, the fill is %.2f, and there were %d compactions", held, m.Fill(), w.counts["compactions"])
	}
}

// An active node that learns of a later term before it knows the winner says so.
func TestReasonOfDeposedNode(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	w.nodes[0].failureTimeout = time.Minute
	w.startAll()
	w.calm()
	w.split(0, 1)
	w.split(0, 2)
	w.run(3 * time.Second)
	w.heal(0, 2)
	w.run(3 * time.Second)
	if w.counts["this node is no longer active: another node is being elected, or was"] != 1 {
		t.Error(w.counts)
	}
}
