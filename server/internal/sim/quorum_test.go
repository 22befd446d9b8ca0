package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

func TestFounding(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	w.nodes[0].start()
	w.nodes[1].start()
	w.run(10 * time.Second)
	if w.serving() != nil {
		t.Fatal("a node became active before all nodes were there")
	}
	w.nodes[2].start()
	w.run(time.Second)
	if a := w.serving(); a == nil || a.id != 0 {
		t.Fatal("the first node is not active")
	}
}

// A node that waits for a majority says what is missing, also if it reaches all nodes.
func TestReasonWithoutMajority(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	says := func(id int, text string) {
		t.Helper()
		if s := w.nodes[id].status(); !strings.Contains(s.Reason, text) {
			t.Errorf("node %d: %q; want %q", id, s.Reason, text)
		}
	}
	w.nodes[0].start()
	w.run(3 * time.Second)
	says(0, "all nodes in --peers")
	w.nodes[1].start()
	w.nodes[2].peers = contract.List{{ID: 0, Addr: "n0:1"}, {ID: 2, Addr: "n2:1"}}
	w.nodes[2].start()
	w.run(3 * time.Second)
	says(0, "the --peers of node 2 differ from its own")
	w.nodes[2].kill()
	w.nodes[2].peers = nil
	w.nodes[2].start()
	w.run(3 * time.Second)
	for _, n := range w.nodes[:2] {
		n.kill()
	}
	w.run(3 * time.Second)
	says(2, "it reaches no majority")
	for _, n := range w.nodes[:2] {
		n.disk.files = waltest.New()
		n.start()
	}
	w.run(3 * time.Second)
	says(0, "node 2 has a log")
	says(1, "node 2 has a log")
	says(2, "2 of the nodes that it reaches have no log")
}

// A node that has lost only its connection with the active node sends clients there, as the others do.
// It gets no changes, so it is not ready.
func TestOneLostConnection(t *testing.T) {
	for _, oneWay := range []bool{false, true} {
		w := newWorld(t, 1, 3, majority)
		w.startAll()
		w.run(2 * time.Second)
		p := w.nodes[2].proc
		if oneWay {
			w.refused[w.way(2, 0)] = forever // a firewall
			w.reset(0, 2)
		} else {
			w.split(0, 2)
		}
		w.run(3 * time.Second)
		for range 100 {
			w.run(heartbeat / 4)
			if w.nodes[0].proc.mode != contract.Serve {
				t.Fatalf("one way %t: the active node does not serve", oneWay)
			}
			if p.mode != contract.Redirect || p.redirect != "n0:1" {
				t.Fatalf("one way %t: mode %v %s, want a redirect to the active node", oneWay, p.mode, p.redirect)
			}
			if s := p.member.Status(); s.Active != 0 || s.Complete || s.Idle == 0 {
				t.Fatalf("one way %t: want the status of a node that gets no changes: %+v", oneWay, s)
			}
		}
		clear(w.refused)
		w.healAll()
		w.run(2 * time.Second)
		if s := p.member.Status(); !s.Complete || s.Idle != 0 {
			t.Errorf("one way %t: after the connection is back: %+v", oneWay, s)
		}
	}
}

// Two processes with one id would replace each other's connections for ever.
func TestDuplicateNode(t *testing.T) {
	w := newWorld(t, 1, 2, majority)
	w.nodes[1].start()
	other := w.nodes[1].proc.member.Hello()
	w.nodes[1].kill()
	w.startAll()
	w.run(time.Second)
	p := w.nodes[0].proc
	for i := range 5 {
		p.n.must(p.member.LinkUp(p.clock(), 1, false, uint64(100+i), other))
		w.run(heartbeat / 2)
	}
	// The simulator fails if it is the process that runs.
	if n := w.counts["banned: a process that has ended"]; n != 1 {
		t.Errorf("rejected the other process %d times", n)
	}
}

