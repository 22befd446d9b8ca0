package client

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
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
		"an old grant":  {0, func(*server, *Lock) { time.Sleep(1001 * time.Millisecond) }, 1101},
		"a recent keep": {0, func(_ *server, l *Lock) {
			time.Sleep(5 * time.Second)
			_ = l.Keep(bg, 0)
			time.Sleep(time.Second)
		}, 6000},
		"a release": {0, func(_ *server, l *Lock) { _ = l.Release(bg) }, 100},
		"the other connection is lost": {0, func(s *server, _ *Lock) {
			s.conns[2-s.seen("A")[0].conn].Reset()
			synctest.Wait()
		}, 100},
		"a full socket": {0, func(s *server, _ *Lock) {
			nc := s.conns[s.seen("A")[0].conn-1].Peer()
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

// Blocks for one key and for several, while connections are cut and fall silent: no block overlaps
// another, each lock is reported once, and nothing is left behind.
func TestBlocksUnderFaults(t *testing.T) {
	for round := range 2 {
		virtual(t, func(w *world) {
			d := newNode()
			s := w.nodeServer("n0:5625", d, func(s *server) { s.accept = func(c *sconn) { c.Delay(rand.N(10 * time.Millisecond)) } })
			var open, blocks atomic.Int64
			opts := []Option{OnEvent(func(_ context.Context, e Event) {
				if e.Kind == EventHold {
					open.Add(-1)
				} else if e.Kind == EventWait && e.Err == nil {
					open.Add(1)
				}
			}), FastRelease()}[:1+round%2]
			var inside [4]atomic.Bool
			var wg sync.WaitGroup
			for range 2 {
				c := w.client("n0:5625", opts...)
				for range 4 {
					wg.Go(func() {
						for w.ms() < 4000 {
							var keys []string
							mine := rand.Perm(len(inside))[:1+rand.N(3)]
							for _, i := range mine {
								keys = append(keys, fmt.Sprint(i))
							}
							_ = c.DoAll(bg, keys, func(context.Context, *Locks) error {
								blocks.Add(1)
								for _, i := range mine {
									if inside[i].Swap(true) {
										t.Errorf("two blocks have key %d", i)
									}
									defer inside[i].Store(false)
								}
								time.Sleep(rand.N(20 * time.Millisecond))
								return nil
							}, Wait([]time.Duration{-1, 0, 50 * time.Millisecond}[rand.N(3)]), Lease(time.Hour))
							time.Sleep(rand.N(50 * time.Millisecond))
						}
					})
				}
			}
			for w.ms() < 4000 {
				if time.Sleep(rand.N(time.Second)); rand.N(5) == 0 {
					s.last().BlackHole(true)
				} else {
					s.cut()
				}
			}
			wg.Wait()
			time.Sleep(20 * time.Second)
			if held, waiting := d.left(); held != 0 || waiting != 0 || open.Load() != 0 || blocks.Load() == 0 || w.ms() > 60_000 {
				t.Errorf("%d blocks in %d ms have left %d held, %d waiting, %d without their hold", blocks.Load(), w.ms(), held, waiting, open.Load())
			}
		})
	}
}

// The active role has moved during the block, so the release needs a second node.
func TestCloseFollowsAFastRelease(t *testing.T) {
	for _, answers := range []bool{true, false} {
		virtual(t, func(w *world) {
			w.server("n0:5625", func(c *sconn, r request4) {
				if r.op == opA {
					c.send("A k 7 30")
					return
				}
				time.Sleep(490 * time.Millisecond)
				c.send("M R k n1:5625")
			})
			var released atomic.Bool
			w.server("n1:5625", func(c *sconn, r request4) {
				if r.op == opR && answers {
					released.Store(true)
					c.send("R k 7")
				}
			})
			var log strings.Builder
			c := w.client("n0:5625", FastRelease(), Logger(slog.New(slog.NewTextHandler(&log, nil))))
			check(t, c.Do(bg, "k", noWork))
			began := time.Now()
			check(t, c.Close())
			took := time.Since(began)
			failed := strings.Contains(log.String(), "a fast release has failed")
			if released.Load() != answers || failed == answers || took >= time.Second {
				t.Errorf("released: %v, after %v; the log is %q", released.Load(), took, log.String())
			}
		})
	}
}
