package locktable

import (
	"testing"
	"time"
)

// sinceRig is three nodes with independent clocks. The key is always held, and one client
// with the nonce "w" waits for it.
type sinceRig struct {
	t      *testing.T
	nodes  []*Shard
	clocks []Time
}

func sinceConfig() Config {
	token := uint64(0)
	return Config{
		DefaultLease: time.Hour, MaxLease: 100 * time.Hour, ReattachGrace: time.Minute,
		RememberFinished: 10 * time.Second, MaxFinished: 100, MaxWaitersPerKey: 100, Record: true,
		NextToken: func() (uint64, bool) { token++; return token, true },
	}
}

var sinceKey, sinceNonce = []byte("k"), MakeNonce([]byte("w"))

func newSinceRig(t *testing.T) *sinceRig {
	const hour = Time(time.Hour)
	g := &sinceRig{t: t, clocks: []Time{3 * hour, -2 * hour, 1000 * hour}}
	for i := range g.clocks {
		g.nodes = append(g.nodes, New(sinceConfig()))
		if i > 0 {
			g.nodes[i].Follow(g.clocks[i])
		}
	}
	g.nodes[0].Acquire(g.clocks[0], &Acquire{Session: 1, Key: sinceKey, Lease: 100 * time.Hour}, Refusals{})
	g.stream(0, 1, 2)
	return g
}

func (g *sinceRig) pass(d time.Duration) {
	for i := range g.clocks {
		g.clocks[i] += Time(d)
	}
}

func (g *sinceRig) acquire(node int, session Session) {
	g.nodes[node].Acquire(g.clocks[node], &Acquire{Session: session, Key: sinceKey, Nonce: sinceNonce}, Refusals{})
}

// stream replicates the changes of a node to others.
func (g *sinceRig) stream(from int, to ...int) {
	g.nodes[from].Effects()
	changes := g.nodes[from].Changes()
	for i := range changes {
		for _, n := range to {
			g.nodes[n].Apply(g.clocks[n], &changes[i])
		}
	}
}

// copyTo installs a snapshot of a node on another one.
func (g *sinceRig) copyTo(from, to int) {
	g.stream(from)
	staged := New(sinceConfig())
	staged.Follow(g.clocks[to])
	rows, more := g.nodes[from].Snapshot().Next(g.clocks[from], 1000, nil)
	if more {
		g.t.Fatal("more than everything")
	}
	for i := range rows {
		staged.Apply(g.clocks[to], &rows[i])
		staged.Apply(g.clocks[to], &rows[i])
	}
	g.nodes[to].Install(staged, g.clocks[to])
}

// waits checks for how long the client has waited, as the nodes see it.
func (g *sinceRig) waits(want time.Duration, when string, nodes ...int) {
	g.t.Helper()
	for _, i := range nodes {
		_, first, ok := g.nodes[i].Look(sinceKey, 9)
		if !ok || len(first) != 1 {
			g.t.Fatalf("%s: on node %d the waiters are %+v, held: %v", when, i, first, ok)
		}
		if got := time.Duration(g.clocks[i] - first[0].Since); got != want {
			g.t.Errorf("%s: on node %d the client has waited for %v, want %v", when, i, got, want)
		}
	}
}

// granted releases the key and checks in the statistics of the node for how long the next
// holder had waited.
func (g *sinceRig) granted(node int, want time.Duration) {
	g.t.Helper()
	s := g.nodes[node]
	h, _, _ := s.Look(sinceKey, 0)
	wait := s.Stats().Wait
	wait.Observe(want)
	if !s.Release(g.clocks[node], sinceKey, h.Token) {
		g.t.Fatal("not released")
	}
	if effects := s.Effects(); len(effects) != 1 || effects[0].Kind != Granted {
		g.t.Fatalf("the release brings %+v", effects)
	}
	if got := s.Stats().Wait; got != wait {
		g.t.Errorf("the waits of node %d are %+v, want %+v", node, got, wait)
	}
}

// held checks for how long the key has been held, as the nodes see it.
func (g *sinceRig) held(want time.Duration, when string, nodes ...int) {
	g.t.Helper()
	for _, i := range nodes {
		h, _, ok := g.nodes[i].Look(sinceKey, 0)
		if got := time.Duration(g.clocks[i] - h.Since); !ok || got != want {
			g.t.Errorf("%s: on node %d the key has been held for %v, want %v", when, i, got, want)
		}
	}
}

