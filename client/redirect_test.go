package client

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRedirectToUnlistedAddress(t *testing.T) {
	virtual(t, func(w *world) {
		a := w.server("n0:5625", redirecting("n9:5625"))
		s := w.server("n9:5625", obliging)
		c := w.client("n0:5625,n1:5625")
		time.Sleep(time.Second)
		w.must(c, "k0")
		w.wantMs("granted", 1000)
		if got, want := a.seen("A")[0].text, s.seen("A")[0].text; got != want {
			t.Errorf("redirected as %q; want %q, with the same nonce", want, got)
		}
		for i := range 5 {
			w.must(c, fmt.Sprintf("k%d", i))
		}
		if len(a.seen("A")) != 1 || len(s.seen("A")) != 6 || s.live() != 1 {
			t.Errorf("the spare read %d acquires, the target %d over %d connections", len(a.seen("A")), len(s.seen("A")), s.live())
		}
	})
}

func TestRedirectToListedAddressMakesASpare(t *testing.T) {
	virtual(t, func(w *world) {
		a := w.server("n0:5625", redirecting("n1:5625"))
		b := w.server("n1:5625", obliging)
		c := w.client("n0:5625,n1:5625")
		time.Sleep(time.Second)
		for i := range 6 {
			w.must(c, fmt.Sprintf("k%d", i))
		}
		if len(a.seen("A")) != 1 || len(b.seen("A")) != 6 {
			t.Errorf("spare read %d acquires, active %d", len(a.seen("A")), len(b.seen("A")))
		}
		if a.live() != 1 || b.live() != 1 {
			t.Errorf("%d and %d connections; want 1 and 1", a.live(), b.live())
		}
		// The spare serves again when nothing else is live …
		b.stop()
		a.script(obliging)
		w.must(c, "k7")
		w.must(c, "k8")
		if len(a.seen("A")) != 3 {
			t.Errorf("the spare read %v", a.seen("A"))
		}
		// … and in turns once it is reconnected.
		b.listen()
		a.cut()
		time.Sleep(4 * time.Second)
		for i := range 6 {
			w.must(c, fmt.Sprintf("l%d", i))
		}
		if len(a.seen("A")) != 6 {
			t.Errorf("%d acquires at the reconnected spare; want 6", len(a.seen("A")))
		}
	})
}

func TestRedirectNamesASpareAgain(t *testing.T) {
	virtual(t, func(w *world) {
		a := w.server("n0:5625", redirecting("n1:5625"))
		b := w.server("n1:5625", obliging)
		c := w.client("n0:5625,n1:5625")
		time.Sleep(time.Second)
		w.must(c, "k1")
		w.must(c, "k2")
		a.script(obliging)
		b.script(redirecting("n0:5625"))
		w.must(c, "k3")
		n := len(b.seen("A"))
		w.must(c, "k4")
		w.must(c, "k5")
		if len(b.seen("A")) != n {
			t.Error("the new spare still serves")
		}
	})
}

func TestTheErrorExplainsARedirectThatCannotBeUsed(t *testing.T) {
	for to, why := range map[string]string{
		"gone:5625":      "there is no connection to that address",
		"127.0.0.1:5625": "it is a loopback address of another machine",
		"strict:5625":    "without TLS, the secret is sent only to addresses that the client was given",
		"idle:5625":      "",
	} {
		virtual(t, func(w *world) {
			noActive := func(c *sconn, _ request4) { c.send("E A k no-active") }
			sender := w.server("n0:5625", redirecting(to))
			w.server("idle:5625", noActive)
			w.server("strict:5625", obliging, func(s *server) {
				s.hello = func(c *sconn, _ string) bool {
					c.send("E H 1 unauthorized")
					return true
				}
			})
			c := w.client("n0:5625", Secret("right"), Plaintext())
			_, err := c.Acquire(bg, "k")
			wantErr(t, err, ErrNoActive, DidNotHappen)
			want := "n0:5625: redirects to " + to + ", but the client can't use that redirect: " + why +
				". If clients can't reach each node directly, connect them to stiled --listen-forward"
			if why == "" {
				want = "n0:5625: redirects to " + to + ";"
			}
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%v; want it to say %q", err, want)
			}
			sender.script(noActive)
			_, err = c.Acquire(bg, "k")
			if strings.Contains(err.Error(), "--listen-forward") {
				t.Errorf("after the redirects have ended: %v", err)
			}
		})
	}
}

