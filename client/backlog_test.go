package client

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// fullClient has one full connection, to active, and a spare one. No caller waits for an answer (SPEC.md 13.16).
type fullClient struct {
	active, spare  *server
	released, kept *Lock
}

func newFullClient(w *world) *fullClient {
	x := &fullClient{active: w.server("n0:5625", obliging), spare: w.server("n1:5625", redirecting("n0:5625"))}
	c := w.client("n1:5625,n0:5625", Logger(slog.New(slog.DiscardHandler)))
	time.Sleep(time.Millisecond)
	x.released = w.must(c, "released")
	x.kept = w.must(c, "kept")
	filler := w.must(c, "filler")
	x.active.script(silent)
	x.spare.script(obliging)
	for range machine.MaxPending {
		ctx, cancel := context.WithTimeout(bg, time.Nanosecond)
		wantErr(w.t, filler.Keep(ctx, 0), context.DeadlineExceeded, MayHaveHappened)
		cancel()
	}
	return x
}

func TestTheBacklogGoesToASpareWhenItsConnectionFails(t *testing.T) {
	for name, test := range map[string]struct {
		fault  func(s *server)
		wantMs int64
	}{
		"reset":  {(*server).stop, 101},
		"silent": {func(s *server) { s.last().BlackHole(true) }, 1201},
	} {
		virtual(t, func(w *world) {
			x := newFullClient(w)
			time.AfterFunc(100*time.Millisecond, func() { test.fault(x.active) })
			check(t, x.released.Release(bg))
			w.wantMs(name, test.wantMs)
		})
	}
}

func TestTheBacklogSendsKeepsFirstAndAnOwedReleaseOnce(t *testing.T) {
	virtual(t, func(w *world) {
		x := newFullClient(w)
		wantErr(t, x.released.Release(bg), ErrUndelivered, MayHaveHappened)
		time.Sleep(3500 * time.Millisecond) // the owed release is due after 3 s
		x.active.script(obliging)
		time.AfterFunc(time.Millisecond, func() { x.active.last().send("E K filler not-held") })
		check(t, x.kept.Keep(bg, 0))
		time.Sleep(10 * time.Second)
		var got []string
		for _, l := range x.active.seen("KR")[machine.MaxPending:] {
			got = append(got, l.text[:1])
			if l.ms != 8502 {
				t.Errorf("%v; want it at 8502 ms", l)
			}
		}
		if !slices.Equal(got, []string{"K", "R"}) {
			t.Errorf("the server has got %v", got)
		}
	})
}
