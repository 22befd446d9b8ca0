package admit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestAWaiterThatReturnsPassesEveryLimit(t *testing.T) {
	g := newRig(t, ", max-held: 2, max-waiting: 1")
	g.ask(1, "A k 0 30")
	g.ask(2, "A k 0 30 nonce")
	g.ask(1, "A k2 0 30")
	g.node.MaxHeld = 2
	g.node.DiskFull.Store(true)
	g.Table.Drop(g.now, 2)
	if got := g.ask(3, "A k 0 30 nonce") + g.ask(1, "R k 1"); got != "granted|granted" {
		t.Errorf("the answers are %q", got)
	}
}

// withPending returns a request whose connection has so many without an answer, with this one.
func (g *rig) withPending(session locktable.Session, pending int, line string) *Request {
	r := g.request(session, line)
	r.Pending = pending
	return r
}

func TestMaxHeldOfTheNode(t *testing.T) {
	g := newRig(t, "")
	g.node.MaxHeld = 2
	g.want(1, "A k1 0 30", "granted")
	g.want(1, "A k2 0 30", "granted")
	g.want(1, "A k3 0 30", "no-room")
	g.want(1, "R k1 1", "granted")
	g.want(1, "A k3 0 30", "granted")
}

// The count of the holders may be off by a thousandth of max-held, which the shards divide among them.
func TestAHighMaxHeldIsCountedInSteps(t *testing.T) {
	const slack = 3
	g := newRig(t, "")
	cfg := g.node.Config
	cfg.Shards, cfg.MaxHeld = 4, 4*1024*slack
	g.Shard = New(cfg).NewShard(g.Table)
	wantCounted := func(want int64) {
		t.Helper()
		if got := g.node.grants.Load(); got != want {
			t.Errorf("%d of %d holders are counted, want %d", got, g.Table.Grants(), want)
		}
	}
	for i := range slack + 1 {
		wantCounted(0)
		g.want(1, fmt.Sprintf("A k%d 0 30", i), "granted")
	}
	for i := range slack + 1 {
		wantCounted(slack + 1)
		g.want(1, fmt.Sprintf("R k%d %d", i, i+1), "granted")
	}
	wantCounted(0)
}

func TestTheLastTenthOfMaxWaitersIsReserved(t *testing.T) {
	for _, tt := range []struct {
		maxWaiters, maxConnections int
		reserve, fewPending        int
	}{
		{maxWaiters: 99, maxConnections: 5, reserve: 0, fewPending: 1},
		{maxWaiters: 100, maxConnections: 5, reserve: 10, fewPending: 2},
		{maxWaiters: 100, maxConnections: 50, reserve: 10, fewPending: 1},
	} {
		g := newRig(t, "")
		g.node.MaxWaiters, g.node.MaxConnections = tt.maxWaiters, tt.maxConnections
		g.want(1, "A k 0 30", "granted")
		for i := range tt.maxWaiters {
			inReserve := i >= tt.maxWaiters-tt.reserve
			if waiters, atLimit := g.node.Waiting(); waiters != i || atLimit != inReserve {
				t.Fatalf("%+v: with %d waiters the node reports %d, at the limit: %v", tt, i, waiters, atLimit)
			}
			session := locktable.Session(i + 2)
			busy := g.withPending(session, tt.fewPending+1, "A k 0 30")
			if inReserve {
				g.wantFor(busy, "queue-full")
				g.wantFor(g.withPending(session, tt.fewPending, "A k 0 30"), "")
			} else {
				g.wantFor(busy, "")
			}
		}
		g.want(1, "A k 0 30", "queue-full")
	}
}

func TestANodeThatTakesNoWaitersIsNotAtItsLimit(t *testing.T) {
	g := newRig(t, "")
	g.node.MaxWaiters = 0
	if _, atLimit := g.node.Waiting(); atLimit {
		t.Error("operators would be told of a problem")
	}
}

func TestTheLastTenthOfMaxWatchersIsReserved(t *testing.T) {
	g := newRig(t, "")
	for i := range g.node.MaxWatchers {
		session := locktable.Session(i + 1)
		busy := g.withPending(session, 2, "W k 0 0")
		if i < 45 {
			g.wantFor(busy, "")
			continue
		}
		g.wantFor(busy, "queue-full")
		g.want(session, "W k 0 0", "")
	}
	g.want(99, "W k 0 0", "queue-full")
	g.want(99, "W k", "not-held") // it need not wait
}

func TestRefusalSaysWhoseDiskIsFull(t *testing.T) {
	n := New(Config{Shards: 1})
	for filler, want := range map[string]string{"other files": "the disk of the active node", "": "the disks of the standbys"} {
		n.SetDiskFull(true, filler)
		got := n.Explain(nil, protocol.CodeNoRoom, 0)
		if !strings.HasPrefix(got, want) {
			t.Errorf("with the filler %q the text is %q", filler, got)
		}
		allocations := testing.AllocsPerRun(10, func() { n.SetDiskFull(true, filler) })
		if allocations > 0 {
			t.Errorf("a call that changes nothing allocates %v times", allocations)
		}
	}
}
