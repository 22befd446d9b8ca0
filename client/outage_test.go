package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Two nodes of five refuse, and the others are spares or have to be dialled.
func TestEveryNodeGetsItsTurn(t *testing.T) {
	for _, others := range []string{"spares", "down"} {
		for _, op := range []string{"K", "R", "C"} {
			virtual(t, func(w *world) {
				var nodes []*server
				for i := range 5 {
					nodes = append(nodes, w.server(fmt.Sprintf("n%d:5625", i), redirecting("n0:5625")))
				}
				nodes[0].script(obliging)
				c := w.client("n0:5625,n1:5625,n2:5625,n3:5625,n4:5625")
				synctest.Wait()
				var l *Lock
				for i := range 6 {
					l = w.must(c, fmt.Sprint(i))
				}
				nodes[0].script(silent)
				ctx, cancel := context.WithCancel(bg)
				defer cancel()
				go func() { _, _ = c.Acquire(ctx, "waits") }()
				synctest.Wait()
				for i, s := range nodes {
					if s.script(refusing); i == 4 {
						s.script(obliging)
					}
					if others == "down" && i > 1 {
						s.cut()
					}
				}
				synctest.Wait()
				switch op {
				case "K":
					check(t, l.Keep(bg, 0))
				case "R":
					check(t, l.Release(bg))
				case "C":
					cancel()
				}
				time.Sleep(time.Second)
				if got := nodes[4].seen(op); len(got) != 1 || got[0].ms > 1200 {
					t.Errorf("%s, %s: the active node read %v", others, op, got)
				}
			})
		}
	}
}

func TestReleaseStaysOwed(t *testing.T) {
	for _, outage := range []string{"down", "no active"} {
		for lease, want := range map[time.Duration]int{time.Minute: 1, 9 * time.Second: 0} {
			virtual(t, func(w *world) {
				var released atomic.Int32
				s := w.server("n0:5625", obliging)
				l := w.must(w.client("n0:5625"), "k", Lease(lease))
				synctest.Wait()
				if s.script(refusing); outage == "down" {
					s.stop()
				}
				wantErr(t, l.Release(bg), ErrUndelivered, MayHaveHappened)
				time.Sleep(5 * time.Second)
				s.script(func(c *sconn, r request4) { released.Add(1); obliging(c, r) })
				if outage == "down" {
					s.listen()
				}
				time.Sleep(3500 * time.Millisecond)
				soon := int(released.Load())
				if time.Sleep(time.Minute); soon != want || int(released.Load()) != want {
					t.Errorf("%s, lease %v: %d releases soon after it, %d in all; want %d", outage, lease, soon, released.Load(), want)
				}
			})
		}
	}
}

func TestHeldLocksAreCheckedAfterALostConnection(t *testing.T) {
	for _, test := range []struct {
		option AcquireOption
		asks   string
	}{{Wait(0), " 56.4"}, {Renewed(), " 60"}} {
		for _, restart := range []bool{false, true} {
			virtual(t, func(w *world) {
				s := w.nodeServer("n0:5625", newNode())
				l := w.must(w.client("n0:5625"), "k", Lease(time.Minute), test.option)
				held, expires := l.Context(), l.Expires()
				synctest.Wait()
				if s.cut(); restart {
					s.script(newNode().handle)
				}
				time.Sleep(3*time.Second + time.Millisecond)
				if got := s.seen("K"); len(got) != 1 || !strings.HasSuffix(got[0].text, test.asks) {
					t.Errorf("the server read %v; want one keep for%s s", got, test.asks)
				}
				if lost := errors.Is(context.Cause(held), ErrLeaseLost); lost != restart {
					t.Errorf("restart: %v, lost: %v", restart, lost)
				}
				if test.option != Renewed() && (l.Expires().After(expires) || l.Lease() != time.Minute) {
					t.Errorf("the check changed the lease to %v, until %v", l.Lease(), l.Expires())
				}
			})
		}
	}
}

func TestRenewed(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		l := w.must(w.client("n0:5625"), "k", Lease(3*time.Second), Renewed())
		time.Sleep(10500 * time.Millisecond)
		check(t, l.Release(bg))
		time.Sleep(time.Minute)
		if got := s.seen("K"); len(got) != 10 {
			t.Errorf("keeps: %v", got)
		}
	})
}

func lookingUp(takes time.Duration, ips ...string) Option {
	return func(c *config) {
		c.lookUp = func(context.Context, string) ([]string, error) { time.Sleep(takes); return ips, nil }
	}
}

func TestSlowLookupAndSecret(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("10.0.0.1:5625", obliging)
		var asked atomic.Int32
		c := w.client("locks:5625", lookingUp(4*time.Second, "10.0.0.1"), Plaintext(), Credentials(func(ctx context.Context) (string, *tls.Config, error) {
			asked.Add(1)
			time.Sleep(20 * time.Second)
			return "sesame", nil, ctx.Err()
		}))
		if _, err := c.Acquire(bg, "k", Wait(time.Second)); !timedOutUnserved(err) {
			t.Errorf("with a short wait: %v", err)
		}
		w.wantMs("the short wait ended", 2000)
		w.must(c, "k")
		w.wantMs("granted", 24000)
		if synctest.Wait(); asked.Load() != 1 {
			t.Errorf("two connections asked for the secret %d times", asked.Load())
		}
	})
}

func TestEachIPAddressGetsItsTurn(t *testing.T) {
	virtual(t, func(w *world) {
		w.net.Swallow("10.0.0.1:5625", true)
		w.server("10.0.0.2:5625", obliging, func(s *server) { s.hello = func(*sconn, string) bool { return true } })
		c := w.client("locks:5625", lookingUp(0, "10.0.0.1", "10.0.0.2", "10.0.0.3"), ConnectTimeout(2*time.Second))
		_, err := c.Acquire(bg, "k")
		wantErr(t, err, ErrNoConnection, DidNotHappen)
		w.wantMs("failed", 4000)
		for _, reason := range []string{"10.0.0.1:5625: no connection in time", "10.0.0.2:5625: connected, but no answer", "at 10.0.0.3:5625: "} {
			if !strings.Contains(err.Error(), reason) {
				t.Errorf("no %q in: %v", reason, err)
			}
		}
		wantErr(t, c.Connected(), ErrNoConnection, DidNotHappen)
		s := w.server("10.0.0.3:5625", obliging)
		w.must(c, "k")
		check(t, c.Connected())
		time.Sleep(10 * time.Second)
		s.cut()
		w.start = time.Now()
		w.must(c, "k")
		w.wantMs("the address that worked last served", 0)
	})
}
