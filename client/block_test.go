package client

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/client/internal/memnet"
)

func noWork(context.Context, *Lock) error { return nil }

// slowReleases answers releases after 100 ms.
func slowReleases(c *sconn, r request4) {
	if r.op == opR {
		time.AfterFunc(100*time.Millisecond, func() { obliging(c, r) })
		return
	}
	obliging(c, r)
}

func TestFastReleaseWaitsOnlyWhenItMust(t *testing.T) {
	for name, test := range map[string]struct {
		lease time.Duration
		work  func(s *server, l *Lock)
		ms    int64
	}{
		"all is well":   {0, func(*server, *Lock) {}, 0},
		"a short lease": {999 * time.Millisecond, func(*server, *Lock) {}, 100},
		"a release":     {0, func(_ *server, l *Lock) { _ = l.Release(bg) }, 100},
		"the other connection is lost": {0, func(s *server, _ *Lock) {
			s.conns[2-s.seen("A")[0].conn].Reset()
			synctest.Wait()
		}, 100},
		"a full socket": {0, func(_ *server, l *Lock) {
			nc := l.origin.nc.(*memnet.Conn)
			nc.Stall(true)
			time.AfterFunc(40*time.Millisecond, func() { nc.Stall(false) })
		}, 40},
	} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", slowReleases)
			c := w.client("n0:5625", FastRelease())
			synctest.Wait()
			check(t, c.Do(bg, "k", func(_ context.Context, l *Lock) error {
				test.work(s, l)
				return nil
			}, Lease(test.lease)))
			w.wantMs(name+": Do returned", test.ms)
			if synctest.Wait(); len(s.seen("R")) != 1 {
				t.Errorf("%s: releases: %v", name, s.seen("R"))
			}
		})
	}
}

func TestFastReleaseIsSentAgain(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", deafTo('R'))
		check(t, w.client("n0:5625", FastRelease()).Do(bg, "k", noWork))
		synctest.Wait()
		s.script(obliging)
		s.cut()
		if time.Sleep(time.Minute); len(s.seen("R")) != 2 {
			t.Errorf("releases: %v", s.seen("R"))
		}
	})
}

// The log has the failure also if the program closes the client at once, and nothing else.
func TestFastReleaseLogsItsFailure(t *testing.T) {
	for answer, want := range map[string]string{"E R k not-held": "not held", "R k 7": ""} {
		virtual(t, func(w *world) {
			w.server("n0:5625", func(c *sconn, r request4) {
				if r.op == opA {
					c.send("A k 7 30")
					return
				}
				time.Sleep(50 * time.Millisecond)
				c.send("%s", answer)
			})
			var log strings.Builder
			c := w.client("n0:5625", FastRelease(), Logger(slog.New(slog.NewTextHandler(&log, nil))))
			check(t, c.Do(bg, "k", noWork))
			check(t, c.Close())
			if got := log.String(); !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("after %q the log is %q", answer, got)
			}
		})
	}
}
