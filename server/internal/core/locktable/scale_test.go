package locktable

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// counted is a value that counts how often a heap has moved it.
type counted struct {
	slot  int32
	moves *int
}

func (c *counted) setSlot(i int32) { c.slot = i; *c.moves++ }

// TestHeapMoves counts the moves for 100,000 removals from anywhere in a heap.
func TestHeapMoves(t *testing.T) {
	const n = 100_000
	moves := 0
	var h heap[*counted]
	all := make([]*counted, n)
	for i := range all {
		all[i] = &counted{moves: &moves}
		h.push(int64(i), uint64(i), all[i])
	}
	if moves > 2*n {
		t.Errorf("%d moves for %d pushes in order", moves, n)
	}
	moves = 0
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		h.remove(all[i].slot)
	}
	levels := int(math.Ceil(math.Log2(n) / 2))
	if moves > n*levels {
		t.Errorf("%d moves for %d removals, more than %d for each", moves, n, levels)
	}
	t.Logf("%.2f moves for each of %d removals", float64(moves)/n, n)
}

// TestHeap compares heaps with a list.
func TestHeap(t *testing.T) {
	for seed := range uint64(2) {
		random := rand.New(rand.NewPCG(1, seed))
		var h heap[*counted]
		moves, seq := 0, uint64(0)
		var all []item[*counted]
		first := func() int {
			least := 0
			for i := range all {
				if h.less(&all[i], &all[least]) {
					least = i
				}
			}
			return least
		}
		for step := range 30_000 {
			size := []int{3, 40, 300}[step/10_000]
			at := random.Int64N(50)
			if random.IntN(2) == 0 {
				at = int64(step) // as leases mostly do: the newest end last
			}
			switch n := random.IntN(10); {
			case len(all) == 0 || n < 5 && len(all) < size:
				seq++
				it := item[*counted]{at, seq, &counted{moves: &moves}}
				h.push(it.at, it.seq, it.v)
				all = append(all, it)
			case n < 7:
				i := random.IntN(len(all))
				if random.IntN(2) == 0 {
					i = first()
				}
				h.remove(all[i].v.slot)
				all = slices.Delete(all, i, i+1)
			case n < 8:
				i := random.IntN(len(all))
				h.move(all[i].v.slot, at)
				all[i].at = at
			case n == 8 && step%50 == 0:
				for i := range all {
					all[i].at = random.Int64N(50)
					h.items[all[i].v.slot].at = all[i].at
				}
				h.reorder()
			}
			if h.len() != len(all) || !h.ordered() {
				t.Fatalf("%d items, want %d, in order: %v", h.len(), len(all), h.ordered())
			}
			if len(all) > 0 && h.items[0] != all[first()] {
				t.Fatalf("%v is first, want %v", h.items[0], all[first()])
			}
			for _, it := range all {
				if h.items[it.v.slot] != it {
					t.Fatalf("%v is not in its slot %d", it, it.v.slot)
				}
			}
		}
	}
}

// TestMillionLeases ends a million leases, 256 with each call.
func TestMillionLeases(t *testing.T) {
	n := 1_000_000
	if raceEnabled || invariants.Enabled {
		n = 100_000
	}
	s := New(roomy())
	key := keyOf(0)
	for i := range n {
		key = fmt.Appendf(key[:0], "orders/customer/%08d", i)
		s.Acquire(Time(i), &Acquire{Session: 1, Key: key, Lease: time.Second}, Refusals{})
		s.Effects()
	}
	if got := s.Held(); got != n {
		t.Fatalf("%d keys held, want %d", got, n)
	}
	if got, want := s.Next(), Time(time.Second); got != want {
		t.Fatalf("Next is %v, want %v", got, want)
	}
	calls := 1
	for ; s.Advance(Time(n)+Time(time.Second), 256); calls++ {
		s.Effects()
	}
	if want := (n + 255) / 256; calls != want {
		t.Errorf("%d calls of Advance, want %d", calls, want)
	}
	nothingLeft(t, s)
}

