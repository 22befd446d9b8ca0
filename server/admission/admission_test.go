package admission

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
)

const ms = locktable.Time(time.Millisecond)

// rig is a controller with a client that writes down its answers, a line each, in order.
type rig struct {
	t     *testing.T
	ctl   *Controller
	now   locktable.Time
	token uint64
	tag   uint64
	lines []string
}

func newRig(t *testing.T, mode contract.Mode) *rig {
	g := &rig{t: t, token: 100, now: 1000 * ms}
	shard := locktable.New(locktable.Config{
		DefaultLease: 30 * time.Second, MaxLease: time.Minute, ReattachGrace: time.Second,
		RememberFinished: 10 * time.Second, MaxFinished: 100, MaxWaitersPerKey: 100,
		NextToken: func() (uint64, bool) { g.token++; return g.token, true },
	})
	g.ctl = New(shard)
	g.setMode(mode)
	g.take()
	return g
}

// setMode changes the mode and writes down the effects.
func (g *rig) setMode(mode contract.Mode) {
	g.ctl.SetMode(g.now, mode)
	g.settle()
}

// settle writes down the effects.
func (g *rig) settle() {
	for _, e := range g.ctl.Shard.Effects() {
		line := fmt.Sprintf("%d: A %s #%d", e.Session, e.Key, e.Tag)
		switch e.Kind {
		case locktable.Granted:
			line += fmt.Sprintf(" token %d", e.Token)
		case locktable.TimedOut:
			line += " timed out"
		case locktable.Refused:
			line += " " + e.Code.String()
		case locktable.Moved:
			line += " moved"
		}
		g.lines = append(g.lines, line)
	}
}

func letter(op protocol.Op) string {
	switch op {
	case protocol.OpRelease:
		return "R"
	case protocol.OpKeep:
		return "K"
	case protocol.OpCancel:
		return "C"
	}
	return "?"
}

func result(lease time.Duration, code protocol.Code, ok bool) string {
	switch {
	case !ok:
		return "moved"
	case code != 0:
		return code.String()
	case lease > 0:
		return "done, lease " + lease.String()
	}
	return "done"
}

func (g *rig) acquire(session locktable.Session, key string, opts ...func(*locktable.Acquire)) {
	g.t.Helper()
	g.tag++
	a := &locktable.Acquire{Session: session, Tag: g.tag, Key: []byte(key), MayQueue: true}
	for _, o := range opts {
		o(a)
	}
	if !g.ctl.Acquire(g.now, a) {
		g.lines = append(g.lines, fmt.Sprintf("%d: A %s #%d moved", session, key, g.tag))
	}
	g.settle()
}

func wait(d time.Duration) func(*locktable.Acquire) {
	return func(a *locktable.Acquire) { a.Wait = d }
}

func nonce(n string) func(*locktable.Acquire) {
	return func(a *locktable.Acquire) { a.Nonce = locktable.MakeNonce([]byte(n)) }
}

func (g *rig) change(session locktable.Session, op protocol.Op, key string, token uint64, opts ...func(*protocol.Request)) {
	g.t.Helper()
	r := &protocol.Request{Op: op, Key: []byte(key), Token: token}
	for _, o := range opts {
		o(r)
	}
	lease, code, ok := g.ctl.Change(g.now, session, r)
	g.settle()
	g.lines = append(g.lines, fmt.Sprintf("%d: %s %s %s", session, letter(op), key, result(lease, code, ok)))
}

func ofNonce(n string) func(*protocol.Request) {
	return func(r *protocol.Request) { r.Nonce = []byte(n) }
}

func (g *rig) advance(by time.Duration) {
	g.now += locktable.Time(by)
	for more := true; more; {
		more = g.ctl.Advance(g.now, math.MaxInt)
		g.settle()
	}
}

func (g *rig) take() []string {
	lines := g.lines
	g.lines = nil
	return lines
}

// expect compares what was answered since the last time.
func (g *rig) expect(want ...string) {
	g.t.Helper()
	if diff := cmp.Diff(want, g.take()); diff != "" {
		g.t.Errorf("answers (-want +got):\n%s", diff)
	}
}

// loaded returns a controller in the mode over a table in which 1 holds "held"
// with token 101, and 2 waits for it.
func loaded(t *testing.T, mode contract.Mode) *rig {
	g := newRig(t, contract.Serve)
	g.acquire(1, "held")
	g.acquire(2, "held")
	g.expect("1: A held #1 token 101")
	g.setMode(mode)
	g.take()
	return g
}

