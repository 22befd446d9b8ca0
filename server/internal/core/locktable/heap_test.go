package locktable

import (
	"math/rand/v2"
	"testing"
)

func TestAHeapStaysInOrderAndShrinksAfterABurst(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 8))
	var h heap[*request]
	for i := range 4 * maxPooled {
		h.push(random.Int64N(1000), uint64(i), new(request))
	}
	for h.len() > 0 {
		h.move(random.Int32N(int32(h.len())), random.Int64N(1000))
		h.remove(random.Int32N(int32(h.len())))
		if h.len()%16 == 0 && !h.ordered() {
			t.Fatalf("a heap of %d is out of order", h.len())
		}
	}
	if c := cap(h.items); c > maxPooled || c < maxPooled/4 {
		t.Errorf("an empty heap has room for %d, want a little for the next load", c)
	}
}
