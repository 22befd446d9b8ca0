package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// stallAfter is how long a member waits for its disk.
const stallAfter = 5 * time.Second

// grantsAt reports whether the node grants a free key within 100 ms.
func (w *world) grantsAt(id int) bool {
	r := w.nodes[id].ask(request{op: protocol.OpAcquire, key: fmt.Sprint(w.now), lease: time.Hour})
	w.run(100 * time.Millisecond)
	return r.answer != nil && r.answer.token != 0
}

// For any hung disk and any dead node: the first healthy node serves if a majority is healthy, and all
// refuse at once otherwise.
func TestHungDisk(t *testing.T) {
	for _, size := range []int{1, 3, 5} {
		for hung := range size {
			for dead := -1; dead < size; dead++ {
				if dead != hung {
					t.Run(fmt.Sprintf("%d nodes, hung %d, dead %d", size, hung, dead), func(t *testing.T) { hungDisk(t, size, hung, dead) })
				}
			}
		}
	}
}

func hungDisk(t *testing.T, size, hung, dead int) {
	w := startCluster(t, 1, size, majority)
	w.run(2 * time.Second)
	w.nodes[hung].disk.logHangs = w.now + 30*time.Second
	var healthy []int
	for id, n := range w.nodes {
		if id == dead {
			n.kill()
		} else if id != hung {
			healthy = append(healthy, id)
		}
	}
	serves := len(healthy) > size/2
	w.run(failureTimeout / 2)
	if a := w.serving(); (a != nil && w.grantsAt(a.id)) != serves {
		t.Errorf("after half a failure timeout, a grant is %t", !serves)
	}
	w.run(stallAfter + 2*failureTimeout)
	for range 150 {
		if w.grantsAt(append(healthy, hung)[0]) != serves {
			t.Fatalf("at %v, a grant is %t", w.now, !serves)
		}
	}
	for id, n := range w.nodes {
		if id == dead {
			continue
		}
		if s := n.status(); s.CannotPersist != (id == hung) || (n.proc.mode == contract.Refuse) == serves {
			t.Errorf("node %d: %+v", id, s)
		}
	}
	w.run(10 * time.Second)
	if dead >= 0 {
		w.nodes[dead].start()
	}
	w.recover()
}

// The log may be on another disk than the epoch. A node without an epoch votes, but does not lead.
// When it has stepped down, the order of the list decides the election, and not chance.
func TestHungEpoch(t *testing.T) {
	for seed := range uint64(10) {
		hungEpoch(t, seed)
	}
}

func hungEpoch(t *testing.T, seed uint64) {
	w := newWorld(t, seed, 3, majority)
	w.nodes[0].disk.epochHangs = w.now + time.Minute
	w.startAll()
	w.run(stallAfter + failureTimeout)
	w.nodes[2].kill()
	for range 150 {
		if !w.grantsAt(1) {
			w.fail("the second node does not grant")
		}
	}
	if !w.nodes[0].status().CannotPersist {
		w.fail("the first node does not report its disk")
	}
	w.nodes[2].start()
	w.run(time.Minute)
	w.recover()
}

// A write that spans a pause of the process says nothing about the disk.
func TestPauseIsNoStall(t *testing.T) {
	w := startCluster(t, 1, 1, majority)
	n := w.nodes[0]
	n.disk.logHangs = w.now + 2*stallAfter + time.Second
	w.grantsAt(0)
	n.proc.pause(2 * stallAfter)
	w.run(2*stallAfter + heartbeat)
	if n.proc.mode != contract.Serve {
		t.Errorf("mode %v after the pause", n.proc.mode)
	}
}

// An idle active node tries again to store its next epoch, and so stops reporting its disk.
func TestEpochIsTakenAgain(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	n := w.nodes[0]
	n.disk.badUntil = w.now + heartbeat
	n.proc.member.WantEpoch(n.proc.clock())
	if w.run(heartbeat); !n.status().CannotPersist {
		t.Error("the node does not report its disk")
	}
	if w.run(2 * time.Second); n.status().CannotPersist || w.serving() != n {
		t.Errorf("the disk works again: %+v", n.status())
	}
}

// No other node can take over, so only the status tells load balancers and operators.
func TestOnlyNodeWithAHungLogDoesNotClaimToServe(t *testing.T) {
	w := startCluster(t, 1, 1, majority)
	n := w.nodes[0]
	n.disk.logHangs = w.now + 2*stallAfter
	w.grantsAt(0)
	w.run(stallAfter + heartbeat)
	if s := n.status(); s.Mode == contract.Serve.String() || !s.CannotPersist {
		t.Errorf("the status is %+v", s)
	}
	w.run(stallAfter + failureTimeout)
	if s := n.status(); s.Mode != contract.Serve.String() {
		t.Errorf("the disk works again: %+v", s)
	}
}