func TestRedirectsRefused(t *testing.T) {
	for _, test := range []struct{ to, reason string }{
		{"n9:0", "port 0"},
		{"0.0.0.0:5625", "unspecified"},
		{"[::]:5625", "unspecified"},
		{"n0:5625", "leads back"},
		{"N0.:5625", "leads back"},
		{"10.0.0.7:5625", "leads back"}, // what n0 resolves to
		{"[::ffff:10.0.0.7]:5625", "leads back"},
		{"127.0.0.1:5625", "loopback"},
		{"[::1]:5625", "loopback"},
		{"localhost:5625", "loopback"},
	} {
		virtual(t, func(w *world) {
			w.net.Resolve("n0:5625", "10.0.0.7:5625")
			w.server("n0:5625", redirecting(test.to))
			c := w.client("n0:5625,n1:5625", RetryFor(0))
			time.Sleep(time.Second)
			_, err := c.Acquire(bg, "k")
			wantErr(t, err, ErrNoActive, DidNotHappen)
			if !strings.Contains(err.Error(), test.reason) {
				t.Errorf("redirect to %s: %v; want it to say %q", test.to, err, test.reason)
			}
			if n := len(w.net.Dials(test.to)); test.to != "n0:5625" && n != 0 {
				t.Errorf("%s was dialled", test.to)
			}
			w.wantMs("the error came", 1000)
		})
	}
}

// Between loopback addresses, as in a test on one machine, redirects work.
func TestRedirectFromLoopbackToLoopback(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("127.0.0.1:1", redirecting("127.0.0.1:2"))
		w.server("127.0.0.1:2", obliging)
		w.must(w.client("127.0.0.1:1"), "k")
	})
}

func TestOnlyListed(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", redirecting("n9:5625"))
		s := w.server("n9:5625", obliging)
		c := w.client("n0:5625", OnlyListed())
		_, err := c.Acquire(bg, "k")
		wantErr(t, err, ErrNoActive, DidNotHappen)
		if s.live() != 0 {
			t.Error("an unlisted address was dialled")
		}
	})
}

// A redirect to a server that was asked already is no news: both are asked
// again after a pause, which doubles, until the time for going on is over.
func TestRedirectsInACircle(t *testing.T) {
	virtual(t, func(w *world) {
		a := w.server("n0:5625", redirecting("n1:5625"))
		b := w.server("n1:5625", redirecting("n0:5625"))
		c := w.client("n0:5625,n1:5625", RetryFor(time.Second))
		_, err := c.Acquire(bg, "k")
		wantErr(t, err, ErrNoActive, DidNotHappen)
		w.wantMs("the error came", 815)
		want := []int64{0, 5, 15, 35, 75, 155, 315, 565, 815}
		if d := cmp.Diff([][]int64{want, want}, [][]int64{times(a.seen("A")), times(b.seen("A"))}); d != "" {
			t.Error(d)
		}
	})
}

// A place in a queue starts the count anew.
func TestRedirectsAfterAPlaceInAQueue(t *testing.T) {
	virtual(t, func(w *world) {
		count := 0
		handler := func(to string) func(c *sconn, r request4) {
			return func(c *sconn, r request4) {
				count++
				if count == 30 {
					obliging(c, r)
					return
				}
				time.AfterFunc(4*time.Second, func() { c.send("M A k %s", to) })
			}
		}
		w.server("n0:5625", handler("n1:5625"))
		w.server("n1:5625", handler("n0:5625"))
		c := w.client("n0:5625,n1:5625")
		w.must(c, "k")
		if ms := w.ms(); ms < 29*4000 || ms > 29*4010 {
			t.Errorf("granted at %d ms", ms)
		}
	})
}

// A redirect to an address that can't be reached holds nobody up for longer
// than a dial takes, and the address is not dialled in a hot loop, however many
// calls are sent there.
func TestRedirectToUnreachable(t *testing.T) {
	for _, swallow := range []bool{false, true} {
		virtual(t, func(w *world) {
			w.net.Swallow("n9:5625", swallow)
			w.server("n0:5625", redirecting("n9:5625"))
			c := w.client("n0:5625,n1:5625", RetryFor(0))
			time.Sleep(time.Second)
			_, err := c.Acquire(bg, "k")
			wantErr(t, err, ErrNoActive, DidNotHappen)
			want := int64(1000)
			if swallow {
				want = 2000
			}
			w.wantMs("the error came", want)

			c = w.client("n0:5625,n1:5625")
			dials := len(w.net.Dials("n9:5625"))
			var wg sync.WaitGroup
			for range 100 {
				wg.Go(func() { c.Acquire(bg, "k", Wait(2*time.Second)) })
			}
			wg.Wait()
			if n := len(w.net.Dials("n9:5625")) - dials; n > 14 {
				t.Errorf("dialled %d times in 2 s", n)
			}
			w.net.Swallow("n9:5625", false)
			w.server("n9:5625", obliging)
			w.must(c, "k")
		})
	}
}

