package history

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// recording is a shard in quorum mode with its recorder, and the position of its log.
type recording struct {
	Recorder
	shard   *locktable.Shard
	token   uint64
	pos     uint64
	audited []uint64
}

func newRecording(t testing.TB) *recording {
	r := new(recording)
	r.shard = locktable.New(locktable.Config{
		DefaultLease: time.Minute, MaxLease: time.Minute, MaxFinished: 16, MaxWaitersPerKey: 16, Record: true,
		NextToken: func() (uint64, bool) { r.token++; return r.token, true },
	})
	r.Watch(r.shard, &Config{Durability: contract.Quorum, Audit: func(key []byte, g Grant) {
		if string(key) != g.Value {
			t.Errorf("the grant of %s is audited as that of %s", g.Value, key)
		}
		r.audited = append(r.audited, g.Token)
	}})
	return r
}

func (r *recording) log() {
	r.shard.Effects()
	changes := r.shard.Changes()
	r.pos += uint64(len(changes))
	r.Logged(changes, r.pos)
}

// use acquires and releases a key. It returns the position of the release in the log.
func (r *recording) use(key []byte, value string) uint64 {
	r.shard.Acquire(0, &locktable.Acquire{Session: 1, Key: key, Value: value}, locktable.Refusals{})
	r.log()
	r.shard.Release(0, key, r.token)
	r.log()
	return r.pos
}

func TestAnEndingCountsExactlyFromItsCommit(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	r := newRecording(t)
	endedAt := map[uint64]uint64{} // by token
	var want []uint64
	committed := uint64(0)
	for range 2000 {
		switch n := rng.IntN(100); {
		case n < 70:
			key := strconv.Itoa(rng.IntN(100_000))
			at := r.use([]byte(key), key)
			endedAt[r.token] = at
		case n < 99:
			committed += rng.Uint64N(r.pos - committed + 1)
			r.Committed(committed)
		default:
			r.Discard()
			clear(endedAt)
		}
		for token := range r.token + 1 {
			if at, waits := endedAt[token]; waits && at <= committed {
				want = append(want, token)
				delete(endedAt, token)
			}
		}
		if !slices.Equal(r.audited, want) || r.Waits() != (len(endedAt) > 0) {
			t.Fatalf("at %d of %d, %d endings are audited, want %d", committed, r.pos, len(r.audited), len(want))
		}
	}
}

func TestAnEndingDoesNotWaitForTheNextGrant(t *testing.T) {
	r, key := newRecording(t), []byte("k")
	for session := range locktable.Session(2) {
		r.shard.Acquire(0, &locktable.Acquire{Session: session + 1, Key: key, Value: "k"}, locktable.Refusals{})
		r.log()
	}
	r.shard.Release(0, key, 1)
	r.log()
	r.Committed(r.pos - 1) // an entry may end between the two changes of one call
	if !slices.Equal(r.tokens("k"), []uint64{1}) {
		t.Errorf("the history has %v", r.tokens("k"))
	}
}

func TestRecordingAllocatesNothing(t *testing.T) {
	r, key := newRecording(t), []byte("k")
	allocs := testing.AllocsPerRun(1000, func() {
		r.Committed(r.use(key, "k") - 3)
		r.audited = r.audited[:0]
	})
	if allocs > 0 {
		t.Errorf("%v allocations for a pair", allocs)
	}
}
