package admit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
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

// deferredByAFullDisk has session 1 hold k with token 1. Each of the sessions has a waiter, and a deferred acquire
// behind it. The disk has room again.
func deferredByAFullDisk(t *testing.T, line string, sessions ...locktable.Session) *rig {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	for _, session := range sessions {
		g.want(session, "A k 0 30", "")
	}
	g.node.DiskFull.Store(true)
	for _, session := range sessions {
		g.want(session, line, "")
	}
	g.node.DiskFull.Store(false)
	g.wantQueue("k", sessions...)
	return g
}

// The rig overwrites each line after its call, as the next read of a connection does.
func TestADeferredAcquireOutlivesItsLine(t *testing.T) {
	g := deferredByAFullDisk(t, "A k 0 30 mine =value", 2)
	g.want(1, "R k 1", "granted granted")
	g.want(2, "R k 2", "granted granted")
	value, live := g.Table.Asked([]byte("k"), locktable.MakeNonce([]byte("mine")))
	if !live || value != "value" {
		t.Errorf("the nonce is known: %v, with the value %q", live, value)
	}
	g.wantNothingDeferred()
}

func TestBacklogsAreRetriedInTheirOrderAfterAChangeOfMode(t *testing.T) {
	sessions := []locktable.Session{9, 2, 8, 3, 7, 4, 6, 5, 12, 11, 10}
	g := deferredByAFullDisk(t, "A k 0 30", sessions...)
	g.setMode(contract.Freeze)
	g.wantQueue("k", sessions...)
	g.setMode(contract.Serve)
	g.wantQueue("k", slices.Concat(sessions, sessions)...)
	g.wantNothingDeferred()
}

func TestALaterAcquireRetriesItsBacklog(t *testing.T) {
	g := deferredByAFullDisk(t, "A k 0 30", 2)
	g.want(2, "A k 0 30", "")
	g.wantQueue("k", 2, 2, 2)
	g.wantNothingDeferred()
}

func TestOnlyAnAdmittedRequestEndsADeferredAcquire(t *testing.T) {
	for name, event := range map[string]func(g *rig){
		"an acquire of an account without the right": func(g *rig) {
			r := g.request(3, "A k 0 30 mine")
			r.Account = g.node.Accounts.Named("b")
			g.wantFor(r, "forbidden")
		},
		"a cancel that the mode refuses": func(g *rig) {
			g.setMode(contract.Freeze)
			g.want(3, "C k mine", "no-active")
			g.setMode(contract.Serve)
		},
		"a keep of its connection": func(g *rig) { g.want(2, "K k 1 30", "granted") },
	} {
		t.Run(name, func(t *testing.T) {
			g := deferredByAFullDisk(t, "A k 0 30 mine", 2)
			event(g)
			g.want(1, "R k 1", "granted granted")
			g.want(2, "R k 2", "granted granted")
		})
	}
}

func TestAnAcquireWithoutANonceSupersedesNone(t *testing.T) {
	g := deferredByAFullDisk(t, "A k 0 30", 2)
	g.want(3, "A k -1 30", "timed")
	g.want(1, "R k 1", "granted granted")
	g.wantQueue("k", 2)
}

func TestADropEndsTheWaitersBeforeTheDeferredAcquiresToo(t *testing.T) {
	g := deferredByAFullDisk(t, "A k 0 30", 2, 3)
	g.Drop(g.now, 2)
	g.wantQueue("k", 3)
}

func TestABacklogMayBeLongWithinTheLimits(t *testing.T) {
	g := newRig(t, "")
	g.node.MaxBehind = 1 // it counts only beyond a max-waiting
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30", "")
	g.node.DiskFull.Store(true)
	for range 2 * longBacklog {
		g.want(2, "A k 0 30", "")
	}
}

// refuseMalformed checks the answers that a malformed acquire of k causes at once.
func (g *rig) refuseMalformed(session locktable.Session, want string) {
	g.t.Helper()
	g.RefuseAcquire(g.now, g.request(session, "A k 0 0"), protocol.CodeBadRequest)
	g.deliver()
	g.wantAnswers("a malformed acquire", want)
}

func TestMalformedAcquiresCountTowardsTheBacklog(t *testing.T) {
	g := behindAWaiter(t)
	g.node.MaxBehind = 3
	g.refuseMalformed(3, "bad-request")
	g.refuseMalformed(2, "")
	g.refuseMalformed(2, "over-quota over-quota over-quota bad-request bad-request")
	g.wantNothingDeferred()
}

func TestTheLimitOfBacklogsSparesAWaiterThatHoldsNothingBack(t *testing.T) {
	g := behindAWaiter(t)
	g.node.MaxBehind = 1
	// It takes over the place of session 2, whose deferred acquires then meet the quota.
	g.want(3, "A k 0 30 n0", "superseded over-quota over-quota")
	g.wantQueue("k", 3)
}

func TestTheLimitOfBacklogsLeavesAFrozenTableAlone(t *testing.T) {
	g := behindAWaiter(t)
	g.node.MaxBehind = 1
	g.setMode(contract.Freeze)
	g.want(2, "A k 0 30", "")
	g.wantQueue("k", 2)
}

// Otherwise the work after a pause would grow with the square of a backlog's length.
func TestABacklogIsDueOnlyOnce(t *testing.T) {
	g := behindAWaiter(t)
	g.setMode(contract.Hold)
	g.want(2, "A k 0 30", "")
	g.want(2, "A k 0 30", "")
	if n := len(g.deferrals.due); n != 1 {
		t.Errorf("the backlog is to be retried %d times", n)
	}
}
