package node

import "fmt"

// Problems says at which limits the node refuses new locks, waiters or clients. memory is the limit of the process.
func (n *Node) Problems(memory int64) (all []string) {
	const holders = "; `stile keys` shows who holds them"
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	cfg := n.cfg
	if n.admit.AtMaxHeld() {
		add("%d locks are held, which is --max-held, so new ones are refused: release some, or raise the limit"+holders, cfg.MaxHeld)
	}
	if waiting, atLimit := n.admit.Waiting(); atLimit {
		add("%d requests wait, and --max-waiters is %d, so further ones are refused: `stile top` shows the longest queues", waiting, cfg.MaxWaiters)
	}
	if cfg.MaxWatchers > 0 && n.admit.Watching() >= cfg.MaxWatchers {
		add("%d requests wait for a change of the holder, which is --max-watchers, so further ones are refused: raise the limit", cfg.MaxWatchers)
	}
	if n.limits.Full() {
		add("--max-connections (%d) are open, so further clients are refused: close some, or raise the limit", cfg.MaxConnections)
	}
	if n.admit.MemoryFull.Load() {
		add("the locks fill what the memory limit of %d MiB allows, so new ones are refused: release some, or raise the limit"+holders, memory>>20)
	}
	return all
}

// SetDiskFull has the node refuse new locks while full is true. filler names what fills the disk, and may be empty.
func (n *Node) SetDiskFull(full bool, filler string) { n.admit.SetDiskFull(full, filler) }
