package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// These tests follow sync-mode.md 3 to 5. The checks of kept.go and downtime.go apply in each of them.

const (
	peerWait = 30 * time.Second
	week     = 7 * 24 * time.Hour
)

// endings are the ways in which a node goes down, each for a node that runs.
var endings = map[string]func(*node){
	"crash":     (*node).kill,
	"power cut": (*node).powerOff,
	"stop":      func(n *node) { n.proc.stop() },
}

// servesAfter demands that the next node begins to serve within a span of time from now.
func (w *world) servesAfter(least, most Time) *node {
	w.t.Helper()
	began := w.now
	w.until("a node serves", func() bool { return w.serving() != nil })
	took := w.now - began
	if took < least || took > most {
		w.t.Errorf("n%d serves after %v, want %v to %v", w.serving().id, took, least, most)
	}
	return w.serving()
}

// answerOf waits for the answer to a request.
func (n *node) answerOf(r request) *answer {
	asked := n.ask(r)
	n.s.await(settleSoon, func() string { return when(asked.answer == nil, "there is no answer about "+r.key) })
	return asked.answer
}

func (n *node) holdFor(key string, lease time.Duration) uint64 {
	return n.answerOf(request{op: protocol.OpAcquire, key: key, nonce: "for-" + key, lease: lease}).token
}

func (n *node) finishJob(key string) {
	token := n.hold(key)
	n.answerOf(request{op: protocol.OpFinish, key: key, token: token, lease: time.Hour, value: recordOf(token)})
}

func (n *node) leaseLeft(token uint64) Time { return n.proc.grants()[token].until - n.s.now }

func (n *node) hasProblem(text string) bool {
	all := n.status().Problems
	if n.proc.stores() {
		all = append(all, n.proc.store.file.Problems()...)
	}
	return slices.ContainsFunc(all, func(problem string) bool { return strings.Contains(problem, text) })
}

func (w *world) allDown(end func(*node)) {
	for _, n := range w.alive() {
		end(n)
	}
	w.until("all nodes are down", func() bool { return len(w.alive()) == 0 })
}

func TestRestartOfAllNodes(t *testing.T) {
	for how, end := range endings {
		for nodes := 1; nodes <= 3; nodes++ {
			t.Run(fmt.Sprintf("%s of %d", how, nodes), func(t *testing.T) {
				w := startCluster(t, 1, nodes, inSync)
				first := w.nodes[0]
				first.answerOf(request{op: protocol.OpRelease, key: "freed", token: first.hold("freed")})
				first.finishJob("job")
				first.ask(request{op: protocol.OpAcquire, key: "lock", lease: time.Hour})
				w.until("the lock is granted", func() bool { return len(first.proc.held) == 0 })
				w.allDown(end)
				for _, n := range slices.Backward(w.nodes) {
					w.run(3 * time.Second)
					if w.serving() != nil {
						t.Fatalf("n%d serves before the first node is back", w.serving().id)
					}
					n.start()
				}
				w.servesAfter(0, heartbeat)
				w.run(heartbeat)
				w.wantHeld("job", "lock")
			})
		}
	}
}

func TestFailoverDoesNotWait(t *testing.T) {
	cases := map[string]struct {
		fault func(*world)
		most  Time
	}{
		"a crash":                       {func(w *world) { w.nodes[0].kill() }, moment},
		"a power cut":                   {func(w *world) { w.hostDown(w.nodes[0], forever) }, 1200 * time.Millisecond},
		"crashes of the first two":      {func(w *world) { w.nodes[0].kill(); w.nodes[1].kill() }, moment},
		"crashes of the first and last": {func(w *world) { w.nodes[0].kill(); w.nodes[2].kill() }, moment},
		"a crash beside a standby that has just restarted": {func(w *world) {
			w.nodes[1].kill()
			w.nodes[0].kill()
			w.nodes[1].start()
		}, heartbeat},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, inSync)
			w.nodes[0].hold("lock")
			c.fault(w)
			successor := w.servesAfter(0, c.most)
			began := w.now
			successor.hold("next")
			if took := w.now - began; took > failureTimeout {
				t.Errorf("the first grant takes %v", took)
			}
			w.run(heartbeat)
			w.wantHeld("lock", "next")
		})
	}
}

