package client

import (
	"testing"
	"time"
)

// Behind one address, each move of the active role closes all connections.
func TestWaiterOutlastsLossesInARow(t *testing.T) {
	for _, gap := range []time.Duration{20 * time.Millisecond, time.Second} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", silent)
			done := make(chan struct{})
			defer func() { <-done }()
			go func() {
				defer close(done)
				time.Sleep(time.Minute)
				for range 5 {
					s.cut()
					time.Sleep(gap)
				}
				s.script(obliging)
				s.cut()
			}()
			w.must(w.client("n0:5625"), "k")
		})
	}
}

func TestWaiterEndsIfLossesDoNot(t *testing.T) {
	slowly := func(c *sconn, _ request4) { time.AfterFunc(300*time.Millisecond, func() { c.Reset() }) }
	for name, test := range map[string]struct {
		fault    func(*server)
		from, to int64 // ms after the first loss
	}{
		"drops at once": {func(s *server) { s.script(resetting) }, 9700, 10000},
		"drops slowly":  {func(s *server) { s.script(slowly) }, 9700, 10600},
		"refuses":       {(*server).refuse, 9700, 10000},
	} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", silent)
			time.AfterFunc(time.Minute, func() { test.fault(s); s.cut() })
			_, err := w.client("n0:5625").Acquire(bg, "k", Wait(2*time.Minute))
			wantErr(t, err, ErrNoConnection, MayHaveHappened)
			if ms, n := w.ms()-60000, len(s.seen("A")); ms < test.from || ms > test.to || n > 100 {
				t.Errorf("%s: ended after %d ms and %d requests", name, ms, n)
			}
		})
	}
}
