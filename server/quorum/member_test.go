package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
)

func TestFounding(t *testing.T) {
	w := newWorld(1, 3)
	w.nodes[0].start()
	w.nodes[1].start()
	w.run(10 * time.Second)
	if w.active() != nil {
		t.Fatal("a node became active before all nodes were there")
	}
	w.nodes[2].start()
	w.run(time.Second)
	if a := w.active(); a == nil || a.id != 0 {
		t.Fatal("the first node is not active")
	}
}

// A node that waits for a majority says what is missing, also if it reaches all nodes.
func TestReasonWithoutMajority(t *testing.T) {
	w := newWorld(1, 3)
	says := func(id int, text string) {
		t.Helper()
		if s := w.nodes[id].p.member.Status(); !strings.Contains(s.Reason, text) {
			t.Errorf("node %d: %q; want %q", id, s.Reason, text)
		}
	}
	w.nodes[0].start()
	w.run(3 * time.Second)
	says(0, "every node of --peers")
	w.nodes[1].start()
	w.nodes[2].list = contract.List{{ID: 0, Addr: "n0:1"}, {ID: 2, Addr: "n2:1"}}
	w.nodes[2].start()
	w.run(3 * time.Second)
	says(0, "the --peers of node 2 differ from its own")
	w.nodes[2].p.kill(false)
	w.nodes[2].list = nil
	w.nodes[2].start()
	w.run(3 * time.Second)
	for _, n := range w.nodes[:2] {
		n.p.kill(false)
	}
	w.run(3 * time.Second)
	says(2, "it reaches no majority")
	for _, n := range w.nodes[:2] {
		n.disk = waltest.New()
		n.start()
	}
	w.run(3 * time.Second)
	says(0, "node 2 has a log")
	says(1, "node 2 has a log")
	says(2, "2 of the nodes that it reaches have no log")
}

// cantDial is the environment of a node that can't connect to node 0, for example because of a firewall.
type cantDial struct{ *proc }

func (c cantDial) Dial(peer uint8, addr string) {
	if peer != 0 {
		c.proc.Dial(peer, addr)
		return
	}
	c.w.after(beat, func() { c.member.DialFailed(c.w.now, peer, false, false) })
}

// A node that has lost only its connection with the active node sends clients there, as the others do.
// It gets no changes, so it is not ready.
func TestOneLostConnection(t *testing.T) {
	for _, oneWay := range []bool{false, true} {
		w := newWorld(1, 3)
		for _, n := range w.nodes {
			n.start()
		}
		w.run(2 * time.Second)
		p := w.nodes[2].p
		if oneWay {
			p.member.env = cantDial{p}
			p.member.cut(p.member.byNode[0])
		} else {
			w.blocked[0][2], w.blocked[2][0] = true, true
		}
		w.run(3 * time.Second)
		for range 100 {
			w.run(beat / 4)
			if w.nodes[0].p.mode != contract.Serve {
				t.Fatalf("one way %t: the active node does not serve", oneWay)
			}
			if p.mode != contract.Redirect || p.active != "n0:1" {
				t.Fatalf("one way %t: mode %v %s, want a redirect to the active node", oneWay, p.mode, p.active)
			}
			if s := p.member.Status(); s.Active != 0 || s.Complete || s.Idle == 0 {
				t.Fatalf("one way %t: want the status of a node that gets no changes: %+v", oneWay, s)
			}
		}
		p.member.env = p
		w.heal()
		w.run(2 * time.Second)
		if s := p.member.Status(); !s.Complete || s.Idle != 0 {
			t.Errorf("one way %t: after the connection is back: %+v", oneWay, s)
		}
	}
}

type banned struct {
	Environment
	incarnations []uint64
}

func (b *banned) Ban(incarnation uint64) { b.incarnations = append(b.incarnations, incarnation) }