func TestNewCluster(t *testing.T) {
	t.Run("its peers refuse connections", func(t *testing.T) {
		w := newWorld(t, 1, 3, inSync)
		w.nodes[1].start()
		w.servesAfter(0, w.plan.startupTimeout+heartbeat)
	})
	t.Run("a peer is silent", func(t *testing.T) {
		w := newWorld(t, 1, 3, inSync)
		w.split(0, 1)
		w.nodes[1].start()
		w.servesAfter(peerWait, peerWait+heartbeat)
	})
	t.Run("a peer refuses at first, and then falls silent", func(t *testing.T) {
		w := newWorld(t, 1, 2, inSync, func(p *plan) { p.startupTimeout = 2 * time.Second })
		w.nodes[1].start()
		w.run(heartbeat)
		w.split(0, 1)
		w.servesAfter(peerWait-heartbeat, peerWait)
	})
	t.Run("an empty node has met one with a table", func(t *testing.T) {
		w := startCluster(t, 1, 3, inSync)
		w.nodes[0].hold("lock")
		w.allDown((*node).kill)
		w.nodes[1].loseDisk()
		w.nodes[2].start()
		w.nodes[1].start()
		w.run(heartbeat)
		w.nodes[2].kill()
		w.servesAfter(peerWait-heartbeat, peerWait+heartbeat)
	})
}

// missGrant returns a cluster in which only the first node, which is down, has the key "missed".
func missGrant(t *testing.T, leave func(*world), opts ...func(*plan)) *world {
	w := startCluster(t, 1, 2, append(opts, inSync)...)
	w.nodes[0].hold("old")
	leave(w)
	w.nodes[0].hold("missed")
	w.nodes[0].kill()
	if w.nodes[1].proc == nil {
		w.nodes[1].start()
	}
	w.nodes[1].proc.wake()
	return w
}

func crashStandby(w *world) { w.nodes[1].kill() }

func TestStandbyThatMissedAGrantWaits(t *testing.T) {
	ways := map[string]func(*world){
		"crashed": crashStandby,
		"stopped": func(w *world) { w.nodes[1].proc.stop(); w.run(heartbeat) },
		"paused":  func(w *world) { w.nodes[1].proc.pause(forever) },
		"lagged":  func(w *world) { w.nodes[0].muteTo(1, true) },
	}
	for how, leave := range ways {
		t.Run(how, func(t *testing.T) {
			w := missGrant(t, leave)
			w.run(10 * time.Second)
			standby := w.nodes[1]
			if w.serving() != nil || !standby.hasProblem("waits for node 0") || w.counts[waitsForPeer] != 1 {
				t.Fatalf("the standby has logged %d waits, and its status is %+v", w.counts[waitsForPeer], standby.status())
			}
			w.nodes[0].mute = 0
			w.nodes[0].start()
			w.servesAfter(0, heartbeat)
			w.run(heartbeat)
			w.wantHeld("missed", "old")
		})
	}
}

const waitsForPeer = "waiting for a peer that may have locks which this node lacks"

func TestLengthOfTheWait(t *testing.T) {
	for timeout, want := range map[Time]Time{time.Second / 2: peerWait, 45 * time.Second: 45 * time.Second} {
		t.Run("startup timeout "+timeout.String(), func(t *testing.T) {
			w := missGrant(t, crashStandby, func(p *plan) { p.startupTimeout = timeout })
			w.servesAfter(want, want+heartbeat)
			w.wantHeld("old")
		})
	}
	t.Run("a pause does not count", func(t *testing.T) {
		w := missGrant(t, crashStandby)
		w.run(time.Second)
		w.nodes[1].proc.pause(10 * time.Second)
		w.servesAfter(peerWait+8*time.Second, peerWait+10*time.Second)
	})
}

func TestTableOfANodeThatServedAloneIsMerged(t *testing.T) {
	w := missGrant(t, crashStandby)
	w.servesAfter(peerWait, peerWait+heartbeat).hold("new")
	w.nodes[0].start()
	w.run(time.Second)
	w.wantHeld("missed", "new", "old")
}