// After a power cut, the connection to the dead process may swallow all that is sent. The new process hears nothing, and dials again and again.
func TestARestartIsNoDuplicate(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	w.startAll()
	w.run(3 * time.Second)
	n := w.nodes[2]
	w.nodes[1].proc.outs[n.id].back.told = true
	n.kill()
	n.start()
	w.run(6 * failureTimeout)
	if n.proc == nil || !w.linked(w.nodes[1].proc, n.proc) {
		t.Error("the restarted node has no link with its peer")
	}
}

// Machines are replaced one after the other, until none of the first ones is left. Each restart reads a
// log that begins with the first members.
func TestReplaceAllNodes(t *testing.T) {
	w := newWorld(t, 1, 6, majority)
	restart := func(ids ...int) {
		t.Helper()
		for _, id := range slices.Backward(ids) {
			if n := w.nodes[id]; n.proc != nil {
				n.kill()
			}
			w.nodes[id].peers = listOf(ids...)
			w.nodes[id].start()
			w.run(4 * time.Second)
		}
		if a := w.serving(); a == nil || len(a.engine().Voters) != len(ids) {
			t.Fatalf("the nodes %v have no active one, or are not all members", ids)
		}
	}
	for first := range 3 {
		restart(first, first+1, first+2)
		restart(first, first+1, first+2, first+3)
		w.nodes[first].kill()
	}
	restart(3, 4, 5)
	restart(3, 4, 5)
}

// The runtime logs why there can be no link when this node dials. So it must go on dialing a
// peer that it has to reject again and again.
func TestDialsRejectedPeer(t *testing.T) {
	w := newWorld(t, 1, 2, majority)
	w.nodes[0].start()
	p := w.nodes[0].proc
	for i := range 20 {
		w.run(heartbeat * 3 / 4)
		if p.member.LinkUp(p.clock(), 1, false, uint64(i), []byte{1}) == nil {
			t.Fatal("accepted a peer without --replication quorum")
		}
	}
	if p.gens < 10 {
		t.Errorf("dialed the peer %d times while it dialed 20 times", p.gens)
	}
}

// A peer is incompatible only while it answers: its machine may be gone without a refusal.
func TestIncompatiblePeerFallsSilent(t *testing.T) {
	w := newWorld(t, 1, 2, majority)
	w.nodes[0].start()
	w.run(heartbeat)
	m, now := w.nodes[0].proc.member, w.nodes[0].proc.clock()
	m.DialFailed(now, 1, false, true)
	if !m.Status().Peers[0].Incompatible {
		t.Error("a peer that answered wrongly is not incompatible")
	}
	m.DialFailed(now+3*failureTimeout, 1, false, false)
	if m.Status().Peers[0].Incompatible {
		t.Error("a silent peer is still incompatible")
	}
}

// TestStaleLeader cuts off an active node that does not notice for a minute, and sends it a request that changes
// nothing. It must not answer, as another node may have changed the table since.
func TestStaleLeader(t *testing.T) {
	t.Run("acquire", func(t *testing.T) {
		askStaleLeader(t, request{op: protocol.OpAcquire, key: "k", wait: 2 * time.Second, lease: time.Minute})
	})
	t.Run("keep", func(t *testing.T) {
		askStaleLeader(t, request{op: protocol.OpKeep, key: "free", token: 1, lease: time.Minute})
	})
}

func askStaleLeader(t *testing.T, changesNothing request) {
	w := newWorld(t, 1, 3, majority)
	w.nodes[0].failureTimeout = time.Minute
	w.startAll()
	w.run(2 * time.Second)
	ask := func(r request) *answer {
		asked := w.nodes[0].ask(r)
		w.run(4 * time.Second)
		return asked.answer
	}
	a := ask(request{op: protocol.OpAcquire, key: "k", wait: 2 * time.Second, lease: time.Minute})
	if a == nil || a.token == 0 {
		t.Fatalf("the key was not granted: %+v", a)
	}
	for id := 1; id < 3; id++ {
		w.split(0, id)
	}
	w.run(3 * time.Second)
	if w.nodes[0].proc.mode != contract.Serve || w.nodes[1].proc.mode != contract.Serve {
		t.Fatal("want two nodes that take themselves for active")
	}
	a = ask(changesNothing)
	if a != nil {
		t.Errorf("the stale node answers %+v", a)
	}
}

