package client

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// keeping is a node that does not know who serves: it keeps each acquire for
// hold and then answers no-active, or T if the acquire's limit passes first.
func keeping(hold time.Duration) func(c *sconn, r request4) {
	return func(c *sconn, r request4) {
		switch {
		case r.op != opA:
			c.send("E %v %s no-active", r.op, r.key)
		case r.wait > 0 && r.wait < hold:
			time.AfterFunc(r.wait, func() { c.send("T %s", r.key) })
		default:
			time.AfterFunc(hold, func() { c.send("E A %s no-active", r.key) })
		}
	}
}

// Nodes that keep every request and then refuse it do not keep a call without
// a limit going beyond RetryFor and the tries under way.
func TestRetryForEndsWhereNodesKeepRequests(t *testing.T) {
	for _, test := range []struct {
		hold, least, most time.Duration
	}{
		// Two connections: a round takes twice as long.
		{1500 * time.Millisecond, 3 * time.Second, 7 * time.Second},
		{2 * time.Second, 3 * time.Second, 8 * time.Second},
	} {
		virtual(t, func(w *world) {
			w.server("n0:5625", keeping(test.hold))
			c := w.client("n0:5625", RetryFor(3*time.Second))
			_, err := c.Acquire(bg, "k")
			wantErr(t, err, ErrNoActive, DidNotHappen)
			if took := time.Since(w.start); took < test.least || took > test.most {
				t.Errorf("kept for %v: gave up after %v; want %v to %v", test.hold, took, test.least, test.most)
			}
		})
	}
}

// The same with redirects that lead nowhere.
func TestRetryForEndsWhereKeptRequestsAreRedirected(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", func(c *sconn, r request4) {
			if r.op == opA {
				time.AfterFunc(1500*time.Millisecond, func() { c.send("M A %s n9:5625", r.key) })
			}
		})
		c := w.client("n0:5625", RetryFor(3*time.Second))
		_, err := c.Acquire(bg, "k")
		wantErr(t, err, ErrNoActive, DidNotHappen)
		if ms := w.ms(); ms < 2000 || ms > 8000 {
			t.Errorf("gave up at %d ms; want 2000 to 8000", ms)
		}
	})
}

// A waiter that its active refuses after a minute in line has RetryFor from
// then on.
func TestRetryForAfterARefusalInLine(t *testing.T) {
	for _, answer := range []string{"E A k no-active", "E A k stopping", "M A k n9:5625"} {
		virtual(t, func(w *world) {
			var once sync.Once
			s := w.server("n0:5625", nil)
			refuse := func(c *sconn, r request4) { c.send("E %v %s no-active", r.op, r.key) }
			s.script(func(c *sconn, r request4) {
				once.Do(func() {
					time.AfterFunc(time.Minute, func() {
						s.script(refuse)
						c.send("%s", answer)
					})
				})
			})
			c := w.client("n0:5625", RetryFor(5*time.Second))
			time.AfterFunc(time.Minute+3*time.Second, func() { s.script(obliging) })
			w.must(c, "k")
			if ms := w.ms(); ms < 63_000 || ms > 64_500 {
				t.Errorf("%s: granted at %d ms; want within 1.5 s of 63,000 ms", answer, ms)
			}
		})
	}
}

// A limit that ends at nodes that only keep requests, or that hang, says
// nothing about who holds the key.
func TestTimeoutAtNodesThatDoNotServe(t *testing.T) {
	for _, test := range []struct {
		what   string
		handle func(c *sconn, r request4)
		wait   time.Duration
		ms     int64
	}{
		{"kept, not to wait", keeping(2 * time.Second), -1, 2000},
		{"kept, to wait for long", keeping(2 * time.Second), 21 * time.Second, 21_000},
		{"hanging, not to wait", silent, -1, 2000},
		{"hanging, to wait", silent, time.Second, 1200},
	} {
		virtual(t, func(w *world) {
			w.server("n0:5625", test.handle)
			c := w.client("n0:5625", RetryFor(time.Minute))
			for range 2 { // also behind one that was given up
				begun := w.ms()
				_, err := c.Acquire(bg, "k", Wait(test.wait))
				var e *Error
				if !errors.As(err, &e) || !errors.Is(err, ErrTimeout) || !e.Unserved || len(e.Addrs) == 0 {
					t.Errorf("%s: error is %v; want a timeout that is unserved, with addresses", test.what, err)
				}
				if took := w.ms() - begun; took < test.ms || took > test.ms+200 {
					t.Errorf("%s: ended after %d ms; want %d", test.what, took, test.ms)
				}
			}
		})
	}
}

