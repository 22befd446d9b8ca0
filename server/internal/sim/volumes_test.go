package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// onVolumes returns a cluster at rest whose nodes have volumes of these sizes.
func onVolumes(t *testing.T, sizes ...int) *world {
	w := newWorld(t, 1, len(sizes), majority, func(p *plan) { p.snapshotAfter, p.tail = 32<<20, 1<<20 })
	for id, size := range sizes {
		w.nodes[id].disk.volume = volume{size: size, freesAfter: 100 * time.Millisecond}
	}
	w.startAll()
	w.calm()
	return w
}

// take acquires a new key of a length. It returns nil if the cluster has no room for it.
func (w *world) take(keyLength int) *request {
	w.t.Helper()
	key, nonce := fmt.Sprintf("%0*d", keyLength, len(w.requests)), fmt.Sprint("n", len(w.requests))
	for {
		w.until("a node serves", func() bool { return w.serving() != nil })
		r := w.serving().ask(request{op: protocol.OpAcquire, key: key, nonce: nonce, wait: protocol.NoQueue, lease: time.Hour})
		w.until("the acquire ends", func() bool { return r.answer != nil || !r.session.nodeOpen })
		switch {
		case r.answer == nil:
		case r.answer.kind == protocol.OpAcquire:
			return r
		case r.answer.code == protocol.CodeNoRoom:
			return nil
		}
	}
}

// leak takes locks until one is refused.
func (w *world) leak(most, keyLength int) (held []*request) {
	w.t.Helper()
	for len(held) < most {
		r := w.take(keyLength)
		if r == nil {
			break
		}
		held = append(held, r)
	}
	return held
}

// confirmAll renews or releases each lock.
func (w *world) confirmAll(op protocol.Op, held []*request) {
	w.t.Helper()
	for _, r := range held {
		a := w.persist(request{op: op, key: r.key, token: r.answer.token, lease: time.Hour})
		if a.kind != op {
			w.t.Fatalf("%c is answered with %c", op, a.kind)
		}
	}
}

// A leak ends at the room of the best majority, wherever the role is. An overflow of such a volume fails the run.
func TestLeakOnDifferentVolumes(t *testing.T) {
	const small, medium, large, row = 384 << 10, 1 << 20, 1 << 30, 280
	for _, c := range []struct {
		sizes []int
		room  int
	}{
		{[]int{small}, small},
		{[]int{small, large}, small},
		{[]int{small, small, small}, small},
		{[]int{small, small, large}, small},
		{[]int{large, small, small}, small},
		{[]int{small, medium, large}, medium},
		{[]int{small, medium, medium, small, large}, medium},
	} {
		t.Run(fmt.Sprint(c.sizes), func(t *testing.T) {
			w := onVolumes(t, c.sizes...)
			fit := c.room / 8 / row
			held := w.leak(3*fit, 250)
			if len(held) < fit*9/10 || len(held) > fit*3/2 {
				t.Fatalf("%d locks were granted, and %d fit", len(held), fit)
			}
			for before := w.counts["compactions"]; w.counts["compactions"] < before+2*len(c.sizes); {
				w.confirmAll(protocol.OpKeep, held)
			}
			w.confirmAll(protocol.OpRelease, held)
			w.run(rememberFinished + noticeWithin)
			if w.take(250) == nil {
				t.Error("new locks are still refused")
			}
		})
	}
}

// All locks are renewed at once, again and again. A snapshot at its usual pace would never end before the small
// volumes are full.
func TestBurstsOfRenewals(t *testing.T) {
	const small = 12 << 20
	w := onVolumes(t, 1<<30, small, small)
	n := w.nodes[0]
	held := w.hold(5000, 250)
	// Renewals of simulated clients would make the test slow, so the changes go straight into the log.
	var renewals []locktable.Change
	for _, r := range held {
		renewals = append(renewals, locktable.Change{Kind: locktable.GrantKept, Key: []byte(r.key), Token: r.answer.token, Lease: time.Hour})
	}
	for range 12 {
		before := n.proc.log.Pos()
		n.proc.log.AppendChanges(renewals)
		n.proc.Wake(0)
		w.until("the earlier renewals are committed", func() bool { return n.proc.marks.Committed.Load() >= before })
	}
	w.run(time.Second)
	if w.counts["compactions"] == 0 {
		t.Error("no snapshot has ended")
	}
}

// The oldest locks are short, and come first in each snapshot.
func TestLeakOfLongRowsAfterShortOnes(t *testing.T) {
	const room = 2 << 20
	w := onVolumes(t, room)
	held := w.leak(1500, 5)
	for range 8 {
		w.confirmAll(protocol.OpKeep, held)
	}
	if w.counts["compactions"] == 0 {
		t.Fatal("no snapshot has shown the short rows")
	}
	leaked := w.leak(room/250, 250)
	if len(leaked) > room/4/250 {
		t.Errorf("%d long locks were granted", len(leaked))
	}
	w.run(noticeWithin)
	if w.take(250) != nil {
		t.Error("the leak goes on")
	}
	for range 4 {
		w.confirmAll(protocol.OpKeep, leaked)
	}
}

// The oldest locks are long. Neither the last snapshot nor the beginning of the next one speaks for the short ones.
func TestShortRowsAfterLongOnes(t *testing.T) {
	const room, short = 2 << 20, 1500
	w := onVolumes(t, room)
	long := w.leak(20, 250)
	for w.counts["compactions"] == 0 {
		w.confirmAll(protocol.OpKeep, long)
	}
	for range short {
		if w.take(5) == nil {
			t.Fatalf("a lock is refused, and the log has %d of %d bytes", w.nodes[0].proc.wal.Size(), room)
		}
	}
}

