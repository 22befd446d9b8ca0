package admit

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
)

func TestALoweredLimitShortensNoLease(t *testing.T) {
	for _, test := range []struct {
		line  string
		after time.Duration
		left  time.Duration // in seconds
	}{
		{"K k 1 600", 100 * time.Second, 500},
		{"K k 1 300", 100 * time.Second, 300},
		{"K k 1 600", 590 * time.Second, 60},
		{"F k 1 600 =done", 100 * time.Second, 500},
		{"F k 1 300 =done", 100 * time.Second, 300},
		{"F k 1 600 =done", 590 * time.Second, 65},
	} {
		t.Run(test.line, func(t *testing.T) {
			g := newestRig(t, "")
			g.want(1, "A k 0 600", "granted")
			g.setAccounts("keys: k, max-lease: 1m")
			g.pass(test.after)
			answered := g.Change(g.now, g.request(1, test.line)).Lease
			if answered != test.left*time.Second {
				t.Errorf("the answer has %v", answered)
			}
			g.wantLeft("k", test.left)
		})
	}
}

func TestATimeoutHidesNoGrant(t *testing.T) {
	for mode, want := range map[contract.Mode]string{
		contract.Serve: "granted", contract.Hold: "no-active", contract.Freeze: "no-active", contract.Redirect: "moved",
	} {
		g := newestRig(t, "")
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

func TestAnotherPortSettlesATie(t *testing.T) {
	n := newestRig(t, "").node
	var proxied, other locktable.Tie
	copy(proxied[:], tie)
	if n.MayBeDirect(proxied, false) {
		t.Error("another port is accepted")
	}
	for i := range uint32(10 * indirectTies) {
		binary.BigEndian.PutUint32(other[:], i)
		if !n.MayBeDirect(other, true) {
			t.Fatal("a tie is refused for the port of another tie")
		}
		n.MayBeDirect(other, false)
		triesAgain := i%(indirectTies/2) == 0
		if triesAgain && n.MayBeDirect(proxied, true) {
			t.Fatalf("a match by chance is accepted after %d other ties", i)
		}
	}
	remembered := len(n.indirect.newer) + len(n.indirect.older)
	if remembered > 2*indirectTies {
		t.Errorf("%d ties are remembered", remembered)
	}
}
