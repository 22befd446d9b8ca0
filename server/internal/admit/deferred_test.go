package admit

import (
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
)

func (g *rig) wantNothingDeferred() {
	g.t.Helper()
	d, counted := &g.deferrals, g.node.Accounts.Named("a").Deferred.Load()
	if len(d.backlogs)+len(d.byNonce) > 0 || counted != 0 || g.Due() != nil {
		g.t.Errorf("%d acquires count as deferred: %+v", counted, d)
	}
}

// behindAWaiter has session 1 hold k with token 1. Session 2 has one waiter, and the acquires n1 and n2 behind it.
func behindAWaiter(t *testing.T) *rig {
	g := newRig(t, ", max-waiting: 1")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30 n0", "")
	g.want(2, "A k 10 30 n1", "")
	g.want(2, "A k 0 30 n2", "")
	return g
}

func TestAnAcquireAtEachLimitWaitsForThePlaceOfAnOlderOne(t *testing.T) {
	for name, tc := range map[string]struct {
		quotas  string
		waiters int
		limit   func(n *Node)
		code    string
	}{
		"max-waiting":         {", max-waiting: 2", 2, func(*Node) {}, "over-quota"},
		"max-waiters":         {"", 50, func(*Node) {}, "queue-full"},
		"max-waiters-per-key": {"", 100, func(n *Node) { n.MaxWaiters = 1000 }, "queue-full"},
	} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, tc.quotas)
			tc.limit(g.node)
			g.want(1, "A k 0 30", "granted")
			for range tc.waiters + 20 {
				g.want(2, "A k 0 30", "")
			}
			g.want(3, "A k 0 30", tc.code)
			for range tc.waiters + 20 {
				if waiting := g.Table.Waiting(); waiting > tc.waiters {
					t.Fatalf("%d wait", waiting)
				}
				g.Table.Release(g.now, []byte("k"), g.token)
				g.deliver()
				g.wantAnswers("a release", "granted")
			}
			g.wantNothingDeferred()
		})
	}
}

func TestADeferredAcquireIsRefusedOnlyIfTheLimitLasts(t *testing.T) {
	for _, lasts := range []bool{false, true} {
		g := newRig(t, "")
		g.want(1, "A k 0 30", "granted")
		g.want(2, "A k 0 30", "")
		g.node.DiskFull.Store(true)
		g.want(2, "A k 0 30", "")
		g.node.DiskFull.Store(lasts)
		g.want(1, "R k 1", map[bool]string{false: "granted granted", true: "granted granted queue-full"}[lasts])
		g.wantNothingDeferred()
	}
}

func TestWhatEndsADeferredAcquire(t *testing.T) {
	for name, tc := range map[string]struct {
		event func(g *rig)
		want  string // after the event, and after the waiter is cancelled
	}{
		"its wait":        {func(g *rig) { g.now += locktable.Time(10 * time.Second) }, "granted timed timed"},
		"a cancel":        {func(g *rig) { g.want(3, "C k n1", "granted") }, "granted timed timed"},
		"a newer acquire": {func(g *rig) { g.want(3, "A k 5 30 n1", "over-quota") }, "granted timed superseded"},
	} {
		t.Run(name, func(t *testing.T) {
			g := behindAWaiter(t)
			tc.event(g)
			g.RefuseAcquire(g.now, g.request(2, "A k 0 0"), protocol.CodeBadRequest)
			g.want(2, "C k n0", tc.want)
			g.want(1, "R k 1", "granted granted bad-request")
			g.wantNothingDeferred()
		})
	}
}

func TestABarrierDoesNotConfirmDeferredAcquires(t *testing.T) {
	g := behindAWaiter(t)
	g.want(2, "C k barrier", "queue-full")
	g.want(3, "A k 0 30 barrier", "spent") // it may have been a cancel that overtook its acquire
	g.want(3, "C k elsewhere", "granted")
	g.want(2, "C k2 barrier", "granted")
	for range 2 {
		g.want(2, "C k n1", "granted")
	}
	g.want(1, "R k 1", "granted granted timed")
	g.want(2, "C k later", "granted")
	g.wantNothingDeferred()
}

func TestDeferredAcquiresFollowTheWaiters(t *testing.T) {
	for want, event := range map[string]func(g *rig){
		"moved moved moved":             func(g *rig) { g.setMode(contract.Freeze); g.setMode(contract.Redirect) },
		"stopping stopping stopping":    func(g *rig) { g.setMode(contract.Ending) },
		"no-active no-active no-active": func(g *rig) { g.setMode(contract.Hold); g.setMode(contract.Refuse) },
		"forbidden forbidden forbidden": func(g *rig) { g.setAccounts("keys: other") },
		"":                              func(g *rig) { g.Drop(g.now, 2) },
	} {
		g := behindAWaiter(t)
		event(g)
		g.wantAnswers("the event", want)
		g.wantNothingDeferred()
	}
}

func TestAnAccountHasOnlySoManyAcquiresBehindOthers(t *testing.T) {
	for line, answer := range map[string]string{"A k 0 30": "over-quota", "A k -1 30": "timed"} {
		g := newRig(t, ", max-waiting: 2")
		g.node.MaxBehind = 10
		g.want(1, "A k 0 30", "granted")
		g.want(2, "A k 0 30", "")
		g.want(3, "A k 0 30 n1", "")
		behind := 0
		for ; behind < 20 && g.ask(3, line) == ""; behind++ {
		}
		if behind != 10 && behind != 11 { // the table's count is published after the call
			t.Errorf("%s: %d stay behind the waiter", line, behind)
		}
		g.wantAnswers(line, "over-quota"+strings.Repeat(" "+answer, behind+1))
		g.wantNothingDeferred()
		g.want(3, "A k 0 30 n1", "")
		g.want(1, "R k 1", "granted granted") // the waiter of the other connection has kept its place
	}
}

func TestBacklogsAreShortWhileTheMemoryIsFull(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30", "")
	g.node.MemoryFull.Store(true)
	for range longBacklog {
		g.want(2, "A k 0 30", "")
	}
	g.want(2, "A k 0 30", "queue-full"+strings.Repeat(" queue-full", longBacklog+1))
	g.wantNothingDeferred()
}