// Who stands behind an older call of the same client does not blame the
// server, which owes that one its answer first.
func TestTimeoutBehindAnOlderCall(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		w.nodeServer("n0:5625", d)
		c := w.client("n0:5625")
		held := w.must(c, "k")
		var wg sync.WaitGroup
		for range 2 { // one on each connection
			wg.Go(func() {
				l, err := c.Acquire(bg, "k")
				if err != nil {
					t.Error(err)
					return
				}
				l.Release(bg)
			})
		}
		time.Sleep(time.Second)
		_, err := c.TryAcquire(bg, "k")
		var e *Error
		if !errors.As(err, &e) || !errors.Is(err, ErrTimeout) || e.Unserved {
			t.Errorf("error is %v; want a timeout that is not unserved", err)
		}
		held.Release(bg)
		wg.Wait()
	})
}

// By default a call rides out a failover: it goes on while any server answers,
// and gives up after ten seconds.
func TestGoesOnWhileServersAnswer(t *testing.T) {
	for _, code := range []string{"E A k no-active", "E A k stopping", "M A k n2:5625"} {
		virtual(t, func(w *world) {
			answer := func(c *sconn, r request4) { c.send("%s", code) }
			w.server("n0:5625", answer)
			s := w.server("n1:5625", answer)
			c := w.client("n0:5625,n1:5625,n2:5625") // the third is down
			time.AfterFunc(8*time.Second, func() { s.script(obliging) })
			w.must(c, "k")
			if ms := w.ms(); ms < 8000 || ms > 8250 {
				t.Errorf("%s: granted at %d ms; want within 250 ms of 8000", code, ms)
			}
			s.script(answer)
			begun := w.ms()
			_, err := c.Acquire(bg, "k")
			wantErr(t, err, ErrNoActive, DidNotHappen)
			if took := w.ms() - begun; took < 9500 || took > 10_250 {
				t.Errorf("%s: gave up after %d ms; want ten seconds", code, took)
			}
		})
	}
}

// pair is two servers: the first falls silent with an acquire unanswered, the
// second is asked as well.
func pair(w *world, second func(c *sconn, r request4), opts ...Option) (c *Client, a, b *server) {
	c = w.client("n0:5625,n1:5625", opts...)
	a = w.server("n0:5625", silent, mutePing)
	b = w.server("n1:5625", second)
	time.Sleep(4 * time.Second)
	synctest.Wait()
	w.start = time.Now()
	return c, a, b
}

// The grant of the second server counts. Whatever the first one says later
// leaves no lock behind, and is no reason to distrust its connection.
func TestSilentActiveIsReplaced(t *testing.T) {
	for _, test := range []struct {
		late    string // %d is the token that the second server gave
		release bool
	}{
		{"A k 999999 30", true},
		{"A k %d 30", false},
		{"E A k superseded", false},
		{"E A k spent", false},
		{"M A k n1:5625", false},
		{"T k", false},
	} {
		virtual(t, func(w *world) {
			c, a, b := pair(w, obliging)
			l := w.must(c, "k")
			w.wantMs("granted", 1200)
			if d := cmp.Diff(texts(a.seen("A")), texts(b.seen("A"))); d != "" {
				t.Errorf("asked elsewhere with another line: %s", d)
			}
			time.Sleep(time.Second)
			late := strings.Replace(test.late, "%d", strconv.FormatUint(l.Token(), 10), 1)
			a.last().send("%s", late)
			a.last().send("P 1")
			time.Sleep(time.Second)
			var want []string
			if test.release {
				want = []string{"R k 999999"}
			}
			if d := cmp.Diff(want, texts(append(a.seen("RC"), b.seen("RC")...))); d != "" {
				t.Errorf("after %q: %s", late, d)
			}
			if a.live() != 1 {
				t.Errorf("after %q the client connected again", late)
			}
			if err := l.Release(bg); err != nil {
				t.Errorf("after %q: %v", late, err)
			}
		})
	}
}

// Where it was only the network that stood still, the acquire keeps its place:
// the first server answers after all, and is the one that serves.
func TestSilentActiveSpeaksAgain(t *testing.T) {
	virtual(t, func(w *world) {
		c, a, b := pair(w, redirecting("n0:5625"))
		time.AfterFunc(2*time.Second, func() { endSilence(a) })
		time.AfterFunc(5*time.Second, func() { a.last().send("A k 7 30") })
		l := w.must(c, "k")
		w.wantMs("granted", 5000)
		if l.Token() != 7 {
			t.Errorf("token %d", l.Token())
		}
		if n := len(a.seen("A")); n != 1 {
			t.Errorf("asked %d times where it stood in line", n)
		}
		if n := len(b.seen("A")); n < 2 || n > 10 {
			t.Errorf("asked %d times elsewhere in 0.8 s", n)
		}
		if got := append(a.seen("RC"), b.seen("RC")...); len(got) != 0 {
			t.Errorf("unexpected %v", got)
		}
	})
}

