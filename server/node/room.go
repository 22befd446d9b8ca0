package node

import (
	"fmt"
	"log/slog"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/stile-lock/stile/server/internal/versions"
)

// A node refuses new locks while --max-held are held, or its memory or its disk (logwriter.go) has no room
// for more. Releases and renewals always go on.

// publishGrants adds the shard's holders to those of the node. With a high limit it waits until their number
// has changed by some: a counter that all processors write would slow every acquire. The sum is then off
// by a thousandth of the limit at most. Called with the lock held.
func (sh *shard) publishGrants() {
	slack := sh.n.cfg.MaxHeld / shardCount / 1024
	if more := sh.table.Grants() - sh.grants; more > slack || more < -slack {
		sh.n.grants.Add(int64(more))
		sh.grants += more
	}
}

func (n *Node) atMaxHeld() bool { return n.cfg.MaxHeld > 0 && n.grants.Load() >= int64(n.cfg.MaxHeld) }

// reserve is the last tenth of the places for waiters. A limit of a few places has none.
func (n *Node) reserve() int {
	if n.cfg.MaxWaiters < 100 {
		return 0
	}
	return n.cfg.MaxWaiters / 10
}

// mayQueue reports whether the connection may have a further waiter. The reserve is divided among as many
// connections as the node takes, so that no client can leave the others without a place.
func (c *conn) mayQueue() bool {
	n := c.n
	free := n.cfg.MaxWaiters - int(n.waiting.Load())
	return free > n.reserve() || free > 0 && int(c.pending.Load()) <= max(1, n.reserve()/n.cfg.MaxConnections)
}

// memoryEvery is short, as one connection can add 100 MB in a second.
const memoryEvery = 20 * time.Millisecond

// watchMemory keeps the live heap below two fifths of the limit. The rest is for garbage, for tables that
// double, and for the second copy of the locks that a standby has while it receives a snapshot.
func (rt *Runtime) watchMemory() {
	most := uint64(rt.cfg.Memory) * 2 / 5
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}}
	tick := time.NewTicker(memoryEvery)
	defer tick.Stop()
	var collectAt time.Time
	fits := -1 // locks and waiters when the heap grew beyond most; -1 while it is below
	for {
		select {
		case <-tick.C:
		case <-rt.quit:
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
		full := withGarbage > most*7/4
		if live <= most {
			fits = -1
		} else {
			// The table keeps some freed memory for the next locks, so the heap may stay while they are released.
			s := rt.node.Status()
			count, few := s.Holders+s.Waiting, int(most/2048) // fewer can't be the cause
			if fits < 0 {
				fits = max(count, few)
			}
			full = full && count >= few || count >= fits-fits/10
		}
		if rt.node.memoryFull.Swap(full) != full && full {
			rt.memoryLog.Log(rt.log, slog.LevelWarn, "memory is short: refusing new locks", slog.Int64("limit_mib", rt.cfg.Memory>>20))
		}
	}
}

// roomProblems says why the node refuses new locks, waiters or clients, or soon will. Only the loop calls it.
func (rt *Runtime) roomProblems() (all []string) {
	const holders = "; `stile keys` shows who holds them"
	if rt.node.atMaxHeld() {
		all = append(all, fmt.Sprintf("%d locks are held, which is --max-held, so new ones are refused: release some, or raise the limit"+holders, rt.cfg.MaxHeld))
	}
	if waiting := int(rt.node.waiting.Load()); waiting > 0 && waiting >= rt.cfg.MaxWaiters-rt.node.reserve() {
		all = append(all, fmt.Sprintf("%d requests wait, and --max-waiters is %d, so further ones are refused: `stile top` shows the longest queues", waiting, rt.cfg.MaxWaiters))
	}
	if int(rt.node.watching.Load()) >= rt.cfg.MaxWatchers && rt.cfg.MaxWatchers > 0 {
		all = append(all, fmt.Sprintf("%d requests wait for a change of the holder, which is --max-watchers, so further ones are refused: raise the limit", rt.cfg.MaxWatchers))
	}
	if len(rt.node.freeSlots) == 0 {
		all = append(all, fmt.Sprintf("--max-connections (%d) are open, so further clients are refused: close some, or raise the limit", rt.cfg.MaxConnections))
	}
	if rt.node.memoryFull.Load() {
		all = append(all, fmt.Sprintf("the locks fill what the memory limit of %d MiB allows, so new ones are refused: release some, or raise the limit"+holders, rt.cfg.Memory>>20))
	}
	if rt.cfg.Accounts != nil && rt.node.expectedVersion() < versions.Values {
		all = append(all, "quotas count from zero after a failover, as the cluster version is below 3: upgrade and start all nodes")
	}
	if problem := rt.cfg.Audit.Problem(); problem != "" {
		all = append(all, problem)
	}
	if rt.writer != nil {
		all = append(all, rt.writer.problems()...)
	}
	return all
}