// TestAllocs checks that a table in steady use does not allocate.
func TestAllocs(t *testing.T) {
	if raceEnabled || invariants.Enabled {
		t.Skip("test builds may allocate")
	}
	const runs = 5000
	check := func(t *testing.T, f func()) {
		t.Helper()
		for range 5000 { // until pools and maps have grown
			f()
		}
		if got := testing.AllocsPerRun(runs, f); got != 0 {
			t.Errorf("%v allocations", got)
		}
	}
	t.Run("acquire and release", func(t *testing.T) {
		s, c := New(roomy()), cycle{key: []byte("k")}
		check(t, func() { c.uncontended(s) })
	})
	t.Run("tied", func(t *testing.T) {
		cfg := roomy()
		cfg.MaxFinished = 10
		s, keys, token := New(cfg), manyKeys(100), uint64(0)
		a := Acquire{Session: 1, Nonce: MakeNonce([]byte(tieOf(1) + "123"))}
		check(t, func() {
			token++
			a.Key = keys[token%100]
			s.Acquire(0, &a, Refusals{})
			s.Effects()
			if !s.Release(0, a.Key, token) {
				t.Fatal("not granted")
			}
		})
	})
	t.Run("many keys", func(t *testing.T) {
		s, c := New(roomy()), cycle{}
		keys := manyKeys(1000)
		check(t, func() {
			c.key = keys[c.tokens%uint64(len(keys))]
			c.uncontended(s)
		})
	})
	t.Run("recorded", func(t *testing.T) {
		cfg := roomy()
		cfg.MaxFinished, cfg.Record = 1000, true
		s, c := New(cfg), cycle{key: []byte("k"), nonce: true}
		standby := New(cfg)
		standby.Follow(0)
		lease := time.Minute
		check(t, func() {
			c.acquire(s)
			c.tokens++
			s.Effects()
			apply(standby, s.Changes(), 1)
			lease, _ = s.Keep(0, Keeper{Session: 1}, c.key, c.tokens, lease)
			apply(standby, s.Changes(), 1)
			s.Release(0, c.key, c.tokens)
			apply(standby, s.Changes(), 1)
		})
	})
	t.Run("grant to next, recorded", func(t *testing.T) {
		cfg := roomy()
		cfg.MaxFinished, cfg.Record = 1000, true
		s, c := New(cfg), cycle{key: []byte("k"), nonce: true}
		standby := New(cfg)
		standby.Follow(0)
		for range 11 {
			c.acquire(s)
			s.Effects()
			apply(standby, s.Changes(), 1)
		}
		c.tokens = 1
		check(t, func() {
			s.Release(0, c.key, c.tokens)
			s.Effects()
			apply(standby, s.Changes(), 2)
			c.tokens++
			c.acquire(s)
			s.Effects()
			apply(standby, s.Changes(), 1)
		})
	})
	t.Run("snapshot portion", func(t *testing.T) {
		s := New(roomy())
		queueUp(s, []byte("k"), 100_000, true)
		n, rows := s.Snapshot(), make([]Change, 0, 2)
		check(t, func() {
			if rows, _ = n.Next(0, 2, rows); len(rows) != 2 {
				t.Fatal("no rows")
			}
		})
	})
	t.Run("share", func(t *testing.T) {
		s, c := New(roomy()), cycle{key: []byte("k"), share: protocol.AnyShare}
		c.queueUp(s, 100)
		c.tokens = 101
		check(t, func() { c.uncontended(s) })
	})
	t.Run("nonce", func(t *testing.T) {
		cfg := roomy()
		cfg.MaxFinished = 1000
		s, c := New(cfg), cycle{key: []byte("k"), nonce: true}
		check(t, func() { c.uncontended(s) })
	})
	t.Run("keep", func(t *testing.T) {
		s, c := New(roomy()), cycle{key: []byte("k")}
		c.acquire(s)
		check(t, func() { s.Keep(0, Keeper{Session: 1}, c.key, 1, time.Minute); s.Effects() })
	})
	for _, waiters := range []int{1, 100} {
		t.Run(fmt.Sprintf("grant to next with %d waiters", waiters), func(t *testing.T) {
			s, c := New(roomy()), cycle{key: []byte("k")}
			c.queueUp(s, waiters)
			check(t, func() { c.passOn(s) })
		})
	}
	t.Run("wait, time out, delayed reply", func(t *testing.T) {
		s, now := New(roomy()), Time(0)
		key := []byte("k")
		s.Acquire(0, &Acquire{Session: 1, Key: key, Lease: time.Hour}, Refusals{})
		s.Effects()
		check(t, func() {
			for _, wait := range []time.Duration{2 * ms, ms} {
				s.Acquire(now, &Acquire{Session: 2, Key: key, Wait: wait}, Refusals{})
				s.Effects()
			}
			now += Time(2 * ms)
			s.Keep(now, Keeper{Session: 1}, key, 1, time.Hour)
			s.Effects()
			s.Advance(now, 256)
			if len(s.Effects()) != 2 {
				t.Fatal("not timed out")
			}
		})
	})
	t.Run("queue up and drop", func(t *testing.T) {
		s, session := New(roomy()), Session(1)
		key := []byte("k")
		s.Acquire(0, &Acquire{Session: 1, Key: key, Lease: time.Hour}, Refusals{})
		s.Effects()
		check(t, func() {
			session++
			s.Acquire(0, &Acquire{Session: session, Key: key}, Refusals{})
			s.Effects()
			s.Drop(0, session)
			s.Effects()
		})
	})
}