func (g *sinceRig) keep(node int) {
	g.t.Helper()
	if _, ok := g.nodes[node].Keep(g.clocks[node], Keeper{Session: 1}, sinceKey, 1, 50*time.Hour); !ok {
		g.t.Fatal("not kept")
	}
}

// Every node knows when the grant was made. Neither a keep nor a failover changes that.
func TestHeldSince(t *testing.T) {
	g := newSinceRig(t)
	g.pass(30 * time.Minute)
	g.keep(0)
	g.stream(0, 1)
	g.held(30*time.Minute, "kept", 0, 1)

	g.pass(10 * time.Hour)
	g.copyTo(0, 2)
	g.copyTo(0, 1)
	g.held(10*time.Hour+30*time.Minute, "after a snapshot", 0, 1, 2)

	g.nodes[0].Follow(g.clocks[0])
	g.nodes[1].Promote(g.clocks[1], time.Second)
	g.pass(time.Minute)
	g.keep(1)
	g.stream(1, 0, 2)
	g.held(10*time.Hour+31*time.Minute, "after a handoff", 0, 1, 2)

	// Another active node merges the grant, and replicates it to its standby.
	other, standby := New(sinceConfig()), New(sinceConfig())
	other.Follow(0)
	standby.Follow(0)
	g.nodes[1].Follow(g.clocks[1])
	rows, _ := g.nodes[1].SnapshotForMerge(g.nodes[1].standbySince, 0, false).Next(g.clocks[1], 1000, nil)
	for i := range rows {
		other.Merge(0, &rows[i])
		changes := other.Changes()
		for i := range changes {
			standby.Apply(0, &changes[i])
		}
	}
	for name, s := range map[string]*Shard{"the merging node": other, "its standby": standby} {
		if h, _, ok := s.Look(sinceKey, 0); !ok || time.Duration(-h.Since) != 10*time.Hour+31*time.Minute {
			t.Errorf("on %s the key is held since %v", name, time.Duration(h.Since))
		}
	}
}

// Seconds are whole numbers, also below 0.
func TestSecond(t *testing.T) {
	const s = Time(time.Second)
	for at, want := range map[Time]int32{0: 0, 1: 0, s - 1: 0, s: 1, -1: -1, -s: -1, -s - 1: -2} {
		if got := second(at); got != uint32(want) {
			t.Errorf("%d is in second %d, want %d", at, int32(got), want)
		}
	}
}

// Every node knows when a client first asked, after snapshots, failovers and new
// connections.
func TestWaitingSince(t *testing.T) {
	g := newSinceRig(t)
	g.acquire(0, 2)
	g.stream(0, 1)
	g.pass(30 * time.Minute)
	g.acquire(0, 3) // from another connection
	g.stream(0, 1)
	g.waits(30*time.Minute, "asked again", 0, 1)

	g.pass(10 * time.Hour)
	g.copyTo(0, 2)
	g.copyTo(0, 1) // as after a lost connection
	g.waits(10*time.Hour+30*time.Minute, "by a snapshot", 0, 1, 2)

	// A handoff; the client connects to the successor.
	g.nodes[0].Follow(g.clocks[0])
	g.pass(time.Second)
	g.nodes[1].Promote(g.clocks[1], 0)
	g.nodes[0].EndSessions(g.clocks[0], Moved, 0)
	g.nodes[0].Effects()
	g.waits(10*time.Hour+30*time.Minute+time.Second, "after a handoff", 0, 1, 2)
	g.acquire(1, 1)
	g.stream(1, 0, 2)
	g.waits(10*time.Hour+30*time.Minute+time.Second, "asked the successor", 0, 1, 2)

	// A failover; the client connects later.
	g.pass(29*time.Minute + 58*time.Second)
	g.nodes[2].Promote(g.clocks[2], time.Second)
	g.nodes[1].Follow(g.clocks[1])
	g.nodes[1].EndSessions(g.clocks[1], Moved, 0)
	g.nodes[1].Effects()
	g.pass(time.Second)
	g.waits(11*time.Hour, "after a failover", 0, 1, 2)
	g.acquire(2, 1)
	g.stream(2, 0)
	g.copyTo(2, 1)
	g.waits(11*time.Hour, "asked again after a failover", 0, 1, 2)

	// The connection drops, and the next one with the reply.
	g.nodes[2].Drop(g.clocks[2], 1)
	g.pass(time.Second)
	g.acquire(2, 2)
	g.stream(2, 0, 1)
	g.waits(11*time.Hour+time.Second, "asked from a new connection", 0, 1, 2)
	g.pass(time.Hour)
	h, _, _ := g.nodes[2].Look(sinceKey, 0)
	g.nodes[2].Release(g.clocks[2], sinceKey, h.Token)
	lost := g.nodes[2].Effects()[0]
	g.stream(2, 0, 1)
	g.nodes[2].Undo(g.clocks[2], 2, sinceKey, lost.Token, lost.Place)
	g.stream(2, 0, 1)
	g.nodes[2].Acquire(g.clocks[2], &Acquire{Session: 3, Key: sinceKey, Lease: 100 * time.Hour}, Refusals{})
	g.stream(2, 0, 1)
	g.pass(time.Second)
	g.waits(12*time.Hour+2*time.Second, "undone", 0, 1)
	g.acquire(2, 4)
	g.stream(2, 0, 1)
	g.waits(12*time.Hour+2*time.Second, "asked after a lost reply", 0, 1, 2)
	g.granted(2, 12*time.Hour+2*time.Second)
}

