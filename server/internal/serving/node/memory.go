package node

import (
	"log/slog"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/stile-lock/stile/server/internal/system/ratelog"
)

// memoryEvery is short, as one connection can add 100 MB in a second. A node that is far from its limit looks
// less often: the interval grows by memoryEvery for each memoryStep bytes that are free, up to a second.
const (
	memoryEvery = 20 * time.Millisecond
	memoryStep  = 64 << 20
)

// WatchMemory has package admit refuse new locks while the live heap is above two fifths of the limit. The rest is for
// garbage, for tables that double, and for the second copy of the locks that a standby has while it receives a snapshot.
// WatchMemory returns when quit is closed.
func (n *Node) WatchMemory(limit int64, quit <-chan struct{}) {
	most := uint64(limit) * 2 / 5
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}}
	tick := time.NewTicker(memoryEvery)
	defer tick.Stop()
	var warning ratelog.Line
	var collectAt time.Time
	fits := -1 // locks and waiters when the heap grew beyond most; -1 while it is below
	for {
		select {
		case <-tick.C:
		case <-quit:
			return
		}
		metrics.Read(heap)
		if heap[0].Value.Uint64() > most && time.Now().After(collectAt) {
			// Only a collection shows what is live, and none comes by itself while nothing is allocated.
			began := time.Now()
			runtime.GC()
			collectAt = time.Now().Add(min(max(time.Second, 20*time.Since(began)), 5*time.Second))
			metrics.Read(heap)
		}
		withGarbage, live := heap[0].Value.Uint64(), heap[1].Value.Uint64()
		steps := (most - min(most, withGarbage)) / memoryStep
		tick.Reset(min(time.Duration(1+steps)*memoryEvery, time.Second))
		full := withGarbage > most*7/4
		if live <= most {
			fits = -1
		} else {
			// The table keeps some freed memory for the next locks, so the heap may stay while they are released.
			s := n.Status()
			count := s.Holders + s.Waiting
			few := int(most / 2048) // fewer can't be the cause
			if fits < 0 {
				fits = max(count, few)
			}
			locksCauseGarbage := full && count >= few
			full = locksCauseGarbage || count >= fits-fits/10
		}
		wasFull := n.admit.MemoryFull.Swap(full)
		if full && !wasFull {
			warning.Log(n.cfg.Log, slog.LevelWarn, "memory is short: refusing new locks", slog.Int64("limit_mib", limit>>20))
		}
	}
}
