package load

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
)

const keyPrefix = "stile-bench/key/" // eight digits follow

// pair is an acquire and its release.
type pair struct {
	index     int // of the key in the ledger
	key       [len(keyPrefix) + 8]byte
	impatient bool // the acquire is cancelled if it waits for Plan.CancelAfter
	token     uint64

	due, sent instant // of the acquire
	until     instant // the lease can't end earlier
	released  instant
}

// pairs starts and measures the pairs of one worker.
type pairs struct {
	recorder
	rand       *rand.Rand
	next, step int // in an open loop: the number of the worker's next pair, and of workers
}

func (r *run) pairsOf(worker, workers int) pairs {
	source := rand.NewPCG(cmp.Or(r.Seed, rand.Uint64()), uint64(worker))
	return pairs{recorder: recorder{run: r}, rand: rand.New(source), next: worker, step: workers}
}

// begin makes p the next pair of a slot. It reports false if none is due.
func (w *pairs) begin(p *pair, slot int, now instant) bool {
	due := now
	if w.Rate > 0 {
		due = w.due(w.next)
	}
	if due > now || w.over(now) {
		return false
	}
	w.next += w.step
	*p = pair{due: due, sent: now}
	if w.Contended > 0 && w.rand.Float64() < w.Contended {
		p.index, p.impatient = w.Keys+w.rand.IntN(w.HotKeys), w.rand.Float64() < w.Cancel
	} else {
		own := w.Keys / w.Slots()
		p.index = slot*own + w.rand.IntN(own)
	}
	appendHex(append(p.key[:0], keyPrefix...), uint32(p.index))
	return true
}

// appendHex appends eight digits.
func appendHex(dst []byte, n uint32) []byte {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], n)
	return hex.AppendEncode(dst, b[:])
}

func (w *pairs) hasOnlyHotKey(p *pair) bool { return w.HotKeys == 1 && p.index == w.Keys }

// granted measures and checks a grant whose token and lease are set in p.
func (w *pairs) granted(p *pair, now instant) error {
	w.record(acquired, p.due, now-p.due)
	if w.hasOnlyHotKey(p) {
		if released := instant(w.released.Swap(0)); released > p.sent {
			w.record(handedOver, now, now-released)
		}
	}
	// After the end of the lease, the next holder may be in the ledger already.
	if now >= p.until {
		return nil
	}
	if err := w.ledger.enter(p, now); err != nil && w.now() < p.until {
		return err
	}
	return nil
}

// releasing is called before a release is sent.
func (w *pairs) releasing(p *pair, now instant) {
	p.released = now
	w.ledger.leave(p)
	if w.hasOnlyHotKey(p) {
		w.released.Store(int64(now))
	}
}

// finish counts the pairs that were due and never sent, each with the time it has waited.
func (w *pairs) finish() {
	for ; w.Rate > 0 && !w.over(w.due(w.next)); w.next += w.step {
		due := w.due(w.next)
		w.record(acquired, due, instant(w.end.Load())-due)
		w.count(&w.counts.Overdue)
	}
	w.flush()
}
