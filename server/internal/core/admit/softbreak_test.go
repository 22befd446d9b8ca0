package admit

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestASoftBreakWaitsForTheHolder(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"release": func(g *rig) { g.want(1, "R k 1", "granted granted") },
		"lease":   func(g *rig) { g.pass(30 * time.Second); g.wantAnswers("the lease", "granted") },
	} {
		g, ended := newRig(t, ""), ""
		g.Table.OnEnd(func(e *locktable.Ending) { ended += e.How.String() + " by " + string(e.By) })
		g.want(1, "A k 0 30", "granted")
		g.want(2, "A k 0 30", "")
		g.SoftBreak(g.now, []byte("k"), 1, "ann")
		g.SoftBreak(g.now, []byte("k"), 1, "bob")
		g.want(1, "K k 1 60", "not-held")
		g.wantLeft("k", 30)
		end(g)
		g.want(2, "K k 2 60", "granted")
		if ended != "broken by ann" {
			t.Errorf("%s: the grant has ended as %q", name, ended)
		}
		g.want(2, "F k 2 60 =done", "granted")
		g.SoftBreak(g.now, []byte("k"), 2, "ann")
		g.want(1, "W k", "not-held")
	}
}

func TestOnlyANodeThatServesBreaksALock(t *testing.T) {
	key := []byte("k")
	for mode := contract.Hold; mode <= contract.Ending; mode++ {
		g, serves := newRig(t, ""), mode == contract.Serve
		g.want(1, "A k 0 30", "granted")
		g.setMode(mode)

		_, _, ok := g.SoftBreak(g.now, key, 1, "ann")
		h, _, _ := g.Table.Look(key, 0)
		if ok != serves || h.SoftBroken != serves {
			t.Errorf("%v: a soft break reports %v, and leaves %+v", mode, ok, h)
		}

		holder, _, ok := g.Break(g.now, key, 1, "ann")
		_, _, held := g.Table.Look(key, 0)
		if ok != serves || (holder == 1) != serves || held == serves {
			t.Errorf("%v: a break reports %v and the holder %d; the key is held: %v", mode, ok, holder, held)
		}
	}
}
