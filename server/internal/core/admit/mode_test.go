package admit

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestHowLongARequestIsHeld(t *testing.T) {
	for _, tt := range []struct {
		mode contract.Mode
		line string
		want time.Duration
	}{
		{contract.Serve, "W k", 0},
		{contract.Hold, "R k 1", holdFor},
		{contract.Freeze, "A k 0.5 30", time.Second / 2},
		{contract.Hold, "W k 0 0.5", holdFor},
		{contract.Redirect, "W k", 0},
	} {
		g := newRig(t, "")
		g.setMode(contract.Hold)
		g.setMode(tt.mode)
		if got := max(0, time.Duration(g.HoldUntil(g.request(1, tt.line))-g.now)); got != tt.want {
			t.Errorf("%+v: held for %v", tt, got)
		}
	}
}

func TestATimeoutHidesNoGrant(t *testing.T) {
	for mode, want := range map[contract.Mode]string{
		contract.Serve: "granted", contract.Hold: "no-active", contract.Freeze: "no-active", contract.Redirect: "moved",
	} {
		g := newRig(t, "")
		g.want(1, "A k 0 30 mine", "granted")
		g.setMode(mode)
		for line, want := range map[string]string{"A k 1 30 mine": want, "A k 1 30 other": "timed", "A k 1 30": "timed"} {
			r := g.request(2, line)
			g.now += locktable.Time(time.Second)
			g.answers = nil
			if !g.Acquire(g.now, r) {
				g.note(locktable.Moved, 0, 0)
			}
			g.deliver()
			g.wantAnswers(line, want)
		}
	}
}

func TestTheTimeOnHoldCountsTowardsTheWait(t *testing.T) {
	g := newRig(t, "")
	g.pass(time.Hour)
	g.want(1, "A k 0 30", "granted")
	r := g.request(2, "A k 3 30")
	g.pass(time.Second)
	g.wantFor(r, "")
	if left := time.Duration(g.Next() - g.now); left != 2*time.Second {
		t.Errorf("the wait ends in %v", left)
	}
}

// The grant that the nonce had may turn out to be over. The request must not wait then, as its limit has passed.
func TestARequestBeyondItsLimitIsNotQueued(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 1 mine", "granted")
	g.want(2, "A k 0 30", "")
	r := g.request(3, "A k 1 30 mine")
	g.now += locktable.Time(time.Second)
	g.wantFor(r, "granted spent")
	g.wantQueue("k")
}

func TestNothingEndsDuringAHandoff(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 1", "granted")
	g.want(2, "A k 0 30", "")
	g.want(3, "A k 0 30", "")
	g.setMode(contract.Freeze)
	g.pass(time.Second)
	g.Drop(g.now, 2)
	g.Table.Undo(g.now, 1, []byte("k"), 1, locktable.Place{})
	g.deliver()
	g.wantAnswers("the end of the lease", "")
	if g.Next() != locktable.Never {
		t.Error("the timer would fire again and again")
	}
	g.setMode(contract.Serve)
	g.pass(0)
	g.wantAnswers("the handoff", "granted")
}

func TestNoWaitEndsDuringAHandoff(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 1 30", "")
	g.setMode(contract.Freeze)
	g.pass(time.Second)
	g.wantQueue("k", 2)
}

func TestWaitersOnHoldAreServedWhenTheNodeIsActiveAgain(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30", "")
	g.setMode(contract.Hold)
	g.Table.Follow(g.now)
	g.Table.Promote(g.now, 0)
	g.setMode(contract.Serve)
	g.wantQueue("k", 2)
}

func TestAStandbyThatStopsTakesNoRelease(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	g.Table.Follow(g.now)
	g.setMode(contract.Ending)
	g.want(1, "R k 1", "stopping")
}
