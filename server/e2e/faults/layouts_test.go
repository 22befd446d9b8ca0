//go:build linux

package faults

import (
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// layout is a kind of cluster.
type layout struct {
	Name  string
	Mode  judge.Mode
	Nodes int
	Disk  disk.Kind
	// OneAddress: the client libraries know only a balancer in front of --listen-forward.
	OneAddress bool
	// TLS: all connections have it, except those of the admin ports. A testee can't be told to use TLS, so there is none.
	TLS bool
	// NoRelays: a firewall breaks the links, and each lifeline passes through a standby.
	NoRelays bool
	// LongLog: the disks are large, and the ballast makes the log longer than the part that a node keeps in memory.
	LongLog bool
	// Long: only -long runs it.
	Long bool
}

var layouts = []layout{
	{Name: "quorum", Mode: judge.Quorum, Nodes: 3, Disk: disk.Model, OneAddress: true},
	{Name: "quorum-5", Mode: judge.Quorum, Nodes: 5, Disk: disk.Model},
	{Name: "sync", Mode: judge.Sync, Nodes: 3, Disk: disk.Model, OneAddress: true},
	{Name: "async", Mode: judge.Async, Nodes: 3, Disk: disk.Model},
	{Name: "quorum-ext4", Mode: judge.Quorum, Nodes: 3, Disk: disk.Ext4},
	{Name: "quorum-xfs", Mode: judge.Quorum, Nodes: 3, Disk: disk.XFS},
	{Name: "sync-1", Mode: judge.Sync, Nodes: 1, Disk: disk.Model, Long: true},
	{Name: "sync-2", Mode: judge.Sync, Nodes: 2, Disk: disk.Model, Long: true},
	{Name: "sync-ext4", Mode: judge.Sync, Nodes: 3, Disk: disk.Ext4, Long: true},
	{Name: "quorum-tls", Mode: judge.Quorum, Nodes: 3, Disk: disk.Model, OneAddress: true, TLS: true, NoRelays: true, Long: true},
	{Name: "quorum-long-log", Mode: judge.Quorum, Nodes: 3, Disk: disk.Model, LongLog: true, Long: true},
}

// chosenLayouts returns the clusters that the flags ask for.
func chosenLayouts() (chosen []layout) {
	named := strings.Split(*onlyClusters, ",")
	for _, l := range layouts {
		byDefault := *onlyClusters == "" && (*long || !l.Long)
		if byDefault || slices.Contains(named, l.Name) {
			chosen = append(chosen, l)
		}
	}
	return chosen
}

const (
	// smallDisk is so small that the log begins a new file every few seconds.
	smallDisk = 3 << 20
	// largeDisk is enough for about 1.4 times the ballast.
	largeDisk = 96 << 20
)

// diskSizeOf gives the last minority of the nodes larger disks, as when an operator has begun to enlarge them.
func (l layout) diskSizeOf(id int) int {
	if l.hasDifferentDisks() && id > l.Nodes/2+1 {
		return largeDisk
	}
	return l.diskSize()
}

// diskSize is the free space of a majority's empty disks.
func (l layout) diskSize() int {
	if l.LongLog {
		return largeDisk
	}
	return smallDisk
}

// These say which clusters a fault applies to.

func (l layout) hasQuorum() bool { return l.Mode == judge.Quorum }

func (l layout) hasNoQuorum() bool { return !l.hasQuorum() }

func (l layout) hasTwoStandbys() bool { return l.Nodes > 2 }

func (l layout) mayHaveStaleStandby() bool { return l.hasNoQuorum() && l.hasTwoStandbys() }

func (l layout) forwards() bool { return l.OneAddress }

func (l layout) forwardsLifelines() bool { return l.OneAddress && l.NoRelays }

func (l layout) hasFaultyDisks() bool { return l.Mode != judge.Async && l.Disk == disk.Model }

func (l layout) hasFaultyLog() bool { return l.hasQuorum() && l.hasFaultyDisks() }

func (l layout) hasDifferentDisks() bool { return l.hasFaultyLog() && !l.LongLog }

func (l layout) hasLongLog() bool { return l.LongLog }
