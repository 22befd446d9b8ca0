package node

import (
	"fmt"
	"log/slog"
	"runtime"
	"runtime/metrics"
	"time"
)

// Package admit refuses new locks while --max-held are held, or the node's memory or disk has no room for
// more. This file watches the memory, and logwriter.go the disk.

// memoryEvery is short, as one connection can add 100 MB in a second. A node that is far from its limit looks
// less often: the interval grows by memoryEvery for each memoryStep bytes that are free, up to a second.
const (
	memoryEvery = 20 * time.Millisecond
	memoryStep  = 64 << 20
)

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
		steps := (most - min(most, withGarbage)) / memoryStep
		tick.Reset(min(time.Duration(1+steps)*memoryEvery, time.Second))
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
		if rt.node.admit.MemoryFull.Swap(full) != full && full {
			rt.memoryLog.Log(rt.log, slog.LevelWarn, "memory is short: refusing new locks", slog.Int64("limit_mib", rt.cfg.Memory>>20))
		}
	}
}

// roomProblems says why the node refuses new locks, waiters or clients, or soon will. Only the loop calls it.
func (rt *Runtime) roomProblems() (all []string) {
	const holders = "; `stile keys` shows who holds them"
	if rt.node.admit.AtMaxHeld() {
		all = append(all, fmt.Sprintf("%d locks are held, which is --max-held, so new ones are refused: release some, or raise the limit"+holders, rt.cfg.MaxHeld))
	}
	if waiting, atLimit := rt.node.admit.Waiting(); atLimit {
		all = append(all, fmt.Sprintf("%d requests wait, and --max-waiters is %d, so further ones are refused: `stile top` shows the longest queues", waiting, rt.cfg.MaxWaiters))
	}
	if rt.node.admit.Watching() >= rt.cfg.MaxWatchers && rt.cfg.MaxWatchers > 0 {
		all = append(all, fmt.Sprintf("%d requests wait for a change of the holder, which is --max-watchers, so further ones are refused: raise the limit", rt.cfg.MaxWatchers))
	}
	if rt.node.connections.Load() >= int64(rt.cfg.MaxConnections) {
		all = append(all, fmt.Sprintf("--max-connections (%d) are open, so further clients are refused: close some, or raise the limit", rt.cfg.MaxConnections))
	}
	if rt.node.admit.MemoryFull.Load() {
		all = append(all, fmt.Sprintf("the locks fill what the memory limit of %d MiB allows, so new ones are refused: release some, or raise the limit"+holders, rt.cfg.Memory>>20))
	}
	all = append(all, rt.versionProblems()...)
	if problem := rt.cfg.Audit.Problem(); problem != "" {
		all = append(all, problem)
	}
	if rt.writer != nil {
		all = append(all, rt.writer.problems()...)
	}
	return all
}