func TestEachModeAndOp(t *testing.T) {
	ops := []struct {
		name string
		do   func(*rig)
	}{
		{"A free", func(g *rig) { g.acquire(3, "free") }},
		{"A held, no wait", func(g *rig) { g.acquire(3, "held", wait(protocol.NoQueue)) }},
		{"R", func(g *rig) { g.change(1, protocol.OpRelease, "held", 101) }},
		{"R not held", func(g *rig) { g.change(1, protocol.OpRelease, "held", 7) }},
		{"K", func(g *rig) {
			g.change(1, protocol.OpKeep, "held", 101, func(r *protocol.Request) { r.Lease = 5 * time.Second })
		}},
		{"K not held", func(g *rig) { g.change(1, protocol.OpKeep, "other", 101) }},
		{"C", func(g *rig) { g.change(2, protocol.OpCancel, "other", 0, ofNonce("n")) }},
	}
	refused := []string{
		"3: A free #3 no-active",
		"3: A held #3 no-active",
		"1: R held no-active",
		"1: R held no-active",
		"1: K held no-active",
		"1: K other no-active",
		"2: C other no-active",
	}
	want := map[contract.Mode][]string{
		contract.Serve: {
			"3: A free #3 token 102",
			"3: A held #3 timed out",
			"2: A held #2 token 102; 1: R held done",
			"1: R held not-held",
			"1: K held done, lease 5s",
			"1: K other not-held",
			"2: C other done",
		},
		contract.Hold:   refused, // they have waited for as long as they can
		contract.Freeze: refused,
		contract.Redirect: {
			"3: A free #3 moved",
			"3: A held #3 moved",
			"1: R held moved",
			"1: R held moved",
			"1: K held moved",
			"1: K other moved",
			"2: C other moved",
		},
		contract.Refuse: refused,
		contract.Ending: {
			"3: A free #3 stopping",
			"3: A held #3 stopping",
			"1: R held done", // the waiting client was told that the node ends
			"1: R held not-held",
			"1: K held done, lease 5s",
			"1: K other not-held",
			"2: C other done",
		},
	}
	for mode, answers := range want {
		for i, op := range ops {
			t.Run(mode.String()+"/"+op.name, func(t *testing.T) {
				g := loaded(t, mode)
				op.do(g)
				if got := strings.Join(g.take(), "; "); got != answers[i] {
					t.Errorf("answered %q, want %q", got, answers[i])
				}
				if got := g.ctl.Holds(); got != (mode == contract.Hold || mode == contract.Freeze) {
					t.Errorf("requests wait: %t", got)
				}
				if g.ctl.Mode() != mode {
					t.Errorf("the mode is %v", g.ctl.Mode())
				}
			})
		}
	}
}

// Waiting clients are answered when the mode changes to one in which they can't be
// granted their keys; otherwise they keep waiting. Grants stay.
func TestWaitersWhenTheModeChanges(t *testing.T) {
	for mode, want := range map[contract.Mode][]string{
		contract.Serve: nil, contract.Hold: nil, contract.Freeze: nil,
		contract.Redirect: {"2: A held #2 moved", "3: A held #3 moved"},
		contract.Refuse:   {"2: A held #2 no-active", "3: A held #3 no-active"},
		contract.Ending:   {"2: A held #2 stopping", "3: A held #3 stopping"},
	} {
		for _, standby := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v, standby %t", mode, standby), func(t *testing.T) {
				g := loaded(t, contract.Serve)
				g.acquire(3, "held", nonce("n"))
				if g.setMode(contract.Freeze); standby {
					if mode == contract.Serve {
						return
					}
					g.ctl.Shard.Follow(g.now)
				}
				g.setMode(mode)
				g.expect(want...)
				if g.ctl.Shard.Held() != 1 {
					t.Error("the grant has gone")
				}
			})
		}
	}
}

// In the mode Freeze no lease and no wait ends. Afterwards all of them are due. A grant
// that its client did not hear of ends with the connection, also in this mode.
func TestFreezeStandsStill(t *testing.T) {
	g := newRig(t, contract.Serve)
	g.acquire(1, "k", func(a *locktable.Acquire) { a.Lease = time.Second })
	g.acquire(2, "k", wait(500*time.Millisecond))
	g.acquire(3, "k")
	g.acquire(4, "k")
	g.acquire(5, "lost")
	g.expect("1: A k #1 token 101", "5: A lost #5 token 102")
	g.setMode(contract.Freeze)
	g.advance(time.Hour)
	g.ctl.Shard.Drop(g.now, 3)
	g.ctl.Shard.Undo(g.now, 5, []byte("lost"), 102, locktable.Place{})
	g.settle()
	g.expect()
	if next := g.ctl.Next(); next != locktable.Never {
		t.Errorf("Next is in %v", time.Duration(next-g.now))
	}
	if g.ctl.Shard.Held() != 1 || g.ctl.Shard.Waiting() != 2 {
		t.Errorf("held %d, waiting %d", g.ctl.Shard.Held(), g.ctl.Shard.Waiting())
	}
	g.setMode(contract.Serve)
	g.advance(0)
	g.expect("2: A k #2 timed out", "4: A k #4 token 103")
}

// No request reaches the table of a standby.
func TestStandby(t *testing.T) {
	g := loaded(t, contract.Serve)
	g.ctl.Shard.Follow(g.now)
	g.settle()
	g.setMode(contract.Redirect)
	g.expect("2: A held #2 moved")
	g.acquire(5, "free")
	g.change(5, protocol.OpRelease, "held", 101)
	g.expect("5: A free #3 moved", "5: R held moved")
	g.setMode(contract.Ending)
	g.acquire(5, "free")
	g.change(5, protocol.OpRelease, "held", 101)
	g.expect("5: A free #4 stopping", "5: R held stopping")
	g.advance(time.Hour)
	g.expect()
	if g.ctl.Shard.Held() != 1 {
		t.Error("a standby has ended a lease")
	}
}
