package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// manyKeys are more than fit into the parts that may be on their way.
const manyKeys = 4500

// beforeMerge returns three nodes of which 0 is cut off. Since then node 1 has released the
// only lock of before, and granted manyKeys others.
func beforeMerge(t *testing.T) *rig {
	r := newRig(t, 3, 8)
	r.run(time.Second)
	token := r.nodes[0].acquire("released", "n")
	r.run(heartbeat)
	r.split(0, 1)
	r.split(0, 2)
	r.run(2 * time.Second)
	r.nodes[1].release("released", token)
	for i := range manyKeys {
		r.nodes[1].acquire(fmt.Sprintf("%0250d", i), "")
	}
	r.run(heartbeat)
	return r
}

// until delivers one thing after the other until the condition holds.
func (r *rig) until(condition func() bool) {
	r.t.Helper()
	for end := r.now + 5*time.Second; !condition(); {
		if r.deliver() {
			continue
		}
		if r.now += heartbeat / 4; r.now > end {
			r.t.Fatal("it does not happen")
		}
		for _, n := range r.nodes {
			n.m.Tick(r.now)
		}
	}
}

func wantMerged(t *testing.T, r *rig) {
	t.Helper()
	r.run(6 * time.Second)
	active := slices.IndexFunc(r.nodes, func(n *rigNode) bool { return !n.done && n.m.Active() })
	if active < 0 {
		t.Fatal("no node is active")
	}
	r.roles(active)
	digest := r.nodes[active].digest()
	if held, back := strings.Count(digest, "\n"), strings.Contains(digest, "released"); held != manyKeys || back {
		t.Errorf("%d keys are held, want %d; the released one is among them: %t", held, manyKeys, back)
	}
}

// Nothing is lost by a fault during a merge, as long as the node with the changes lives.
func TestInterruptedMerge(t *testing.T) {
	cut := func(r *rig, a int, others ...int) {
		for _, b := range others {
			r.split(a, b)
		}
		r.run(4 * time.Second)
		clear(r.cut)
	}
	pause := func(r *rig, id int) {
		r.nodes[id].done = true
		cut(r, id, 0, 1, 2)
		r.nodes[id].done = false
	}
	for name, fault := range map[string]func(*rig){
		"receiver cut off": func(r *rig) { cut(r, 0, 1, 2) },
		"sender cut off":   func(r *rig) { cut(r, 1, 0, 2) },
		"one link cut":     func(r *rig) { r.split(0, 1) },
		"links reset":      func(r *rig) { r.reset(0, 1); r.reset(0, 2) },
		"receiver paused":  func(r *rig) { pause(r, 0) },
		"sender paused":    func(r *rig) { pause(r, 1) },
		"receiver stopped": func(r *rig) { r.nodes[0].m.Stop(r.now) },
		"sender stopped":   func(r *rig) { r.nodes[1].m.Stop(r.now) },
		"receiver killed":  func(r *rig) { r.crash(0) },
	} {
		for _, path := range []string{"direct", "relayed"} {
			for _, when := range []string{"first part", "last part"} {
				t.Run(name+", "+path+", "+when, func(t *testing.T) {
					r := beforeMerge(t)
					if r.heal(0, 2); path == "direct" {
						r.heal(0, 1)
					}
					r.until(func() bool {
						g := r.nodes[0].m.split.merging
						return g != nil && (g.done || g.parts > 0 && when == "first part")
					})
					fault(r)
					wantMerged(t, r)
				})
			}
		}
	}
}

// A node between the two does not collect the whole offer if its link to the receiver is slow.
func TestRelayIsBounded(t *testing.T) {
	r := beforeMerge(t)
	between := r.nodes[2]
	between.slowPeer[0] = true
	r.heal(0, 2)
	r.until(func() bool { return r.nodes[1].m.split.merging != nil })
	r.run(failureTimeout / 2)
	if got := len(between.m.replica.feeds.each[0].relayed); got != maxParts {
		t.Errorf("%d parts wait, want %d", got, maxParts)
	}
	between.slowPeer[0] = false
	between.Kick(0)
	wantMerged(t, r)
}