// An address that refused, and that a later redirect of the same call names
// again, is dialled again: its node may be back by then.
func TestRedirectToTheSameAddressLater(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", redirecting("n9:5625"))
		w.server("n1:5625", func(c *sconn, r request4) {
			time.AfterFunc(500*time.Millisecond, func() { c.send("M A k n9:5625") })
		})
		c := w.client("n0:5625,n1:5625")
		time.Sleep(time.Second)
		time.AfterFunc(300*time.Millisecond, func() { w.server("n9:5625", obliging) })
		w.must(c, "k")
		if ms := w.ms(); ms < 1300 || ms > 1550 {
			t.Errorf("granted at %d ms; want within 250 ms of 1300", ms)
		}
	})
}

// A redirect to an address that is down leads back to the others.
func TestRedirectToDeadThenAnotherServes(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", redirecting("n9:5625"))
		w.server("n1:5625", obliging)
		c := w.client("n0:5625,n1:5625")
		time.Sleep(time.Second)
		w.must(c, "k1")
		w.must(c, "k2")
		w.wantMs("granted", 1000)
	})
}

func TestUnlistedAddressIsDropped(t *testing.T) {
	virtual(t, func(w *world) {
		a := w.server("n0:5625", redirecting("n9:5625"))
		s := w.server("n9:5625", obliging)
		c := w.client("n0:5625")
		time.Sleep(time.Second)
		w.must(c, "k1")
		w.must(c, "k2")
		time.Sleep(2 * time.Minute) // it serves: it stays
		if s.live() != 1 {
			t.Fatal("dropped while it served")
		}
		a.script(obliging)
		s.script(redirecting("n0:5625"))
		w.must(c, "k3") // now it has ceased to
		ceased := time.Now()
		endpoints := func() int {
			return 1 + addressCount(c)
		}
		time.Sleep(29900*time.Millisecond - time.Since(ceased))
		if n := endpoints(); n != 3 {
			t.Errorf("%d endpoints before 30 s; want 3", n)
		}
		time.Sleep(200 * time.Millisecond)
		if n := endpoints(); n != 2 {
			t.Errorf("%d endpoints after 30 s; want 2", n)
		}
		w.must(c, "k4")
	})
}

// One that is down is tried in the background until it is dropped.
func TestUnlistedAddressDown(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", redirecting("n9:5625"))
		s := w.server("n9:5625", obliging)
		c := w.client("n0:5625")
		time.Sleep(time.Second)
		w.must(c, "k", Lease(30*time.Second))
		s.stop()
		time.Sleep(2 * time.Minute)
		if got := len(w.net.Dials("n9:5625")); got < 9 || got > 11 {
			t.Errorf("dialled %d times; want the first and one every 3 s for 30 s", got)
		}
	})
}

// Redirects cannot make a client dial without end.
func TestUnlistedAddressesAreBounded(t *testing.T) {
	virtual(t, func(w *world) {
		i := 0
		w.server("n0:5625", func(c *sconn, r request4) {
			i++
			c.send("M A %s x%d:5625", r.key, i)
		})
		c := w.client("n0:5625")
		for range 100 {
			c.Acquire(bg, "k")
		}
		if n := 1 + addressCount(c); n > 2+unlistedTop {
			t.Errorf("%d endpoints", n)
		}
	})
}

func TestSecretGoesToListedAddressesOnly(t *testing.T) {
	virtual(t, func(w *world) {
		a := w.server("n0:5625", redirecting("n9:5625"))
		s := w.server("n9:5625", obliging)
		c := w.client("n0:5625", Secret("open-sesame"), Plaintext(), Name("me"))
		w.must(c, "k")
		if got := a.seen("H")[0].text; got != "H 1 me open-sesame" {
			t.Errorf("the listed address read %q", got)
		}
		if got := s.seen("H")[0].text; got != "H 1 me" {
			t.Errorf("the unlisted address read %q", got)
		}
	})
}
