package quorum

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/contract"
)

// grantsAt reports whether the node grants a free key within 100 ms.
func (w *world) grantsAt(node int) (granted bool) {
	c := &simClient{w: w, node: node}
	c.send(request{op: protocol.OpAcquire, key: fmt.Sprint(w.now), lease: time.Hour}, func(a *reply) { granted = a != nil && a.token != 0 })
	w.run(100 * time.Millisecond)
	return granted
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
	w := startCluster(1, size)
	w.run(2 * time.Second)
	w.nodes[hung].logHangs = w.now + 30*time.Second
	var healthy []int
	for id, n := range w.nodes {
		if id == dead {
			n.p.kill(false)
		} else if id != hung {
			healthy = append(healthy, id)
		}
	}
	serves := len(healthy) > size/2
	w.run(timeout / 2)
	if a := w.active(); (a != nil && w.grantsAt(a.id)) != serves {
		t.Errorf("after half a failure timeout, a grant is %t", !serves)
	}
	w.run(stallAfter + 2*timeout)
	for range 150 {
		if w.grantsAt(append(healthy, hung)[0]) != serves {
			t.Fatalf("at %v, a grant is %t", w.now, !serves)
		}
	}
	for id, n := range w.nodes {
		if id == dead {
			continue
		}
		if s := n.p.member.Status(); s.CannotPersist != (id == hung) || (n.p.mode == contract.Refuse) == serves {
			t.Errorf("node %d: %+v", id, s)
		}
	}
	w.run(10 * time.Second)
	if dead >= 0 {
		w.nodes[dead].start()
	}
	w.settle()
}

// The log may be on another disk than the epoch. A node without an epoch votes, but does not lead.
func TestHungEpoch(t *testing.T) {
	w := newWorld(1, 3)
	w.nodes[0].epochHangs = w.now + time.Minute
	for _, n := range w.nodes {
		n.start()
	}
	w.run(stallAfter + timeout)
	w.nodes[2].p.kill(false)
	for range 150 {
		if !w.grantsAt(1) {
			t.Fatalf("at %v the second node does not grant", w.now)
		}
	}
	if !w.nodes[0].p.member.Status().CannotPersist {
		t.Error("the first node does not report its disk")
	}
	w.nodes[2].start()
	w.run(time.Minute)
	w.settle()
}

// A write that spans a pause of the process says nothing about the disk.
func TestPauseIsNoStall(t *testing.T) {
	w := startCluster(1, 1)
	n := w.nodes[0]
	n.logHangs = w.now + 2*stallAfter + time.Second
	w.grantsAt(0)
	n.p.pause(2 * stallAfter)
	w.run(2*stallAfter + beat)
	if n.p.mode != contract.Serve {
		t.Errorf("mode %v after the pause", n.p.mode)
	}
}