// Two processes with one id would replace each other's connections for ever.
func TestDuplicateNode(t *testing.T) {
	w := newWorld(1, 2)
	w.nodes[0].start()
	w.nodes[1].start()
	w.run(time.Second)
	m := w.nodes[0].p.member
	env := &banned{Environment: m.env}
	m.env = env
	second := w.nodes[1].p.member.heartbeat()
	second.ID, second.Incarnation, second.Empty = NewID(1, 5), 5, true
	for i := range 5 {
		if err := m.LinkUp(w.now, 1, false, uint64(100+i), second.append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(env.incarnations, []uint64{5}) {
		t.Errorf("rejected the processes %v, want 5", env.incarnations)
	}
}

// Machines are replaced one after the other, until none of the first ones is left. Each restart reads a
// log that begins with the first members.
func TestReplaceAllNodes(t *testing.T) {
	w := newWorld(1, 6)
	restart := func(ids ...int) {
		t.Helper()
		var list contract.List
		for _, id := range ids {
			list = append(list, contract.Peer{ID: uint8(id), Addr: fmt.Sprintf("n%d:1", id)})
		}
		for _, id := range slices.Backward(ids) {
			if n := w.nodes[id]; n.p != nil {
				n.p.kill(false)
			}
			w.nodes[id].list = list
			w.nodes[id].start()
			w.run(4 * time.Second)
		}
		if a := w.active(); a == nil || len(a.member.conf.GetVoters()) != len(ids) {
			t.Fatalf("the nodes %v have no active one, or are not all members", ids)
		}
	}
	for first := range 3 {
		restart(first, first+1, first+2)
		restart(first, first+1, first+2, first+3)
		w.nodes[first].p.kill(false)
	}
	restart(3, 4, 5)
	restart(3, 4, 5)
}

type countDials struct {
	Environment
	dials int
}

func (c *countDials) Dial(peer uint8, addr string) {
	c.dials++
	c.Environment.Dial(peer, addr)
}

// The runtime logs why there can be no link when this node dials. So it must go on dialing a
// peer that it has to reject again and again.
func TestDialsRejectedPeer(t *testing.T) {
	w := newWorld(1, 2)
	w.nodes[0].start()
	m := w.nodes[0].p.member
	c := &countDials{m.env, 0}
	m.env = c
	for i := range 20 {
		w.run(beat * 3 / 4)
		if m.LinkUp(w.now, 1, false, uint64(i), []byte{1}) == nil {
			t.Fatal("accepted a peer without --replication quorum")
		}
	}
	if c.dials < 10 {
		t.Errorf("dialed the peer %d times while it dialed 20 times", c.dials)
	}
}

// A peer is incompatible only while it answers: its machine may be gone without a refusal.
func TestIncompatiblePeerFallsSilent(t *testing.T) {
	w := newWorld(1, 2)
	w.nodes[0].start()
	m := w.nodes[0].p.member
	w.run(beat)
	m.DialFailed(m.now, 1, false, true)
	if !m.Status().Peers[0].Incompatible {
		t.Error("a peer that answered wrongly is not incompatible")
	}
	m.DialFailed(m.now+3*m.cfg.FailureTimeout, 1, false, false)
	if m.Status().Peers[0].Incompatible {
		t.Error("a silent peer is still incompatible")
	}
}

// TestStaleLeader cuts off an active node that does not notice for a minute, and asks it for a held
// key. It must not answer, as another node may have released the key since.
func TestStaleLeader(t *testing.T) {
	for _, mutant := range []string{"", staleAnswers} {
		w := newWorld(1, 3)
		w.mutant = mutant
		w.nodes[0].failureTimeout = time.Minute
		for _, n := range w.nodes {
			n.start()
		}
		w.run(2 * time.Second)
		ask := func() (answer *reply) {
			c := &simClient{w: w}
			c.send(request{op: protocol.OpAcquire, key: "k", lease: time.Minute}, func(a *reply) { answer = a })
			w.run(4 * time.Second)
			return answer
		}
		if a := ask(); a == nil || a.token == 0 {
			t.Fatalf("the key was not granted: %+v", a)
		}
		for id := 1; id < 3; id++ {
			w.blocked[0][id], w.blocked[id][0] = true, true
		}
		w.run(3 * time.Second)
		if w.nodes[0].p.mode != contract.Serve || w.nodes[1].p.mode != contract.Serve {
			t.Fatal("want two nodes that take themselves for active")
		}
		if a := ask(); (a != nil) != (mutant != "") {
			t.Errorf("with the broken rule %q the stale node's answer is %+v", mutant, a)
		}
	}
}

// A vote that takes longer than the first pause between two campaigns must still elect a node.
func TestElectionWithSlowDisks(t *testing.T) {
	w := startCluster(1, 3)
	w.slowDisk = 300 * time.Millisecond
	w.nodes[0].p.kill(false)
	w.run(5 * time.Second)
	if w.active() == nil {
		t.Error("no node is active")
	}
}

// The third node does not wait for the second one if that one lacks a change.
func TestElectionSkipsOutdatedNode(t *testing.T) {
	w := startCluster(1, 3)
	w.run(2 * time.Second)
	w.blocked[0][1] = true
	w.try("key")
	w.nodes[0].p.kill(false)
	w.blocked[0][1] = false
	for _, deliver := range w.stalled {
		deliver()
	}
	w.run(electionStep)
	if a := w.active(); a == nil || a.id != 2 {
		t.Error("the third node is not active")
	}
}

// A node that reads a grant from the log does not begin its lease again.
func TestOldLeases(t *testing.T) {
	for name, test := range map[string]struct {
		nodes int
		fault func(*world)
	}{
		"a single node restarts": {1, (*world).powerCut},
		"all nodes restart":      {3, (*world).powerCut},
		"a disk is new":          {3, func(w *world) { w.wipe(w.nodes[0]) }},
	} {
		w := startCluster(1, test.nodes)
		end := w.now + time.Minute
		w.try("key")
		w.run(20 * time.Second)
		test.fault(w)
		w.settle()
		if w.run(end - w.now - beat); w.try("key") != 0 {
			t.Errorf("%s: the lease ends early", name)
		}
		if w.run(6 * time.Second); w.try("key") == 0 {
			t.Errorf("%s: the lease ends more than 6 s late", name)
		}
	}
}

// Operators choose a survivor by its position, so that includes entries which it has not applied.
func TestPositionOfSurvivor(t *testing.T) {
	w := startCluster(1, 3)
	w.try("key")
	want := w.active().member.Status().Position
	for _, n := range w.nodes {
		n.p.kill(false)
	}
	w.nodes[1].start()
	if got := w.nodes[1].p.member.Status().Position; got != want {
		t.Errorf("position %s, want %s", got, want)
	}
}

// At the oldest cluster version there are no guests.
func TestReasonWithUnlistedLeader(t *testing.T) {
	w := newWorld(1, 3)
	n := w.nodes[2]
	n.old = true
	w.startAll(0)
	w.until("the cluster is calm", w.calm)
	n.p.kill(false)
	n.list = contract.List{{ID: 1, Addr: "n1:1"}, {ID: 2, Addr: "n2:1"}}
	n.start()
	w.run(timeout)
	if s := n.p.member.Status(); !strings.Contains(s.Reason, "node 0 is not in its --peers") {
		t.Error(s.Reason)
	}
}

// A handoff takes a few messages and writes, and waits for no timer.
func TestHandoffOfIdleNode(t *testing.T) {
	w := startCluster(1, 3)
	w.run(2*time.Second + 10*time.Millisecond)
	w.active().member.Stop(w.now)
	w.run(15 * time.Millisecond)
	if a := w.active(); a == nil || a.id != 1 {
		t.Error("the second node is not active")
	}
}

// Whenever the founder loses power, a cluster comes of it. Its slow disk lets the others be ahead.
func TestFounderLosesPower(t *testing.T) {
	for seed := range uint64(100) {
		w := newWorld(seed, 3)
		w.slowDisk = 20 * time.Millisecond
		for _, n := range w.nodes {
			n.start()
		}
		founder := w.nodes[0].p
		for end := w.now + timeout; founder.member.empty() && w.now < end; {
			w.run(100 * time.Microsecond)
		}
		w.run(w.between(0, 3*w.slowDisk))
		founder.crash(true)
		w.until("the cluster is calm", w.calm)
	}
}