// A vote that takes longer than the first pause between two campaigns must still elect a node.
func TestElectionWithSlowDisks(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.plan.slowLog = 300 * time.Millisecond
	w.nodes[0].kill()
	w.run(5 * time.Second)
	if w.serving() == nil {
		t.Error("no node is active")
	}
}

// The third node does not wait for the second one if that one lacks a change.
func TestElectionSkipsOutdatedNode(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.run(2 * time.Second)
	w.nodes[0].muteTo(1, true)
	w.try("key")
	w.nodes[0].kill()
	w.run(30 * time.Millisecond) // the turn of one node
	if a := w.serving(); a == nil || a.id != 2 {
		t.Error("the third node is not active")
	}
}

// A node that reads a grant from the log does not begin its lease again.
func TestOldLeases(t *testing.T) {
	for name, test := range map[string]struct {
		nodes int
		fault func(*world)
	}{
		"a single node restarts": {1, (*world).faultAllDown},
		"all nodes restart":      {3, (*world).faultAllDown},
		"a disk is new":          {3, func(w *world) { w.replaceDisk(0) }},
	} {
		w := startCluster(t, 1, test.nodes, majority)
		end := w.now + time.Minute
		w.try("key")
		w.run(20 * time.Second)
		test.fault(w)
		w.recover()
		if w.run(end - w.now - heartbeat); w.try("key") != 0 {
			t.Errorf("%s: the lease ends early", name)
		}
		if w.run(6 * time.Second); w.try("key") == 0 {
			t.Errorf("%s: the lease ends more than 6 s late", name)
		}
	}
}

// Operators choose a survivor by its position, so that includes entries which it has not applied.
func TestPositionOfSurvivor(t *testing.T) {
	for seed := range uint64(30) {
		w := startCluster(t, seed, 3, majority)
		w.run(time.Second)
		w.try("key")
		w.run(moment) // the answer waits for only two of the disks
		active := w.serving()
		want := active.status().Position
		for _, n := range w.nodes {
			n.kill()
		}
		active.start()
		if got := active.status().Position; got != want {
			w.fail("position %s, want %s", got, want)
		}
		if e := active.engine(); fmt.Sprintf("%d/%d", e.Term, e.Applied) == want {
			w.fail("the survivor has applied all its entries, so this shows nothing")
		}
	}
}

// The active node would be a guest if it reached this node.
func TestReasonWithUnlistedLeader(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	n := w.nodes[2]
	w.startAll()
	w.calm()
	n.kill()
	w.split(0, 2)
	n.peers = contract.List{{ID: 1, Addr: "n1:1"}, {ID: 2, Addr: "n2:1"}}
	n.start()
	w.run(failureTimeout)
	if s := n.status(); !strings.Contains(s.Reason, "node 0 is not in its --peers") {
		t.Error(s.Reason)
	}
}

// A handoff takes a few messages and writes, and waits for no timer.
func TestHandoffOfIdleNode(t *testing.T) {
	for seed := range uint64(30) { // in some of them, the votes arrive before the successor has stored its own
		w := startCluster(t, seed, 3, majority)
		w.run(2*time.Second + 10*time.Millisecond)
		w.serving().proc.stop()
		w.run(15 * time.Millisecond)
		if a := w.serving(); a == nil || a.id != 1 {
			w.fail("the second node is not active")
		}
	}
}

// Whenever the founder loses power, a cluster comes of it. Its slow disk lets the others be ahead.
func TestFounderLosesPower(t *testing.T) {
	for seed := range uint64(100) {
		w := newWorld(t, seed, 3, majority)
		w.plan.slowLog = 20 * time.Millisecond
		w.startAll()
		founder := w.nodes[0]
		for end := w.now + failureTimeout; founder.engine().Term == 0 && w.now < end; {
			w.run(100 * time.Microsecond)
		}
		w.run(w.between(0, 3*w.plan.slowLog))
		founder.powerOff()
		w.restart(founder, w.anyTime()/2)
		w.calm()
	}
}
