package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// longLog keeps next to nothing of the log in memory, and takes no snapshot by itself.
func longLog(p *plan) { p.snapshotAfter, p.tail = 32<<20, 1<<10 }

// fill takes that many locks, one after the other. The function that it returns checks that they are held.
func (w *world) fill(keys int) (held func()) {
	prefix := fmt.Sprint(w.now)
	for i := range keys {
		if w.try(fmt.Sprint(prefix, i)) == 0 {
			w.t.Fatalf("lock %d was not granted", i)
		}
	}
	return func() {
		w.t.Helper()
		if got := strings.Count(w.serving().table(), prefix); got < keys {
			w.t.Fatalf("%d of %d locks are left", got, keys)
		}
	}
}

// No snapshot could be committed here, as the majority needs the node that lags.
func TestLaggingNodeGetsTheLogFromTheFiles(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	w.nodes[2].kill()
	held := w.fill(60)
	w.nodes[1].kill()
	reads := w.counts["reads of the log"]
	w.nodes[2].start()
	if w.try("later") == 0 {
		t.Fatal("nothing is committed")
	}
	if w.counts["reads of the log"] < reads+10 || w.counts["compactions"] > 0 {
		t.Errorf("%d reads and %d compactions", w.counts["reads of the log"]-reads, w.counts["compactions"])
	}
	w.nodes[0].kill()
	w.nodes[1].start()
	w.until("another node is active", func() bool { return w.serving() != nil })
	held()
}

// A node that still reads its log is not ready, and leaves the role to one that has the table.
func TestNodeThatReadsItsLogIsNotActive(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	held := w.fill(400)
	first := w.nodes[0]
	first.kill()
	w.until("the second node is active", func() bool { return w.serving() == w.nodes[1] })
	w.plan.slowLog = 60 * time.Millisecond
	first.start()
	w.run(w.plan.failback + 2*failureTimeout)
	if s := first.status(); s.Complete || !s.Syncing || w.serving() != w.nodes[1] || w.nodes[1].status().Handoffs > 0 {
		t.Fatalf("the node does not wait for its table: %+v", s)
	}
	w.plan.slowLog, first.disk.logHangs = 4*time.Millisecond, 0
	w.nodes[1].kill()
	w.until("a node is active", func() bool { return w.serving() != nil })
	if w.serving() != w.nodes[2] {
		t.Errorf("n%d is active", w.serving().id)
	}
	w.nodes[1].start()
	w.recover()
	held()
}

// A majority commits without the active node's own disk. After a handoff its table is ahead of what the engine
// has passed on, and the engine must still find those entries in memory.
func TestHandoffAheadOfTheOwnDisk(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	n := w.nodes[0]
	n.disk.logHangs = w.now + 2*time.Second
	for i := range 30 {
		n.acquire(fmt.Sprintf("%0200d", i), "")
		w.run(moment)
	}
	hangEnds := n.disk.logHangs
	n.disk.logHangs += time.Second // for the next write, which has all those entries
	w.run(hangEnds + moment - w.now)
	_, err := n.proc.member.HandOff(n.proc.clock(), 1)
	n.must(err)
	w.until("the second node is active", func() bool { return w.serving() == w.nodes[1] })
	w.run(3 * time.Second)
	if n.table() != w.nodes[1].table() {
		t.Errorf("the table is\n%s", n.table())
	}
}

// The files of any node, or of all, are lost, and with them the entries that are not in memory.
func TestLostFilesOfALongLog(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		lose  []int
	}{"single": {1, []int{0}}, "active": {3, []int{0}}, "standby": {3, []int{2}}, "all": {3, []int{0, 1, 2}}} {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, c.nodes, majority, longLog)
			for range 2 {
				held := w.fill(30)
				for _, id := range c.lose {
					w.nodes[id].disk.damaged = true
					w.nodes[id].loseFiles()
				}
				w.run(4 * heartbeat)
				for _, n := range w.nodes {
					if n.proc.filesLost {
						t.Fatalf("n%d has not written its log again", n.id)
					}
					n.disk.damaged = false
				}
				w.faultAllDown()
				w.recover()
				held()
			}
		})
	}
}

// A node that is to stop finishes the repair first.
func TestStopWaitsForTheRepair(t *testing.T) {
	w := startCluster(t, 1, 1, majority, longLog)
	held, n := w.fill(30), w.nodes[0]
	w.plan.slowLog = 50 * time.Millisecond // longer than a process takes to end
	n.disk.damaged = true
	n.loseFiles()
	n.proc.member.Stop(n.proc.clock())
	w.until("the node has stopped", func() bool { return n.proc == nil })
	n.disk.damaged = false
	n.start()
	w.calm()
	held()
}

// A node that has stepped down with uncommitted changes has its whole table again when it stops.
func TestStopWaitsForTheTable(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	w.fill(100)
	n := w.nodes[0]
	p := n.proc
	w.nodes[1].kill()
	w.nodes[2].kill()
	n.acquire("uncommitted", "")
	w.until("the node steps down", func() bool { return p.mode != contract.Serve })
	p.member.Stop(p.clock())
	w.until("the node tells its clients that it stops", func() bool { return p.mode == contract.Ending })
	if held := strings.Count(string(p.digest()), "\n"); held < 100 {
		t.Errorf("its table has %d lines", held)
	}
}

// The process waits for its last commit before it lists the held locks, and a step-down would empty the table.
func TestStoppedNodeKeepsItsTable(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	w.fill(100)
	n := w.nodes[0]
	p := n.proc
	p.done = true // so that the process stays
	w.nodes[1].proc.pause(time.Minute)
	w.nodes[2].proc.pause(time.Minute)
	n.acquire("uncommitted", "")
	p.stop()
	w.until("the node tells its clients that it stops", func() bool { return p.mode == contract.Ending })
	for end := w.now + 2*failureTimeout; w.now < end; w.run(time.Millisecond) {
		held := strings.Count(string(p.digest()), "\n")
		if held < 100 {
			t.Fatalf("its table has %d lines", held)
		}
	}
}

// A standby needs a snapshot of the active node for its repair. If it has to stop without that, it says so.
func TestStopBeforeTheRepairIsLogged(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	w.fill(30)
	n := w.nodes[2]
	w.split(2, 0)
	n.disk.damaged = true
	n.loseFiles()
	n.proc.member.Stop(n.proc.clock())
	w.until("the node has stopped", func() bool { return n.proc == nil })
	if w.counts["stopping before the lost files of the log are written again"] != 1 {
		t.Error("the node stops silently")
	}
}

// Without its files a node can't read its table again, so it must not go on with a part of it.
func TestLostFilesBeforeAStepDown(t *testing.T) {
	w := startCluster(t, 1, 3, majority, longLog)
	held, n, why := w.fill(30), w.nodes[0], ""
	w.split(0, 1)
	w.split(0, 2)
	n.disk.damaged = true
	n.loseFiles()
	w.failed = func(text string) { why = text }
	w.until("the node gives up", func() bool { return why != "" })
	if !strings.Contains(why, "n0 gives up: the files of the log have lost entries") || n.proc != nil && n.proc.mode == contract.Serve {
		t.Fatalf("got %q", why)
	}
	n.kill()
	w.until("another node is active", func() bool { return w.serving() != nil })
	held()
}
