package client

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/client/internal/memnet"
)

// wantRenewedAndTold checks that a lock with a lease of 3 s lasts while its server answers, and no longer.
func wantRenewedAndTold(w *world, s *server, l *Lock) {
	w.t.Helper()
	time.Sleep(time.Minute)
	check(w.t, context.Cause(l.Context()))
	s.script(silent)
	select {
	case <-l.Context().Done():
	case <-time.After(3 * time.Second):
		w.t.Error("the loss is not told")
	}
}

func TestABlockedHookHoldsUpNoOtherLock(t *testing.T) {
	for _, kind := range []EventKind{EventLoss, EventHold, EventReconnect} {
		virtual(t, func(w *world) {
			free := make(chan struct{})
			defer close(free)
			var blocked atomic.Int32
			s := w.server("n0:5625", func(c *sconn, r request4) {
				if r.op == opK && r.key == "broken" {
					c.send("E K broken not-held")
					return
				}
				obliging(c, r)
			})
			c := w.client("n0:5625", OnEvent(func(_ context.Context, e Event) {
				if e.Kind == kind && e.Key != "k" {
					blocked.Add(1)
					<-free
				}
			}))
			l := w.must(c, "k", Renewed(), Lease(3*time.Second))
			for range 4 { // some are on each connection
				w.must(c, "broken", Renewed(), Lease(3*time.Second))
			}
			time.Sleep(1500 * time.Millisecond)
			s.cut()
			wantRenewedAndTold(w, s, l)
			if blocked.Load() < 2 {
				t.Errorf("the hook has blocked %d times for %v", blocked.Load(), kind)
			}
		})
	}
}

func TestTheHookHearsOfALossBeforeTheReleaseThatShowsItReturns(t *testing.T) {
	for _, keys := range [][]string{{"a"}, {"a", "b"}} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", obliging)
			var losses atomic.Int32
			c := w.client("n0:5625", OnEvent(func(_ context.Context, e Event) {
				if e.Kind == EventLoss {
					time.Sleep(time.Second)
					losses.Add(1)
				}
			}))
			ls, err := c.AcquireAll(bg, keys)
			check(t, err)
			s.script(func(c *sconn, r request4) {
				time.Sleep(time.Millisecond)
				c.send("E R %s not-held", r.key)
			})
			if len(keys) == 1 {
				err = ls.Lock("a").Release(bg)
			} else {
				err = ls.Release(bg)
			}
			if !errors.Is(err, ErrNotHeld) || int(losses.Load()) != len(keys) {
				t.Errorf("%v, after %d losses", err, losses.Load())
			}
		})
	}
}

// stuckConn is a connection of a user's Dialer, with one method that blocks.
type stuckConn struct {
	*memnet.Conn
	enter func(method string)
}

func (c stuckConn) Close() error                { c.enter("Close"); return c.Conn.Close() }
func (c stuckConn) SetLinger(s int) error       { c.enter("SetLinger"); return c.Conn.SetLinger(s) }
func (c stuckConn) RemoteAddr() net.Addr        { c.enter("RemoteAddr"); return c.Conn.RemoteAddr() }
func (c stuckConn) Read(b []byte) (int, error)  { c.enter("Read"); return c.Conn.Read(b) }
func (c stuckConn) Write(b []byte) (int, error) { c.enter("Write"); return c.Conn.Write(b) }

func TestABlockedConnectionOfADialerHoldsUpNoLock(t *testing.T) {
	for _, stuck := range []string{"dial", "Close", "SetLinger", "RemoteAddr", "Read", "Write"} {
		virtual(t, func(w *world) {
			free := make(chan struct{})
			defer close(free)
			var hasBlocked atomic.Bool
			enter := func(method string) {
				if method == stuck {
					hasBlocked.Store(true)
					<-free
				}
			}
			s := w.server("n0:5625", obliging)
			w.server("n1:5625", obliging, func(s *server) { s.accept = func(c *sconn) { c.Reset() } })
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := w.net.DialContext(ctx, network, addr)
				if err != nil || addr == "n0:5625" {
					return nc, err
				}
				enter("dial")
				return stuckConn{nc.(*memnet.Conn), enter}, nil
			}
			c := w.client("n0:5625,n1:5625", Dialer(dial), Logger(slog.New(slog.DiscardHandler)))
			wantRenewedAndTold(w, s, w.must(c, "k", Renewed(), Lease(3*time.Second)))
			if !hasBlocked.Load() {
				t.Errorf("nothing has called %s", stuck)
			}
		})
	}
}