// A client without a nonce has waited since it asked this node, also if the node was a
// standby for a moment.
func TestWaitingSinceUnknown(t *testing.T) {
	g := newSinceRig(t)
	g.pass(time.Hour)
	g.nodes[1].Promote(g.clocks[1], 0)
	g.nodes[1].Acquire(g.clocks[1], &Acquire{Session: 1, Key: sinceKey}, Refusals{})
	g.nodes[1].Follow(g.clocks[1])
	g.pass(time.Second)
	g.nodes[1].Promote(g.clocks[1], 0)
	g.nodes[1].Serve(g.clocks[1])
	g.pass(time.Minute)
	g.waits(time.Minute+time.Second, "without a nonce", 1)
	g.granted(1, time.Minute+time.Second)
}

// If a peer sends no ages, a waiter is as old as its first change.
func TestWaitingSinceOlderPeer(t *testing.T) {
	g := newSinceRig(t)
	queued := Change{Kind: WaiterQueued, Key: sinceKey, Nonce: sinceNonce, Arrival: 1, Wait: Forever}
	g.nodes[1].Apply(g.clocks[1], &queued)
	g.pass(time.Minute)
	g.nodes[1].Apply(g.clocks[1], &queued)
	g.waits(time.Minute, "queued twice", 1)
}

// If two active nodes merge, the longer one of the two waits counts, also on the standbys.
func TestWaitingSinceAfterPartition(t *testing.T) {
	for _, here := range []string{"not asked", "asked", "asked first"} {
		t.Run(here, func(t *testing.T) {
			g := newSinceRig(t)
			g.nodes[2].Promote(g.clocks[2], 0)
			if here == "asked first" {
				g.acquire(0, 2)
				g.stream(0, 1)
				g.pass(time.Hour)
			}
			g.acquire(2, 1)
			g.stream(2)
			g.pass(time.Hour)
			if here == "asked" {
				g.acquire(0, 2)
				g.stream(0, 1)
			}
			g.pass(time.Minute)
			g.nodes[0].Follow(g.clocks[0])
			g.nodes[2].Follow(g.clocks[2])
			rows, _ := g.nodes[2].SnapshotForMerge(g.nodes[2].standbySince, 0, false).Next(g.clocks[2], 1000, nil)
			for i := range rows {
				if rows[i].Kind == WaiterQueued {
					g.nodes[0].Merge(g.clocks[0], &rows[i])
					g.stream(0, 1)
				}
			}
			g.nodes[0].EndMerge(g.clocks[0])
			g.stream(0, 1)
			g.nodes[0].Promote(g.clocks[0], 0)
			want := time.Hour + time.Minute
			if here == "asked first" {
				want += time.Hour
			}
			if here != "not asked" {
				g.waits(want, here, 0)
			}
			g.waits(want, here, 1)
			g.acquire(0, 3)
			g.stream(0, 1)
			g.waits(want, here+", and asked again", 0, 1)
			g.granted(0, want)
		})
	}
}