// The cluster has gone on without a confirmed grant, which a standby has stored.
func TestTableInAGapIsMerged(t *testing.T) {
	w := startCluster(t, 1, 3, inSync)
	last := w.nodes[2]
	last.kill()
	w.nodes[0].hold("missed")
	w.run(heartbeat)
	w.allDown((*node).kill)
	last.start()
	w.servesAfter(peerWait, peerWait+heartbeat).hold("new")
	last.kill() // the gap is stored too
	last.start()
	w.servesAfter(0, failureTimeout+heartbeat)
	w.nodes[1].start()
	w.run(time.Second)
	w.wantHeld("missed", "new")
}

// The node with the later table can't become active, and the other one would have to merge that table. The merge would
// fail here, because no data arrives.
func TestNodeWaitsForALaterTable(t *testing.T) {
	for _, term := range []string{"the same term", "a later term"} {
		t.Run(term, func(t *testing.T) {
			w := startCluster(t, 1, 2, inSync)
			ahead, behind := w.nodes[0], w.nodes[1]
			if term == "a later term" {
				ahead, behind = behind, ahead
			}
			behind.kill()
			w.servesAfter(0, moment).hold("missed")
			ahead.kill()
			ahead.disk.badUntil = w.now + 10*time.Second
			ahead.muteTo(behind.id, true)
			w.startAll()
			w.servesAfter(10*time.Second, 12*time.Second)
			w.run(heartbeat)
			w.wantHeld("missed")
		})
	}
}

// After split brain, a snapshot replaces the restored table of one side. A standby of that side still has its lock.
func TestReplacedTableIsNotIncluded(t *testing.T) {
	w := startCluster(t, 1, 3, inSync, func(p *plan) { p.failback = time.Second })
	first, last := w.nodes[0], w.nodes[2]
	w.split(0, 1)
	w.split(1, 2)
	w.run(2 * time.Second)
	first.hold("lock")
	last.proc.pause(6 * time.Second)
	first.kill()
	w.healAll()
	first.start()
	w.run(8 * time.Second)
	w.wantHeld("lock")
}

// A standby goes down with the table of the side that then loses the merge. The term of that table is the later one.
func TestTableOfTheWinnerOutlastsARestart(t *testing.T) {
	w := startCluster(t, 1, 3, inSync)
	w.split(0, 1)
	w.split(0, 2)
	w.run(3 * time.Second)
	w.nodes[2].kill()
	w.healAll()
	w.run(3 * time.Second)
	w.nodes[0].hold("lock")
	w.run(time.Second)
	w.allDown((*node).powerOff)
	w.startAll()
	w.run(time.Second)
	w.wantHeld("lock")
}

// The winner of a merge has no link to a standby of the loser, and answers without it.
func TestStandbyOfTheLoserIsNotSure(t *testing.T) {
	w := startCluster(t, 1, 3, inSync)
	w.split(0, 1)
	w.split(0, 2)
	w.run(3 * time.Second)
	w.heal(0, 1)
	w.run(2 * time.Second)
	w.nodes[0].hold("lock")
	w.nodes[0].kill()
	w.nodes[1].kill()
	w.servesAfter(peerWait-failureTimeout, peerWait+failureTimeout)
}

// The link between the active node and a standby is broken. The other standby passes on that the first one is left out.
func TestStandbyLearnsOfItsExclusionFromAnother(t *testing.T) {
	w := startCluster(t, 1, 3, inSync)
	w.split(0, 2)
	w.nodes[0].ask(request{op: protocol.OpAcquire, key: "missed", lease: time.Hour})
	w.until("the lock is granted", func() bool { return len(w.nodes[0].proc.held) == 0 })
	w.nodes[0].kill()
	w.nodes[1].kill()
	w.servesAfter(peerWait-failureTimeout, peerWait+failureTimeout)
}

// The third node still passes on the word that the loser of a merge gave while it was active. The loser is in sync with
// the winner now, and stays sure.
func TestLoserOfAMergeTakesOverAtOnce(t *testing.T) {
	for after := moment; after < failureTimeout; after += heartbeat {
		w := startCluster(t, 1, 3, inSync)
		winner, loser := w.nodes[0], w.nodes[1]
		w.splitFromAll(0)
		w.until("two nodes are active", loser.proc.active)
		w.run(failureTimeout)
		w.heal(0, 1)
		w.until("the loser is in sync", func() bool { return !loser.proc.active() && len(winner.status().InSync) == 1 })
		winner.hold("key")
		w.run(after)
		winner.kill()
		w.servesAfter(0, failureTimeout+heartbeat)
		w.run(failureTimeout)
		w.wantHeld("key")
	}
}

