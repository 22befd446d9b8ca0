package outbox

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// burst is a number of grants whose lines are longer than maxSpare.
const burst = 4000

func putBurst(o *Outbox, key []byte, firstPos uint64) {
	for i := range uint64(burst) {
		o.PutGrant(&locktable.Effect{Key: key, Token: 1 + i}, firstPos+i, 0, 0, false)
	}
}

// Two connections borrow in turns, and a part of their answers still waits when the rest leaves.
func TestBorrowedBuffersKeepTheirAnswers(t *testing.T) {
	marks := NewMarks(contract.Disk)
	boxes := []Outbox{New(marks), New(marks)}
	for round := range uint64(3) {
		var want, got [2][]byte
		var tokens [2]uint64
		for i := range boxes {
			key := fmt.Appendf(nil, "round/%d/connection/%d", round, i)
			putBurst(&boxes[i], key, round*burst+1)
			for token := range uint64(burst) {
				want[i] = protocol.AppendGrant(want[i], key, 1+token, 0)
			}
		}
		for _, committed := range []uint64{10, burst / 2, burst - 10, burst} {
			marks.Committed.Store(round*burst + committed)
			for i := range boxes {
				batch := boxes[i].Take(boxes[i].Ready())
				got[i] = append(got[i], batch.Lines...)
				for _, g := range batch.Unsent(0) {
					tokens[i]++
					if g.Token != tokens[i] {
						t.Fatalf("the grant %d leaves, want %d", g.Token, tokens[i])
					}
				}
				boxes[i].Reuse(batch)
			}
		}
		for i, o := range boxes {
			if !bytes.Equal(got[i], want[i]) || tokens[i] != burst {
				t.Fatalf("connection %d gets %d bytes with %d grants, and not its answers", i, len(got[i]), tokens[i])
			}
			if o.loan != nil || max(cap(o.lines), cap(o.spare.Lines)) > maxSpare {
				t.Fatalf("connection %d keeps a large buffer while it is idle", i)
			}
		}
	}
}

func TestBurstsRarelyAllocate(t *testing.T) {
	o, key := New(NewMarks(contract.Memory)), []byte("orders/customer/12345678")
	allocs := testing.AllocsPerRun(100, func() {
		putBurst(&o, key, 1)
		o.Reuse(o.Take(o.Ready()))
	})
	// New buffers take about 40 allocations. The race detector has the pool drop a quarter of what it gets.
	if allocs > 20 {
		t.Errorf("a burst allocates %v times", allocs)
	}
}
