package locktable

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// roomy returns a Config whose limits are never reached.
func roomy() Config {
	n := uint64(0)
	return Config{
		DefaultLease: 30 * time.Second, MaxLease: 24 * time.Hour,
		ReattachGrace: time.Second, RememberFinished: 10 * time.Second, MaxFinished: 65536,
		MaxWaitersPerKey: math.MaxInt,
		Seed:             1,
		NextToken:        func() (uint64, bool) { n++; return n, true },
	}
}

// keyOf returns one of many keys, 24 bytes long.
func keyOf(i int) []byte { return fmt.Appendf(nil, "orders/customer/%08d", i) }

func nonceOf(i int) Nonce { return MakeNonce(fmt.Appendf(nil, "0123456789abcdef-%d", i)) }

// queueUp makes session 1 hold the key and n others, from 2 on, wait for it.
func queueUp(s *Shard, key []byte, n int, nonces bool) {
	for i := range n + 1 {
		a := Acquire{Session: Session(i + 1), Key: key}
		if nonces {
			a.Nonce = nonceOf(i)
		}
		s.Acquire(0, &a, Refusals{})
		s.Effects()
	}
}

// TestScale does each of many things with n of them and with ten times as many. An
// operation that looks at every other waiter would take a hundred times as many steps then.
// One that takes logarithmic time takes about thirteen times as many.
func TestScale(t *testing.T) {
	if !countsSteps {
		rerunCountingSteps(t, "growth_test.go")
		return
	}
	key := []byte("k")
	tests := []struct {
		name string
		// prepare sets up the state and returns the function to measure.
		prepare func(s *Shard, n int) func()
	}{
		{"drop each in random order", func(s *Shard, n int) func() {
			queueUp(s, key, n, false)
			order := rand.New(rand.NewPCG(1, 2)).Perm(n)
			return func() {
				for _, i := range order {
					s.Drop(0, Session(i+2))
					s.Effects()
				}
			}
		}},
		{"detach each in random order, and let the grace end", func(s *Shard, n int) func() {
			queueUp(s, key, n, true)
			order := rand.New(rand.NewPCG(1, 2)).Perm(n)
			return func() {
				for _, i := range order {
					s.Drop(0, Session(i+2))
					s.Effects()
				}
				for s.Advance(Time(time.Second), 256) {
					s.Effects()
				}
			}
		}},
		{"cancel each in random order", func(s *Shard, n int) func() {
			queueUp(s, key, n, true)
			order := rand.New(rand.NewPCG(1, 2)).Perm(n)
			return func() {
				for _, i := range order {
					s.Cancel(0, key, nonceOf(i+1))
					s.Effects()
				}
			}
		}},
		{"repeat each request", func(s *Shard, n int) func() {
			queueUp(s, key, n, true)
			order := rand.New(rand.NewPCG(1, 2)).Perm(n)
			return func() {
				for _, i := range order {
					s.Acquire(0, &Acquire{Session: Session(n + i + 2), Key: key, Nonce: nonceOf(i + 1)}, Refusals{})
					s.Effects()
				}
				s.EndSessions(0, Refused, protocol.CodeStopping)
				s.Effects()
			}
		}},
		{"grant to each waiter", func(s *Shard, n int) func() {
			queueUp(s, key, n, false)
			return func() {
				for i := range n {
					s.Release(0, key, uint64(i+1))
					s.Effects()
				}
			}
		}},
		{"one session's waiters, dropped at once", func(s *Shard, n int) func() {
			for range n + 1 {
				s.Acquire(0, &Acquire{Session: 1, Key: key}, Refusals{})
				s.Effects()
			}
			return func() {
				s.Drop(0, 1)
				s.Effects()
			}
		}},
		{"delayed replies that are sent at once", func(s *Shard, n int) func() {
			for i := range n + 2 {
				a := Acquire{Session: 1, Key: key}
				if i > 1 {
					a.Wait = time.Millisecond
				}
				s.Acquire(0, &a, Refusals{})
				s.Effects()
			}
			return func() {
				for s.Advance(Time(time.Millisecond), 256) {
					s.Effects()
				}
				s.Effects()
				s.Release(Time(time.Millisecond), key, 1)
				got := len(s.Effects())
				if got != n+1 {
					panic(got)
				}
			}
		}},
		{"readers behind a writer, granted and released", func(s *Shard, n int) func() {
			for i := range n + 1 {
				s.Acquire(0, &Acquire{Session: Session(i + 1), Key: key, Share: uint16(min(i, 1)) * protocol.AnyShare}, Refusals{})
				s.Effects()
			}
			return func() {
				for i := range n + 1 {
					s.Release(0, key, uint64(i+1))
					s.Effects()
				}
			}
		}},
		{"waits that end together", func(s *Shard, n int) func() {
			for i := range n + 1 {
				s.Acquire(0, &Acquire{Session: Session(i + 1), Key: key, Wait: time.Millisecond}, Refusals{})
				s.Effects()
			}
			return func() {
				s.Release(Time(time.Millisecond), key, 1)
				s.Effects()
			}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			count := func(n int) int {
				s := New(roomy())
				work := tt.prepare(s, n)
				stepsTaken = 0
				work()
				if s.Waiting() != 0 {
					t.Fatalf("%d still wait", s.Waiting())
				}
				return stepsTaken
			}
			few, many := count(1_000), count(10_000)
			t.Logf("%d steps for 1,000, and %d for 10,000", few, many)
			if many >= 20*few {
				t.Errorf("ten times as many take %.0f times as many steps", float64(many)/float64(few))
			}
		})
	}
}