func TestRestartBesideADeadPeer(t *testing.T) {
	soon := failureTimeout + heartbeat
	cases := map[string]struct {
		end         func(*node)
		downFor     Time
		noBootClock bool
		least, most Time
	}{
		"crash":                {end: endings["crash"], downFor: 2 * time.Second, most: soon},
		"stop":                 {end: endings["stop"], downFor: 2 * time.Second, most: soon},
		"power cut":            {end: endings["power cut"], least: peerWait, most: peerWait + heartbeat},
		"long downtime":        {end: endings["crash"], downFor: peerWait, least: peerWait, most: peerWait + heartbeat},
		"without a boot clock": {end: endings["crash"], noBootClock: true, least: peerWait, most: peerWait + heartbeat},
	}
	for name, c := range cases {
		for nodes := 2; nodes <= 3; nodes++ {
			t.Run(fmt.Sprintf("%s, %d nodes", name, nodes), func(t *testing.T) {
				w := startCluster(t, 1, nodes, inSync, func(p *plan) { p.noBootClock = c.noBootClock })
				w.nodes[nodes-1].kill()
				w.nodes[0].hold("lock")
				w.run(peerWait + time.Second) // only the idle writes tell the time now
				w.allDown(c.end)
				w.run(c.downFor)
				for _, n := range w.nodes[:nodes-1] {
					n.start()
				}
				w.servesAfter(c.least, c.most)
				w.run(heartbeat)
				w.wantHeld("lock")
			})
		}
	}
}

// The first node is the last to reach the third one. It waits for a moment, and must not lose its turn by that.
func TestFirstNodeKeepsItsTurnWhileLinksComeUp(t *testing.T) {
	w := newWorld(t, 1, 3, inSync)
	w.split(0, 2)
	w.startAll()
	w.run(heartbeat)
	w.heal(0, 2)
	w.run(3 * time.Second)
	if got := w.counts["this node is active"]; got != 1 || !w.nodes[0].proc.active() {
		t.Errorf("nodes became active %d times", got)
	}
}

// A start that ends before the node is active neither uses up the time in which it may come back, nor renews it.
func TestSecondRestartBesideADeadPeer(t *testing.T) {
	for downFor, wait := range map[Time]Time{peerWait / 4: 0, peerWait / 2: peerWait} {
		for name, end := range map[string]func(*node){"crash": endings["crash"], "stop": endings["stop"]} {
			t.Run(fmt.Sprint(name, downFor), func(t *testing.T) {
				w := startCluster(t, 1, 2, inSync)
				w.nodes[1].kill()
				w.nodes[0].hold("lock")
				w.run(2 * time.Second)
				for range 2 {
					w.allDown(end)
					w.run(downFor)
					w.nodes[0].start()
					w.run(heartbeat)
				}
				w.servesAfter(max(0, wait-heartbeat), wait+failureTimeout+heartbeat)
				w.wantHeld("lock")
			})
		}
	}
}

// The dead peer comes back, takes over and grants a lock. The note on the first node's disk must name it by then.
func TestRestartAfterThePeerHasReturned(t *testing.T) {
	w := startCluster(t, 1, 2, inSync)
	first, second := w.nodes[0], w.nodes[1]
	second.kill()
	w.run(time.Second)
	second.start()
	w.run(time.Second)
	first.kill()
	w.servesAfter(0, moment).hold("lock")
	second.kill()
	first.start()
	w.servesAfter(peerWait, peerWait+heartbeat)
}

func TestDowntimeDoesNotCountAgainstALease(t *testing.T) {
	const lease, ranFor = time.Minute, 20 * time.Second
	longerBy := map[string]Time{"stop": heartbeat, "crash": time.Second + heartbeat, "power cut": ranFor + heartbeat}
	for how, end := range endings {
		for _, jump := range []Time{0, 12 * time.Hour, -week} {
			t.Run(fmt.Sprintf("%s, the clock jumps by %v", how, jump), func(t *testing.T) {
				w := startCluster(t, 1, 1, inSync)
				n := w.nodes[0]
				token := n.holdFor("lock", lease)
				w.run(ranFor / 2)
				n.clockOffset += jump
				w.run(ranFor / 2)
				left := n.leaseLeft(token)
				w.allDown(end)
				w.run(2 * lease)
				n.clockOffset += jump / 2
				n.start()
				w.servesAfter(0, heartbeat)
				got := n.leaseLeft(token)
				if got < left-moment || got > left+longerBy[how] || left < lease-ranFor-heartbeat {
					t.Errorf("%v of the lease were left before the restart, and %v after it", left, got)
				}
			})
		}
	}
}

