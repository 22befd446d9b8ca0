package connlimit

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// longestPause is that of package accounts.
const longestPause = 2 * time.Second

func (w *world) refuse(c *Conn, times int) {
	for range times {
		c.NoteRefusal()
	}
	if c.HasRefusals() {
		c.ChargeRefusals(w.now)
	}
}

func TestWhoPauses(t *testing.T) {
	w := newWorld(t)
	c, without := w.open(1, w.busy), w.open(1, nil)
	w.refuse(c, 1)
	w.want("one refusal", c, Placed, 0)
	if c.HasRefusals() {
		t.Error("a refusal would be charged twice")
	}
	w.refuse(without, 100_000)
	w.want("no account", without, Placed, 0)
	w.refuse(c, 100_000)
	w.want("many refusals", c, Paused, longestPause)
	w.pass(time.Second)
	w.refuse(c, 100_000)
	w.want("more of them during the pause", c, Paused, longestPause-time.Second)
	c.SetAccount(w.now, w.busy)
	w.want("a hello", c, Paused, longestPause-time.Second)
	c.EndPause()
	w.refuse(c, 0)
	w.want("they count after it", c, Paused, longestPause)

	w.fill()
	restricted := w.open(2, w.busy)
	w.refuse(restricted, 1)
	w.want("a restricted connection is closed instead", restricted, Refused, time.Nanosecond)
}

func TestWhatAPausePostpones(t *testing.T) {
	w := newWorld(t)
	c := w.open(1, w.busy)
	w.refuse(c, 100_000)
	for _, step := range []struct {
		line string
		want Verdict
	}{
		{"H 1 next busy", Serve},
		{"H 1 next calm", ServeAfterPause},
		{"A busy/k 0 30 n", Skip},
		{"H 1 next busy", ServeAfterPause},
		{"W busy/k", Skip},
		{"C busy/k n", Skip},
		{"P x", Serve},
		{"K busy/k 1 30", Serve},
		{"R busy/k 1", Serve},
		{"R calm/k 1", ServeAfterPause},
		{"A busy/k", ServeAfterPause},
	} {
		if got := w.screen(c, step.line); got != step.want {
			t.Errorf("%s: verdict %d, want %d", step.line, got, step.want)
		}
	}
	until, lines := c.EndPause()
	if got := fmt.Sprintf("%q", lines); until != w.now+locktable.Time(longestPause) || got != `["A busy/k 0 30 n" "W busy/k" "C busy/k n"]` {
		t.Errorf("%s are postponed until %d", got, until)
	}
	w.want("after the pause", c, Placed, 0)

	w.refuse(c, 100_000)
	postponed := 0
	for postponed <= MaxPostponed && w.screen(c, "W busy/k") == Skip {
		postponed++
	}
	if postponed != MaxPostponed {
		t.Errorf("%d requests are postponed", postponed)
	}
}

func TestALineThatAwaitsAPlaceIsNotPostponed(t *testing.T) {
	w := newWorld(t)
	w.fill()
	c := w.open(1, w.calm)
	w.screen(c, "A calm/k 0 30")
	if c.HasPostponed() {
		t.Error("the end of the input would have it served without a place")
	}
}