// apply applies changes to a standby, and checks their number.
func apply(s *Shard, changes []Change, want int) {
	if len(changes) != want {
		panic(fmt.Sprintf("%d changes, want %d", len(changes), want))
	}
	for i := range changes {
		s.Apply(0, &changes[i])
	}
}

func manyKeys(n int) [][]byte {
	keys := make([][]byte, n)
	for i := range keys {
		keys[i] = keyOf(i)
	}
	return keys
}

// cycle generates a steady load for the allocation tests and the benchmarks.
type cycle struct {
	key      []byte
	nonce    bool
	share    uint16
	tokens   uint64 // the next token to release; those of roomy count from 1
	acquires uint64
	number   [16]byte
}

func (c *cycle) acquire(s *Shard) {
	c.acquires++
	a := Acquire{Session: Session(c.acquires%1000 + 1), Key: c.key, Share: c.share}
	if c.nonce {
		for i, n := 0, c.acquires; i < len(c.number); i, n = i+1, n>>4 {
			c.number[i] = "0123456789abcdef"[n&15]
		}
		a.Nonce = MakeNonce(c.number[:])
	}
	s.Acquire(0, &a, Refusals{})
}

// uncontended acquires and releases.
func (c *cycle) uncontended(s *Shard) {
	c.acquire(s)
	c.tokens++
	effects := s.Effects()
	if len(effects) != 1 || effects[0].Token != c.tokens {
		panic("not granted")
	}
	if !s.Release(0, c.key, c.tokens) {
		panic("not released")
	}
	s.Effects()
}

// queueUp makes one session hold the key and n wait for it.
func (c *cycle) queueUp(s *Shard, n int) {
	for range n + 1 {
		c.acquire(s)
		s.Effects()
	}
	c.tokens = 1
}

// passOn releases the key, which grants it to the next waiter, and adds a waiter.
func (c *cycle) passOn(s *Shard) {
	if !s.Release(0, c.key, c.tokens) || len(s.Effects()) != 1 {
		panic("not granted to the next waiter")
	}
	c.tokens++
	c.acquire(s)
	s.Effects()
}

// Finished requests are remembered as before after a burst of them was forgotten.
func TestFinishedIDsAfterABurst(t *testing.T) {
	for _, n := range []int{1, maxPooled, maxPooled + 1, 5000} {
		s := New(Config{
			DefaultLease: time.Minute, MaxLease: time.Hour, ReattachGrace: time.Second,
			RememberFinished: 10 * time.Second, MaxFinished: 65536, MaxWaitersPerKey: 10,
			NextToken: func() (uint64, bool) { return 1, true },
		})
		now := Time(0)
		for round := range 3 {
			for i := range n {
				s.Cancel(now, []byte("k"), MakeNonce(fmt.Appendf(nil, "%d-%d", round, i)))
			}
			now += Time(time.Minute)
			s.Advance(now, n+1)
			if s.finished.n != 0 {
				t.Fatalf("%d finished requests are remembered after a minute", s.finished.n)
			}
		}
		s.Cancel(now, []byte("k"), MakeNonce([]byte("last")))
		s.Acquire(now, &Acquire{Session: 1, Key: []byte("k"), Nonce: MakeNonce([]byte("last"))}, Refusals{})
		if e := s.Effects(); len(e) != 1 || e[0].Kind != Refused || e[0].Code != protocol.CodeSpent {
			t.Errorf("after %d: %+v", n, e)
		}
	}
}