func TestLeaseStandsStillDuringTheWait(t *testing.T) {
	w := startCluster(t, 1, 2, inSync)
	token := w.nodes[0].holdFor("lock", 5*time.Second)
	w.allDown((*node).kill)
	w.nodes[0].start()
	left := w.servesAfter(peerWait, peerWait+heartbeat).leaseLeft(token)
	if left < 5*time.Second-heartbeat || left > 5*time.Second+heartbeat {
		t.Errorf("%v are left of a lease of 5 s", left)
	}
}

func TestNodeReturnsAfterAWeek(t *testing.T) {
	for id, role := range []string{"the active node", "a standby"} {
		t.Run(role, func(t *testing.T) {
			w := startCluster(t, 1, 3, inSync, func(p *plan) { p.failback = time.Second })
			first, away := w.nodes[0], w.nodes[id]
			first.hold("kept")
			freed := first.answerOf(request{op: protocol.OpAcquire, key: "freed", lease: time.Hour}).token
			first.holdFor("expired", 5*time.Second)
			away.kill()
			w.servesAfter(0, moment).answerOf(request{op: protocol.OpRelease, key: "freed", token: freed})
			w.run(10 * time.Second)
			// Two more terms, so that the cluster no longer knows the old table by its position.
			for _, n := range w.alive() {
				n.kill()
				n.start()
				w.run(3 * time.Second)
			}
			w.plan.wall += week
			*away.bootOrigin += week
			away.start()
			w.run(3 * time.Second)
			w.wantHeld("kept")
			w.same(0, 1, 2)
		})
	}
}

func TestOneNodeGrowsToThree(t *testing.T) {
	w := newWorld(t, 1, 3, inSync)
	first := w.nodes[0]
	first.peers = listOf(0)
	first.start()
	w.servesAfter(0, moment).hold("lock")
	w.allDown(endings["stop"])
	first.peers = nil
	first.start()
	w.servesAfter(0, failureTimeout+heartbeat)
	w.nodes[1].start()
	w.nodes[2].start()
	w.run(2 * time.Second)
	first.kill()
	w.servesAfter(0, moment)
	w.run(heartbeat)
	w.wantHeld("lock")
}

func TestChangeFromAsyncMode(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
		t.Run(fmt.Sprint("order ", order), func(t *testing.T) {
			w := startCluster(t, 1, 3, inSync, func(p *plan) { p.mixed, p.failback = true, time.Second })
			w.nodes[0].hold("lock")
			for _, id := range order {
				n := w.nodes[id]
				n.proc.stop()
				w.until("it has ended", func() bool { return n.proc == nil })
				w.servesAfter(0, moment)
				n.storesNothing = false
				n.start()
				w.run(3 * time.Second)
				w.wantHeld("lock")
			}
			w.allDown((*node).powerOff)
			w.startAll()
			w.run(time.Second)
			w.wantHeld("lock")
		})
	}
}

// In this run, the peer that has taken over is removed from the list before the former active node comes back.
func TestRestartAfterTheSuccessorWasRemoved(t *testing.T) {
	if r := Run(Options{Seed: 302118, Mode: "sync"}); r.Failure != "" {
		t.Error(r.Failure)
	}
}

func TestRunsWithDocumentedExceptions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a short pause behind a slow link gives split brain":              405372,
		"the loser of a first term's merge stops":                         405559,
		"a firewall makes the last peer of an empty node refuse it":       411564,
		"a peer that loses packets is awaited again and again":            414412,
		"a lease ends in the sender of a merge":                           509585,
		"a node that has lost its disk gets an older lease back":          512232,
		"a frame is on its way over a slow link when the faults end":      518221,
		"a standby behind a lossy link takes over beside the active node": 519741,
	} {
		if r := Run(Options{Seed: seed, Mode: "sync"}); r.Failure != "" {
			t.Errorf("%s: %s", name, r.Failure)
		}
	}
}