// If the older request has superseded the newer one and its connection speaks
// again, the acquire waits there and sends nothing more.
func TestSupersededByARevivedRequest(t *testing.T) {
	virtual(t, func(w *world) {
		c, a, b := pair(w, silent)
		time.AfterFunc(2*time.Second, func() { endSilence(a) })
		time.AfterFunc(2100*time.Millisecond, func() { b.last().send("E A k superseded") })
		time.AfterFunc(time.Minute, func() { a.last().send("A k 7 30") })
		if l := w.must(c, "k"); l.Token() != 7 {
			t.Errorf("token %d", l.Token())
		}
		if got := append(a.seen("ARC"), b.seen("ARC")...); len(got) != 2 {
			t.Errorf("want one A on each connection, got %v", texts(got))
		}
	})
}

// A call that ends without a lock leaves none behind at either server.
func TestSilentActiveAndNoGrant(t *testing.T) {
	virtual(t, func(w *world) {
		c, a, b := pair(w, func(c *sconn, r request4) {
			if r.op != opA {
				obliging(c, r)
			}
		})
		_, err := c.Acquire(bg, "k", Wait(1500*time.Millisecond))
		wantErr(t, err, ErrTimeout, MayHaveHappened)
		w.wantMs("the error came", 1700)
		a.last().send("A k 999999 30") // from before it was silent
		time.Sleep(time.Second)
		if got := strings.Join(append(texts(b.seen("C")), texts(append(a.seen("R"), b.seen("R")...))...), ","); !strings.HasPrefix(got, "C k ") || !strings.HasSuffix(got, ",R k 999999") {
			t.Errorf("left to the servers: %s", got)
		}
	})
}

// A keep is sent elsewhere as well.
func TestKeepAtASilentActive(t *testing.T) {
	virtual(t, func(w *world) {
		c, a, b := pair(w, obliging)
		a.script(obliging)
		l := w.must(c, "k", Lease(10*time.Second))
		a.script(silent)
		if err := l.Keep(bg, 10*time.Second); err != nil {
			t.Error(err)
		}
		if ms := w.ms(); ms < 1200 || ms > 1400 {
			t.Errorf("kept at %d ms; want 1200 to 1400", ms)
		}
		if len(a.seen("K")) != 1 || len(b.seen("K")) != 1 {
			t.Errorf("keeps: %v, %v", a.seen("K"), b.seen("K"))
		}
	})
}

// The nonce is not given up while the silent server may still grant it, also
// where a redirect leads to a connection on which it can't be repeated.
func TestSilentActiveAndAYoungerAcquire(t *testing.T) {
	virtual(t, func(w *world) {
		only := func(c *sconn, r request4) {
			if r.op != opA {
				obliging(c, r)
			}
		}
		c, a, b := w.firstIsSilent("n0:5625,n1:5625,n2:5625", only)
		a.script(only) // for the barrier of the younger one
		go c.Acquire(bg, "k", Wait(4*time.Second))
		synctest.Wait()
		go c.Acquire(bg, "k", Wait(4*time.Second)) // the younger one, at the other server
		synctest.Wait()
		s := w.server("n2:5625", redirecting("n1:5625"))
		time.Sleep(2 * time.Second)
		if got := append(a.seen("C")[1:], b.seen("C")...); len(got) != 0 {
			t.Errorf("given up: %v", got)
		}
		if len(s.seen("A")) == 0 {
			t.Error("it was not asked elsewhere")
		}
	})
}

// A call that loses its server dials the others at once, also those that refused while it waited.
func TestLostWaiterDialsAgain(t *testing.T) {
	for _, wait := range []struct{ from, to time.Duration }{{2 * time.Second, 4 * time.Second}, {0, 61 * time.Second}} { // between two background dials
		virtual(t, func(w *world) {
			first := w.server("n0:5625", func(*sconn, request4) {})
			second := w.server("n1:5625", obliging)
			second.stop()
			c := w.client("n0:5625,n1:5625")
			time.AfterFunc(wait.to, func() {
				second.listen()
				first.stop()
			})
			time.Sleep(wait.from)
			if _, err := c.Acquire(bg, "k"); err != nil {
				t.Errorf("after waiting from %v to %v: %v", wait.from, wait.to, err)
			}
		})
	}
}

// endSilence makes a silent server answer its first ping, and all later ones.
func endSilence(s *server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mutePing = false
	s.conns[0].send("P 1")
}
