package locktable

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func hasPointers(t reflect.Type) bool {
	switch kind := t.Kind(); kind {
	case reflect.Struct:
		for field := range t.Fields() {
			if hasPointers(field.Type) {
				return true
			}
		}
		return false
	case reflect.Array:
		return hasPointers(t.Elem())
	default:
		return kind > reflect.Complex128
	}
}

// One pointer in these records would make the garbage collector read the whole table.
func TestRecordsHaveNoPointers(t *testing.T) {
	for _, record := range []any{lockState{}, requestID{}, nonceTail{}, leaseItem{}, finishedID{}, finishedBucket{}} {
		if hasPointers(reflect.TypeOf(record)) {
			t.Errorf("%T has a pointer", record)
		}
	}
}

// TestLeaseHeap compares the heap with a list, also across the end of a page.
func TestLeaseHeap(t *testing.T) {
	type lease struct {
		grant *grant
		item  leaseItem
	}
	random := rand.New(rand.NewPCG(1, 2))
	s := newStore(1)
	h := &s.leases
	var all []lease
	first := func() (least int) {
		for i := range all {
			a, b := &all[i], &all[least]
			if cmp.Or(cmp.Compare(a.item.deadline(), b.item.deadline()), cmp.Compare(a.grant.token, b.grant.token)) < 0 {
				least = i
			}
		}
		return least
	}
	for step := range 30_000 {
		size := []int{3, 40, 300}[step/10_000]
		deadline := Time(random.Int64N(50))
		if random.IntN(2) == 0 {
			deadline = Time(step) // as leases mostly do: the newest end last
		}
		switch n := random.IntN(8); {
		case len(all) == 0, n < 5 && len(all) < size:
			ref, g := s.furtherGrants.New()
			g.token = uint64(step)
			it := leaseItem{grant: grantRef(ref) | further}
			it.setDeadline(deadline)
			h.push(g, it.grant, deadline)
			all = append(all, lease{g, it})
		case n < 7:
			i := random.IntN(len(all))
			if random.IntN(2) == 0 {
				i = first()
			}
			h.remove(all[i].grant.leaseSlot)
			all = slices.Delete(all, i, i+1)
		default:
			l := &all[random.IntN(len(all))]
			h.move(l.grant.leaseSlot, deadline)
			l.item.setDeadline(deadline)
		}
		if h.len() != len(all) || !h.ordered() {
			t.Fatalf("%d items, want %d, in order: %v", h.len(), len(all), h.ordered())
		}
		if len(h.pages) > 2 {
			t.Fatalf("%d items have %d pages", h.len(), len(h.pages))
		}
		if len(all) > 0 && h.first() != all[first()].grant {
			t.Fatalf("%v is first, want %v", h.at(0), all[first()].item)
		}
		for _, l := range all {
			if *h.at(int(l.grant.leaseSlot)) != l.item {
				t.Fatalf("%v is not in its slot %d", l.item, l.grant.leaseSlot)
			}
		}
	}
}

// Nonces that differ only in their last byte are different requests, whatever their length.
func TestNoncesOfEachLength(t *testing.T) {
	s, key := New(roomy()), []byte("k")
	for n := range protocol.MaxNonce {
		nonce := MakeNonce(append(bytes.Repeat([]byte("n"), n), 'a'))
		other := MakeNonce(append(bytes.Repeat([]byte("n"), n), 'b'))
		s.Acquire(0, &Acquire{Session: 1, Key: key, Nonce: nonce}, Refusals{})
		token := s.Effects()[0].Token
		id := s.idOf(&s.peek(key).first)
		if !s.matches(id, &nonce) || s.matches(id, &other) {
			t.Errorf("the nonce %s is stored as %s", nonce.Bytes(), s.nonceBytes(id))
		}
		s.Release(0, key, token)
	}
	s.Advance(Time(time.Hour), 1)
	nothingLeft(t, s)
}

// The memory of a burst comes back, also when each burst has keys of another length.
func TestMemoryComesBack(t *testing.T) {
	const n = 20_000
	s, now := New(roomy()), Time(0)
	before := int64(heapInUse())
	var peak int64
	for _, length := range []int{10, 100, protocol.MaxKey} {
		for i := range n {
			key := fmt.Appendf(nil, "%0*d", length, i)
			s.Acquire(now, &Acquire{Session: 1, Key: key, Nonce: nonceOf(i), Value: string(key[length-8:]), Owner: NewOwner("", 0, "c")}, Refusals{})
			s.Effects()
		}
		peak = int64(heapInUse()) - before
		for range 2 { // the leases end, and then their requests are forgotten
			now += Time(time.Hour)
			s.Advance(now, n)
		}
	}
	left := int64(heapInUse()) - before
	nothingLeft(t, s)
	if left > peak/10 {
		t.Errorf("%d of %d bytes are left", left, peak)
	}
}

func TestListAndSnapshotAllocs(t *testing.T) {
	s := New(roomy())
	hold(s, 20_000)
	rows := make([]Change, 0, 100)
	listed, read := 0, 0
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for l, more := s.List(), true; more; {
		more = l.Next(100, func(*Holding) { listed++ })
	}
	for n, more := s.Snapshot(), true; more; {
		rows, more = n.Next(0, cap(rows), rows)
		read += len(rows)
	}
	runtime.ReadMemStats(&after)
	if listed != s.Held() || read != 1+s.Held() {
		t.Errorf("%d keys are listed and %d rows read, of %d keys", listed, read, s.Held())
	}
	// The runtime may allocate a little meanwhile.
	if got := after.TotalAlloc - before.TotalAlloc; got > uint64(4*s.Held()) {
		t.Errorf("%d bytes were allocated for %d keys", got, s.Held())
	}
}

// A listing that is under way does not mix the keys of two tables.
func TestListAcrossInstall(t *testing.T) {
	standbyWith := func(keys ...int) *Shard {
		s := New(roomy())
		s.Follow(0)
		for _, i := range keys {
			s.Apply(0, &Change{Kind: GrantMade, Key: keyOf(i), Token: uint64(i), Lease: time.Minute})
		}
		return s
	}
	s := standbyWith(1, 2, 3)
	var tokens []uint64
	note := func(h *Holding) { tokens = append(tokens, h.Token) }
	l := s.List()
	l.Next(1, note)
	s.Install(standbyWith(3, 4, 1), 0)
	l.Next(10, note)
	slices.Sort(tokens)
	if !slices.Equal(tokens, []uint64{1, 2, 3}) {
		t.Errorf("the tokens %v are listed, want those of the old table", tokens)
	}
}