// The standbys learn that a merge has extended the leases, so that a handoff does not end them.
func TestMergeExtendsLeasesOfStandbys(t *testing.T) {
	r := newRig(t, 3, 4)
	r.run(time.Second)
	r.split(2, 0)
	r.split(2, 1)
	r.run(2 * time.Second)
	tokens := map[string]uint64{}
	for _, key := range strings.Fields("a b c d e f g h") {
		tokens[key] = r.nodes[0].acquire(key, "") // for 30 s
	}
	r.nodes[2].slowPeer[0] = true
	clear(r.cut)
	r.run(2 * time.Second)
	r.nodes[2].slowPeer[0] = false
	r.run(2 * time.Second)
	r.nodes[0].m.Stop(r.now)
	r.run(26*time.Second + 500*time.Millisecond)
	r.roles(1)
	for key, token := range tokens {
		if !r.nodes[1].release(key, token) {
			t.Errorf("the lease of %s has ended", key)
		}
	}
}

// A grant that its client has released is in conflict with no other, with a nonce or without.
func TestEndedWithoutConflict(t *testing.T) {
	for _, nonce := range []string{"n", ""} {
		r := newRig(t, 2, 2)
		a, b := r.nodes[0], r.nodes[1]
		r.run(time.Second)
		token := a.acquire("k", nonce)
		r.run(heartbeat)
		r.split(0, 1)
		r.run(2 * time.Second)
		b.release("k", token)
		token = b.acquire("k", "")
		r.heal(0, 1)
		r.run(2 * time.Second)
		if conflicts, held := a.m.Status().Conflicts, a.release("k", token); conflicts != 0 || !held {
			t.Errorf("nonce %q: %d conflicts; the new grant is held: %t", nonce, conflicts, held)
		}
	}
}

// The time that parts are on their way does not move their waiters back in the queue.
func TestSlowMergeKeepsOrder(t *testing.T) {
	r := newRig(t, 2, 1)
	a, b := r.nodes[0], r.nodes[1]
	r.run(time.Second)
	a.acquire("k", "")
	r.run(heartbeat)
	r.split(0, 1)
	r.run(2 * time.Second)
	for i := range 300 { // so that the waiters are not in the first part
		b.acquire(fmt.Sprintf("%0250d", i), "")
	}
	for i := range 4 {
		r.nodes[i%2].acquire("k", fmt.Sprint("w", i))
		r.run(heartbeat)
	}
	b.slowPeer[0] = true
	r.heal(0, 1)
	r.until(func() bool { return b.m.split.merging != nil })
	var parts [][]byte
	for {
		part, ok, _ := b.m.Next(0, 64<<10, nil)
		if !ok {
			break
		}
		parts = append(parts, part)
	}
	for _, part := range parts {
		a.m.Receive(r.now, 1, part)
		r.run(failureTimeout / 2)
	}
	r.roles(0)
	if _, queue, _ := strings.Cut(a.digest(), " < "); queue != "w0 0ns < w1 0ns < w2 0ns < w3 0ns\n" {
		t.Errorf("the queue is %s", queue)
	}
}

// The fork point of a node that has stepped down does not count as a copy of the table.
func TestDivergedNodeHasNoCopy(t *testing.T) {
	r := beforeMerge(t)
	clear(r.cut)
	r.nodes[0].log = nil
	r.until(func() bool { return r.nodes[0].logged("standby has the lock table peer=1") })
	if r.nodes[1].m.replica.Diverged() {
		t.Error("the snapshot is still on its way")
	}
}

// A part in the middle is lost, as when a connection is replaced. The last part must not
// complete the merge then.
func TestLostPart(t *testing.T) {
	r := beforeMerge(t)
	r.heal(0, 1)
	r.until(func() bool { return r.nodes[0].m.split.merging != nil && r.nodes[0].m.split.merging.parts > 0 })
	if _, ok, _ := r.nodes[1].m.Next(0, 64<<10, nil); !ok {
		t.Fatal("no part is left to lose")
	}
	wantMerged(t, r)
}

// The line stands still for more than a failure timeout, again and again. The merge goes on where it was.
func TestMergeOnAStutteringLine(t *testing.T) {
	r := beforeMerge(t)
	a, b := r.nodes[0], r.nodes[1]
	b.slowPeer[0] = true
	r.heal(0, 1)
	r.until(func() bool { return b.m.split.merging != nil && b.m.split.merging.offer != 0 })
	offer := b.m.split.merging.offer
	for range 2 * maxStalls {
		part, ok, _ := b.m.Next(0, 64<<10, nil)
		if !ok {
			t.Fatal("no part is left")
		}
		a.m.Receive(r.now, 1, part)
		r.run(failureTimeout * 3 / 2)
		if g := b.m.split.merging; g == nil || g.offer != offer {
			t.Fatalf("the merge has ended or begun again: %+v", g)
		}
	}
	b.slowPeer[0] = false
	b.Kick(0)
	wantMerged(t, r)
}
