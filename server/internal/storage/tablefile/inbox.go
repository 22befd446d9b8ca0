package tablefile

import (
	"sync"
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// mostSwitches bounds the replication logs that stay in memory while the disk hangs. After more, a snapshot replaces them.
const mostSwitches = 4

// inbox is the cluster.Disk of a File. It is safe for concurrent use, and never waits for the disk.
type inbox struct {
	wake  func()
	flush atomic.Bool // somebody waits for a flush

	mu       sync.Mutex
	switches []logSwitch
	note     cluster.Note
}

// logSwitch is a call of Follow: the changes come from another replication log from now on.
type logSwitch struct {
	log       *replication.Log
	continues bool // the log begins with the table at which the previous log ends
}

// Follow implements cluster.Disk.
func (in *inbox) Follow(log *replication.Log, continues bool) {
	in.mu.Lock()
	if !continues || len(in.switches) == mostSwitches {
		in.switches = nil
		continues = false
	}
	in.switches = append(in.switches, logSwitch{log, continues})
	in.mu.Unlock()
	in.wake()
}

// Note implements cluster.Disk.
func (in *inbox) Note(n cluster.Note) {
	in.mu.Lock()
	in.note = n
	in.mu.Unlock()
	in.Flush()
}

// Flush implements cluster.Disk.
func (in *inbox) Flush() {
	if !in.flush.Swap(true) {
		in.wake()
	}
}

// take returns the switches since the last call, and the latest note.
func (in *inbox) take() (switches []logSwitch, note cluster.Note) {
	in.mu.Lock()
	defer in.mu.Unlock()
	switches, in.switches = in.switches, nil
	return switches, in.note
}

func (in *inbox) hasSwitches() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.switches) > 0
}