// No node would serve better than the first, so a handoff would only cost time.
func TestRoleStaysWhenAllVolumesAreShort(t *testing.T) {
	const room = 384 << 10
	w := onVolumes(t, room, room, room)
	w.leak(1000, 250)
	w.run(5 * time.Second)
	if n := w.counts["this node is active"]; n != 1 {
		t.Errorf("a node became active %d times", n)
	}
}

// The locks take nine tenths of what fits, so a node is short of space if its room lacks the removed files.
func TestSnapshotsLeaveTheRoleAlone(t *testing.T) {
	const room = 384 << 10
	w := onVolumes(t, room, room, room)
	n := w.nodes[0]
	held := w.hold(room/8/280*9/10, 250)
	for i := 0; w.counts["compactions"] < 5*len(w.nodes); i++ {
		w.confirmAll(protocol.OpKeep, held[i%len(held):][:1])
		if w.serving() != n || n.proc.quorum.MajorityLacksSpace() {
			t.Fatalf("after %d compactions, the role has moved or new locks are refused", w.counts["compactions"])
		}
	}
	if fill := n.proc.quorum.Fill(); fill < 0.85 {
		t.Errorf("the locks take only %.2f of what fits", fill)
	}
}

// The locks would fit if their rows had the usual length. A leak must end when the snapshot shows that they don't, and
// not only at the snapshot's end, which may be many seconds later.
func TestSnapshotUnderWayShowsLongRows(t *testing.T) {
	const locks = 1500
	w := startCluster(t, 1, 1, majority, noSnapshots)
	n := w.nodes[0]
	w.hold(locks, 250)
	refuses := func() bool {
		n.setSpace(0, 8*locks*200)
		return n.proc.quorum.MajorityLacksSpace()
	}
	if refuses() || !n.status().Compacting {
		t.Fatal("new locks are refused before a snapshot has shown any row, or no snapshot has begun")
	}
	w.until("new locks are refused", refuses)
	if !n.status().Compacting {
		t.Error("new locks are refused only at the end of the snapshot")
	}
}

func TestActiveNodeWithAFullDiskRefusesNothing(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.nodes[1].setSpace(0, 1<<30)
	w.nodes[2].setSpace(0, 1<<30)
	w.try("held")
	w.nodes[0].setSpace(1<<20, 1000)
	if w.nodes[0].proc.quorum.MajorityLacksSpace() {
		t.Error("the node would refuse locks if its handoff failed")
	}
	for end := w.now + heartbeat; w.now < end; {
		if w.take(5) == nil {
			t.Fatal("a lock is refused")
		}
	}
	if w.serving() != w.nodes[1] {
		t.Error("the role has not moved")
	}
	if w.counts["this node is no longer active: it handed off the role, because its disk is too full"] != 1 {
		t.Errorf("the log does not say why the role has moved: %v", w.counts)
	}
}

// Standbys that were never measured tell no volume. Theirs may be as full as this one.
func TestStandbysOfAnOlderRelease(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.try("held")
	n := w.nodes[0]
	n.setSpace(1<<20, 1000)
	if !n.proc.quorum.MajorityLacksSpace() || !strings.Contains(n.problems(), "node 2 has not told its space") {
		t.Errorf("the node counts on volumes that it does not know, or has these problems: %s", n.problems())
	}
	w.run(heartbeat)
	if w.serving() != w.nodes[1] {
		t.Error("the role has not moved")
	}
}

// Changes would commit on the small volume alone, and fill it.
func TestVolumeThatStoresNothingDoesNotCount(t *testing.T) {
	for name, fail := range map[string]func(w *world){
		"down":      func(w *world) { w.nodes[1].kill() },
		"hung disk": func(w *world) { w.nodes[1].disk.logHangs = forever },
		"no data":   func(w *world) { w.nodes[0].muteTo(1, true) },
	} {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, majority)
			w.nodes[0].setSpace(0, 1<<30)
			w.nodes[1].setSpace(0, 1<<30)
			w.nodes[2].setSpace(1<<20, 1000)
			w.run(heartbeat)
			if w.take(5) == nil || w.nodes[0].problems() != "" {
				t.Fatalf("a majority has room, and a lock is refused or there are problems: %s", w.nodes[0].problems())
			}
			fail(w)
			w.run(4 * failureTimeout)
			if w.take(5) != nil {
				t.Error("a lock is granted")
			}
			got := w.nodes[0].problems()
			if !strings.Contains(got, "node 1 counts for no majority; node 2 is short of space") {
				t.Errorf("the problems are: %s", got)
			}
		})
	}
}

// Other programs have filled the volumes of both standbys. A snapshot would end them.
func TestSnapshotMustFitAMajority(t *testing.T) {
	w := startCluster(t, 1, 3, majority, noSnapshots)
	w.hold(1000, 200)
	for _, n := range w.nodes[1:] {
		n.setSpace(int(n.proc.wal.Size()), 20<<10)
	}
	w.run(moment)
	w.nodes[0].setSpace(0, 1<<20)
	w.run(time.Second)
	if w.counts["compactions"] > 0 {
		t.Fatal("a snapshot was written")
	}
	w.nodes[2].setSpace(0, 1<<30)
	w.run(time.Second)
	if w.counts["compactions"] == 0 {
		t.Error("no snapshot was written")
	}
}
