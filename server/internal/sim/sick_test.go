package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// These tests have one sick node in a cluster whose majority is healthy.

// longestCall takes a lock once a second, and returns the longest time that the node has needed for it.
func (w *world) longestCall(n *node, seconds int) (longest Time) {
	for range seconds {
		began := w.now
		r := n.ask(request{op: protocol.OpAcquire, key: fmt.Sprint(w.now), lease: time.Millisecond})
		w.until("the call is answered", func() bool { return r.answer != nil })
		longest = max(longest, w.now-began)
		w.run(time.Second)
	}
	return longest
}

func (n *node) problems() string { return strings.Join(n.status().Problems, "\n") }

// withFirstAway returns a cluster whose second node is active, as the first one is down.
func withFirstAway(t *testing.T, opts ...func(*plan)) *world {
	w := startCluster(t, 1, 3, append([]func(*plan){majority}, opts...)...)
	w.nodes[0].kill()
	w.until("the second node is active", func() bool { return w.serving() == w.nodes[1] })
	return w
}

func TestNoFailbackToASlowDisk(t *testing.T) {
	for _, delay := range []Time{0, time.Second} {
		w := withFirstAway(t, func(p *plan) { p.failback = delay })
		slow, active := w.nodes[0], w.nodes[1]
		slow.disk.slowLog = 800 * time.Millisecond
		slow.start()
		w.run(10 * time.Second) // without traffic, it lacks nothing
		if took := w.longestCall(active, 20); took > moment || w.serving() != active || w.counts["handoff aborted"] > 0 {
			t.Fatalf("a call took %v, and %d handoffs were aborted", took, w.counts["handoff aborted"])
		}
		if got := active.problems(); !strings.Contains(got, "node 0 does not get the active role, because it confirms changes") {
			t.Errorf("the problems are %q", got)
		}
		slow.disk.slowLog = 0
		if w.run(4 * time.Second); w.serving() != slow || active.problems() != "" {
			t.Errorf("the disk is fast again, and n%d is active; problems: %q", w.serving().id, active.problems())
		}
	}
}

func TestStopPassesOverASlowDisk(t *testing.T) {
	w := withFirstAway(t)
	w.nodes[0].disk.slowLog = 800 * time.Millisecond
	w.nodes[0].start()
	w.run(10 * time.Second)
	w.nodes[1].proc.member.Stop(w.nodes[1].proc.clock())
	w.run(5 * moment)
	if w.elected() != w.nodes[2] {
		t.Error("the third node is not elected at once")
	}
	w.run(3 * w.nodes[0].disk.slowLog) // the second node may have ended, and then each commit needs the slow disk
	if w.serving() != w.nodes[2] {
		t.Error("the third node is not active")
	}
}

// The first node crashes whenever it is about to get the role.
func TestFailbacksBecomeRare(t *testing.T) {
	w := withFirstAway(t)
	active := w.nodes[1]
	w.nodes[0].start()
	for end, broken := w.now+3*time.Minute, 0; w.step(end); {
		if active.proc.mode == contract.Freeze && broken == w.counts["handoff aborted"] {
			broken++
			w.nodes[0].kill()
			w.after(failureTimeout, w.nodes[0].start)
		}
	}
	tries := w.counts["handoff aborted"]
	const line = "handoff aborted: the successor was not elected in time; the handoff began because a node of higher priority is back"
	if w.counts[line] == 0 {
		t.Errorf("the log does not say why the handoffs were aborted: %v", w.counts)
	}
	if tries < 5 || tries > 9 || !strings.Contains(active.problems(), "node 0 has failed to take the active role") {
		t.Errorf("%d attempts in three minutes; problems: %q", tries, active.problems())
	}
}

// However a node has missed 20 s in which another one served, its leases end on time when it is active again.
func TestAbsenceAddsNothingToLeases(t *testing.T) {
	const away = 20 * time.Second
	for name, absence := range map[string]func(w *world, n *node){
		"restart": func(w *world, n *node) {
			w.run(time.Second)
			n.kill()
			w.run(away)
			n.start()
		},
		"restart in a partition": func(w *world, n *node) {
			w.run(time.Second)
			n.kill()
			w.run(away)
			w.split(0, 1)
			w.split(0, 2)
			n.start()
			w.run(3 * time.Second)
			if !strings.Contains(n.table(), "door") {
				w.t.Error("a node without a majority does not show its locks")
			}
			w.healAll()
		},
		"pause with uncommitted changes": func(w *world, n *node) {
			n.acquire("other", "")
			n.proc.pause(away)
			w.run(away)
		},
		"hung disk": func(w *world, n *node) {
			n.disk.logHangs = w.now + away
			w.run(away)
		},
	} {
		for _, tail := range []int{200, 8 << 20} {
			t.Run(fmt.Sprint(name, ", tail ", tail), func(t *testing.T) {
				w := startCluster(t, 1, 3, majority, func(p *plan) { p.tail, p.snapshotAfter = tail, 1<<20 })
				n, end := w.nodes[0], w.now+time.Minute
				w.try("door")
				absence(w, n)
				if w.run(end - w.now - heartbeat); w.serving() != n || w.try("door") != 0 {
					t.Fatal("the node is not active, or the lease has ended early")
				}
				if w.run(end + 2*failureTimeout + 2*time.Second - w.now); w.try("door") == 0 {
					t.Error("the lease ends late")
				}
			})
		}
	}
}

