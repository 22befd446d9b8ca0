package admit

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
)

func TestHowLongARequestIsHeld(t *testing.T) {
	for _, tt := range []struct {
		mode    contract.Mode
		version int
		after   time.Duration // since the mode was set
		line    string
		want    time.Duration
	}{
		{contract.Serve, versions.Values, 0, "W k", 0},
		{contract.Hold, versions.Values, 0, "R k 1", holdFor},
		{contract.Freeze, versions.Values, 0, "A k 0.5 30", time.Second / 2},
		{contract.Hold, versions.Oldest, time.Minute, "W k 0 0.5", holdFor},
		{contract.Redirect, versions.Oldest, 0, "W k", 0},
		{contract.Serve, versions.Oldest, 0, "A k 0 30", 0},
		{contract.Serve, versions.Oldest, agreeWithin / 4, "A k 0 30 =v", agreeWithin * 3 / 4},
		{contract.Serve, versions.Oldest, agreeWithin, "W k", 0},
	} {
		g := newRig(t, "")
		g.setVersion(tt.version)
		g.setMode(contract.Hold)
		g.setMode(tt.mode)
		g.now += locktable.Time(tt.after)
		if got := max(0, time.Duration(g.HoldUntil(g.request(1, tt.line))-g.now)); got != tt.want {
			t.Errorf("%+v: held for %v", tt, got)
		}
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
