package locktable

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestFinishedIDs compares finishedIDs with a list, while they grow, shrink, and their
// 32-bit numbers wrap around.
func TestFinishedIDs(t *testing.T) {
	fps := map[string]func(i uint64) fingerprint{
		"spread":          func(i uint64) fingerprint { return fingerprint{Hi: mix(i), Lo: mix(^i)} },
		"one high half":   func(i uint64) fingerprint { return fingerprint{Hi: 7, Lo: mix(i)} },
		"one low half":    func(i uint64) fingerprint { return fingerprint{Hi: mix(i), Lo: 7} },
		"counted, low":    func(i uint64) fingerprint { return fingerprint{Lo: i} },
		"counted, high":   func(i uint64) fingerprint { return fingerprint{Hi: i << 32} },
		"halves alike":    func(i uint64) fingerprint { return fingerprint{Hi: i, Lo: i} },
		"halves opposite": func(i uint64) fingerprint { return fingerprint{Hi: i, Lo: ^i} },
	}
	for name, fp := range fps {
		for _, first := range []uint64{0, math.MaxUint32 - 500, 5 << 32} {
			t.Run(fmt.Sprint(name, "/", first), func(t *testing.T) {
				random := rand.New(rand.NewPCG(3, first))
				s := New(roomy())
				q := &s.finished
				q.first, q.next = first, first
				var list []uint64 // the numbers of the finished ids, oldest first
				number := uint64(0)
				for step, most := range []int{3, 200, 3000, 100, 2000, 0} {
					for range 4000 {
						switch grows := len(list) < most && random.IntN(3) > 0; {
						case grows, len(list) == 0 && most > 0:
							q.push(fp(number), Time(step), false)
							list = append(list, number)
							number++
						case len(list) > 0 && random.IntN(4) == 0:
							// Remove one from anywhere, more often an old one, as on a standby.
							i := random.IntN(1 + random.IntN(len(list)))
							v := q.find(fp(list[i]))
							if v == nil || v.fp != fp(list[i]) {
								t.Fatalf("number %d is not found", list[i])
							}
							q.drop(v)
							list = slices.Delete(list, i, i+1)
						case len(list) > 0:
							q.pop()
							list = list[1:]
						}
						if q.n != len(list) {
							t.Fatalf("%d are finished, want %d", q.n, len(list))
						}
						if len(list) > 0 {
							if got := q.at(q.first).fp; got != fp(list[0]) {
								t.Fatalf("the oldest is %v, want number %d", got, list[0])
							}
						}
						if i := uint64(random.Int64N(int64(number + 10))); (q.find(fp(i)) != nil) != slices.Contains(list, i) {
							t.Fatalf("number %d: found %v", i, q.find(fp(i)) != nil)
						}
						q.shrink()
					}
					q.check(s)
				}
				if len(q.ring) > maxPooled {
					t.Errorf("a ring of %d was not freed", len(q.ring))
				}
			})
		}
	}
}

// TestPairHash checks that fingerprints are spread that a client chose to be as similar as
// possible.
func TestPairHash(t *testing.T) {
	const n, buckets = 1 << 16, 1 << 17
	for name, fp := range map[string]func(i uint64) fingerprint{
		"counted, low":     func(i uint64) fingerprint { return fingerprint{Lo: i} },
		"counted, high":    func(i uint64) fingerprint { return fingerprint{Hi: i} },
		"low, upper bits":  func(i uint64) fingerprint { return fingerprint{Hi: 99, Lo: i << 48} },
		"high, upper bits": func(i uint64) fingerprint { return fingerprint{Hi: i << 48, Lo: 99} },
		"halves alike":     func(i uint64) fingerprint { return fingerprint{Hi: i, Lo: i} },
		"halves opposite":  func(i uint64) fingerprint { return fingerprint{Hi: i, Lo: ^i} },
		"of one key": func(i uint64) fingerprint {
			nonce := MakeNonce(fmt.Appendf(nil, "%d", i))
			return fingerprintOf([]byte("k"), &nonce)
		},
	} {
		for seed := range uint64(4) {
			h, count := newPairHash(seed), make([]int, buckets)
			longest := 0
			for i := range uint64(n) {
				b := h.of(fp(i)) % buckets
				count[b]++
				longest = max(longest, count[b])
			}
			if longest > 10 { // by chance, 8 at the most
				t.Errorf("%s, seed %d: %d in a bucket", name, seed, longest)
			}
		}
	}
	// The seeds are independent: fingerprints that collide with one seed do not
	// collide with another.
	a, b := newPairHash(1), newPairHash(2)
	met := 0
	first := map[uint32]uint64{}
	for i := range uint64(n) {
		fp := fingerprint{Lo: i}
		at := a.of(fp) % buckets
		if j, ok := first[at]; ok && b.of(fp)%buckets == b.of(fingerprint{Lo: j})%buckets {
			met++
		}
		first[at] = i
	}
	if met > 5 {
		t.Errorf("%d pairs collide with both seeds", met)
	}
}

// The memory for a burst of finished requests is freed once they are forgotten, even if new
// ones are added all the time.
func TestFinishedIDsFreeMemory(t *testing.T) {
	s := New(roomy())
	number := 0
	cancel := func(now Time) {
		s.Cancel(now, []byte("k"), nonceOf(number))
		s.Advance(now, math.MaxInt)
		number++
	}
	for range 50_000 {
		cancel(0)
	}
	burst := len(s.finished.ring)
	for i := range 200 {
		cancel(Time(i) * Time(time.Second/10))
	}
	if got := len(s.finished.ring); got > burst/32 {
		t.Errorf("a ring of %d after a burst of 50,000, %d in it", got, s.finished.n)
	}
}

// A single node runs as a cluster of one, so it calls Shared too. But no other node will
// ever ask which of its grants were released.
func TestReleasesAreRememberedOnlyForPeers(t *testing.T) {
	for _, replicated := range []bool{false, true} {
		cfg := roomy()
		cfg.Record = replicated
		s, key := New(cfg), []byte("k")
		s.Shared(0, 0)
		s.Acquire(0, &Acquire{Session: 1, Key: key}, Refusals{})
		s.Changes()
		s.Release(0, key, s.Effects()[0].Token)
		if (s.finished.n > 0) != replicated {
			t.Errorf("replicated %v: %d releases are remembered", replicated, s.finished.n)
		}
	}
}

// A node that does not know of the end may still have the grant, and a merge would bring it back.
func TestANonceStaysSpentUntilAllNodesKnow(t *testing.T) {
	x := newTable(t)
	x.Cancel(x.at(), keyK, named("n"))
	x.Shared(x.at(), 0)
	x.late(time.Hour)
	x.Shared(x.at(), 0)
	wantEqual(t, "spent nonces", x.Finished(), 1)
	wantEqual(t, "when Advance is due", x.Next(), Never)
	x.Shared(x.at(), 1)
	wantEqual(t, "spent nonces", x.Finished(), 0)
}

func TestARequestThatAClientEndedOnAnyNodeHasNotExpired(t *testing.T) {
	nonce := named("n")
	fp := fingerprintOf(keyK, &nonce)
	for _, expired := range [][2]bool{{false, true}, {true, false}, {true, true}} {
		x, row := newTable(t), theirEnd(fp)
		x.install()
		for _, row.Expired = range expired {
			x.Apply(x.at(), &row)
		}
		wantEqual(t, fmt.Sprint("expired after ", expired), x.finished.find(fp).expired, expired[0] && expired[1])
	}
}
