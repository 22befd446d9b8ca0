package replication

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestReader(t *testing.T) {
	log := NewLog(Epoch{N: 5}, Position{}, 0)
	log.Append(&Record{Kind: EpochTaken, Epoch: Epoch{N: 5}})
	r, err := log.NewReader()
	if err != nil {
		t.Fatal(err)
	}
	log.AppendChanges([]locktable.Change{{Kind: locktable.TokenSeen, Token: 7}})
	if pos := log.Barrier(); pos != 3 {
		t.Errorf("the barrier is at %d, want 3", pos)
	}
	read := func(last uint64) (got []Record) {
		t.Helper()
		b, err := r.Read(nil, 1000, last)
		if err != nil {
			t.Fatal(err)
		}
		for len(b) > 0 {
			var rec Record
			if b, err = DecodeRecord(b, &rec); err != nil {
				t.Fatal(err)
			}
			got = append(got, rec)
		}
		return got
	}
	epoch := Record{Kind: EpochTaken, Epoch: Epoch{N: 5}}
	token := Record{Kind: TableChange, Change: locktable.Change{Kind: locktable.TokenSeen, Token: 7}}
	if diff := cmp.Diff([]Record{epoch, token}, read(2), cmpopts.EquateComparable(locktable.Nonce{})); diff != "" {
		t.Errorf("up to record 2: %s", diff)
	}
	if got := read(2); got != nil || r.Pos() != 2 {
		t.Errorf("a second time up to record 2: %v, at %d", got, r.Pos())
	}
	if diff := cmp.Diff([]Record{epoch}, read(math.MaxUint64), cmpopts.EquateComparable(locktable.Nonce{})); diff != "" {
		t.Errorf("the barrier changes something: %s", diff)
	}
}
