package client

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// deafTo answers everything but the requests with one op.
func deafTo(op byte) func(*sconn, request4) {
	return func(c *sconn, r request4) {
		if byte(r.op) != op {
			obliging(c, r)
		}
	}
}

func startRelease(l *Lock) {
	go func() { _ = l.Release(bg) }()
	synctest.Wait()
}

func TestAcquireFollowsItsRelease(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", deafTo('R'))
		c := w.client("n0:5625")
		synctest.Wait()
		l := w.must(c, "k")
		startRelease(l)
		w.must(c, "k")
		w.must(c, "other")
		if a := s.seen("A"); a[1].conn != a[0].conn || a[2].conn == a[0].conn {
			t.Errorf("the second acquire must follow the release, and leave the cursor: %v", a)
		}
	})
}

func TestFollowerWaitsForTheReleaseOnAFullConnection(t *testing.T) {
	for _, end := range []string{"answer", "reset", "silence"} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", func(c *sconn, r request4) {
				if r.key == "k" && (r.op == opA || w.ms() > 0) {
					obliging(c, r)
				}
			})
			c := w.client("n0:5625")
			synctest.Wait()
			l := w.must(c, "k")
			for i := range 2 * acquiresTop {
				go func() { _, _ = c.Acquire(bg, fmt.Sprint("busy", i)) }()
			}
			synctest.Wait()
			startRelease(l)
			granted := make(chan *Lock, 1)
			go func() { granted <- w.must(c, "k") }()
			time.Sleep(100 * time.Millisecond)
			if len(granted) > 0 {
				t.Fatal("the acquire has overtaken the release")
			}
			no := s.seen("R")[0].conn
			s.mu.Lock()
			conn := s.conns[no-1]
			s.mu.Unlock()
			switch end {
			case "answer":
				conn.send("R k %d", l.Token())
			case "reset":
				conn.Reset()
			case "silence":
				conn.BlackHole(true)
			}
			time.Sleep(1500 * time.Millisecond)
			if len(granted) == 0 {
				t.Errorf("the acquire still waits after the %s", end)
			}
		})
	}
}
