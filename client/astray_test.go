package client

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// names has three nodes, of which lock1 is active, and names that may lead to another node (SPEC.md 13.9).
type names struct {
	*world
	nodes [4]*server // by their numbers

	guard   sync.Mutex
	leadsTo map[string]string
	dials   []int64 // when lock1 was dialled
}

func withNames(t *testing.T, f func(w *names)) {
	virtual(t, func(base *world) {
		w := &names{world: base, leadsTo: map[string]string{}}
		w.nodes[1] = w.server("lock1:1", obliging)
		w.nodes[2] = w.server("lock2:1", redirecting("lock1:1"))
		w.nodes[3] = w.server("lock3:1", redirecting("lock1:1"))
		f(w)
	})
}

func (w *names) point(name, node int) {
	w.guard.Lock()
	defer w.guard.Unlock()
	w.leadsTo[w.nodes[name].addr] = w.nodes[node].addr
}

func (w *names) dialsOfLock1() []int64 {
	w.guard.Lock()
	defer w.guard.Unlock()
	return w.dials
}

func (w *names) connect(addrs string) *Client {
	return w.client(addrs, Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		w.guard.Lock()
		if addr == "lock1:1" {
			w.dials = append(w.dials, w.ms())
		}
		if w.leadsTo[addr] != "" {
			addr = w.leadsTo[addr]
		}
		w.guard.Unlock()
		return w.net.DialContext(ctx, network, addr)
	}))
}

const threeNames = "lock1:1,lock2:1,lock3:1"

func TestTheFirstTryAfterAStaleLookupSucceeds(t *testing.T) {
	for _, addrs := range []string{threeNames, "lock1:1", "lock3:1"} {
		withNames(t, func(w *names) {
			w.point(1, 2)
			c := w.connect(addrs)
			_, err := c.TryAcquire(bg, "k")
			if err == nil {
				t.Errorf("%s: a grant while the name is wrong", addrs)
			}
			w.point(1, 1)
			time.Sleep(10 * time.Second)
			_, err = c.TryAcquire(bg, "k")
			if err != nil {
				t.Errorf("%s: %v", addrs, err)
			}
		})
	}
}

func TestAStaleLookupLeadsToANodeWithoutAMajority(t *testing.T) {
	withNames(t, func(w *names) {
		w.nodes[2].script(refusing)
		w.point(1, 2)
		c := w.connect(threeNames)
		time.Sleep(time.Second)
		w.point(1, 1)
		w.must(c, "k")
		if w.ms() > 3250 {
			t.Errorf("granted at %d ms", w.ms())
		}
	})
}

func TestAHolderRecoversFromAStaleLookup(t *testing.T) {
	withNames(t, func(w *names) {
		c := w.connect(threeNames)
		l := w.must(c, "k", Lease(12*time.Second), Renewed())
		w.point(1, 2)
		w.nodes[1].cut()
		time.Sleep(5 * time.Second)
		w.point(1, 1)
		time.Sleep(time.Minute)
		err := l.Release(bg)
		if err != nil {
			t.Error(err)
		}
	})
}

func TestAConnectionStaysWhileAnyServes(t *testing.T) {
	withNames(t, func(w *names) {
		w.point(1, 2)
		w.point(2, 1)
		c := w.connect(threeNames)
		for i := range 6 {
			time.Sleep(5 * time.Second)
			w.must(c, fmt.Sprint("k", i))
		}
		if dials := w.dialsOfLock1(); len(dials) != 1 {
			t.Errorf("dials at %v ms", dials)
		}
	})
}

// Behind a balancer, a handoff can leave both connections without service for a moment.
func TestAConnectionStaysIfAnotherLeadsToTheNamedNode(t *testing.T) {
	withNames(t, func(w *names) {
		w.point(1, 2)
		w.point(2, 1)
		w.nodes[1].script(refusing)
		_, err := w.connect(threeNames).Acquire(bg, "k")
		wantErr(t, err, ErrNoActive, DidNotHappen)
		if dials := w.dialsOfLock1(); len(dials) != 1 {
			t.Errorf("dials at %v ms", dials)
		}
	})
}

func TestTheWrongIPAddressIsNotPreferred(t *testing.T) {
	withNames(t, func(w *names) {
		ips := []string{"lock2"}
		c := w.client("lock1:1", func(c *config) {
			c.lookUp = func(context.Context, string) ([]string, error) {
				w.guard.Lock()
				defer w.guard.Unlock()
				return ips, nil
			}
		})
		time.Sleep(time.Second)
		w.guard.Lock()
		ips = []string{"lock1", "lock2"}
		w.guard.Unlock()
		w.must(c, "k")
	})
}

func TestAConnectionToTheRightNodeStaysInAnOutage(t *testing.T) {
	withNames(t, func(w *names) {
		w.nodes[1].script(refusing)
		_, err := w.connect(threeNames).Acquire(bg, "k")
		wantErr(t, err, ErrNoActive, DidNotHappen)
		if dials := w.dialsOfLock1(); len(dials) != 1 {
			t.Errorf("dials at %v ms", dials)
		}
	})
}

func TestANameThatStaysWrongIsDialledEveryThreeSeconds(t *testing.T) {
	withNames(t, func(w *names) {
		w.point(1, 2)
		_, err := w.connect(threeNames).Acquire(bg, "k")
		wantErr(t, err, ErrNoActive, DidNotHappen)
		if !strings.Contains(err.Error(), "lock1:1: redirect") {
			t.Errorf("the error does not name the redirect: %v", err)
		}
		if dials := w.dialsOfLock1(); len(dials) != 4 {
			t.Errorf("dials at %v ms", dials)
		}
	})
}

func TestTheLifelineFollowsItsNameToAnotherIPAddress(t *testing.T) {
	var guard sync.Mutex
	ip := "a"
	lookUp := func(c *config) {
		c.lookUp = func(context.Context, string) ([]string, error) {
			guard.Lock()
			defer guard.Unlock()
			return []string{ip}, nil
		}
	}
	withLifelines(t, func(w *exitWorld) {
		w.server("b:1", obliging)
		first := w.accept()
		guard.Lock()
		ip = "b"
		guard.Unlock()
		w.s.cut()
		if first.endsInOrder() {
			t.Error("the lifeline has ended in order")
		}
		w.wantMs("the lifeline ended", 3000)
		time.Sleep(time.Millisecond) // both ordinary connections are back
		var last *lifelineEnds
		for len(w.dialed) > 0 {
			last = <-w.dialed
		}
		if last == nil || last.addr != "b:1" {
			t.Errorf("the new lifeline is %+v", last)
		}
	}, lookUp)
}