func (n *node) setSpace(used, free int) { n.proc.quorum.SetSpace(n.proc.clock(), used, free) }

func TestRoleLeavesAFullDisk(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.nodes[1].setSpace(1<<20, 1000)
	w.run(moment)
	w.nodes[0].setSpace(1<<20, 1000)
	if w.run(3 * failureTimeout); w.serving() != w.nodes[2] {
		t.Fatal("the node with room is not active")
	}
	w.nodes[2].setSpace(1<<20, 1000)
	if w.run(10 * time.Second); w.serving() != w.nodes[2] || w.counts["this node is active"] != 2 {
		t.Fatal("the role moves among full disks")
	}
	w.nodes[2].proc.member.Stop(w.nodes[2].proc.clock())
	w.run(5 * moment)
	successor := w.serving()
	if successor == nil || successor.id == 2 {
		t.Fatal("a full disk does not take over from a node that stops")
	}
	other := w.nodes[1-successor.id]
	other.setSpace(1<<20, 1<<30)
	if w.run(3 * failureTimeout); w.serving() != other {
		t.Error("the node that has room again is not active")
	}
}

// A new disk that is as full as the others gets its vote.
func TestFullDiskBecomesAMember(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	n := w.nodes[2]
	n.kill()
	n.loseDisk()
	n.start()
	n.setSpace(1<<20, 1000)
	w.calm()
}

// The active node has room to spare, and a standby has 1 MiB.
func TestLogFitsTheSmallestDisk(t *testing.T) {
	const room = 1 << 20
	w := startCluster(t, 1, 3, majority, noSnapshots)
	small := w.nodes[2]
	for i := range 3000 {
		size := int(small.proc.wal.Size())
		if size > room/2 {
			t.Fatalf("the log has %d bytes", size)
		}
		small.setSpace(size, room-size)
		w.nodes[0].ask(request{op: protocol.OpAcquire, key: fmt.Sprintf("%0200d", i), wait: protocol.NoQueue, lease: time.Millisecond})
		w.run(2 * time.Millisecond)
	}
}

// Other files have left less space than a snapshot needs. The node goes on, and cleans up when the locks are fewer.
func TestSnapshotWaitsUntilItFits(t *testing.T) {
	w := startCluster(t, 1, 1, majority, noSnapshots)
	n := w.nodes[0]
	held := w.hold(600, 200)
	n.setSpace(int(n.proc.wal.Size()), 40<<10)
	if w.run(time.Second); w.counts["compactions"] > 0 {
		t.Fatal("a snapshot was written")
	}
	for _, r := range held[10:] {
		n.release(r.key, r.answer.token)
	}
	if w.run(time.Second); w.counts["compactions"] == 0 {
		t.Error("no snapshot was written")
	}
}

// The standbys ask for a snapshot, and are too short of space to take the role.
func TestAskedSnapshotMustFit(t *testing.T) {
	w := startCluster(t, 1, 3, majority, noSnapshots)
	w.hold(1000, 200)
	n := w.serving()
	w.nodes[1].setSpace(1<<20, 1000)
	w.nodes[2].setSpace(1<<20, 1000)
	w.run(moment)
	before := n.proc.wal.Size()
	n.setSpace(int(before), 20<<10)
	w.nodes[1].setSpace(0, 512<<10)
	w.nodes[2].setSpace(0, 512<<10)
	for end := w.now + failureTimeout/2; w.step(end); {
		if grown := n.proc.wal.Size() - before; grown > 20<<10 {
			t.Fatalf("the log of the active node has grown by %d bytes, and 20 KiB were free", grown)
		}
	}
}

// The last snapshot was large, other files have taken most of the free space, and then all locks end.
func TestShortNodeDropsALogWithoutLocks(t *testing.T) {
	w := startCluster(t, 1, 1, majority, noSnapshots)
	n := w.nodes[0]
	held := w.hold(2000, 200)
	w.beginSnapshot()
	w.run(time.Second)
	room := int(n.proc.wal.Size()) + 600<<10
	for _, r := range held {
		n.release(r.key, r.answer.token)
	}
	for range 30 {
		n.setSpace(int(n.proc.wal.Size()), room-int(n.proc.wal.Size()))
		w.run(time.Second)
	}
	if n.proc.quorum.ShortOfSpace() || w.counts["compactions"] > 5 {
		t.Errorf("after %d snapshots the log has %d of %d bytes", w.counts["compactions"], n.proc.wal.Size(), room)
	}
}

// A long failback delay does not demand a disk without any hiccup.
func TestFailbackDespiteHiccups(t *testing.T) {
	w := withFirstAway(t, func(p *plan) { p.failback = 30 * time.Second })
	n := w.nodes[0]
	n.start()
	for range 2 {
		n.disk.logHangs = w.now + 600*time.Millisecond
		w.run(20 * time.Second)
	}
	if w.serving() != n {
		t.Error("the first node is not active")
	}
}
