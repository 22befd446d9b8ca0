package client

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// front is one address before three nodes with one table. Open connections stay where they are (SPEC.md 13.9).
type front struct {
	*world
	table   *node
	nodes   []*server
	leadsTo atomic.Pointer[func() int] // the node for a new connection
	dials   atomic.Int64               // of the front address
	direct  atomic.Int64               // of the nodes' own addresses
}

// ownAddresses are the ways in which the address in a redirect can be of no use.
var ownAddresses = map[string]struct {
	dial func(ctx context.Context) error // nil if it works
	opts []Option
}{
	"the secret is withheld": {nil, []Option{Secret("sesame"), Plaintext()}},
	"they are not listed":    {nil, []Option{OnlyListed()}},
	"they refuse":            {func(context.Context) error { return net.ErrClosed }, nil},
	"they drop":              {dropped, nil},
	"they drop for long":     {dropped, []Option{ConnectTimeout(5 * time.Second)}},
}

func dropped(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func behindAFront(t *testing.T, f func(w *front, c *Client)) {
	for name, own := range ownAddresses {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(base *world) {
				w := newFront(base, name == "the secret is withheld")
				f(w, w.client("front:1", append(own.opts, Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr == "front:1" {
						w.dials.Add(1)
						return w.net.DialContext(ctx, network, w.nodes[(*w.leadsTo.Load())()].addr)
					}
					w.direct.Add(1)
					if own.dial != nil {
						return nil, own.dial(ctx)
					}
					return w.net.DialContext(ctx, network, addr)
				}))...))
			})
		})
	}
}

func newFront(base *world, needsSecret bool) *front {
	w := &front{world: base, table: newNode()}
	for i := range 3 {
		w.nodes = append(w.nodes, w.nodeServer(fmt.Sprintf("n%d:1", i), w.table, values, func(s *server) {
			s.hello = func(c *sconn, text string) bool {
				isRefused := needsSecret && !strings.HasSuffix(text, " sesame")
				if isRefused {
					c.send("E H 1 unauthorized")
				}
				return isRefused
			}
		}))
	}
	w.activate(0)
	return w
}

// activate moves the active role, and the front address with it.
func (w *front) activate(active int) {
	for i, s := range w.nodes {
		s.script(redirecting(w.nodes[active].addr))
		if i == active {
			s.script(w.table.handle)
		}
	}
	w.lead(active)
}

// lead sends the next connections to these nodes, and all later ones to the last of them.
func (w *front) lead(nodes ...int) {
	var count atomic.Int64
	w.leadsTo.Store(new(func() int { return nodes[min(int(count.Add(1)), len(nodes))-1] }))
}

func TestAHolderFollowsAFrontAddress(t *testing.T) {
	behindAFront(t, func(w *front, c *Client) {
		l := w.must(c, "k", Renewed())
		for _, active := range []int{1, 0, 2} {
			time.Sleep(5 * time.Second)
			w.activate(active)
			time.Sleep(time.Minute)
		}
		check(w.t, l.Release(bg))
		if dials := w.dials.Load(); dials > 8 {
			w.t.Errorf("%d dials for three handoffs", dials)
		}
	})
}

func TestEachCallFollowsAFrontAddress(t *testing.T) {
	for name, call := range map[string]func(c *Client, held *Lock) error{
		"a try":     func(c *Client, _ *Lock) error { _, err := c.TryAcquire(bg, "free"); return err },
		"a query":   func(c *Client, _ *Lock) error { _, err := c.Holder(bg, "k"); return err },
		"a release": func(_ *Client, held *Lock) error { return held.Release(bg) },
	} {
		behindAFront(t, func(w *front, c *Client) {
			held := w.must(c, "k")
			time.Sleep(5 * time.Second)
			w.activate(1)
			err := call(c, held)
			if err != nil || w.ms() > 5300 {
				w.t.Errorf("%s: %v, at %d ms", name, err, w.ms())
			}
		})
	}
}

func TestAClientDialsUntilABalancerPicksTheActiveNode(t *testing.T) {
	behindAFront(t, func(w *front, c *Client) {
		l := w.must(c, "k", Renewed())
		time.Sleep(5 * time.Second)
		w.activate(1)
		w.lead(0, 2, 2, 0, 1)
		time.Sleep(time.Minute)
		check(w.t, l.Release(bg))
		if dials := w.dials.Load(); dials > 8 {
			w.t.Errorf("%d dials, of which the seventh has met the active node", dials)
		}
	})
}

func TestAFrontAddressThatStaysWrongIsDialledEveryThreeSeconds(t *testing.T) {
	behindAFront(t, func(w *front, c *Client) {
		w.activate(1)
		w.lead(0)
		_, err := c.Acquire(bg, "k")
		wantErr(w.t, err, ErrNoActive, DidNotHappen)
		if dials := w.dials.Load(); dials != 8 {
			w.t.Errorf("%d dials of two connections in 10 s", dials)
		}
	})
}

// A balancer takes seconds to notice a handoff, so the two connections may end at different nodes.
func TestAFailbackBringsASpareBack(t *testing.T) {
	behindAFront(t, func(w *front, c *Client) {
		time.Sleep(5 * time.Second)
		for _, active := range []int{1, 0, 1} {
			w.activate(active)
			w.lead(0, 1)
			for range 4 {
				check(w.t, c.Do(bg, "k", noWork))
				time.Sleep(5 * time.Second)
			}
			before := w.direct.Load()
			for range 10 {
				check(w.t, c.Do(bg, "k", noWork))
				time.Sleep(time.Second)
			}
			if w.direct.Load() != before || w.dials.Load() != 4 {
				w.t.Errorf("node %d: %d further dials of the nodes, and %d of the front in all", active, w.direct.Load()-before, w.dials.Load())
			}
		}
	})
}

func TestAClientWithTheNodesOwnAddressesStaysAtAStandby(t *testing.T) {
	virtual(t, func(base *world) {
		w := newFront(base, false)
		c := w.client("n0:1,N1.:1,n2:1", Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "N1.:1" {
				addr = "n1:1"
			}
			return w.net.DialContext(ctx, network, addr)
		}))
		time.Sleep(5 * time.Second)
		w.nodes[0].stop() // the others still redirect to it
		time.AfterFunc(5*time.Second, func() { w.activate(1) })
		w.must(c, "k")
		if dials := len(w.nodes[1].openings()) + len(w.nodes[2].openings()); dials != 2 {
			t.Errorf("%d dials of the two standbys", dials)
		}
	})
}
